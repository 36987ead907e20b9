//! The rules that every spec obeys, whichever client sent it.

use std::collections::BTreeMap;

use prost::Message;
use weir_common::limits::PARALLELISM_MAX;
use weir_common::settings::{CHECKPOINT_INTERVAL, CHECKPOINT_MIN_PAUSE, PARALLELISM};
use weir_proto::v1;

use super::{Schedule, SpecError, SpecExt};

/// Longest name of an application or a property group.
pub const NAME_MAX: usize = 128;
const SNAPSHOT_NAME_MAX: usize = 256;

/// Every version's spec is in the replicated log.
const SPEC_BYTES_MAX: usize = 256 << 10;
pub(crate) const DESCRIPTION_MAX: usize = 1024;
pub(super) const SNAPSHOTS_KEPT_MAX: u32 = 500;
const CHECKPOINT_INTERVAL_MIN_MS: u64 = 10;
const MAX_LAG_MIN_MS: u64 = 1000;
const DURATION_MAX_MS: u64 = 365 * 24 * 3600 * 1000;

/// Checks the name of an application or a property group. A valid name is safe as a path segment
/// and as a metric label. The error has no field.
pub fn check_name(name: &str) -> Result<(), SpecError> {
    check_name_up_to(name, NAME_MAX)
}

/// Like [`check_name`], but allows longer names.
pub fn check_snapshot_name(name: &str) -> Result<(), SpecError> {
    check_name_up_to(name, SNAPSHOT_NAME_MAX)
}

fn check_name_up_to(name: &str, max: usize) -> Result<(), SpecError> {
    let is_allowed = |ch: &char| ch.is_ascii_alphanumeric() || matches!(ch, '_' | '.' | '-');
    let cause = match name.chars().find(|ch| !is_allowed(ch)) {
        Some(ch) => format!("contains {ch:?}"),
        None if name.is_empty() => "is empty".to_owned(),
        None if name.len() > max => format!("has {} characters", name.len()),
        None if name.chars().all(|ch| ch == '.') => "consists only of dots".to_owned(),
        None => return Ok(()),
    };
    let shown: String = name.chars().take(max).collect();
    let message = format!(
        "the name '{}' {cause}; use 1 to {max} ASCII letters, digits, '_', '.' and '-'",
        shown.escape_debug()
    );
    Err(SpecError::new(&[], message))
}

/// The kind of Flink program at a path or URL, judging by its extension. `None`: a SQL script.
pub fn program_kind(code: &str) -> Option<v1::program::Kind> {
    match code.rsplit_once('.')?.1.to_ascii_lowercase().as_str() {
        "jar" => Some(v1::program::Kind::Jar),
        "py" | "zip" => Some(v1::program::Kind::Python),
        _ => None,
    }
}

/// Checks everything that does not need the planner.
pub fn validate(spec: &v1::ApplicationSpec) -> Result<(), SpecError> {
    check_name(&spec.name).map_err(|error| SpecError::new(&["name"], error.message))?;
    check_properties(spec)?;
    at_most(&["parallelism"], spec.parallelism, PARALLELISM_MAX)?;
    check_autoscaling(spec)?;
    check_backups(spec)?;
    check_settings(spec)?;
    super::workers::check(spec)?;
    if !spec.code_version.is_empty() && !spec.code.contains("://") {
        let message = "applies only if 'code' is an s3:// URL";
        return Err(SpecError::new(&["code_version"], message));
    }
    if v1::Isolation::try_from(spec.isolation).is_err() {
        let message = "expected 'shared' or 'dedicated'";
        return Err(SpecError::new(&["isolation"], message));
    }
    if spec.description.chars().count() > DESCRIPTION_MAX {
        let message = format!("must not be longer than {DESCRIPTION_MAX} characters");
        return Err(SpecError::new(&["description"], message));
    }
    if spec.encoded_len() > SPEC_BYTES_MAX {
        let message = format!(
            "the properties and settings take {} bytes; the limit is {SPEC_BYTES_MAX}",
            spec.encoded_len()
        );
        return Err(SpecError::new(&[], message));
    }
    Ok(())
}

