//! Request bodies.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde_json::Value;

use super::Error;

/// Configuration keys and their values.
pub type Settings = Option<BTreeMap<String, Value>>;

/// As in Flink, an empty body is an empty object, and the content type does not matter.
pub fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, Error> {
    let body = match body.trim_ascii() {
        [] => b"{}",
        body => body,
    };
    serde_json::from_slice(body)
        .map_err(|error| Error::malformed(format!("invalid request body: {error}")))
}

/// Flink also takes numbers and booleans as values.
pub fn settings(settings: Settings) -> Result<BTreeMap<String, String>, Error> {
    let as_text = |(key, value): (String, Value)| match value {
        Value::String(text) => Ok((key, text)),
        Value::Bool(_) | Value::Number(_) => Ok((key, value.to_string())),
        _ => Err(Error::malformed(format!(
            "the value of the setting '{key}' must be a string"
        ))),
    };
    settings.into_iter().flatten().map(as_text).collect()
}
