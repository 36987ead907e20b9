//! The fields `memory`, `jvm_options` and `log_level`, each of which stands for a setting.

use std::collections::BTreeMap;

use weir_common::settings::{JVM_OPTIONS, LOG_LEVEL, MEMORY_PER_SLOT};
use weir_common::units::parse_bytes;
use weir_common::worker_settings::log_level;
use weir_proto::v1;

use super::SpecError;

/// Less is probably a size without its unit.
const MEMORY_MIN_BYTES: u64 = 64 << 20;

/// The name, setting and value of those that are set.
fn fields(spec: &v1::ApplicationSpec) -> impl Iterator<Item = (&'static str, &'static str, &str)> {
    let all = [
        ("memory", MEMORY_PER_SLOT.key, spec.memory.as_str()),
        ("jvm_options", JVM_OPTIONS.key, spec.jvm_options.as_str()),
        ("log_level", LOG_LEVEL.key, spec.log_level.as_str()),
    ];
    all.into_iter().filter(|(_, _, value)| !value.is_empty())
}

/// The settings that the spec's fields stand for.
pub fn worker_fields(spec: &v1::ApplicationSpec) -> BTreeMap<String, String> {
    fields(spec)
        .map(|(_, setting, value)| (setting.to_owned(), value.trim().to_owned()))
        .collect()
}

pub(super) fn check(spec: &v1::ApplicationSpec) -> Result<(), SpecError> {
    for (field, setting, value) in fields(spec) {
        if spec.settings.contains_key(setting) {
            let message = format!("the field '{field}' sets the same; remove one of them");
            return Err(SpecError::new(&["settings", setting], message));
        }
        let expected = match field {
            "memory" if parse_bytes(value).unwrap_or(0) < MEMORY_MIN_BYTES => {
                "a whole number with a unit, at least 64mb, such as 1536mb or 2gb"
            }
            "jvm_options" if !value.trim_start_matches([' ', '"', '\'']).starts_with('-') => {
                "JVM options such as -Xss4m"
            }
            "log_level" if log_level(value).is_none() => "DEBUG, INFO, WARN or ERROR",
            _ => continue,
        };
        let message = format!("expected {expected}, but found '{value}'");
        return Err(SpecError::new(&[field], message));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use weir_common::worker_settings::WorkerSettings;

    use super::*;
    use crate::spec::ApplicationFile;

    #[test]
    fn the_fields_are_checked_and_become_settings() {
        let spec = |fields: &str| {
            ApplicationFile::from_yaml(&format!("name: a\ncode: a.jar\n{fields}"))?.to_spec()
        };
        let valid = spec("memory: 1gb\njvm_options: -Xss4m\nlog_level: warn").unwrap();
        let expected = WorkerSettings {
            slot_bytes: Some(1 << 30),
            jvm_options: "-Xss4m".to_owned(),
            log_level: Some("WARN"),
        };
        assert_eq!(WorkerSettings::of(&worker_fields(&valid)), expected);
        for invalid in ["memory: '512'", "jvm_options: Xss4m", "log_level: loud"] {
            assert!(spec(invalid).is_err(), "{invalid}");
        }
    }
}
