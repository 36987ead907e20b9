//! Why a backfill is refused.

use weir_common::problem::{ACCEPT_INEXACT, Action, ErrorCode, Problem};

pub(crate) type Result<T> = std::result::Result<T, BackfillError>;

/// A refused backfill has changed nothing.
#[derive(Debug, thiserror::Error)]
pub enum BackfillError {
    /// One clause for each cause.
    #[error("a replay cannot reproduce the past exactly:\n  {}\nto accept that, {ACCEPT_INEXACT}", .0.join("\n  "))]
    Inexact(Vec<String>),
    /// Names the feature.
    #[error("a backfill does not support {0}")]
    Unsupported(String),
    /// The rows that a sink has cannot be turned into the new result.
    #[error(
        "table '{table}' cannot be backfilled, because {reason}; write to a new table, which receives the whole result"
    )]
    NeedsNewTable {
        /// The SQL name.
        table: String,
        /// A clause.
        reason: &'static str,
    },
    /// Names the table.
    #[error("the checkpoint of the previous version has no positions for table '{0}'")]
    NoPositions(String),
    /// A plan is malformed.
    #[error(transparent)]
    Plan(#[from] weir_dataflow::Error),
}

impl From<BackfillError> for Problem {
    fn from(error: BackfillError) -> Self {
        let code = match error {
            BackfillError::Inexact(_) => ErrorCode::InexactBackfill,
            BackfillError::Unsupported(_) => ErrorCode::Invalid,
            BackfillError::NeedsNewTable { .. } | BackfillError::NoPositions(_) => {
                ErrorCode::IncompatibleState
            }
            BackfillError::Plan(_) => ErrorCode::Internal,
        };
        Self::new(code, error.to_string()).marking(Action::AcceptInexact.worded(ACCEPT_INEXACT))
    }
}
