//! YAML and JSON values with their lines. Scalars keep their text, which serde would round or reformat.

use std::collections::{HashMap, HashSet};
use std::rc::Rc;

use serde_saphyr::granit_parser::{Event, Parser, ScalarStyle};
use weir_common::yaml::{YamlError, non_breaking_space_note};

use crate::error::Mistake;

/// Also through aliases.
const DEPTH_MAX: usize = 64;

#[derive(Debug, Clone)]
pub(crate) struct Node {
    pub line: usize,
    pub value: Value,
    /// Quotes make a scalar a string in a VARIANT.
    is_quoted: bool,
    depth: usize,
}

/// Aliases share their content.
#[derive(Debug, Clone)]
pub(crate) enum Value {
    Null,
    Text(Rc<str>),
    List(Rc<[Node]>),
    Mapping(Rc<[Entry]>),
}

#[derive(Debug)]
pub(crate) struct Entry {
    pub key: String,
    pub line: usize,
    pub node: Node,
}

impl Node {
    pub fn scalar(line: usize, text: Option<&str>) -> Self {
        let value = text.map_or(Value::Null, |text| Value::Text(text.into()));
        Self {
            line,
            value,
            is_quoted: false,
            depth: 0,
        }
    }

    /// `children` has keys and values in turn.
    pub fn mapping(line: usize, children: &[Self]) -> Result<Self, Mistake> {
        let (mut entries, mut seen) = (Vec::new(), HashSet::new());
        for [key, node] in children.as_chunks::<2>().0 {
            let name = key.text()?;
            if !seen.insert(name) {
                return Err(Mistake::new(key.line, format!("duplicate key '{name}'")));
            }
            entries.push(Entry {
                key: name.to_owned(),
                line: key.line,
                node: node.clone(),
            });
        }
        Self::parent(line, Value::Mapping(entries.into()), children)
    }

    fn parent(line: usize, value: Value, children: &[Self]) -> Result<Self, Mistake> {
        let depth = children.iter().map(|child| child.depth).max().unwrap_or(0) + 1;
        if depth > DEPTH_MAX {
            return Err(Mistake::new(line, "the value is nested too deeply"));
        }
        Ok(Self {
            line,
            value,
            is_quoted: false,
            depth,
        })
    }

    /// `None` for null.
    pub fn present(&self) -> Option<&Self> {
        (!matches!(self.value, Value::Null)).then_some(self)
    }

    pub fn text(&self) -> Result<&str, Mistake> {
        match &self.value {
            Value::Text(text) => Ok(text.as_ref()),
            _ => Err(self.expected("a single value")),
        }
    }

    pub fn items(&self) -> Result<&[Self], Mistake> {
        match &self.value {
            Value::List(items) => Ok(items.as_ref()),
            _ => Err(self.expected("a list")),
        }
    }

    pub fn entries(&self) -> Result<&[Entry], Mistake> {
        match &self.value {
            Value::Mapping(entries) => Ok(entries.as_ref()),
            _ => Err(self.expected("a mapping such as {name: value}")),
        }
    }

    pub fn get(&self, key: &str) -> Option<&Self> {
        let entry = self.entries().ok()?.iter().find(|entry| entry.key == key)?;
        Some(&entry.node)
    }

    /// Fails unless this is a mapping with only `known` keys. `what` is the noun for a key.
    pub fn check_keys(&self, what: &str, known: &[&str]) -> Result<(), Mistake> {
        let mut entries = self.entries()?.iter();
        match entries.find(|entry| !known.contains(&entry.key.as_str())) {
            Some(entry) => Err(Mistake::unknown(
                entry.line,
                what,
                &entry.key,
                known.iter().copied(),
            )),
            None => Ok(()),
        }
    }

    /// The value as JSON. A scalar is a string if it is quoted or is not JSON.
    pub fn to_json(&self) -> String {
        let string = |text: &str| serde_json::Value::from(text).to_string();
        match &self.value {
            Value::Null => "null".to_owned(),
            Value::Text(text)
                if self.is_quoted || serde_json::from_str::<serde_json::Value>(text).is_err() =>
            {
                string(text)
            }
            Value::Text(json) => json.to_string(),
            Value::List(items) => {
                let items: Vec<_> = items.iter().map(Self::to_json).collect();
                format!("[{}]", items.join(","))
            }
            Value::Mapping(entries) => {
                let member =
                    |entry: &Entry| format!("{}:{}", string(&entry.key), entry.node.to_json());
                let members: Vec<_> = entries.iter().map(member).collect();
                format!("{{{}}}", members.join(","))
            }
        }
    }

