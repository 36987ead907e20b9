//! Why a statement has failed.

use tonic::{Code, Status};
use weir_proto::v1;
use weir_proto::v1::sql_error::Kind;
use weir_sql::SqlError;

use super::types;
use crate::catalog::Contention;
use crate::results::ResultError;

#[derive(Debug, thiserror::Error)]
pub enum StatementError {
    #[error(transparent)]
    Sql(#[from] SqlError),
    #[error("the statement set is incomplete; end it with END")]
    Incomplete,
    #[error("{}", .0.message())]
    Refused(#[from] Status),
    #[error("{0}")]
    Job(String),
    #[error("the operation was cancelled")]
    Cancelled,
}

impl From<Contention> for StatementError {
    fn from(_: Contention) -> Self {
        Status::aborted(Contention::MESSAGE).into()
    }
}

impl From<ResultError> for StatementError {
    fn from(error: ResultError) -> Self {
        Self::Job(error.to_string())
    }
}

impl From<StatementError> for Status {
    fn from(error: StatementError) -> Self {
        match error {
            StatementError::Refused(status) => status,
            other => Self::invalid_argument(other.to_string()),
        }
    }
}

impl StatementError {
    /// Makes the position relative to a text in which the statement begins at `start`.
    pub fn starting_at(mut self, start: (u64, u64)) -> Self {
        if let Self::Sql(SqlError { position, .. }) = &mut self {
            *position = Some(match position.unwrap_or((1, 1)) {
                (1, column) => (start.0, (start.1 + column).saturating_sub(1)),
                (line, column) => ((start.0 + line).saturating_sub(1), column),
            });
        }
        self
    }

    pub fn into_proto(self) -> v1::SqlError {
        let kind = match &self {
            Self::Incomplete => Kind::Incomplete,
            Self::Job(_) => Kind::Job,
            Self::Refused(status) if status.code() == Code::PermissionDenied => Kind::Denied,
            _ => Kind::Statement,
        };
        let error = match self {
            Self::Sql(error) => error,
            other => SqlError::new(other.to_string()),
        };
        v1::SqlError {
            kind: kind.into(),
            message: error.message,
            hint: error.hint.unwrap_or_default(),
            position: error.position.map(types::position),
        }
    }
}
