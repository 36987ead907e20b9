//! Decodes query parameters. Each is a pair of a type name and a text, or a list of such pairs.

use anyhow::Context;
use serde_json::Value;
use weir_sql::parse::{Parameter, Parameters};

/// A list is positional, an object is named, and anything else means no parameters.
pub fn decode(values: &Value) -> anyhow::Result<Option<Parameters>> {
    let decoded = match values {
        Value::Array(_) => list(values).map(Parameters::Positional),
        Value::Object(named) => {
            let named = named
                .iter()
                .map(|(name, value)| Some((name.clone(), parameter(value)?)));
            named.collect::<Option<_>>().map(Parameters::Named)
        }
        _ => return Ok(None),
    };
    decoded
        .map(Some)
        .context("invalid request: malformed parameters")
}

fn list(values: &Value) -> Option<Vec<Parameter>> {
    values.as_array()?.iter().map(parameter).collect()
}

fn parameter(pair: &Value) -> Option<Parameter> {
    let text = || pair[1].as_str().map(str::to_owned);
    Some(match pair[0].as_str()? {
        "null" => Parameter::Null,
        "boolean" => Parameter::Boolean(text()?.parse().ok()?),
        "number" => Parameter::Number(text()?),
        "double" => Parameter::Double(text()?.parse().ok()?),
        "string" => Parameter::String(text()?),
        "bytes" => Parameter::Bytes(text()?),
        "date" => Parameter::Date(text()?),
        "time" => Parameter::Time(text()?),
        "timestamp" => Parameter::Timestamp(text()?),
        "instant" => Parameter::Instant(text()?),
        "interval" => Parameter::Interval(text()?.parse().ok()?),
        "array" => Parameter::Array(list(&pair[1])?),
        "map" => Parameter::Map(list(&pair[1])?),
        _ => return None,
    })
}
