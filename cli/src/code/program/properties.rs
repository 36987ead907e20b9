//! The file of `--properties`: MSF's runtime properties.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context, bail, ensure};
use serde_json::{Map, Value, json};

const EXAMPLE: &str = r#"[{"PropertyGroupId": "Input", "PropertyMap": {"key": "value"}}]"#;

/// The property groups in a file, in the form that MSF gives to programs.
pub fn read_properties(path: &Path) -> anyhow::Result<String> {
    let text = weir_common::text::read(path)
        .with_context(|| format!("cannot read the properties file {}", path.display()))?;
    normalize(&text).with_context(|| format!("invalid properties file {}", path.display()))
}

fn normalize(text: &str) -> anyhow::Result<String> {
    let document: Value = match serde_json::from_str(text) {
        Ok(document) => document,
        Err(error) => bail!("{error}; expected JSON such as {EXAMPLE}"),
    };
    // MSF's API wraps the list in one or both of these.
    let unwrapped = ["EnvironmentProperties", "PropertyGroups"]
        .iter()
        .fold(&document, |value, key| value.get(key).unwrap_or(value));
    let Some(groups) = unwrapped.as_array() else {
        bail!("expected a list of property groups, such as {EXAMPLE}");
    };
    let mut seen = BTreeSet::new();
    let mut normalized = Vec::new();
    for (number, group) in (1..).zip(groups) {
        let Some(id) = group["PropertyGroupId"]
            .as_str()
            .filter(|id| !id.is_empty())
        else {
            bail!("group {number} needs a string in \"PropertyGroupId\", as in {EXAMPLE}");
        };
        ensure!(
            seen.insert(id),
            "the group '{id}' occurs twice; merge its properties"
        );
        normalized.push(json!({"PropertyGroupId": id, "PropertyMap": strings(id, group)?}));
    }
    Ok(Value::Array(normalized).to_string())
}

fn strings(id: &str, group: &Value) -> anyhow::Result<Map<String, Value>> {
    let Some(properties) = group["PropertyMap"].as_object() else {
        bail!("the group '{id}' needs an object in \"PropertyMap\", as in {EXAMPLE}");
    };
    let convert = |(key, value): (&String, &Value)| match value {
        Value::String(_) => Ok((key.clone(), value.clone())),
        Value::Bool(_) => Ok((key.clone(), value.to_string().into())),
        // 1.10 becomes 1.1, which is the same number. A very large one would lose digits.
        Value::Number(number)
            if !number.is_f64() || number.as_f64().is_some_and(|it| it.abs() < 1e15) =>
        {
            Ok((key.clone(), value.to_string().into()))
        }
        _ => bail!("the value of '{key}' in the group '{id}' must be a string in double quotes"),
    };
    properties.iter().map(convert).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrapped_lists_and_plain_values_are_accepted() {
        let list = r#"[{"PropertyGroupId": "a", "PropertyMap": {"n": 3, "on": true}, "Note": 1}]"#;
        let wrapped = format!(r#"{{"PropertyGroups": {list}}}"#);
        let twice = format!(r#"{{"EnvironmentProperties": {wrapped}}}"#);
        for text in [list, &wrapped, &twice] {
            assert_eq!(
                normalize(text).unwrap(),
                r#"[{"PropertyGroupId":"a","PropertyMap":{"n":"3","on":"true"}}]"#
            );
        }
    }

    #[test]
    fn decimal_numbers_are_accepted() {
        let list = r#"[{"PropertyGroupId": "a", "PropertyMap": {"rate": 10.0, "share": 0.250}}]"#;
        assert_eq!(
            normalize(list).unwrap(),
            r#"[{"PropertyGroupId":"a","PropertyMap":{"rate":"10.0","share":"0.25"}}]"#
        );
    }

    #[test]
    fn a_mistake_is_located() {
        let group = |map: &str| format!(r#"{{"PropertyGroupId": "a", "PropertyMap": {map}}}"#);
        for (text, expected) in [
            ("key=value".to_owned(), "line 1 column 1"),
            (group("{}"), "expected a list"),
            ("[{}]".to_owned(), "group 1 needs a string"),
            (format!("[{}]", group("[]")), "'a' needs an object"),
            (format!("[{0}, {0}]", group("{}")), "'a' occurs twice"),
            (
                format!("[{}]", group(r#"{"k": null}"#)),
                "'k' in the group 'a'",
            ),
            (
                format!("[{}]", group(r#"{"k": 123456789012345678901}"#)),
                "'k' in the group 'a'",
            ),
        ] {
            let error = normalize(&text).unwrap_err().to_string();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
