//! The fields that users write. Doc comments in this file become the descriptions in the schema.
//!
//! Durations and schedules stay text until [`ApplicationFile::to_spec`], so that every resource
//! that Kubernetes has accepted deserializes. Unknown keys are rejected by `yaml`, because
//! `deny_unknown_fields` would make the schema non-structural.

use std::collections::BTreeMap;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use weir_common::limits::PARALLELISM_MAX;
use weir_common::units::parse_duration_ms;
use weir_proto::v1;

use super::defaults::nonzero;
use super::{SpecError, validate, yaml};

/// An application: a SQL script or Flink program that Weir keeps running, scales, backs up and upgrades.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ApplicationFile {
    /// Name of the application: up to 128 letters, digits, '_', '.' and '-'.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Free text that is shown with the application's status.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// The SQL script, jar, or PyFlink zip or file: an s3:// URL, or a path relative to the application file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
    /// The S3 object version of `code`. Default: the latest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code_version: Option<String>,
    /// The text of the SQL script, as an alternative to `code`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sql: Option<String>,
    /// The main class of a jar. Default: the one in its manifest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub main_class: Option<String>,
    /// The arguments of a Flink program.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub arguments: Vec<String>,
    /// The Flink version of a program, such as "1.20". Default: the one that it was built for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub flink_version: Option<String>,
    /// Runtime properties by group. SQL reads them as ${group.key} in string literals.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[serde(deserialize_with = "groups_or_empty")]
    pub properties: BTreeMap<String, BTreeMap<String, String>>,
    /// Parallelism of the job. With autoscaling, the parallelism that it starts with.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = PARALLELISM_MAX))]
    pub parallelism: Option<u32>,
    /// Changes the parallelism to keep the lag below an objective. Off if absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub autoscaling: Option<Autoscaling>,
    /// Periodic checkpoints, from which the application recovers after a failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checkpoints: Option<Checkpoints>,
    /// Scheduled and automatic snapshots.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshots: Option<Snapshots>,
    /// Job settings, as for the SET statement.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[serde(deserialize_with = "or_empty")]
    pub settings: BTreeMap<String, String>,
    /// Memory for each slot, such as 1gb. Default: the slot's share of its task manager.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory: Option<String>,
    /// Options for the JVMs of a Flink program, such as "-Xss4m -Dmode=fast".
    #[serde(skip_serializing_if = "Option::is_none")]
    pub jvm_options: Option<String>,
    /// Log level of a Flink program or of Python functions: DEBUG, INFO, WARN or ERROR. Default: INFO.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log_level: Option<String>,
    /// The profile that gives it an identity and limits what it may use. Default: 'default'.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub profile: Option<String>,
    /// 'dedicated' gives the application task managers of its own. Default: 'shared'.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub isolation: Option<Isolation>,
    /// Return to the previous version if an update fails before its first checkpoint. Default: true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub automatic_rollback: Option<bool>,
    /// Tags, which the application's metrics have as labels. They are not part of a version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tags: Option<BTreeMap<String, String>>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Autoscaling {
    /// Default: true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
    /// Lowest parallelism. Default: 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = PARALLELISM_MAX))]
    pub min: Option<u32>,
    /// Highest parallelism. Default: 16.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = PARALLELISM_MAX))]
    pub max: Option<u32>,
    /// The lag objective, such as 30s or 5min. Default: 30s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_lag: Option<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Checkpoints {
    /// If false, the job takes no periodic checkpoints. Default: true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
    /// Time between checkpoints, such as 500ms or 1min. Default: 10s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub interval: Option<String>,
    /// Minimum time between the end of a checkpoint and the start of the next. Default: 0s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_pause: Option<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Snapshots {
    /// Cron expression with five fields, in UTC, such as "0 * * * *".
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schedule: Option<String>,
    /// How many scheduled snapshots are kept. Default: 24.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = validate::SNAPSHOTS_KEPT_MAX))]
    pub keep: Option<u32>,
    /// Take a snapshot on each stop and update. Default: true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub automatic: Option<bool>,
    /// Automatic and scheduled snapshots outlive the application. Default: false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub standalone: Option<bool>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Isolation {
    Shared,
    Dedicated,
}

