//! Maps an XML document to a VARIANT, as Flink does.
//!
//! An attribute becomes the field `@name`, a child the field `name`, and text the field `$`. What occurs several times becomes an array. If the
//! content has several keys, the field `#` has its positions. An element without attributes and children is its text.

mod read;
mod typed;

use std::collections::BTreeMap;

use weir_dataflow::variant::{self, ParseRules};

use self::read::{Content, Element, XmlError};
use super::json;

const TEXT_KEY: &str = "$";
/// Their prefixes are recognized without them.
const SCHEMA_DECLARATIONS: [(&str, &str); 2] = [
    ("xmlns:xsi", "http://www.w3.org/2001/XMLSchema-instance"),
    ("xmlns:xs", "http://www.w3.org/2001/XMLSchema"),
];

/// Returns the canonical text of the VARIANT. With `forces_arrays`, content that occurs once becomes an array too.
pub(crate) fn to_variant(xml: &str, forces_arrays: bool) -> Result<String, XmlError> {
    let root = read::document(xml)?;
    let mut writer = Writer {
        out: String::from("{"),
        forces_arrays,
    };
    writer.key(&root.name);
    writer.element(&root);
    writer.close('}');
    Ok(variant::parse(&writer.out, ParseRules::default())?)
}

/// Returns the attributes that stay fields, and the JSON that replaces the content if `xsi:nil` or `xsi:type` gives one.
fn apply_schema(element: &Element) -> (BTreeMap<&str, &str>, Option<String>) {
    let attributes = element.attributes.iter();
    let mut attributes: BTreeMap<&str, &str> = attributes
        .map(|(name, value)| (name.as_str(), value.as_str()))
        .filter(|attribute| !SCHEMA_DECLARATIONS.contains(attribute))
        .collect();
    let nil = attributes.get("xsi:nil");
    let is_nil = nil.and_then(|nil| typed::boolean(nil.trim_ascii()));
    if is_nil.is_some() {
        attributes.remove("xsi:nil");
    }
    let value = match (attributes.get("xsi:type"), element.content.as_slice()) {
        _ if is_nil == Some(true) => Some("null".to_owned()),
        (Some(name), [Content::Text(text)]) => typed::json(name, text),
        _ => None,
    };
    if value.is_some() {
        attributes.remove("xsi:type");
    }
    (attributes, value)
}

/// Writes JSON. Each value ends with a comma, and closing a collection takes the last one back.
struct Writer {
    out: String,
    forces_arrays: bool,
}

impl Writer {
    fn key(&mut self, name: &str) {
        json::write_quoted(name, &mut self.out);
        self.out.push(':');
    }

    fn text(&mut self, text: &str) {
        json::write_quoted(text, &mut self.out);
        self.out.push(',');
    }

    fn scalar(&mut self, json: &str) {
        self.out.push_str(json);
        self.out.push(',');
    }

    fn close(&mut self, bracket: char) {
        debug_assert!(self.out.ends_with(','), "no collection is empty");
        self.out.pop();
        self.out.push(bracket);
    }

    fn field<T>(&mut self, name: &str, items: &[T], write: impl Fn(&mut Self, &T)) {
        self.key(name);
        if let ([only], false) = (items, self.forces_arrays) {
            return write(self, only);
        }
        self.out.push('[');
        for item in items {
            write(self, item);
        }
        self.close(']');
        self.out.push(',');
    }

    fn element(&mut self, element: &Element) {
        let (attributes, value) = apply_schema(element);
        if attributes.is_empty() {
            match (&value, element.content.as_slice()) {
                (Some(value), _) => return self.scalar(value),
                (None, []) => return self.text(""),
                (None, [Content::Text(text)]) => return self.text(text),
                _ => {}
            }
        }
        self.out.push('{');
        for (name, text) in attributes {
            self.key(&format!("@{name}"));
            self.text(text);
        }
        match value {
            Some(value) => self.field(TEXT_KEY, &[value], |writer, value| writer.scalar(value)),
            None => self.content(&element.content),
        }
        self.close('}');
        self.out.push(',');
    }

    fn content(&mut self, content: &[Content]) {
        let mut positions = BTreeMap::<&str, Vec<usize>>::new();
        for (position, item) in content.iter().enumerate() {
            let key = match item {
                Content::Text(_) => TEXT_KEY,
                Content::Child(child) => child.name.as_str(),
            };
            positions.entry(key).or_default().push(position);
        }
        for (key, places) in &positions {
            self.field(key, places, |writer, place| match &content[*place] {
                Content::Text(text) => writer.text(text),
                Content::Child(child) => writer.element(child),
            });
        }
        if positions.len() > 1 {
            self.key("#");
            self.out.push('{');
            for (key, places) in &positions {
                self.field(key, places, |writer, place| {
                    writer.scalar(&place.to_string())
                });
            }
            self.close('}');
            self.out.push(',');
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nesting_is_limited() {
        let nested = |depth: usize| "<a>".repeat(depth) + &"</a>".repeat(depth);
        let expected = r#"{"a":"#.repeat(500) + r#""""# + &"}".repeat(500);
        assert_eq!(to_variant(&nested(500), false).unwrap(), expected);
        assert!(to_variant(&nested(500), true).is_ok());
        let too_deep = to_variant(&nested(100_000), false);
        assert!(matches!(too_deep, Err(XmlError::TooDeep)));
    }

    /// Each text but the last three breaks a constraint of XML 1.0 on well-formed documents.
    #[test]
    fn only_well_formed_documents_without_declarations_are_read() {
        for text in [
            "",
            "text",
            "<a>",
            "<a",
            "</a>",
            "<a></b>",
            "<a/><b/>",
            "<a/>text",
            "<1/>",
            "<a b='1' b='2'/>",
            "<a b=1/>",
            "<a b='<'/>",
            "<a>&</a>",
            "<a>&b;</a>",
            "<a>&#0;</a>",
            "<a>\u{1}</a>",
            "<a>]]></a>",
            "<?xml version='1.1'?><a/>",
            "<!DOCTYPE a SYSTEM 'a.dtd'><a/>",
            "<!DOCTYPE a [<!ATTLIST a b CDATA 'c'>]><a/>",
        ] {
            assert!(to_variant(text, false).is_err(), "{text}");
        }
    }
}
