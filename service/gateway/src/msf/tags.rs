//! Tags of applications and enhanced snapshots.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};

use super::constraint::{List, Text};
use super::error::Error;

pub type Tags = List<Tag, 1, 200>;
pub type TagKey = Text<1, 128>;

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Tag {
    key: TagKey,
    value: Option<Text<0, 256>>,
}

pub fn to_map(tags: Option<Tags>) -> Result<BTreeMap<String, String>, Error> {
    let mut map = BTreeMap::new();
    for Tag { key, value } in tags.into_iter().flat_map(|it| it.0) {
        let invalid = |cause: &str| Error::invalid(format!("Tags: the key '{}' {cause}", key.0));
        if key.0.to_ascii_lowercase().starts_with("aws:") {
            return Err(invalid("starts with the reserved prefix 'aws:'"));
        }
        let value = value.map(|it| it.0).unwrap_or_default();
        if map.insert(key.0.clone(), value).is_some() {
            return Err(invalid("occurs twice"));
        }
    }
    Ok(map)
}

pub fn describe(tags: &BTreeMap<String, String>) -> Value {
    let tags = tags
        .iter()
        .map(|(key, value)| json!({"Key": key, "Value": value}));
    tags.collect()
}
