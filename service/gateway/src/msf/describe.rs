//! Describes an application.

use serde::Deserialize;
use serde_json::{Value, json};
use weir_proto::v1;
use weir_proto::v1::ApplicationStatus as Status;

use super::definition::Definition;
use super::model::Mode;
use super::wire::{creation_time, time};
use super::{precondition, restore};

/// The application's annotation with the start of its maintenance window.
pub const MAINTENANCE_KEY: &str = "msf.maintenance-start";
const MAINTENANCE_HOURS: u32 = 8;

/// An application, and one of its versions.
pub struct Application {
    pub summary: v1::ApplicationSummary,
    pub definition: Definition,
}

impl Application {
    pub fn status(&self) -> &'static str {
        match self.summary.status() {
            Status::Unspecified | Status::Ready => "READY",
            Status::Starting => "STARTING",
            Status::Running => "RUNNING",
            Status::Updating => "UPDATING",
            Status::Autoscaling => "AUTOSCALING",
            Status::RollingBack => "ROLLING_BACK",
            Status::Stopping => "STOPPING",
            Status::ForceStopping => "FORCE_STOPPING",
            Status::Deleting => "DELETING",
        }
    }

    pub fn is_latest(&self) -> bool {
        self.definition.version().number == self.summary.target_version
    }

    /// `ApplicationSummary`
    pub fn summarize(&self) -> Value {
        json!({
            "ApplicationName": self.summary.name,
            "ApplicationARN": self.definition.arn(),
            "ApplicationStatus": self.status(),
            "ApplicationVersionId": self.definition.version().number,
            "RuntimeEnvironment": self.definition.runtime(),
            "ApplicationMode": Mode::Streaming,
        })
    }

    /// `ApplicationDetail`. `script` is the version's SQL, and `plan` the job's plan as JSON.
    pub fn detail(&self, script: Option<&str>, plan: Option<String>) -> Value {
        let (summary, definition) = (&self.summary, &self.definition);
        let version = definition.version();
        let nonzero = |number: u64| Some(number).filter(|it| *it > 0);
        let maintenance = summary.annotations.get(MAINTENANCE_KEY);
        let maintenance = maintenance.and_then(|it| WindowStart::try_from(it.clone()).ok());
        json!({
            "ApplicationName": summary.name,
            "ApplicationARN": definition.arn(),
            "ApplicationDescription": definition.description(),
            "ApplicationStatus": self.status(),
            "ApplicationMode": Mode::Streaming,
            "RuntimeEnvironment": definition.runtime(),
            "ServiceExecutionRole": definition.role(),
            "CreateTimestamp": creation_time(summary.created_ms),
            "LastUpdateTimestamp": time(version.created_ms),
            "ApplicationVersionId": version.number,
            "ApplicationVersionCreateTimestamp": time(version.created_ms),
            "ApplicationVersionUpdatedFrom": nonzero(version.updated_from),
            "ApplicationVersionRolledBackFrom": nonzero(version.copy_of).and(nonzero(version.updated_from)),
            "ApplicationVersionRolledBackTo": nonzero(version.copy_of),
            "ConditionalToken": precondition::token(summary.created_ms, version.number),
            "ApplicationConfigurationDescription": self.configuration(script, plan),
            "CloudWatchLoggingOptionDescriptions": definition.logging_options(),
            "ApplicationMaintenanceConfigurationDescription": maintenance.map(|it| it.describe()),
        })
    }

    fn configuration(&self, script: Option<&str>, plan: Option<String>) -> Value {
        let runs = self.is_latest() && self.summary.status() != Status::Ready;
        let parallelism = Some(self.summary.parallelism).filter(|it| runs && *it > 0);
        let mut description = self.definition.describe(script, parallelism);
        description["FlinkApplicationConfigurationDescription"]["JobPlanDescription"] = json!(plan);
        // Terraform would repeat a stopped application's last choice, which may discard state.
        if runs {
            let restore = self.summary.restore.clone().unwrap_or_default();
            description["RunConfigurationDescription"] =
                restore::describe(&restore, self.definition.arn_prefix());
        }
        description
    }
}

/// The start of a maintenance window, as `HH:MM` in UTC.
#[derive(Debug, Deserialize)]
#[serde(try_from = "String")]
pub struct WindowStart(chrono::NaiveTime);

impl TryFrom<String> for WindowStart {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let start = chrono::NaiveTime::parse_from_str(&text, "%H:%M")
            .ok()
            .map(Self);
        let start = start.filter(|it| it.text() == text);
        start.ok_or_else(|| format!("must be a time of the form HH:MM, but is '{text}'"))
    }
}

impl WindowStart {
    pub fn text(&self) -> String {
        self.0.format("%H:%M").to_string()
    }

    /// `ApplicationMaintenanceConfigurationDescription`
    pub fn describe(&self) -> Value {
        let end = Self(self.0 + chrono::TimeDelta::hours(MAINTENANCE_HOURS.into()));
        json!({
            "ApplicationMaintenanceWindowStartTime": self.text(),
            "ApplicationMaintenanceWindowEndTime": end.text(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_maintenance_window_can_span_midnight() {
        let start = |text: &str| WindowStart::try_from(text.to_owned());
        assert_eq!(
            start("22:30").unwrap().describe()["ApplicationMaintenanceWindowEndTime"],
            "06:30"
        );
        assert!(start("24:00").is_err() && start("1:30").is_err());
    }
}
