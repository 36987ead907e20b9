//! What can go wrong with an expression, at planning time or on a row.

use std::borrow::Cow;

use datafusion_common::DataFusionError;

/// Longer values and expressions are cut off in messages.
pub(crate) const SHOWN_CHARS: usize = 200;

/// Result of this crate's public functions.
pub type Result<T, E = ExprError> = std::result::Result<T, E>;

/// An expression that can't be typed, moved or computed.
#[derive(Debug, thiserror::Error)]
pub enum ExprError {
    /// The operands do not fit the operator or function; says which types were given and what is wanted.
    #[error("{0}")]
    Type(String),
    /// The bytes are no expression, or one of another version.
    #[error("cannot read an expression of the job graph: {0}")]
    Decode(String),
    /// The expression has a part that does not travel.
    #[error("cannot write an expression into the job graph: {0}")]
    Encode(String),
    /// A row on which the expression fails (a broken cast, a division by zero), or an error of planning from DataFusion.
    #[error("{}", message(.0))]
    Evaluate(#[source] DataFusionError),
    /// The results exceed a size limit. Fewer rows may fit.
    #[error("{0}")]
    TooLarge(String),
}

impl ExprError {
    /// An operator's own error, for which one row is to blame.
    pub fn of_row(error: &impl ToString) -> Self {
        Self::Evaluate(DataFusionError::Execution(error.to_string()))
    }

    /// Appends a sentence to the error of a row.
    #[must_use]
    pub fn with_note(self, note: &str) -> Self {
        match self {
            Self::Evaluate(_) => {
                Self::Evaluate(DataFusionError::Execution(format!("{self}. {note}")))
            }
            other => other,
        }
    }

    /// Names the SQL expression that failed.
    pub(crate) fn in_expression(self, sql: &str) -> Self {
        let message = format!("cannot evaluate {sql}: {self}");
        match self {
            Self::TooLarge(_) => Self::TooLarge(message),
            _ => Self::Evaluate(DataFusionError::Execution(message)),
        }
    }
}

/// A text from the user or the data, cut off for a message.
pub(crate) fn shortened(text: &str) -> Cow<'_, str> {
    match text.char_indices().nth(SHOWN_CHARS) {
        Some((end, _)) => Cow::Owned(format!("{}...", &text[..end])),
        None => Cow::Borrowed(text),
    }
}

/// DataFusion's errors with neither the prefix ("Execution error: ") nor the back trace that mean nothing to a user.
fn message(error: &DataFusionError) -> String {
    match error.find_root() {
        DataFusionError::Execution(text) | DataFusionError::Plan(text) => text.clone(),
        DataFusionError::ArrowError(source, _) => source.to_string(),
        DataFusionError::External(source) => source.to_string(),
        other => other.strip_backtrace(),
    }
}

impl From<DataFusionError> for ExprError {
    fn from(error: DataFusionError) -> Self {
        match error {
            DataFusionError::External(source) => match source.downcast::<Self>() {
                Ok(own) => *own,
                Err(source) => Self::Evaluate(DataFusionError::External(source)),
            },
            other => Self::Evaluate(other),
        }
    }
}

impl From<arrow::error::ArrowError> for ExprError {
    fn from(error: arrow::error::ArrowError) -> Self {
        Self::Evaluate(error.into())
    }
}

impl From<ExprError> for DataFusionError {
    fn from(error: ExprError) -> Self {
        match error {
            ExprError::Evaluate(inner) => inner,
            other => Self::External(Box::new(other)),
        }
    }
}

impl From<ExprError> for weir_dataflow::Error {
    fn from(error: ExprError) -> Self {
        match error {
            ExprError::Decode(_) | ExprError::Encode(_) => Self::Config(error.to_string()),
            _ => Self::Expression(error.to_string()),
        }
    }
}
