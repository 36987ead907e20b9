//! What a user is told when SQL can't be read, resolved or planned: what, where and how to mend it.

use std::fmt;

use sqlparser::ast::{Ident, Spanned};
use sqlparser::tokenizer::{Location, Span};

use weir_common::problem::{ErrorCode, Place, Problem};

/// Result of everything from text to graph.
pub type Result<T> = std::result::Result<T, SqlError>;

/// Shows as `line 3, column 15: unknown column 'actoin'; did you mean 'auction'?`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SqlError {
    /// The kind of mistake.
    pub code: ErrorCode,
    /// What is wrong, without position and hint.
    pub message: String,
    /// Line and column in the whole script, both from 1, the column in characters.
    pub position: Option<(u64, u64)>,
    /// How to mend it: "did you mean 'auction'?"
    pub hint: Option<String>,
}

impl std::error::Error for SqlError {}

impl fmt::Display for SqlError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some((line, column)) = self.position {
            write!(f, "line {line}, column {column}: ")?;
        }
        f.write_str(&self.message)?;
        match &self.hint {
            Some(hint) => write!(f, "; {hint}"),
            None => Ok(()),
        }
    }
}

impl From<SqlError> for Problem {
    fn from(mut error: SqlError) -> Self {
        let position = error.position.take();
        Self {
            place: position.map(|(line, column)| Place::Position { line, column }),
            ..Self::new(error.code, error.to_string())
        }
    }
}

impl SqlError {
    /// Without position and hint.
    pub fn new(message: impl Into<String>) -> Self {
        Self {
            code: ErrorCode::SqlInvalid,
            message: message.into(),
            position: None,
            hint: None,
        }
    }

    /// With the text of another error.
    pub fn of(error: impl fmt::Display) -> Self {
        Self::new(error.to_string())
    }

    /// Something that is in Flink's SQL, but not built: "MATCH_RECOGNIZE is not supported yet".
    pub fn unsupported(what: impl fmt::Display) -> Self {
        Self::refusing(format!("{what} is not supported yet"))
    }

    /// An unsupported feature, with a message of its own.
    pub fn refusing(message: impl Into<String>) -> Self {
        Self::new(message).with_code(ErrorCode::SqlUnsupported)
    }

    /// A name that is not defined.
    pub fn unknown_name(message: impl Into<String>) -> Self {
        Self::new(message).with_code(ErrorCode::SqlUnknownName)
    }

    /// Of another kind.
    pub fn with_code(self, code: ErrorCode) -> Self {
        Self { code, ..self }
    }

    /// At a place. A position that is there already is more exact and stays; an empty location (line 0) is none.
    pub fn at_location(mut self, location: Location) -> Self {
        if self.position.is_none() && location.line > 0 {
            self.position = Some((location.line, location.column));
        }
        self
    }

    /// At the start of a piece of the syntax tree; see [`Self::at_location`].
    pub fn at(self, place: &impl Spanned) -> Self {
        let Span { start, .. } = place.span();
        self.at_location(start)
    }

    /// At an identifier; see [`Self::at_location`].
    pub(crate) fn at_name(self, name: &Ident) -> Self {
        self.at_location(name.span.start)
    }

    /// With advice. Advice that is there already stays.
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint.get_or_insert_with(|| hint.into());
        self
    }

    /// Starts the message with what it is about, such as a view or a setting.
    pub(crate) fn about(mut self, subject: impl fmt::Display) -> Self {
        self.message = format!("{subject}: {}", self.message);
        self
    }

    /// Drops a position that refers to another text than the statement, such as a definition.
    pub(crate) fn unlocated(mut self) -> Self {
        self.position = None;
        self
    }
}
