//! Why a job's subtasks end on this task manager.

use weir_common::ids::CheckpointId;
use weir_proto::v1::SubtaskState;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    /// Only this attempt ends. Another one may continue from a snapshot.
    Attempt,
    /// The job has done its work, and all of it is committed.
    Finished,
    /// Like `Finished`, but another job may start from the last checkpoint.
    Suspended,
    /// The job was canceled or has failed permanently. The number is that of its last complete snapshot, or 0.
    Job(CheckpointId),
}

impl Ending {
    /// The final state of the subtasks that have not failed.
    pub fn state(self) -> SubtaskState {
        match self {
            Self::Finished | Self::Suspended => SubtaskState::Finished,
            Self::Attempt | Self::Job(_) => SubtaskState::Canceled,
        }
    }

    /// Whether the local copies of the last checkpoint's files may still be restored.
    pub fn keeps_copies(self) -> bool {
        matches!(self, Self::Attempt | Self::Suspended)
    }

    /// The job's last complete snapshot, or `None` if more may follow.
    pub fn last_snapshot(self) -> Option<CheckpointId> {
        match self {
            Self::Attempt => None,
            Self::Finished | Self::Suspended => Some(CheckpointId(u64::MAX)),
            Self::Job(last) => Some(last),
        }
    }
}