/// In YAML, a key without a value is null.
pub(super) fn or_empty<'de, D, V>(deserializer: D) -> Result<BTreeMap<String, V>, D::Error>
where
    D: Deserializer<'de>,
    V: Deserialize<'de>,
{
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

fn groups_or_empty<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<BTreeMap<String, BTreeMap<String, String>>, D::Error> {
    let groups: BTreeMap<String, Option<BTreeMap<String, String>>> = or_empty(deserializer)?;
    let groups = groups.into_iter();
    Ok(groups
        .map(|(name, group)| (name, group.unwrap_or_default()))
        .collect())
}

impl ApplicationFile {
    /// Parses YAML or JSON. Checks the keys and types; [`Self::to_spec`] checks the values.
    pub fn from_yaml(text: &str) -> Result<Self, SpecError> {
        let expected = "an application file with the fields 'name' and 'code'";
        yaml::parse(text, expected)
    }

    /// The validated spec. It leaves out `sql` and `tags`, which a request carries beside it.
    pub fn to_spec(&self) -> Result<v1::ApplicationSpec, SpecError> {
        let name = self.name.clone().ok_or_else(|| {
            SpecError::new(&["name"], "is required; add a line such as 'name: orders'")
        })?;
        let group = |(name, values): (&String, &BTreeMap<String, String>)| {
            let values = values.clone();
            (name.clone(), v1::PropertyGroup { values })
        };
        let isolation = match self.isolation {
            None => v1::Isolation::Unspecified,
            Some(Isolation::Shared) => v1::Isolation::Shared,
            Some(Isolation::Dedicated) => v1::Isolation::Dedicated,
        };
        let (autoscaling, checkpoints) = (self.autoscaling.as_ref(), self.checkpoints.as_ref());
        let snapshots = self.snapshots.as_ref();
        let spec = v1::ApplicationSpec {
            name,
            code: self.code_location()?,
            code_version: self.code_version.clone().unwrap_or_default(),
            properties: self.properties.iter().map(group).collect(),
            parallelism: positive(&["parallelism"], self.parallelism)?,
            autoscaling: autoscaling.map(Autoscaling::to_spec).transpose()?,
            checkpoints: checkpoints.map(Checkpoints::to_spec).transpose()?,
            snapshots: snapshots.map(Snapshots::to_spec).transpose()?,
            settings: self.settings.clone(),
            memory: self.memory.clone().unwrap_or_default(),
            jvm_options: self.jvm_options.clone().unwrap_or_default(),
            log_level: self.log_level.clone().unwrap_or_default(),
            profile: self.profile.clone().unwrap_or_default(),
            isolation: isolation.into(),
            automatic_rollback: self.automatic_rollback,
            description: self.description.clone().unwrap_or_default(),
            main_class: self.main_class.clone().unwrap_or_default(),
            arguments: self.arguments.clone(),
            flink_version: self.flink_version.clone().unwrap_or_default(),
        };
        validate::validate(&spec)?;
        Ok(spec)
    }

    /// The inverse of [`Self::to_spec`]. A spec does not contain inline SQL, so `sql` is `None`.
    pub fn from_spec(spec: &v1::ApplicationSpec) -> Self {
        let duration = |millis| {
            let duration = Duration::from_millis(nonzero(millis)?);
            Some(humantime::format_duration(duration).to_string())
        };
        let groups = spec.properties.iter();
        let groups = groups.map(|(name, group)| (name.clone(), group.values.clone()));
        Self {
            name: Some(spec.name.clone()),
            description: nonzero(spec.description.clone()),
            code: nonzero(spec.code.clone()),
            code_version: nonzero(spec.code_version.clone()),
            sql: None,
            main_class: nonzero(spec.main_class.clone()),
            arguments: spec.arguments.clone(),
            flink_version: nonzero(spec.flink_version.clone()),
            properties: groups.collect(),
            parallelism: nonzero(spec.parallelism),
            autoscaling: spec.autoscaling.as_ref().map(|it| Autoscaling {
                enabled: Some(it.enabled),
                min: nonzero(it.min),
                max: nonzero(it.max),
                max_lag: duration(it.max_lag_ms),
            }),
            checkpoints: spec.checkpoints.as_ref().map(|it| Checkpoints {
                enabled: it.enabled,
                interval: duration(it.interval_ms),
                min_pause: (it.min_pause_ms)
                    .map(|millis| duration(millis).unwrap_or_else(|| "0s".to_owned())),
            }),
            snapshots: spec.snapshots.as_ref().map(|it| Snapshots {
                schedule: nonzero(it.schedule.clone()),
                keep: nonzero(it.keep),
                automatic: it.automatic,
                standalone: nonzero(it.standalone),
            }),
            settings: spec.settings.clone(),
            memory: nonzero(spec.memory.clone()),
            jvm_options: nonzero(spec.jvm_options.clone()),
            log_level: nonzero(spec.log_level.clone()),
            profile: nonzero(spec.profile.clone()),
            isolation: match spec.isolation() {
                v1::Isolation::Unspecified => None,
                v1::Isolation::Shared => Some(Isolation::Shared),
                v1::Isolation::Dedicated => Some(Isolation::Dedicated),
            },
            automatic_rollback: spec.automatic_rollback,
            tags: None,
        }
    }

    /// Empty for inline SQL.
    fn code_location(&self) -> Result<String, SpecError> {
        let (field, message) = match (&self.code, &self.sql) {
            (Some(_), Some(_)) => ("sql", "cannot be combined with 'code'; remove one of them"),
            (Some(code), None) if code.trim().contains('\n') => (
                "code",
                "expected a path or an s3:// URL; use the field 'sql' for inline SQL",
            ),
            (Some(code), None) if !code.trim().is_empty() => return Ok(code.trim().to_owned()),
            (None, Some(sql)) if !sql.trim().is_empty() => return Ok(String::new()),
            (None, Some(_)) => ("sql", "is empty"),
            (_, None) => (
                "code",
                "is required; name a SQL script or a Flink program, or put a script's text in the field 'sql'",
            ),
        };
        Err(SpecError::new(&[field], message))
    }
}

impl Autoscaling {
    fn to_spec(&self) -> Result<v1::AutoscalingSpec, SpecError> {
        Ok(v1::AutoscalingSpec {
            enabled: self.enabled.unwrap_or(true),
            min: positive(&["autoscaling", "min"], self.min)?,
            max: positive(&["autoscaling", "max"], self.max)?,
            max_lag_ms: millis(&["autoscaling", "max_lag"], self.max_lag.as_deref())?,
        })
    }
}

impl Checkpoints {
    fn to_spec(&self) -> Result<v1::CheckpointsSpec, SpecError> {
        let interval_ms = millis(&["checkpoints", "interval"], self.interval.as_deref())?;
        let min_pause_ms = match self.min_pause.as_deref() {
            None => None,
            Some(text) if parse_duration_ms(text.trim()) == Ok(0) => Some(0),
            text => Some(millis(&["checkpoints", "min_pause"], text)?),
        };
        Ok(v1::CheckpointsSpec {
            interval_ms,
            enabled: self.enabled,
            min_pause_ms,
        })
    }
}

impl Snapshots {
    fn to_spec(&self) -> Result<v1::SnapshotsSpec, SpecError> {
        Ok(v1::SnapshotsSpec {
            schedule: self.schedule.clone().unwrap_or_default(),
            keep: positive(&["snapshots", "keep"], self.keep)?,
            automatic: self.automatic,
            standalone: self.standalone.unwrap_or(false),
        })
    }
}

/// In the spec, zero would silently become the default.
fn positive(field: &[&str], value: Option<u32>) -> Result<u32, SpecError> {
    match value {
        Some(0) => Err(SpecError::new(field, "must be at least 1")),
        _ => Ok(value.unwrap_or(0)),
    }
}

/// Accepts Flink's notation ('30 s') and compound durations ('1m 30s').
fn millis(field: &[&str], text: Option<&str>) -> Result<u64, SpecError> {
    let Some(text) = text.map(str::trim) else {
        return Ok(0);
    };
    let compound = || u64::try_from(humantime::parse_duration(text).ok()?.as_millis()).ok();
    let message = match parse_duration_ms(text).ok().or_else(compound) {
        Some(0) => "must be at least 1 ms; remove the field to use the default".to_owned(),
        Some(_) if text.bytes().all(|byte| byte.is_ascii_digit()) => {
            format!("'{text}' has no unit; write {text}s for seconds or {text}ms for milliseconds")
        }
        Some(millis) => return Ok(millis),
        None => format!("expected a duration such as 500ms, 30s, 5min or 1d, but found '{text}'"),
    };
    Err(SpecError::new(field, message))
}
