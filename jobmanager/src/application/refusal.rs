//! Why a request has failed, and the gRPC status that says so.

use tonic::metadata::MetadataValue;
use tonic::{Code, Status};
use weir_application::reconcile::Refusal;
use weir_application::spec;

use super::storage::StorageError;
use crate::error::propose_status;
use crate::raft::ProposeError;
use crate::raft::meta::version::VersionTooLow;

/// `ApplicationService` lists its values.
const REASON_KEY: &str = "weir-refusal";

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
}

impl From<RequestError> for Status {
    fn from(error: RequestError) -> Self {
        match error {
            RequestError::Refused(refusal) => {
                let status = Self::new(code_of(&refusal), refusal.to_string());
                with_reason(status, refusal.reason())
            }
            RequestError::Storage(error) => error.into(),
            RequestError::Version(error) => Self::failed_precondition(error.to_string()),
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
        | Refusal::WrongStatus { .. }
        | Refusal::NotRunning(_)
        | Refusal::AlreadyRunning(_)
        | Refusal::SnapshotNotReady(_)
        | Refusal::SnapshotInUse(_) => Code::FailedPrecondition,
    }
}

/// Names the cause of a refusal in its metadata, unless it has one already.
pub fn with_reason(mut status: Status, reason: &'static str) -> Status {
    if !status.metadata().contains_key(REASON_KEY) {
        let value = MetadataValue::from_static(reason);
        status.metadata_mut().insert(REASON_KEY, value);
    }
    status
}

pub fn refused(refusal: Refusal) -> Status {
    RequestError::from(refusal).into()
}

pub fn check_snapshot_name(name: &str) -> Result<(), Status> {
    let checked = spec::check_snapshot_name(name);
    checked.map_err(|error| refused(Refusal::Invalid(format!("snapshot: {error}"))))
}
