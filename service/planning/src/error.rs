//! Why an application cannot be planned, or cannot start from its state.

use std::fmt::Display;

use weir_application::reconcile::Refusal;
use weir_application::spec::SpecError;
use weir_common::problem::{ErrorCode, Problem};
use weir_job::InvalidJob;
use weir_job::artifacts::CorruptArtifact;
use weir_proto::v1;
use weir_snapshot::SnapshotError;

pub type Result<T> = std::result::Result<T, Error>;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A mistake in a field of the application.
    #[error(transparent)]
    InvalidSpec(#[from] SpecError),
    /// A mistake in its code. The SQL planner's errors keep their own codes.
    #[error(transparent)]
    InvalidCode(Problem),
    /// The application's record does not allow the request.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// Any other refusal that has a code of its own, such as incompatible state.
    #[error(transparent)]
    Rejected(Problem),
    /// A file of a version cannot be read.
    #[error(transparent)]
    Storage(#[from] SnapshotError),
    #[error("the bundle {sha256} of version {version} is corrupt: {source}")]
    CorruptBundle {
        version: u64,
        sha256: String,
        source: prost::DecodeError,
    },
    /// Has only a general cause, such as an outage or an invalid request.
    #[error(transparent)]
    Failed(#[from] Problem),
}

impl Error {
    pub(crate) fn undescribed(version: u64, error: &impl std::fmt::Display) -> Self {
        let message = format!("cannot describe version {version}: {error}");
        Self::failed(ErrorCode::Internal, message)
    }

    /// About the field `code`.
    pub fn of_code(reason: impl Display) -> Self {
        Self::InvalidCode(Problem {
            code: ErrorCode::InvalidCode,
            ..SpecError::new(&["code"], reason.to_string()).into()
        })
    }

    pub(crate) fn failed(code: ErrorCode, message: impl Into<String>) -> Self {
        Self::Failed(Problem::new(code, message))
    }

    pub(crate) fn rejected(code: ErrorCode, message: impl Into<String>) -> Self {
        Self::Rejected(Problem::new(code, message))
    }

    pub(crate) fn invalid_request(message: impl Into<String>) -> Self {
        Self::Refused(Refusal::Invalid(message.into()))
    }

    /// Attributes invalid input to the application's code, unless it has another cause already.
    #[must_use]
    pub fn caused_by_code(self) -> Self {
        match self {
            Self::Failed(mut problem) if problem.status == ErrorCode::Invalid.status() => {
                if !problem.code.is_sql() {
                    problem.code = ErrorCode::InvalidCode;
                }
                Self::InvalidCode(problem)
            }
            other => other,
        }
    }
}

impl From<weir_dataflow::Error> for Error {
    fn from(error: weir_dataflow::Error) -> Self {
        Self::failed(ErrorCode::Internal, format!("a plan is malformed: {error}"))
    }
}

impl From<InvalidJob> for Error {
    fn from(error: InvalidJob) -> Self {
        Self::failed(ErrorCode::Invalid, error.to_string())
    }
}

impl From<CorruptArtifact> for Error {
    fn from(error: CorruptArtifact) -> Self {
        Self::failed(ErrorCode::Invalid, error.to_string())
    }
}

impl From<Error> for Problem {
    fn from(error: Error) -> Self {
        match error {
            Error::InvalidSpec(error) => error.into(),
            Error::Refused(refusal) => refusal.into(),
            Error::InvalidCode(problem) | Error::Rejected(problem) | Error::Failed(problem) => {
                problem
            }
            Error::Storage(error) => Self::new(ErrorCode::FailedPrecondition, error.to_string()),
            error @ Error::CorruptBundle { .. } => {
                Self::new(ErrorCode::Internal, error.to_string())
            }
        }
    }
}

/// The result of a connection check that `reason` has prevented.
pub(crate) fn unchecked(table: String, reason: &Error) -> v1::TableConnection {
    v1::TableConnection {
        table,
        error: format!("not checked: {reason}"),
        ..Default::default()
    }
}