    pub fn expected(&self, wanted: &str) -> Mistake {
        let found = match &self.value {
            Value::Null => "nothing".to_owned(),
            Value::Text(text) => format!("'{text:.80}'"),
            Value::List(_) => "a list".to_owned(),
            Value::Mapping(_) => "a mapping".to_owned(),
        };
        Mistake::new(self.line, format!("expected {wanted}, but found {found}"))
    }
}

/// A list or mapping whose end has not been read.
#[derive(Default)]
struct Open {
    line: usize,
    anchor: usize,
    children: Vec<Node>,
}

/// Reads a file that a person has written.
pub(crate) fn parse_file(text: &str) -> Result<Node, Mistake> {
    parse(text, 0).map_err(|Mistake { line, message }| {
        let error = YamlError {
            message,
            line: Some(line),
        }
        .with_advice(text);
        Mistake::new(
            error.line.unwrap_or(line),
            error.message + &non_breaking_space_note(text),
        )
    })
}

/// Reads one document, which follows `lines_before` lines of its file.
pub(crate) fn parse(text: &str, lines_before: usize) -> Result<Node, Mistake> {
    let mut anchors: HashMap<usize, Node> = HashMap::new();
    let mut open: Vec<Open> = Vec::new();
    let mut root = None;
    for parsed in Parser::new_from_str(text) {
        let (event, span) = parsed
            .map_err(|error| Mistake::new(lines_before + error.marker().line(), error.info()))?;
        let line = lines_before + span.start.line();
        let (node, anchor) = match event {
            Event::Scalar(.., Some(_)) => {
                return Err(Mistake::new(
                    line,
                    "put quotes around a value that begins with '!'",
                ));
            }
            Event::Scalar(text, style, anchor, None) => {
                let is_null = matches!(
                    (style, &*text),
                    (ScalarStyle::Plain, "" | "~" | "null" | "Null" | "NULL")
                );
                let mut node = Node::scalar(line, (!is_null).then_some(&*text));
                node.is_quoted = !matches!(style, ScalarStyle::Plain);
                (node, anchor)
            }
            Event::Alias(anchor) => {
                let recursive = || Mistake::new(line, "a value cannot contain itself");
                (anchors.get(&anchor).cloned().ok_or_else(recursive)?, 0)
            }
            Event::SequenceStart(_, anchor, _) | Event::MappingStart(_, anchor, _) => {
                open.push(Open {
                    line,
                    anchor,
                    children: Vec::new(),
                });
                continue;
            }
            Event::SequenceEnd => {
                let list = open.pop().unwrap_or_default();
                let value = Value::List(list.children.as_slice().into());
                (Node::parent(list.line, value, &list.children)?, list.anchor)
            }
            Event::MappingEnd => {
                let mapping = open.pop().unwrap_or_default();
                (
                    Node::mapping(mapping.line, &mapping.children)?,
                    mapping.anchor,
                )
            }
            _ => continue,
        };
        if anchor > 0 {
            anchors.insert(anchor, node.clone());
        }
        if let Some(parent) = open.last_mut() {
            parent.children.push(node);
        } else if node.present().is_some() && root.replace(node).is_some() {
            return Err(Mistake::new(line, "expected only one YAML document"));
        }
    }
    Ok(root.unwrap_or_else(|| Node::scalar(lines_before + 1, None)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scalars_keep_their_text_and_line() {
        let root = parse("a: &x 1.10\nb: 'null'\nc:\nd: *x", 10).unwrap();
        let get = |key: &str| root.get(key).unwrap();
        assert_eq!(get("d").text().unwrap(), "1.10");
        assert_eq!((get("b").text().unwrap(), get("b").line), ("null", 12));
        assert!(get("c").present().is_none());
    }

    #[test]
    fn common_syntax_errors_get_advice() {
        for (text, advice) in [
            ("```yaml\na: 1\n```", "Markdown"),
            ("a:\u{a0}1\nb: 2", "non-breaking"),
            ("a:\n\t- b: 1", "spaces instead of tabs"),
        ] {
            let mistake = parse_file(text).unwrap_err();
            assert!(mistake.message.contains(advice), "{mistake:?}");
        }
    }

    #[test]
    fn doubtful_documents_are_refused() {
        let deep = "[".repeat(100) + &"]".repeat(100);
        for text in [
            "a: 1\na: 2",
            "a: 1\n---\na: 2",
            "&a [*a]",
            "a: !b",
            "[",
            deep.as_str(),
        ] {
            assert!(parse(text, 0).is_err(), "{text}");
        }
    }
}
