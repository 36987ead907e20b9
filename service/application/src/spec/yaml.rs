//! Parses an application file with errors that name the field and its line.
//!
//! A first pass checks the document's outline against the schema. The second pass deserializes
//! it, which keeps the written text of scalars: `007` and `1.10` are not read as numbers.

use std::collections::BTreeSet;
use std::fmt;

use schemars::generate::SchemaSettings;
use serde::Deserialize;
use serde::de::{Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::Value;
use serde_saphyr::Spanned;
use weir_common::yaml::{self, YamlError};

use super::{ApplicationFile, SpecError};

/// The largest edit distance at which a known key is suggested.
const SUGGESTION_DISTANCE: usize = 3;

pub(super) fn parse(text: &str) -> Result<ApplicationFile, SpecError> {
    deserialize(text).map_err(|mut error| {
        error.message += &yaml::non_breaking_space_note(text);
        error.located(text)
    })
}

fn deserialize(text: &str) -> Result<ApplicationFile, SpecError> {
    let outlines: Vec<Node> = yaml::documents(text).map_err(|error| syntax_error(error, text))?;
    let Some(outline @ Node::Mapping(_)) = outlines.first() else {
        let message = "expected an application file with the fields 'name' and 'code'";
        return Err(SpecError::new(&[], message));
    };
    if outlines.len() > 1 {
        let message = "the file has several YAML documents; use one file per application";
        return Err(SpecError::new(&[], message));
    }
    let settings = SchemaSettings::default().with(|it| it.inline_subschemas = true);
    let schema = settings
        .into_generator()
        .into_root_schema_for::<ApplicationFile>();
    check(outline, schema.as_value(), &[])?;
    let files = yaml::documents(text).map_err(|error| SpecError {
        field: outline.field_at(error.line),
        ..syntax_error(error, text)
    })?;
    Ok(files.into_iter().next().unwrap_or_default())
}

fn syntax_error(error: YamlError, text: &str) -> SpecError {
    let YamlError { message, line } = error.with_advice(text);
    SpecError {
        line,
        ..SpecError::new(&[], message)
    }
}

fn check(node: &Node, schema: &Value, field: &[&str]) -> Result<(), SpecError> {
    let allows = |name: &str| match &schema["type"] {
        Value::Array(names) => names.iter().any(|it| it == name),
        single => single == name,
    };
    let expected = match node {
        Node::Mapping(entries) if allows("object") => return check_entries(entries, schema, field),
        Node::Sequence(items) if allows("array") => {
            return items
                .iter()
                .try_for_each(|it| check(it, &schema["items"], field));
        }
        _ if allows("array") => "a list, such as [--input, orders]",
        Node::Null if allows("null") || allows("object") => return Ok(()),
        Node::Null => "a value; use quotes for an empty value or the text \"null\"",
        _ if allows("object") => "a mapping of keys to values",
        Node::Boolean if allows("boolean") => return Ok(()),
        _ if allows("boolean") => "true or false, without quotes",
        Node::Count if allows("integer") => return Ok(()),
        _ if allows("integer") => "a positive whole number",
        Node::Mapping(_) => "a single value, but found a mapping; join nested keys with dots",
        Node::Sequence(_) => "a single value, but found a list; put quotes around it if it is text",
        Node::Boolean | Node::Count | Node::Scalar => return Ok(()),
    };
    Err(SpecError::new(field, format!("expected {expected}")))
}

fn check_entries(entries: &[Entry], schema: &Value, parent: &[&str]) -> Result<(), SpecError> {
    let mut seen = BTreeSet::new();
    for Entry { key, line, node } in entries {
        if !seen.insert(key) {
            let error = SpecError::new(parent, format!("duplicate key '{key}'"));
            return Err(SpecError {
                line: *line,
                ..error
            });
        }
        let field = [parent, &[key.as_str()]].concat();
        let schema = match schema["properties"].as_object() {
            None => &schema["additionalProperties"],
            Some(known) => known.get(key).ok_or_else(|| {
                let known: Vec<&str> = known.keys().map(String::as_str).collect();
                SpecError::new(&field, unknown_field(key, &known))
            })?,
        };
        check(node, schema, &field)?;
    }
    Ok(())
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

/// A YAML value without the content of its scalars.
enum Node {
    Null,
    Boolean,
    /// An integer that fits a `u32`, with or without quotes.
    Count,
    Scalar,
    Sequence(Vec<Node>),
    Mapping(Vec<Entry>),
}

struct Entry {
    key: String,
    line: Option<usize>,
    node: Node,
}

impl Node {
    /// The keys that lead to the value in a line. Stops at a line with several keys.
    fn field_at(&self, line: Option<usize>) -> Vec<String> {
        let (mut node, mut field) = (self, Vec::new());
        while let Self::Mapping(entries) = node
            && let Some(entry) = entries.iter().rfind(|entry| entry.line <= line)
            && entries
                .iter()
                .filter(|other| other.line == entry.line)
                .count()
                == 1
        {
            field.push(entry.key.clone());
            node = &entry.node;
        }
        field
    }
}

impl<'de> Deserialize<'de> for Node {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(NodeVisitor)
    }
}

struct NodeVisitor;

impl<'de> Visitor<'de> for NodeVisitor {
    type Value = Node;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a YAML value")
    }

    fn visit_unit<E>(self) -> Result<Node, E> {
        Ok(Node::Null)
    }

    fn visit_none<E>(self) -> Result<Node, E> {
        Ok(Node::Null)
    }

    fn visit_bool<E>(self, _: bool) -> Result<Node, E> {
        Ok(Node::Boolean)
    }

    fn visit_u64<E>(self, value: u64) -> Result<Node, E> {
        Ok(u32::try_from(value).map_or(Node::Scalar, |_| Node::Count))
    }

    fn visit_i64<E>(self, _: i64) -> Result<Node, E> {
        Ok(Node::Scalar)
    }

    fn visit_u128<E>(self, _: u128) -> Result<Node, E> {
        Ok(Node::Scalar)
    }

    fn visit_i128<E>(self, _: i128) -> Result<Node, E> {
        Ok(Node::Scalar)
    }

    fn visit_f64<E>(self, _: f64) -> Result<Node, E> {
        Ok(Node::Scalar)
    }

    fn visit_str<E>(self, text: &str) -> Result<Node, E> {
        // Leading zeros could mean an octal number.
        let is_count = text
            .parse::<u32>()
            .is_ok_and(|count| count.to_string() == text);
        Ok(if is_count { Node::Count } else { Node::Scalar })
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Node, A::Error> {
        let nodes = std::iter::from_fn(|| items.next_element().transpose());
        nodes.collect::<Result<_, _>>().map(Node::Sequence)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Node, A::Error> {
        let mut entries = Vec::new();
        while let Some(key) = map.next_key::<Spanned<String>>()? {
            entries.push(Entry {
                line: usize::try_from(key.referenced.line()).ok(),
                key: key.value,
                node: map.next_value()?,
            });
        }
        Ok(Node::Mapping(entries))
    }
}

/// The line of the key that `field` leads to.
pub(super) fn line_of(text: &str, field: &[String]) -> Option<usize> {
    let outlines: Vec<Node> = yaml::documents(text).ok()?;
    let (mut node, mut line) = (outlines.first()?, None);
    for key in field {
        let Node::Mapping(entries) = node else {
            return None;
        };
        let entry = entries.iter().find(|entry| entry.key == *key)?;
        (node, line) = (&entry.node, entry.line);
    }
    line
}
