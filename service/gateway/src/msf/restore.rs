//! `RunConfiguration`: the state that a job starts from.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use weir_proto::v1;
use weir_proto::v1::restore::Kind;

use super::arn::{ArnPrefix, Resource};
use super::constraint::{Name, Text};
use super::error::Error;

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct RunConfiguration {
    application_restore_configuration: Option<RestoreConfiguration>,
    flink_run_configuration: Option<FlinkRunConfiguration>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct RestoreConfiguration {
    application_restore_type: RestoreType,
    snapshot_name: Option<Name<256>>,
    snapshot_arn: Option<Text<1, 2048>>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct FlinkRunConfiguration {
    allow_non_restored_state: Option<bool>,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
enum RestoreType {
    #[serde(rename = "SKIP_RESTORE_FROM_SNAPSHOT")]
    Skip,
    #[serde(rename = "RESTORE_FROM_LATEST_SNAPSHOT")]
    Latest,
    #[serde(rename = "RESTORE_FROM_CUSTOM_SNAPSHOT")]
    Custom,
}

impl RunConfiguration {
    pub fn into_restore(self) -> Result<v1::Restore, Error> {
        let (kind, source) = match self.application_restore_configuration {
            Some(given) => given.into_source()?,
            None => (Kind::Unspecified, String::new()),
        };
        let allows = self
            .flink_run_configuration
            .and_then(|it| it.allow_non_restored_state);
        Ok(v1::Restore {
            kind: kind.into(),
            source,
            allow_non_restored_state: allows.unwrap_or(false),
            ..Default::default()
        })
    }
}

impl RestoreConfiguration {
    fn into_source(self) -> Result<(Kind, String), Error> {
        match (
            self.application_restore_type,
            self.snapshot_name,
            self.snapshot_arn,
        ) {
            (RestoreType::Skip, ..) => Ok((Kind::None, String::new())),
            (RestoreType::Latest, ..) => Ok((Kind::Latest, String::new())),
            (RestoreType::Custom, Some(name), None) => Ok((Kind::Snapshot, name.0)),
            (RestoreType::Custom, None, Some(arn)) => match Resource::parse("SnapshotArn", &arn.0)?
            {
                Resource::Snapshot(name) => Ok((Kind::StandaloneSnapshot, name.to_owned())),
                Resource::Application(_) => Err(Error::invalid(
                    "SnapshotArn: this is the ARN of an application",
                )),
            },
            (RestoreType::Custom, ..) => Err(Error::invalid(
                "RESTORE_FROM_CUSTOM_SNAPSHOT needs either SnapshotName or SnapshotArn",
            )),
        }
    }
}

/// `RunConfigurationDescription`
pub fn describe(restore: &v1::Restore, prefix: &ArnPrefix) -> Value {
    let source = &restore.source;
    let (restore_type, name, arn) = match restore.kind() {
        Kind::None => (RestoreType::Skip, None, None),
        Kind::Snapshot => (RestoreType::Custom, Some(source), None),
        Kind::StandaloneSnapshot => (RestoreType::Custom, None, Some(prefix.snapshot(source))),
        // MSF cannot name a savepoint. A client that sends this back continues from the latest state.
        Kind::Unspecified | Kind::Latest | Kind::Savepoint => (RestoreType::Latest, None, None),
    };
    json!({
        "ApplicationRestoreConfigurationDescription": {
            "ApplicationRestoreType": restore_type, "SnapshotName": name, "SnapshotArn": arn,
        },
        "FlinkRunConfigurationDescription": {"AllowNonRestoredState": restore.allow_non_restored_state},
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::msf::wire::remove_nulls;

    fn restore(given: &Value) -> Result<v1::Restore, Error> {
        let given = json!({"ApplicationRestoreConfiguration": given});
        serde_json::from_value::<RunConfiguration>(given)
            .unwrap()
            .into_restore()
    }

    #[test]
    fn each_restore_type_is_described_as_it_was_given() {
        let prefix = ArnPrefix::new(None, None);
        for given in [
            json!({"ApplicationRestoreType": "SKIP_RESTORE_FROM_SNAPSHOT"}),
            json!({"ApplicationRestoreType": "RESTORE_FROM_LATEST_SNAPSHOT"}),
            json!({"ApplicationRestoreType": "RESTORE_FROM_CUSTOM_SNAPSHOT", "SnapshotName": "s"}),
            json!({"ApplicationRestoreType": "RESTORE_FROM_CUSTOM_SNAPSHOT", "SnapshotArn": prefix.snapshot("s")}),
        ] {
            let mut description = describe(&restore(&given).unwrap(), &prefix);
            remove_nulls(&mut description);
            assert_eq!(
                description["ApplicationRestoreConfigurationDescription"],
                given
            );
        }
        assert!(
            restore(&json!({"ApplicationRestoreType": "RESTORE_FROM_CUSTOM_SNAPSHOT"})).is_err()
        );
    }
}