fn check_properties(spec: &v1::ApplicationSpec) -> Result<(), SpecError> {
    let mut groups_by_reference = BTreeMap::new();
    for (group, properties) in &spec.properties {
        check_name(group).map_err(|error| SpecError::new(&["properties", group], error.message))?;
        for key in properties.values.keys() {
            let invalid = |message: String| SpecError::new(&["properties", group, key], message);
            if key.is_empty() || key.contains(|ch: char| ch.is_control() || "{}".contains(ch)) {
                let message = "a key must not be empty or contain braces or control characters";
                return Err(invalid(message.to_owned()));
            }
            if let Some(other) = groups_by_reference.insert(format!("{group}.{key}"), group) {
                return Err(invalid(format!(
                    "${{{group}.{key}}} also names a property of the group '{other}'; rename \
                     one of them"
                )));
            }
        }
    }
    Ok(())
}

fn check_autoscaling(spec: &v1::ApplicationSpec) -> Result<(), SpecError> {
    let Some(given) = &spec.autoscaling else {
        return Ok(());
    };
    at_most(&["autoscaling", "min"], given.min, PARALLELISM_MAX)?;
    at_most(&["autoscaling", "max"], given.max, PARALLELISM_MAX)?;
    let max_lag = ["autoscaling", "max_lag"];
    check_duration(&max_lag, given.max_lag_ms, MAX_LAG_MIN_MS)?;
    if given.max != 0 && given.min > given.max {
        let message = format!("{} is above autoscaling.max ({})", given.min, given.max);
        return Err(SpecError::new(&["autoscaling", "min"], message));
    }
    match spec.autoscaling_policy() {
        Some(it) if spec.parallelism != 0 && !(it.min..=it.max).contains(&spec.parallelism) => {
            let message = format!(
                "{} is outside the autoscaling range of {} to {}",
                spec.parallelism, it.min, it.max
            );
            Err(SpecError::new(&["parallelism"], message))
        }
        _ => Ok(()),
    }
}

fn check_backups(spec: &v1::ApplicationSpec) -> Result<(), SpecError> {
    if let Some(checkpoints) = &spec.checkpoints {
        let field = ["checkpoints", "interval"];
        check_duration(&field, checkpoints.interval_ms, CHECKPOINT_INTERVAL_MIN_MS)?;
        let field = ["checkpoints", "min_pause"];
        check_duration(&field, checkpoints.min_pause_ms.unwrap_or(0), 0)?;
    }
    if let Some(snapshots) = &spec.snapshots {
        if !snapshots.schedule.is_empty() {
            Schedule::parse(&snapshots.schedule)?;
        }
        at_most(&["snapshots", "keep"], snapshots.keep, SNAPSHOTS_KEPT_MAX)?;
    }
    Ok(())
}

fn check_settings(spec: &v1::ApplicationSpec) -> Result<(), SpecError> {
    let has_interval = spec.checkpoint_interval().is_some();
    for (setting, field, is_set) in [
        (PARALLELISM.key, "parallelism", spec.parallelism != 0),
        (
            CHECKPOINT_INTERVAL.key,
            "checkpoints.interval",
            has_interval,
        ),
        (
            CHECKPOINT_MIN_PAUSE.key,
            "checkpoints.min_pause",
            spec.checkpoint_min_pause().is_some(),
        ),
    ] {
        if is_set && spec.settings.contains_key(setting) {
            let message = format!("the field '{field}' sets the same; remove one of them");
            return Err(SpecError::new(&["settings", setting], message));
        }
    }
    Ok(())
}

fn at_most(field: &[&str], value: u32, max: u32) -> Result<(), SpecError> {
    if value > max {
        let message = format!("must be at most {max}, but is {value}");
        return Err(SpecError::new(field, message));
    }
    Ok(())
}

/// Zero stands for the default.
fn check_duration(field: &[&str], millis: u64, min_ms: u64) -> Result<(), SpecError> {
    if millis != 0 && !(min_ms..=DURATION_MAX_MS).contains(&millis) {
        let message = format!("must be between {min_ms} ms and 365 days, but is {millis} ms");
        return Err(SpecError::new(field, message));
    }
    Ok(())
}
