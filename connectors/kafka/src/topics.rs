//! Which topics a table is: named ones ('topic'), or all whose name matches ('topic-pattern').

use fancy_regex::Regex;
use weir_connectors_api::OptionReader;
use weir_dataflow::{Error, Result};

/// The brokers' own, which a pattern does not mean.
const INTERNAL: &[&str] = &[
    "__consumer_offsets",
    "__share_group_state",
    "__transaction_state",
];

/// The topics of a table.
#[derive(Debug, Clone)]
pub enum Topics {
    /// At least one.
    Named(Vec<String>),
    /// Whole names are matched.
    Matching(Regex),
}

impl Topics {
    /// Reads 'topic' and 'topic-pattern', of which there must be one.
    pub fn read(reader: &OptionReader<'_>) -> Result<Self> {
        let Some(pattern) = reader.text("topic-pattern") else {
            return Self::named(reader);
        };
        if reader.text("topic").is_some() {
            return Err(Error::Config(format!(
                "connector '{}' takes 'topic' or 'topic-pattern', not both",
                reader.connector()
            )));
        }
        match Regex::new(&format!("^(?:{pattern})$")) {
            Ok(regex) => Ok(Self::Matching(regex)),
            Err(error) => Err(reader.invalid(
                "topic-pattern",
                pattern,
                &format!("a regular expression ({error})"),
            )),
        }
    }

    fn named(reader: &OptionReader<'_>) -> Result<Self> {
        let text = reader.required("topic")?;
        let names = Vec::from_iter(reader.list("topic").map(str::to_owned));
        match names.is_empty() {
            true => Err(reader.invalid("topic", text, "a topic, or several separated by ';'")),
            false => Ok(Self::Named(names)),
        }
    }

    /// The one that it is, if it can be no other.
    pub fn single(&self) -> Option<&str> {
        match self {
            Self::Named(names) if names.len() == 1 => names.first().map(String::as_str),
            _ => None,
        }
    }

    /// Whether a topic is one of them.
    pub fn contains(&self, topic: &str) -> bool {
        self.matches(topic).unwrap_or(false)
    }

    /// Like [`Self::contains`], but fails if the pattern needs too much backtracking.
    pub fn matches(&self, topic: &str) -> Result<bool> {
        match self {
            Self::Named(names) => Ok(names.iter().any(|name| name == topic)),
            Self::Matching(_) if INTERNAL.contains(&topic) => Ok(false),
            Self::Matching(regex) => regex.is_match(topic).map_err(|error| {
                Error::Config(format!(
                    "kafka: cannot match 'topic-pattern' against topic '{topic}' ({error}); \
                     simplify the pattern"
                ))
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn read(key: &str, value: &str) -> Result<Topics> {
        let options = BTreeMap::from([(key.to_owned(), value.to_owned())]);
        Topics::read(&OptionReader::new("kafka", &options))
    }

    #[test]
    fn topics_are_named_or_match_whole() {
        let named = read("topic", "a; b;").unwrap();
        assert!(named.contains("b") && !named.contains("c") && named.single().is_none());
        assert_eq!(read("topic", "a").unwrap().single(), Some("a"));
        let matching = read("topic-pattern", "orders-[0-9]+|_.*").unwrap();
        assert!(matching.contains("orders-12") && matching.contains("_x"));
        assert!(!matching.contains("orders-12-old") && !matching.contains("__consumer_offsets"));
        let live = read("topic-pattern", "(?!.*-dlq)orders.*(?<!-old)").unwrap();
        let names = ["orders-eu", "orders-eu-dlq", "orders-old"];
        assert_eq!(names.map(|name| live.contains(name)), [true, false, false]);
        for (key, value) in [("topic", ";"), ("topic-pattern", "a(b"), ("other", "x")] {
            let error = read(key, value).unwrap_err().to_string();
            assert!(error.contains("topic"), "{error}");
        }
    }
}
