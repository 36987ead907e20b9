//! Why a request has failed, and the gRPC status that says so.

use tonic::metadata::MetadataValue;
use tonic::{Code, Status};
use weir_application::reconcile::Refusal;
use weir_common::problem::{ErrorCode, Problem, REFUSAL_KEY};
use weir_planning::Error as PlanningError;

use crate::error::propose_status;
use crate::raft::ProposeError;
use crate::raft::meta::version::VersionTooLow;
use crate::storage::files::StorageError;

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

pub fn planning_status(error: PlanningError) -> Status {
    match error {
        PlanningError::InvalidSpec(error) => refusal_status(error.into()),
        // The planner's more specific code stays in the details.
        PlanningError::InvalidCode(problem) => naming(problem.into(), ErrorCode::InvalidCode),
        PlanningError::Refused(refusal) => refused(refusal),
        PlanningError::Rejected(problem) => refusal_status(problem),
        PlanningError::Storage(error) => StorageError::from(error).into(),
        PlanningError::CorruptBundle { .. } => Status::data_loss(error.to_string()),
        PlanningError::Failed(problem) => problem.into(),
    }
}

/// The inverse of [`planning_status`], for the failures of I/O that planning has asked for.
pub fn planning_error(status: impl Into<Status>) -> PlanningError {
    let status = status.into();
    let problem = Problem::from(&status);
    match status.metadata().get(REFUSAL_KEY) {
        Some(reason) if reason == ErrorCode::InvalidCode.name() => {
            PlanningError::InvalidCode(problem)
        }
        Some(_) => PlanningError::Rejected(problem),
        None => PlanningError::Failed(problem),
    }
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
    weir_planning::state::check_snapshot_name(name).map_err(planning_status)
}
