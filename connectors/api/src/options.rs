//! Reads the options of a table. Reading an option declares it: what nobody asked for when [`OptionReader::finish`] is called is unknown
//! and refused, with the nearest of those that were asked for. Connectors therefore read all their options always, in one function.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use weir_common::limits::PARALLELISM_MAX;
use weir_common::units::{parse_bytes, parse_duration};
use weir_dataflow::{Error, Result};

use crate::secrets::{SecretOption, redact_declared};
use crate::{history, throttle, watermark_options};

/// The options of one table while they are read. Keys are Flink's.
pub struct OptionReader<'a> {
    connector: String,
    options: &'a BTreeMap<String, String>,
    asked: RefCell<BTreeSet<String>>,
    secrets: Vec<SecretOption>,
}

impl<'a> OptionReader<'a> {
    /// `connector` is for the error messages.
    pub fn new(connector: &str, options: &'a BTreeMap<String, String>) -> Self {
        let reader = Self {
            connector: connector.to_owned(),
            options,
            asked: RefCell::default(),
            secrets: Vec::new(),
        };
        reader.text("connector");
        reader
    }

    /// Masks these options in error messages.
    pub(crate) fn with_secrets(self, secrets: Vec<SecretOption>) -> Self {
        Self { secrets, ..self }
    }

    /// Name of the connector.
    pub fn connector(&self) -> &str {
        &self.connector
    }

