//! An error as users and their programs see it: a message with a stable code, a place and remedies.
//!
//! Code that reacts to an error looks at these parts, never at the message.

mod code;
mod remedy;
mod wire;

use std::fmt;

pub use code::ErrorCode;
pub use remedy::{ACCEPT_INEXACT, Action, Remedy};
pub use wire::{DETAIL_TYPE, add_details};

/// It displays as the place followed by the message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// The cause.
    pub code: ErrorCode,
    /// The code of the gRPC status that carries it.
    pub status: tonic::Code,
    /// What is wrong and how to fix it, without the place.
    pub message: String,
    /// Where the input is wrong.
    pub place: Option<Place>,
    /// The parts of the message that depend on the front end.
    pub remedies: Vec<Remedy>,
}

/// Where the input is wrong.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Place {
    /// In a script.
    Position {
        /// From 1.
        line: u64,
        /// From 1, in characters.
        column: u64,
    },
    /// The keys of a field of an application, outermost first.
    Field(Vec<String>),
}

impl Problem {
    /// Without a place and remedies.
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self {
            code,
            status: code.status(),
            message: message.into(),
            place: None,
            remedies: Vec::new(),
        }
    }

    /// For a released status code that is not the usual one of the cause.
    #[must_use]
    pub fn with_status(self, status: tonic::Code) -> Self {
        Self { status, ..self }
    }

    /// Appends a remedy to the message.
    #[must_use]
    pub fn with_remedy(mut self, remedy: Remedy) -> Self {
        self.message = format!("{}; {remedy}", self.message);
        self.marking(remedy)
    }

    /// Marks a part of the message as a remedy. Does nothing if the message lacks its text.
    #[must_use]
    pub fn marking(mut self, remedy: Remedy) -> Self {
        let is_new = !remedy.text.is_empty() && !self.remedies.contains(&remedy);
        if is_new && self.message.contains(&remedy.text) {
            self.remedies.push(remedy);
        }
        self
    }

    /// Embeds the displayed text in a longer message, which has no place of its own.
    #[must_use]
    pub fn wrapped(self, wrap: impl FnOnce(String) -> String) -> Self {
        Self {
            message: wrap(self.to_string()),
            place: None,
            ..self
        }
    }

    /// Replaces the text of each remedy for which `word` returns one. An empty text removes the remedy's clause.
    #[must_use]
    pub fn reworded(mut self, word: impl Fn(&Remedy) -> Option<String>) -> Self {
        for remedy in &mut self.remedies {
            let Some(text) = word(remedy) else { continue };
            self.message = if text.is_empty() {
                self.message.replace(&format!("; {remedy}"), "")
            } else {
                self.message.replace(&remedy.text, &text)
            };
            remedy.text = text;
        }
        self.remedies.retain(|remedy| !remedy.text.is_empty());
        self
    }

    /// Whether one of the remedies has this action.
    pub fn offers(&self, action: Action) -> bool {
        self.remedies.iter().any(|remedy| remedy.action == action)
    }

    /// The line and the column in a script.
    pub fn position(&self) -> Option<(u64, u64)> {
        match self.place {
            Some(Place::Position { line, column }) => Some((line, column)),
            _ => None,
        }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Position { line, column } => write!(formatter, "line {line}, column {column}"),
            Self::Field(keys) => formatter.write_str(&keys.join(".")),
        }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(place) = &self.place {
            write!(formatter, "{place}: ")?;
        }
        formatter.write_str(&self.message)
    }
}

impl std::error::Error for Problem {}

/// Appends the causes of an error to its text, except those that the text already contains.
pub fn with_causes(
    mut text: String,
    mut cause: Option<&(dyn std::error::Error + 'static)>,
) -> String {
    while let Some(error) = cause {
        let part = error.to_string();
        if !text.contains(&part) {
            text = format!("{text}: {part}");
        }
        cause = error.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_remedy_is_reworded_inside_a_longer_message() {
        let problem = Problem::new(ErrorCode::IncompatibleState, "it does not fit")
            .with_remedy(Action::DropState.worded("pass --drop"))
            .with_remedy(Action::SkipState.worded("pass --skip"))
            .with_remedy(Action::ChooseState.worded("pass --from"))
            .wrapped(|text| format!("cannot start: {text} (unchanged)"))
            .reworded(|remedy| match remedy.action {
                Action::DropState => Some("set drop: true".to_owned()),
                Action::SkipState => Some(String::new()),
                _ => None,
            });
        assert_eq!(
            problem.to_string(),
            "cannot start: it does not fit; set drop: true; pass --from (unchanged)"
        );
        assert!(problem.offers(Action::DropState) && !problem.offers(Action::SkipState));
    }

    #[test]
    fn a_cause_is_not_repeated() {
        let cause = std::io::Error::other("address in use");
        for text in ["cannot listen", "cannot listen: address in use"] {
            let shown = with_causes(text.to_owned(), Some(&cause));
            assert_eq!(shown, "cannot listen: address in use");
        }
    }

    #[test]
    fn the_error_reference_lists_exactly_the_codes_and_actions() {
        let page = include_str!("../../docs/reference/errors.md");
        let (codes, actions) = page.split_once("\n## Remedies").unwrap();
        let rows = |text: &'static str| {
            let rows = text.split_once("\n## Codes").map_or(text, |parts| parts.1);
            let rows = rows.lines().filter_map(|line| line.strip_prefix("| `"));
            rows.map(|row| row.split_once('`').unwrap())
        };
        let listed = rows(codes).map(|(name, rest)| (name, rest.ends_with("| Yes |")));
        let defined = ErrorCode::ALL.iter();
        assert_eq!(
            Vec::from_iter(listed),
            Vec::from_iter(defined.map(|code| (code.name(), code.is_retryable())))
        );
        assert_eq!(
            Vec::from_iter(rows(actions).map(|(name, _)| name)),
            Vec::from_iter(Action::ALL.iter().map(|action| action.name()))
        );
    }
}
