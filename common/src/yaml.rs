//! Reads YAML in the one dialect of configuration and application files.

mod compatibility;

use serde::de::DeserializeOwned;
use serde_saphyr::{
    DuplicateKeyPolicy, MergeKeyPolicy, NonFiniteFloatPolicy, Options, UserMessageFormatter,
};

/// Why a text is not the expected YAML. Never quotes the line, which may hold a secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}{}", line.map(|line| format!(" at line {line}")).unwrap_or_default())]
pub struct YamlError {
    /// Without the position.
    pub message: String,
    /// The first line is 1.
    pub line: Option<usize>,
}

impl YamlError {
    /// Adds what usually corrects a syntax error in such a line of `text`.
    #[must_use]
    pub fn with_advice(self, text: &str) -> Self {
        let Self {
            mut message,
            mut line,
        } = self;
        let is_tabbed = |source: &str| source.trim_start_matches(' ').starts_with('\t');
        // The parser reports a tab at the value before it.
        if let Some(before) = line
            && message.contains("tab")
            && let Some(skipped) = text
                .lines()
                .skip(before.saturating_sub(1))
                .position(is_tabbed)
        {
            line = Some(before + skipped);
        }
        let source = line.and_then(|line| text.lines().nth(line.saturating_sub(1)));
        let source = source.unwrap_or_default();
        if is_tabbed(source) {
            message.push_str("; indent with spaces instead of tabs");
        } else if source.starts_with("```") {
            message.push_str("; remove the Markdown code fence");
        } else if source.contains(": *") || source.contains(": @") {
            message.push_str("; put quotes around a value that begins with '*' or '@'");
        } else if source.contains("{{") {
            message.push_str("; put quotes around a value that contains braces");
        }
        Self { message, line }
    }
}

/// An addition to any error about `text`, or an empty string. Such spaces come with text copied from a web page, and look like others.
pub fn non_breaking_space_note(text: &str) -> String {
    let index = text.lines().position(|line| line.contains('\u{a0}'));
    index.map_or_else(String::new, |index| {
        format!(" (line {} contains a non-breaking space)", index + 1)
    })
}

impl From<serde_saphyr::Error> for YamlError {
    fn from(error: serde_saphyr::Error) -> Self {
        let mut message = error.render_with_formatter(&UserMessageFormatter);
        let location = error.location();
        if let Some(at) = &location {
            let place = format!(" at line {}, column {}", at.line(), at.column());
            message = message.replacen(&place, "", 1);
        }
        if matches!(error, serde_saphyr::Error::UnsupportedTag { .. }) {
            message = "expected a value without a YAML tag; put quotes around a value that begins \
                       with '!'"
                .to_owned();
        }
        Self {
            message,
            line: location.and_then(|at| usize::try_from(at.line()).ok()),
        }
    }
}

/// `yes`, `007` and `1_000` are text, and `<<` is an ordinary key.
fn options() -> Options {
    serde_saphyr::options! {
        strict_booleans: true,
        leading_zero_numbers_as_strings: true,
        underscored_numbers_as_strings: true,
        null_as_string: true,
        reject_unsupported_tags: true,
        merge_keys: MergeKeyPolicy::AsOrdinary,
        duplicate_keys: DuplicateKeyPolicy::LastWins,
        non_finite_float_policy: NonFiniteFloatPolicy::PassThrough,
        with_snippet: false,
    }
}

/// Reads a text with one document.
///
/// # Errors
/// If the text is not YAML or does not have the form of `T`.
pub fn from_str<T: DeserializeOwned>(text: &str) -> Result<T, YamlError> {
    Ok(serde_saphyr::from_str_with_options(
        &compatibility::adapted(text),
        options(),
    )?)
}

/// Reads all documents that are not empty.
///
/// # Errors
/// As [`from_str`].
pub fn documents<T: DeserializeOwned>(text: &str) -> Result<Vec<T>, YamlError> {
    Ok(serde_saphyr::from_multiple_with_options(
        &compatibility::adapted(text),
        options(),
    )?)
}
