//! Why a statement has failed.

use arrow::error::ArrowError;
use tonic::Status;
use weir_common::problem::{ErrorCode, Problem};
use weir_proto::v1;
use weir_proto::v1::sql_error::Kind;
use weir_sql::SqlError;

use super::types;
use crate::executor::PlanError;

#[derive(Debug, thiserror::Error)]
pub enum StatementError {
    #[error(transparent)]
    Sql(#[from] SqlError),
    #[error("the statement set is incomplete; end it with END")]
    Incomplete,
    #[error(transparent)]
    Failed(#[from] Problem),
    #[error("the operation was cancelled")]
    Cancelled,
}

impl From<PlanError> for StatementError {
    fn from(error: PlanError) -> Self {
        match error {
            PlanError::Sql(error) => Self::Sql(error),
            PlanError::Cluster(problem) => Self::Failed(problem),
        }
    }
}

impl From<Status> for StatementError {
    fn from(status: Status) -> Self {
        Self::Failed(status.into())
    }
}

impl From<ArrowError> for StatementError {
    fn from(error: ArrowError) -> Self {
        Status::internal(format!("cannot collect the result: {error}")).into()
    }
}

impl From<StatementError> for Status {
    fn from(error: StatementError) -> Self {
        match error {
            StatementError::Failed(problem) => problem.into(),
            other => Problem::from(other.into_sql()).into(),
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
        let is_incomplete = matches!(self, Self::Incomplete);
        let remedies = match &self {
            Self::Failed(problem) => problem.detail().remedies,
            _ => Vec::new(),
        };
        let error = self.into_sql();
        let kind = match error.code {
            _ if is_incomplete => Kind::Incomplete,
            ErrorCode::JobFailed | ErrorCode::JobCancelled | ErrorCode::ResultIncomplete => {
                Kind::Job
            }
            ErrorCode::PermissionDenied => Kind::Denied,
            _ => Kind::Statement,
        };
        v1::SqlError {
            kind: kind.into(),
            code: error.code.name().to_owned(),
            retryable: error.code.is_retryable(),
            remedies,
            message: error.message,
            hint: error.hint.unwrap_or_default(),
            position: error.position.map(types::position),
        }
    }

    fn into_sql(self) -> SqlError {
        let code = match self {
            Self::Sql(error) => return error,
            Self::Failed(ref problem) => problem.code,
            Self::Incomplete => ErrorCode::SqlSyntax,
            Self::Cancelled => ErrorCode::Cancelled,
        };
        SqlError::new(self.to_string()).with_code(code)
    }
}
