//! A mistake in an application's definition.

use std::fmt;

use weir_common::problem::{ErrorCode, Place, Problem, Remedy};

/// Displayed as `field: message`. The caller adds the file and the line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SpecError {
    /// The keys that lead to the field, outermost first. Empty for the document as a whole.
    pub field: Vec<String>,
    pub message: String,
    /// The line in the YAML text, from 1, if it is known.
    pub line: Option<usize>,
    /// The part of the message that depends on the front end.
    pub remedy: Option<Box<Remedy>>,
}

impl SpecError {
    pub fn new(field: &[&str], message: impl Into<String>) -> Self {
        Self {
            field: field.iter().map(|key| (*key).to_owned()).collect(),
            message: message.into(),
            line: None,
            remedy: None,
        }
    }

    /// Marks a part of the message as a remedy.
    #[must_use]
    pub fn marking(self, remedy: impl Into<Option<Remedy>>) -> Self {
        let remedy = remedy.into().map(Box::new);
        Self { remedy, ..self }
    }

    /// Adds the line of the field in `yaml`, or else that of its nearest parent.
    #[must_use]
    pub fn located(mut self, yaml: &str) -> Self {
        self.line = self
            .line
            .or_else(|| super::yaml::line_of(yaml, &self.field));
        self
    }
}

impl fmt::Display for SpecError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.field.is_empty() {
            write!(f, "{}: ", self.field.join("."))?;
        }
        f.write_str(&self.message)
    }
}

impl std::error::Error for SpecError {}

impl From<SpecError> for Problem {
    fn from(error: SpecError) -> Self {
        let problem = Self {
            place: (!error.field.is_empty()).then_some(Place::Field(error.field)),
            ..Self::new(ErrorCode::Invalid, error.message)
        };
        match error.remedy {
            Some(remedy) => problem.marking(*remedy),
            None => problem,
        }
    }
}
