//! Reads a well-formed document of XML 1.0. Names keep their prefixes, which need not be declared.
//!
//! `xmlparser` checks the grammar, which `quick-xml` does not, so TRY_PARSE_XML could not tell a broken document with that.

use std::collections::BTreeMap;

use weir_dataflow::variant::ParseError;
use xmlparser::{ElementEnd, Reference, Stream, Token, Tokenizer};

/// As in Flink. Each level can add an object and an array to the VARIANT.
const DEPTH_MAX: usize = 500;

/// Why a text is not read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum XmlError {
    #[error("{0}")]
    Syntax(#[from] xmlparser::Error),
    #[error("only XML 1.0 is supported")]
    Version,
    #[error("a DOCTYPE with declarations or an external DTD is not supported")]
    Declarations,
    #[error("an '&' begins neither a character reference nor one of the five predefined entities")]
    Reference,
    #[error("an element has an attribute twice")]
    DuplicateAttribute,
    #[error("an end tag does not match its start tag")]
    Mismatch,
    #[error("the root element is missing or has no end")]
    Incomplete,
    #[error("more than {DEPTH_MAX} levels of nesting")]
    TooDeep,
    #[error("{0}")]
    Variant(#[from] ParseError),
}

#[derive(Default)]
pub(super) struct Element {
    pub name: String,
    pub attributes: BTreeMap<String, String>,
    pub content: Vec<Content>,
}

pub(super) enum Content {
    /// All text between two tags. It is trimmed, and not empty.
    Text(String),
    Child(Element),
}

impl Element {
    fn end_text(&mut self, text: &mut String) {
        let trimmed = text.trim_ascii();
        if !trimmed.is_empty() {
            self.content.push(Content::Text(trimmed.to_owned()));
        }
        text.clear();
    }
}

/// Returns the root element.
pub(super) fn document(xml: &str) -> Result<Element, XmlError> {
    let xml = xml.replace("\r\n", "\n").replace('\r', "\n");
    let mut ancestors = Vec::new();
    // The outermost element stands for the document.
    let mut current = Element::default();
    let mut pending = String::new();
    for token in Tokenizer::from(xml.as_str()) {
        match token? {
            Token::Declaration { version, .. } if version.as_str() != "1.0" => {
                return Err(XmlError::Version);
            }
            Token::DtdStart { .. }
            | Token::EmptyDtd {
                external_id: Some(_),
                ..
            } => {
                return Err(XmlError::Declarations);
            }
            Token::ElementStart { .. } if ancestors.len() == DEPTH_MAX => {
                return Err(XmlError::TooDeep);
            }
            Token::ElementStart { prefix, local, .. } => {
                current.end_text(&mut pending);
                ancestors.push(std::mem::take(&mut current));
                current.name = qualified(prefix.as_str(), local.as_str());
            }
            Token::Attribute {
                prefix,
                local,
                value,
                ..
            } => {
                let name = qualified(prefix.as_str(), local.as_str());
                let mut text = String::new();
                unescape(&value.as_str().replace(['\t', '\n'], " "), &mut text)?;
                if current.attributes.insert(name, text).is_some() {
                    return Err(XmlError::DuplicateAttribute);
                }
            }
            Token::ElementEnd {
                end: ElementEnd::Close(prefix, local),
                ..
            } if qualified(prefix.as_str(), local.as_str()) != current.name => {
                return Err(XmlError::Mismatch);
            }
            Token::ElementEnd {
                end: ElementEnd::Close(..) | ElementEnd::Empty,
                ..
            } => {
                current.end_text(&mut pending);
                let parent = ancestors.pop().ok_or(XmlError::Mismatch)?;
                let child = std::mem::replace(&mut current, parent);
                current.content.push(Content::Child(child));
            }
            Token::Text { text } => unescape(text.as_str(), &mut pending)?,
            Token::Cdata { text, .. } => pending.push_str(text.as_str()),
            _ => {}
        }
    }
    match current.content.pop() {
        Some(Content::Child(root)) if ancestors.is_empty() => Ok(root),
        _ => Err(XmlError::Incomplete),
    }
}

fn qualified(prefix: &str, local: &str) -> String {
    if prefix.is_empty() {
        local.to_owned()
    } else {
        format!("{prefix}:{local}")
    }
}

fn unescape(mut text: &str, out: &mut String) -> Result<(), XmlError> {
    while let Some(start) = text.find('&') {
        let mut stream = Stream::from(&text[start..]);
        let Ok(Reference::Char(character)) = stream.consume_reference() else {
            return Err(XmlError::Reference);
        };
        let (reference, rest) = text[start..].split_at(stream.pos());
        // The library also gives this character for a number that is none.
        if character == char::REPLACEMENT_CHARACTER && !names_replacement(reference) {
            return Err(XmlError::Reference);
        }
        out.push_str(&text[..start]);
        out.push(character);
        text = rest;
    }
    out.push_str(text);
    Ok(())
}

fn names_replacement(reference: &str) -> bool {
    let number = reference.trim_prefix("&#").trim_suffix(";");
    let code = match number.strip_prefix('x') {
        Some(digits) => u32::from_str_radix(digits, 16),
        None => number.parse(),
    };
    code == Ok(u32::from(char::REPLACEMENT_CHARACTER))
}
