//! Parses an application file with errors that name the field and its line.
//!
//! A first pass checks the document's outline against the schema. The second pass deserializes
//! it, which keeps the written text of scalars: `007` and `1.10` are not read as numbers.

use std::collections::BTreeSet;
use std::fmt;

use schemars::generate::SchemaSettings;
use serde::Deserialize;
use serde::de::{self, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

use super::{ApplicationFile, SpecError};

/// The largest edit distance at which a known key is suggested.
const SUGGESTION_DISTANCE: usize = 3;

pub(super) fn parse(text: &str) -> Result<ApplicationFile, SpecError> {
    deserialize(text).map_err(|mut error| {
        // They come with text copied from a web page, and look like spaces.
        if let Some(index) = text.lines().position(|line| line.contains('\u{a0}')) {
            error.message += &format!(" (line {} contains a non-breaking space)", index + 1);
        }
        error.located(text)
    })
}

fn deserialize(text: &str) -> Result<ApplicationFile, SpecError> {
    let mut documents = serde_yaml::Deserializer::from_str(text);
    let outline = documents.next().map(Node::deserialize).transpose();
    let outline = outline.map_err(|error| syntax_error(&error, text))?;
    let Some(outline @ Node::Mapping(_)) = outline else {
        let message = "expected an application file with the fields 'name' and 'code'";
        return Err(SpecError::new(&[], message));
    };
    // An empty document follows a trailing '---'.
    let next = documents.next().map(Node::deserialize);
    if !matches!(next, None | Some(Ok(Node::Null))) || documents.next().is_some() {
        let message = "the file has several YAML documents; use one file per application";
        return Err(SpecError::new(&[], message));
    }
    let settings = SchemaSettings::default().with(|it| it.inline_subschemas = true);
    let schema = settings
        .into_generator()
        .into_root_schema_for::<ApplicationFile>();
    check(&outline, schema.as_value(), &[])?;
    let file = first_document(text).map(ApplicationFile::deserialize);
    let file = file.transpose().map_err(|it| syntax_error(&it, text))?;
    Ok(file.unwrap_or_default())
}

fn first_document(text: &str) -> Option<serde_yaml::Deserializer<'_>> {
    serde_yaml::Deserializer::from_str(text).next()
}

fn syntax_error(error: &serde_yaml::Error, text: &str) -> SpecError {
    let mut message = error.to_string();
    let location = error.location();
    if let Some(at) = &location {
        let place = format!(" at line {} column {}", at.line(), at.column());
        message = message.replacen(&place, "", 1);
    }
    let line = location.map(|at| at.line());
    let source = line.and_then(|line| text.lines().nth(line.saturating_sub(1)));
    let source = source.unwrap_or_default();
    if source.trim_start_matches(' ').starts_with('\t') {
        message.push_str("; indent with spaces instead of tabs");
    } else if source.starts_with("```") {
        message.push_str("; remove the Markdown code fence");
    } else if source.contains(": *") || source.contains(": @") {
        message.push_str("; put quotes around a value that begins with '*' or '@'");
    }
    SpecError {
        field: Vec::new(),
        message,
        line,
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
        _ if allows("integer") => "a positive whole number, without quotes",
        Node::Mapping(_) => "a single value, but found a mapping; join nested keys with dots",
        Node::Sequence(_) => "a single value, but found a list; put quotes around it if it is text",
        Node::Boolean | Node::Count | Node::Scalar => return Ok(()),
    };
    Err(SpecError::new(field, format!("expected {expected}")))
}

fn check_entries(
    entries: &[(String, Node)],
    schema: &Value,
    parent: &[&str],
) -> Result<(), SpecError> {
    for (key, node) in entries {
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
    /// An integer that fits a `u32`.
    Count,
    Scalar,
    Sequence(Vec<Node>),
    Mapping(Vec<(String, Node)>),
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
        f.write_str("a value without a YAML tag; put quotes around a value that begins with '!'")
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

    fn visit_str<E>(self, _: &str) -> Result<Node, E> {
        Ok(Node::Scalar)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Node, A::Error> {
        let nodes = std::iter::from_fn(|| items.next_element().transpose());
        nodes.collect::<Result<_, _>>().map(Node::Sequence)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Node, A::Error> {
        let mut seen = BTreeSet::new();
        let mut entries = Vec::new();
        while let Some(key) = map.next_key_seed(Key(|key: &str| {
            let is_new = seen.insert(key.to_owned());
            (!is_new).then(|| format!("duplicate key '{key}'"))
        }))? {
            entries.push((key, map.next_value()?));
        }
        Ok(Node::Mapping(entries))
    }
}

/// Reads a key, and fails if the function returns a message. serde_yaml reveals positions only in
/// errors, and an error that is raised here has the position of the key.
struct Key<F>(F);

impl<'de, F: FnOnce(&str) -> Option<String>> DeserializeSeed<'de> for Key<F> {
    type Value = String;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<String, D::Error> {
        deserializer.deserialize_str(self)
    }
}

impl<F: FnOnce(&str) -> Option<String>> Visitor<'_> for Key<F> {
    type Value = String;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a key; put quotes around a value that contains braces")
    }

    fn visit_str<E: de::Error>(self, key: &str) -> Result<String, E> {
        (self.0)(key).map_or_else(|| Ok(key.to_owned()), |message| Err(E::custom(message)))
    }
}

/// The line of the key that `field` leads to.
pub(super) fn line_of(text: &str, field: &[String]) -> Option<usize> {
    let error = Search(field).deserialize(first_document(text)?).err()?;
    Some(error.location()?.line())
}

/// Descends along a field's keys and fails at the last one.
struct Search<'a>(&'a [String]);

impl<'de> DeserializeSeed<'de> for Search<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_map(self)
    }
}

impl<'de> Visitor<'de> for Search<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a mapping")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        let found = |key: &str| matches!(self.0, [last] if last == key).then(String::new);
        while let Some(key) = map.next_key_seed(Key(found))? {
            match self.0.split_first() {
                Some((first, rest)) if *first == key => map.next_value_seed(Search(rest))?,
                _ => map.next_value::<IgnoredAny>().map(|_| ())?,
            }
        }
        Ok(())
    }
}
