//! The file `weir-project.yaml`, and how its fields combine with those of an application file.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Value, json};
use weir_common::settings::{
    CHECKPOINT_INTERVAL, CHECKPOINT_MIN_PAUSE, JVM_OPTIONS, LOG_LEVEL, MEMORY_PER_SLOT, PARALLELISM,
};

use super::file::or_empty;
use super::{ApplicationFile, SpecError, check_name, yaml};

/// The fields that stand for a setting.
const EQUIVALENTS: [(&str, &str); 6] = [
    ("/parallelism", PARALLELISM.key),
    ("/checkpoints/interval", CHECKPOINT_INTERVAL.key),
    ("/checkpoints/min_pause", CHECKPOINT_MIN_PAUSE.key),
    ("/memory", MEMORY_PER_SLOT.key),
    ("/jvm_options", JVM_OPTIONS.key),
    ("/log_level", LOG_LEVEL.key),
];

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ProjectFile {
    pub name: Option<String>,
    /// Patterns of the files with shared definitions.
    pub init: Vec<String>,
    /// Patterns of the application files.
    pub applications: Vec<String>,
    pub defaults: Option<ApplicationFile>,
    #[serde(deserialize_with = "or_empty")]
    pub environments: BTreeMap<String, Option<Environment>>,
}

#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
pub struct Environment {
    /// Comma-separated addresses.
    pub jobmanager: Option<String>,
    /// Precedes the names of the applications, so that environments can share a cluster.
    pub prefix: Option<String>,
    /// Fields for single applications, by their names without the prefix.
    #[serde(default, deserialize_with = "or_empty")]
    pub applications: BTreeMap<String, ApplicationFile>,
    /// Fields for all applications.
    #[serde(flatten)]
    pub fields: ApplicationFile,
}

impl ProjectFile {
    /// Parses and validates it, with all of its environments.
    pub fn from_yaml(text: &str) -> Result<Self, SpecError> {
        let file: Self = yaml::parse(text, "a project file with the field 'applications'")?;
        file.check().map_err(|error| error.located(text))?;
        Ok(file)
    }

    fn check(&self) -> Result<(), SpecError> {
        within(&["name"], self.name.as_deref().map_or(Ok(()), check_name))?;
        let defaults = self.defaults.iter().try_for_each(check_shared);
        within(&["defaults"], defaults)?;
        for (name, environment) in &self.environments {
            let checked = environment.iter().try_for_each(Environment::check);
            within(&["environments", name], check_name(name).and(checked))?;
        }
        Ok(())
    }
}

impl Environment {
    fn check(&self) -> Result<(), SpecError> {
        within(
            &["prefix"],
            self.prefix.as_deref().map_or(Ok(()), check_name),
        )?;
        let has_port = |address: &str| {
            let (host, port) = address.trim().rsplit_once(':').unwrap_or_default();
            !host.is_empty() && !host.contains('/') && port.parse::<u16>().is_ok()
        };
        let mut addresses = self
            .jobmanager
            .iter()
            .flat_map(|list| list.trim_end_matches(',').split(','));
        if !addresses.all(has_port) {
            let message = "expected HOST:PORT, such as weir.example.com:6123";
            return Err(SpecError::new(&["jobmanager"], message));
        }
        for (name, fields) in &self.applications {
            within(&["applications", name], check_shared(fields))?;
        }
        check_shared(&self.fields)
    }

    /// The name of an application on the cluster.
    pub fn full_name(&self, name: &str) -> String {
        format!("{}{name}", self.prefix.as_deref().unwrap_or_default())
    }
}

fn within(parent: &[&str], checked: Result<(), SpecError>) -> Result<(), SpecError> {
    checked.map_err(|mut error| {
        let parent = parent.iter().map(ToString::to_string);
        error.field.splice(..0, parent);
        error
    })
}

