//! Removes the values of resolved secrets from text.
//!
//! Client libraries and remote systems quote options in their errors, so no connector can do this
//! alone. The registry is global because the log is.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::VecDeque;
use std::io::{self, Write};
use std::sync::{PoisonError, RwLock};

use super::REFERENCE_START;

/// A shorter value would match in most lines, which would give it away.
const VALUE_BYTES_MIN: usize = 4;
/// Lines of a multi-line secret, such as a PEM key, can be quoted on their own.
const LINE_BYTES_MIN: usize = 16;
/// The values that were resolved least recently are forgotten first.
const VALUES_MAX: usize = 4096;

static REGISTRY: RwLock<Registry> = RwLock::new(Registry(VecDeque::new()));

struct Registry(VecDeque<Protected>);

struct Protected {
    value: String,
    /// The forms in which the value can appear in a message.
    spellings: Vec<String>,
    reference: String,
}

/// From now on, [`redact`] replaces `value` by a reference to the secret `name`.
pub fn protect(name: &str, value: &str) {
    let mut registry = REGISTRY.write().unwrap_or_else(PoisonError::into_inner);
    registry.add(name, value);
}

/// The text with each secret that this process has resolved replaced by its reference.
pub fn redact(text: &str) -> Cow<'_, str> {
    let registry = REGISTRY.read().unwrap_or_else(PoisonError::into_inner);
    registry.redact(text)
}

impl Registry {
    fn add(&mut self, name: &str, value: &str) {
        self.0.retain(|known| known.value != value);
        if self.0.len() == VALUES_MAX {
            self.0.pop_front();
        }
        let reference = format!("{REFERENCE_START}{name}}}");
        let mut spellings = spellings(value);
        // Text can be redacted twice, and a weak secret can occur in its own reference.
        spellings.push(reference.clone());
        self.0.push_back(Protected {
            value: value.to_owned(),
            spellings,
            reference,
        });
    }

    fn redact<'a>(&self, text: &'a str) -> Cow<'a, str> {
        let mut matches = Vec::new();
        for secret in &self.0 {
            for spelling in &secret.spellings {
                let found = text.match_indices(spelling.as_str());
                matches.extend(found.map(|(at, _)| (at, at + spelling.len(), &secret.reference)));
            }
        }
        if matches.is_empty() {
            return Cow::Borrowed(text);
        }
        // One secret can contain or overlap another.
        matches.sort_by_key(|(start, end, _)| (*start, Reverse(*end)));
        let (mut redacted, mut copied) = (String::new(), 0);
        for (start, end, reference) in matches {
            if end > copied {
                redacted.extend([&text[copied..start.max(copied)], reference.as_str()]);
                copied = end;
            }
        }
        redacted.push_str(&text[copied..]);
        Cow::Owned(redacted)
    }
}

fn spellings(value: &str) -> Vec<String> {
    // Connectors trim most options.
    let value = value.trim();
    let lines = value.lines().map(str::trim);
    let lines = lines.filter(|line| line.len() >= LINE_BYTES_MIN);
    let mut all = Vec::new();
    for text in lines.chain((value.len() >= VALUE_BYTES_MIN).then_some(value)) {
        // A JSON log escapes a message in which `{:?}` has already escaped the value.
        let escaped = escape(text);
        all.extend([text.to_owned(), escape(&escaped), escaped]);
    }
    all.sort();
    all.dedup();
    all
}

fn escape(text: &str) -> String {
    let quoted = format!("{text:?}");
    quoted[1..quoted.len() - 1].to_owned()
}

/// Applies [`redact`] to each write, which must be a whole log line.
pub struct RedactingWriter<W>(pub W);

impl<W: Write> Write for RedactingWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(bytes);
        self.0.write_all(redact(&text).as_bytes())?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn redacted(secrets: &[(&str, &str)], text: &str) -> String {
        let mut registry = Registry(VecDeque::new());
        for (name, value) in secrets {
            registry.add(name, value);
        }
        registry.redact(text).into_owned()
    }

    #[test]
    fn escaped_and_trimmed_values_are_replaced() {
        let value = r#"pa"ss\wörd"#;
        let text = format!("{value} {value:?} {:?}", format!("{value:?}"));
        assert_eq!(
            redacted(&[("a", &format!(" {value}\n"))], &text),
            r#"${secret:a} "${secret:a}" "\"${secret:a}\"""#
        );
    }

    #[test]
    fn overlapping_secrets_leave_no_part() {
        let secrets = [("a", "abcdef"), ("b", "defghi"), ("c", "bcde")];
        assert_eq!(
            redacted(&secrets, "<abcdefghi>"),
            "<${secret:a}${secret:b}>"
        );
    }

    #[test]
    fn lines_of_a_key_are_replaced_but_short_values_are_not() {
        let secrets = [("key", "0123456789abcdef\nfedcba9876543210"), ("n", "1")];
        assert_eq!(
            redacted(&secrets, "line 1: fedcba9876543210"),
            "line 1: ${secret:key}"
        );
    }
}