    /// The value as it stands, without blanks around it.
    pub fn text(&self, key: &str) -> Option<&'a str> {
        self.asked.borrow_mut().insert(key.to_owned());
        self.options.get(key).map(|value| value.trim())
    }

    /// As [`Self::text`], copied.
    pub fn owned(&self, key: &str) -> Option<String> {
        self.text(key).map(str::to_owned)
    }

    /// The items of a value, which semicolons separate.
    pub fn list(&self, key: &str) -> impl Iterator<Item = &'a str> + use<'a> {
        self.text(key);
        crate::location::list(self.options, key)
    }

    /// The value with the blanks around it (a delimiter may be one).
    pub fn raw_text(&self, key: &str) -> Option<&'a str> {
        self.asked.borrow_mut().insert(key.to_owned());
        self.options.get(key).map(String::as_str)
    }

    /// As [`Self::text`], refusing absence and emptiness.
    pub fn required(&self, key: &str) -> Result<&'a str> {
        let connector = &self.connector;
        let value = self.text(key).filter(|value| !value.is_empty());
        value.ok_or_else(|| {
            Error::Config(format!("connector '{connector}' needs the option '{key}'"))
        })
    }

    /// An error about a combination of options.
    pub fn refusal(&self, problem: &str) -> Error {
        Error::Config(format!("connector '{}': {problem}", self.connector))
    }

    /// An error about the value of a key.
    pub fn invalid(&self, key: &str, value: &str, expected: &str) -> Error {
        let value = redact_declared(&self.secrets, key, value);
        Error::Config(format!(
            "option '{key}' of connector '{}' is '{value}': expected {expected}",
            self.connector
        ))
    }

    pub(crate) fn parsed<T>(
        &self,
        key: &str,
        expected: &str,
        parse: impl FnOnce(&str) -> Option<T>,
    ) -> Result<Option<T>> {
        let parse = |value| parse(value).ok_or_else(|| self.invalid(key, value, expected));
        self.text(key).map(parse).transpose()
    }

    /// `true` or `false` in any case.
    pub fn boolean(&self, key: &str) -> Result<Option<bool>> {
        self.parsed(key, "true or false", |value| {
            value.to_ascii_lowercase().parse().ok()
        })
    }

    /// A [`Self::boolean`] that is off by default.
    pub fn flag(&self, key: &str) -> Result<bool> {
        Ok(self.boolean(key)? == Some(true))
    }

    /// A whole number within a range.
    pub fn integer(&self, key: &str, range: std::ops::RangeInclusive<i64>) -> Result<Option<i64>> {
        let expected = match (*range.start(), *range.end()) {
            (0, i64::MAX) => "a whole number, 0 or more".to_owned(),
            (1, i64::MAX) => "a whole number, 1 or more".to_owned(),
            (i64::MIN, i64::MAX) => "a whole number".to_owned(),
            (low, high) => format!("a whole number from {low} to {high}"),
        };
        self.parsed(key, &expected, |value| {
            value.parse().ok().filter(|number| range.contains(number))
        })
    }

    /// A number with or without a fraction.
    pub fn double(&self, key: &str) -> Result<Option<f64>> {
        self.parsed(key, "a number", |value| {
            value.parse().ok().filter(|number: &f64| number.is_finite())
        })
    }

    /// Flink's durations: a whole number and a unit (`10 s`, `5min`, `1 d`); without a unit milliseconds.
    pub fn duration(&self, key: &str) -> Result<Option<Duration>> {
        self.parsed(key, "a duration such as '10 s' or '5 min'", parse_duration)
    }

    /// Flink's memory sizes in bytes: a whole number and a unit (`128MB`, `64 kb`); binary multiples; without a unit bytes.
    pub fn memory(&self, key: &str) -> Result<Option<u64>> {
        self.parsed(key, "a size such as '128 MB'", |value| {
            parse_bytes(value).ok()
        })
    }

    /// One of several values, compared without case; gives the one of `choices`.
    pub fn choice(
        &self,
        key: &str,
        choices: &'static [&'static str],
    ) -> Result<Option<&'static str>> {
        let expected = format!("one of {}", quoted(choices.iter().copied()));
        self.parsed(key, &expected, |value| {
            let mut choices = choices.iter().copied();
            choices.find(|choice| choice.eq_ignore_ascii_case(value))
        })
    }

    /// Exactly one character. Java's escapes `\t`, `\n`, `\\`, `\uXXXX` and `\001` are understood.
    pub fn character(&self, key: &str) -> Result<Option<char>> {
        let Some(value) = self.raw_text(key) else {
            return Ok(None);
        };
        let unescaped = unescape(value);
        let mut characters = unescaped.chars();
        match (characters.next(), characters.next()) {
            (Some(character), None) => Ok(Some(character)),
            _ => Err(self.invalid(key, value, "exactly one character")),
        }
    }

    /// 'scan.parallelism' or 'sink.parallelism'. The planner goes by it; the connector only says that its tables have it.
    pub fn parallelism(&self, key: &str) -> Result<()> {
        let range = 1..=i64::from(PARALLELISM_MAX);
        self.integer(key, range).map(|_| ())
    }

    /// Refuses an option of Flink's that is not built; `why` says what to do instead.
    pub fn refuse(&self, key: &str, why: &str) -> Result<()> {
        match self.options.get(key) {
            None => Ok(()),
            Some(_) => Err(Error::Config(format!(
                "option '{key}' of connector '{}' is not supported yet: {why}",
                self.connector
            ))),
        }
    }

    /// All options whose key starts with `prefix`: (rest of the key, value). They count as asked for.
    pub fn with_prefix(&self, prefix: &str) -> Vec<(&'a str, &'a str)> {
        Vec::from_iter(self.options.iter().filter_map(|(key, value)| {
            let rest = key.strip_prefix(prefix)?;
            self.asked.borrow_mut().insert(key.clone());
            Some((rest, value.as_str()))
        }))
    }

    /// All keys that are given; none of them counts as asked for by that.
    pub fn keys(&self) -> impl Iterator<Item = &'a str> {
        self.options.keys().map(String::as_str)
    }

    /// Refuses what nobody asked for.
    pub fn finish(self) -> Result<()> {
        let asked = self.asked.into_inner();
        // The registry handles these for all connectors, and one table can be both read and written.
        let is_common = |key: &str| {
            key == throttle::ROWS_PER_SECOND
                || watermark_options::OPTIONS.contains(&key)
                || history::OPTIONS.contains(&key)
        };
        let is_known = |key: &str| asked.contains(key) || is_common(key);
        let Some(unknown) = self.options.keys().find(|key| !is_known(key)) else {
            return Ok(());
        };
        // An option of a sink is no substitute for one of a source, or the other way round.
        let other_side = match unknown.split_once('.') {
            Some(("scan", rest)) => format!("sink.{rest}"),
            Some(("sink", rest)) => format!("scan.{rest}"),
            _ => String::new(),
        };
        let candidates = asked.iter().map(String::as_str);
        let hint = match nearest(unknown, candidates.clone().filter(|it| *it != other_side)) {
            Some(near) => format!("did you mean '{near}'?"),
            None => format!("supported options: {}", quoted(candidates)),
        };
        Err(Error::Config(format!(
            "connector '{}' has no option '{unknown}'; {hint}",
            self.connector
        )))
    }
}

