//! Why a request has failed, and the gRPC status that says so.

use tonic::metadata::MetadataValue;
use tonic::{Code, Status};
use weir_application::reconcile::Refusal;
use weir_application::spec;
use weir_common::problem::{ErrorCode, Problem, REFUSAL_KEY};

use super::storage::StorageError;
use crate::error::propose_status;
use crate::raft::ProposeError;
use crate::raft::meta::version::VersionTooLow;

#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error(transparent)]
    Version(#[from] VersionTooLow),
    #[error(transparent)]
    Log(#[from] ProposeError),
    #[error("{}", .0.message())]
    Denied(Status),
}

impl From<RequestError> for Status {
    fn from(error: RequestError) -> Self {
        match error {
            RequestError::Refused(refusal) => {
                let status = code_of(&refusal);
                refusal_status(Problem::from(refusal).with_status(status))
            }
            RequestError::Storage(error) => error.into(),
            RequestError::Version(error) => Self::failed_precondition(error.to_string()),
            RequestError::Denied(status) => status,
            RequestError::Log(error) => propose_status(&error),
        }
    }
}

fn code_of(refusal: &Refusal) -> Code {
    match refusal {
        Refusal::NoApplication(_) | Refusal::NoVersion(_) | Refusal::NoSnapshot(_) => {
            Code::NotFound
        }
        Refusal::ApplicationExists(_)
        | Refusal::OtherOwner(..)
        | Refusal::SnapshotExists(_)
        | Refusal::RequestIdReused(_) => Code::AlreadyExists,
        Refusal::Deleting(_)
        | Refusal::Busy(_)
        | Refusal::VersionMismatch { .. }
        | Refusal::WrongCreationTime(_) => Code::Aborted,
        Refusal::TooManySnapshots(_) | Refusal::TooManyTags(..) | Refusal::Limit(_) => {
            Code::ResourceExhausted
        }
        Refusal::Invalid(_) => Code::InvalidArgument,
        Refusal::NoPreviousVersion
        | Refusal::NoCode(_)
        | Refusal::OtherCluster { .. }
        | Refusal::Borrowed { .. }
        | Refusal::Backfilling(_)
        | Refusal::NoBackfill(_)
        | Refusal::BackfillSwitching(_)
        | Refusal::WrongStatus { .. }
        | Refusal::NotRunning(_)
        | Refusal::AlreadyRunning(_)
        | Refusal::SnapshotNotReady(_)
        | Refusal::SnapshotInUse(_) => Code::FailedPrecondition,
    }
}

/// The status of a refused request, which also names its code in the metadata.
pub fn refusal_status(problem: Problem) -> Status {
    let reason = problem.code;
    naming(problem.into(), reason)
}

/// Names the cause of a refusal, unless it has one already. The planner's more specific code stays in the details.
pub fn with_reason(status: Status, reason: ErrorCode) -> Status {
    if status.metadata().contains_key(REFUSAL_KEY) {
        return status;
    }
    let mut problem = Problem::from(status);
    if !problem.code.is_sql() {
        problem.code = reason;
    }
    naming(problem.into(), reason)
}

fn naming(mut status: Status, reason: ErrorCode) -> Status {
    let value = MetadataValue::from_static(reason.name());
    status.metadata_mut().insert(REFUSAL_KEY, value);
    status
}

pub fn refused(refusal: Refusal) -> Status {
    RequestError::from(refusal).into()
}

pub fn check_snapshot_name(name: &str) -> Result<(), Status> {
    let checked = spec::check_snapshot_name(name);
    checked.map_err(|error| refused(Refusal::Invalid(format!("snapshot: {error}"))))
}
