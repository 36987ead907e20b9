//! Parses an application or project file with errors that name the field and its line.
//!
//! The schema gives each scalar its type, so text stays as it was written: `007` and `1.10` are not read as numbers.

use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use serde::de::DeserializeOwned;
use serde_json::Value as Json;
use weir_common::yaml::{self, Entry, Node, Value};

use super::SpecError;

/// The largest edit distance at which a known key is suggested.
const SUGGESTION_DISTANCE: usize = 3;

pub(super) fn parse<T: JsonSchema + DeserializeOwned>(
    text: &str,
    expected: &str,
) -> Result<T, SpecError> {
    let root = yaml::parse_file(text).map_err(|mistake| SpecError {
        line: Some(mistake.line),
        ..SpecError::new(&[], mistake.message)
    })?;
    deserialize(&root, expected).map_err(|mut error| {
        error.message += &yaml::non_breaking_space_note(text);
        error.located(text)
    })
}

fn deserialize<T: JsonSchema + DeserializeOwned>(
    root: &Node,
    expected: &str,
) -> Result<T, SpecError> {
    let Value::Mapping(entries) = &root.value else {
        return Err(SpecError::new(&[], format!("expected {expected}")));
    };
    let settings = SchemaSettings::default().with(|it| it.inline_subschemas = true);
    let schema = settings.into_generator().into_root_schema_for::<T>();
    serde_json::from_value(typed_entries(entries, schema.as_value(), &[])?)
        .map_err(|error| SpecError::new(&[], error.to_string()))
}

fn typed(node: &Node, schema: &Json, field: &[&str]) -> Result<Json, SpecError> {
    let allows = |name: &str| match &schema["type"] {
        Json::Array(names) => names.iter().any(|allowed| allowed == name),
        single => single == name,
    };
    let expected = |what: &str| SpecError::new(field, format!("expected {what}"));
    let text = node.text().unwrap_or_default();
    match &node.value {
        Value::Mapping(entries) if allows("object") => typed_entries(entries, schema, field),
        Value::List(items) if allows("array") => items
            .iter()
            .map(|item| typed(item, &schema["items"], field))
            .collect(),
        _ if allows("array") => Err(expected("a list, such as [first, second]")),
        Value::Null if allows("null") || allows("object") => Ok(Json::Null),
        Value::Null => Err(expected(
            "a value; use quotes for an empty value or the text \"null\"",
        )),
        _ if allows("object") => Err(expected("a mapping of keys to values")),
        _ if allows("boolean") => match text.to_lowercase().parse() {
            Ok(flag) if !node.is_quoted => Ok(Json::Bool(flag)),
            _ => Err(expected("true or false, without quotes")),
        },
        _ if allows("integer") => match text.parse::<u32>() {
            // Leading zeros could mean an octal number.
            Ok(count) if count.to_string() == text.trim_start_matches('+') => Ok(count.into()),
            _ => Err(expected("a positive whole number")),
        },
        Value::Mapping(_) => Err(expected(
            "a single value, but found a mapping; join nested keys with dots",
        )),
        Value::List(_) => Err(expected(
            "a single value, but found a list; put quotes around it if it is text",
        )),
        Value::Text(_) => match schema["enum"].as_array() {
            Some(choices) if !choices.contains(&text.into()) => {
                let choices = Vec::from_iter(choices.iter().filter_map(Json::as_str));
                Err(expected(&choices.join(" or ")))
            }
            _ => Ok(text.into()),
        },
    }
}

fn typed_entries(entries: &[Entry], schema: &Json, parent: &[&str]) -> Result<Json, SpecError> {
    let mut object = serde_json::Map::new();
    for Entry { key, node, .. } in entries {
        let field = [parent, &[key.as_str()]].concat();
        let schema = match schema["properties"].as_object() {
            None => &schema["additionalProperties"],
            Some(known) => known.get(key).ok_or_else(|| {
                let known: Vec<&str> = known.keys().map(String::as_str).collect();
                SpecError::new(&field, unknown_field(key, &known))
            })?,
        };
        object.insert(key.clone(), typed(node, schema, &field)?);
    }
    Ok(object.into())
}

fn unknown_field(key: &str, known: &[&str]) -> String {
    if matches!(key, "apiVersion" | "kind") {
        return "unknown field; apply a Kubernetes resource with kubectl".to_owned();
    }
    if let Some((section, inner)) = key.split_once('.').filter(|it| known.contains(&it.0)) {
        return format!("unknown field; nest '{inner}' under '{section}'");
    }
    let written = key.to_lowercase();
    let distance = |candidate: &str| strsim::damerau_levenshtein(&written, candidate);
    let limit = SUGGESTION_DISTANCE.min(written.len() / 2);
    let nearest = known.iter().min_by_key(|candidate| distance(candidate));
    match nearest.filter(|candidate| distance(candidate) <= limit) {
        Some(candidate) => format!("unknown field; did you mean '{candidate}'?"),
        None => format!("unknown field; expected one of {}", known.join(", ")),
    }
}

/// The line of the key that `field` leads to, or else that of its nearest parent.
pub(super) fn line_of(text: &str, field: &[String]) -> Option<usize> {
    let root = yaml::parse(text, 0).ok()?;
    let entries = field.iter().scan(&root, |node, key| {
        let mut entries = node.entries().ok()?.iter();
        let entry = entries.find(|entry| entry.key == *key)?;
        *node = &entry.node;
        Some(entry.line)
    });
    entries.last()
}