/// The candidate that differs from `name` by a slip of the fingers.
pub fn nearest<'c>(name: &str, candidates: impl Iterator<Item = &'c str>) -> Option<&'c str> {
    let allowed = (name.len() / 4).clamp(1, 4);
    candidates
        .map(|candidate| (strsim::damerau_levenshtein(name, candidate), candidate))
        .min()
        .filter(|(distance, _)| *distance <= allowed)
        .map(|(_, candidate)| candidate)
}

/// `'a', 'b', 'c'`
pub fn quoted<'c>(names: impl Iterator<Item = &'c str>) -> String {
    Vec::from_iter(names.map(|name| format!("'{name}'"))).join(", ")
}

fn unescape(text: &str) -> String {
    match text {
        "\\t" => "\t".to_owned(),
        "\\n" => "\n".to_owned(),
        "\\r" => "\r".to_owned(),
        "\\\\" => "\\".to_owned(),
        _ => {
            let code = match (text.strip_prefix("\\u"), text.strip_prefix('\\')) {
                (Some(digits), _) if digits.len() == 4 => u32::from_str_radix(digits, 16).ok(),
                (None, Some(digits)) if digits.len() <= 3 => u32::from_str_radix(digits, 8).ok(),
                _ => None,
            };
            let character = code.and_then(char::from_u32);
            character.map_or_else(|| text.to_owned(), String::from)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn map(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect()
    }

    #[test]
    fn an_unknown_option_is_refused_with_the_nearest() {
        let options = map(&[("connector", "x"), ("rows-per-secnd", "1")]);
        let reader = OptionReader::new("x", &options);
        reader.integer("rows-per-second", 1..=i64::MAX).unwrap();
        let error = reader.finish().unwrap_err().to_string();
        assert_eq!(
            error,
            "connector 'x' has no option 'rows-per-secnd'; did you mean 'rows-per-second'?"
        );
    }

    #[test]
    fn a_sink_option_is_not_suggested_for_a_source_option() {
        let options = map(&[("connector", "x"), ("scan.parallelism", "1")]);
        let reader = OptionReader::new("x", &options);
        reader.parallelism("sink.parallelism").unwrap();
        let error = reader.finish().unwrap_err().to_string();
        assert!(error.contains("; supported options: "), "{error}");
    }

    #[test]
    fn values_are_named_with_what_was_expected() {
        let options = map(&[("a", "maybe"), ("b", "0"), ("c", "5 parsec"), ("d", "ab")]);
        let reader = OptionReader::new("x", &options);
        let errors = [
            reader.boolean("a").unwrap_err(),
            reader.integer("b", 1..=9).unwrap_err(),
            reader.duration("c").unwrap_err(),
            reader.character("d").unwrap_err(),
            reader.required("e").unwrap_err(),
        ];
        let texts: Vec<_> = errors.iter().map(ToString::to_string).collect();
        assert_eq!(
            texts,
            [
                "option 'a' of connector 'x' is 'maybe': expected true or false",
                "option 'b' of connector 'x' is '0': expected a whole number from 1 to 9",
                "option 'c' of connector 'x' is '5 parsec': expected a duration such as '10 s' or '5 min'",
                "option 'd' of connector 'x' is 'ab': expected exactly one character",
                "connector 'x' needs the option 'e'",
            ]
        );
    }

    #[test]
    fn durations_sizes_and_characters_are_flinks() {
        let options = map(&[("a", "250"), ("b", "10 secs"), ("c", "64 MiB"), ("d", "MB")]);
        let reader = OptionReader::new("x", &options);
        let durations = ["a", "b"].map(|key| reader.duration(key).unwrap().unwrap().as_millis());
        assert_eq!(durations, [250, 10_000]);
        assert_eq!(reader.memory("c").unwrap(), Some(64 << 20));
        assert!(reader.memory("d").is_err());
        let options = map(&[
            ("t", "\\t"),
            ("u", "\\u0001"),
            ("octal", "\\001"),
            ("blank", " "),
        ]);
        let reader = OptionReader::new("x", &options);
        let read = |key| reader.character(key).unwrap();
        assert_eq!(
            ["t", "u", "octal", "blank", "none"].map(read),
            [Some('\t'), Some('\u{1}'), Some('\u{1}'), Some(' '), None]
        );
    }
}