fn check_shared(fields: &ApplicationFile) -> Result<(), SpecError> {
    let own = [
        ("name", &fields.name),
        ("code", &fields.code),
        ("code_version", &fields.code_version),
        ("sql", &fields.sql),
    ];
    if let Some((field, _)) = own.iter().find(|(_, value)| value.is_some()) {
        return Err(SpecError::new(&[field], "belongs in an application file"));
    }
    let mut complete = fields.clone();
    (complete.name, complete.code) = (Some("any".to_owned()), Some("any.sql".to_owned()));
    // Whether these two fit each other depends on the other layers.
    let parallelism = complete.parallelism.take();
    complete.to_spec()?;
    (complete.parallelism, complete.autoscaling) = (parallelism, None);
    complete.to_spec().map(drop)
}

impl ApplicationFile {
    /// With the fields of `upper`, key by key. A field also replaces the setting that means the same, and the reverse.
    pub fn overridden(mut self, upper: &Self) -> Result<Self, SpecError> {
        let given = json!(upper);
        for (field, key) in EQUIVALENTS {
            if given.pointer(field).is_some() {
                self.settings.remove(key);
            }
        }
        let mut merged = json!(self);
        for (field, key) in EQUIVALENTS {
            if let Some(value) = merged.pointer_mut(field)
                && upper.settings.contains_key(key)
            {
                *value = Value::Null;
            }
        }
        merge(&mut merged, given);
        serde_json::from_value(merged).map_err(|error| SpecError::new(&[], error.to_string()))
    }
}

fn merge(lower: &mut Value, upper: Value) {
    match (lower, upper) {
        (Value::Object(lower), Value::Object(upper)) => {
            for (key, value) in upper {
                merge(lower.entry(key).or_insert(Value::Null), value);
            }
        }
        (lower, upper) => *lower = upper,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_overridden_key_by_key() {
        let file = |text| ApplicationFile::from_yaml(text).unwrap();
        let lower = file(
            "{parallelism: 2, arguments: [a, b], checkpoints: {interval: 1s, min_pause: 2s}, tags: {a: 1},
              properties: {g: {a: 1, b: 007}}, settings: {env.log.level: WARN}}",
        );
        let upper = file(
            "{log_level: INFO, arguments: [c], checkpoints: {interval: 3s}, tags: {b: 2},
              properties: {g: {a: 2}}, settings: {parallelism.default: 3}}",
        );
        let expected = file(
            "{log_level: INFO, arguments: [c], checkpoints: {interval: 3s, min_pause: 2s}, tags: {a: 1, b: 2},
              properties: {g: {a: 2, b: 007}}, settings: {parallelism.default: 3}}",
        );
        assert_eq!(lower.overridden(&upper).unwrap(), expected);
    }

    #[test]
    fn an_environment_has_a_prefix_and_the_fields_of_an_application() {
        let text = "environments:\n  empty:\n  dev: {prefix: dev-, parallelism: 32, autoscaling: {max_lag: 1min}}";
        let file = ProjectFile::from_yaml(text).unwrap();
        assert!(file.environments["empty"].is_none());
        let dev = file.environments["dev"].as_ref().unwrap();
        assert_eq!(dev.fields.parallelism, Some(32));
        assert_eq!(dev.full_name("dev-a"), "dev-dev-a");
    }

    #[test]
    fn a_mistake_names_its_field_and_line() {
        for (text, expected) in [
            ("aplications: []", "did you mean 'applications'?"),
            ("init: a.sql", "init: expected a list"),
            ("name: a/b", "name: the name 'a/b' contains '/'"),
            (
                "environments: {a: {jobmanager: 'b:1, http://c:2'}}",
                "environments.a.jobmanager: expected HOST:PORT",
            ),
            ("environments: {a: {jobmanager: b}}", "expected HOST:PORT"),
            ("defaults: {code: a.sql}", "defaults.code: belongs in"),
            (
                "environments: {a: {checkpoints: {interval: 5}}}",
                "environments.a.checkpoints.interval: ",
            ),
            (
                "environments: {a: {jobmanger: b}}",
                "did you mean 'jobmanager'?",
            ),
            (
                "environments: {a: {applications: {b: {parallelism: 0}}}}",
                "environments.a.applications.b.parallelism: ",
            ),
        ] {
            let error = ProjectFile::from_yaml(&format!("# first\n{text}")).unwrap_err();
            assert!(error.to_string().contains(expected), "{error}");
            assert_eq!(error.line, Some(2), "{text}");
        }
    }
}
