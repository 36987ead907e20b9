//! The gRPC statuses of the errors of the other layers.

use tonic::{Code, Status};
use weir_application::reconcile::Refusal;
use weir_client::{LeaderChange, name_leader};
use weir_common::problem::Problem;
use weir_planning::Error as PlanningError;

use crate::application::RequestError;
use crate::job::JobError;
use crate::leadership::leader::NotLeader;
use crate::raft::ProposeError;
use crate::storage::files::StorageError;

impl From<NotLeader> for Status {
    fn from(error: NotLeader) -> Self {
        not_leader(error.leader.as_deref())
    }
}

impl From<StorageError> for Status {
    fn from(error: StorageError) -> Self {
        Problem::from(error).into()
    }
}

impl From<JobError> for Status {
    fn from(error: JobError) -> Self {
        match error {
            JobError::Gone => interrupted(error.to_string()),
            JobError::Busy => Self::deadline_exceeded(error.to_string()),
            JobError::Failed { reason } => Self::failed_precondition(reason),
        }
    }
}

impl From<RequestError> for Status {
    fn from(error: RequestError) -> Self {
        match error {
            RequestError::Refused(refusal) => {
                let status = code_of(&refusal);
                Problem::from(refusal).with_status(status).into()
            }
            RequestError::Storage(error) => error.into(),
            RequestError::Backup(error) => Problem::from(error).into(),
            RequestError::Log(error) => error.into(),
            RequestError::Failed(problem) => problem.into(),
        }
    }
}

/// Refusal of a member that does not lead; names the leader if it is known.
pub fn not_leader(leader: Option<&str>) -> Status {
    let Some(leader) = leader else {
        return LeaderChange::NotDelivered.mark(Status::unavailable(
            "no leader is elected; check that a quorum of job managers is running, and try again",
        ));
    };
    let message = format!("this job manager is not the leader; the leader is {leader}");
    LeaderChange::NotDelivered.mark(name_leader(Status::unavailable(message), leader))
}

/// The error of a call that a leader change has interrupted, perhaps after it took effect.
fn interrupted(message: impl Into<String>) -> Status {
    LeaderChange::Interrupted.mark(Status::unavailable(message))
}

impl From<ProposeError> for Status {
    fn from(error: ProposeError) -> Self {
        match error {
            ProposeError::NotLeader | ProposeError::Unknown(_) => interrupted(error.to_string()),
            ProposeError::Refused(_) | ProposeError::Membership(_) => {
                Self::failed_precondition(error.to_string())
            }
        }
    }
}

fn code_of(refusal: &Refusal) -> Code {
    match refusal {
        Refusal::NoApplication(_)
        | Refusal::NoVersion { .. }
        | Refusal::NoSnapshot { .. }
        | Refusal::NoStandaloneSnapshot(_) => Code::NotFound,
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
        | Refusal::UncertainCheckpoint { .. }
        | Refusal::SnapshotNotReady(_)
        | Refusal::SnapshotInUse(_) => Code::FailedPrecondition,
    }
}

pub fn planning_status(error: PlanningError) -> Status {
    match error {
        PlanningError::InvalidSpec(error) => Problem::from(error).into(),
        PlanningError::Refused(refusal) => refused(refusal),
        PlanningError::Storage(error) => StorageError::from(error).into(),
        PlanningError::CorruptBundle { .. } => Status::data_loss(error.to_string()),
        PlanningError::InvalidCode(problem)
        | PlanningError::Rejected(problem)
        | PlanningError::Failed(problem) => problem.into(),
    }
}

pub fn refused(refusal: Refusal) -> Status {
    RequestError::from(refusal).into()
}

pub fn check_snapshot_name(name: &str) -> Result<(), Status> {
    weir_planning::state::check_snapshot_name(name).map_err(planning_status)
}
