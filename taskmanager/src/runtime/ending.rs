//! Why what runs of a job ends here.

use weir_common::ids::CheckpointId;
use weir_proto::v1::SubtaskState;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    /// Only this attempt: another one may go on from a snapshot.
    Attempt,
    /// The job has done its work, and all of it is committed.
    Finished,
    /// Like `Finished`, but another job may start from the last checkpoint.
    Suspended,
    /// The job was cancelled or has failed for good. This is its highest complete snapshot, 0 if there is none.
    Job(CheckpointId),
}

impl Ending {
    /// What subtasks are from then on, unless they have failed.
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

    /// The highest snapshot that will ever be complete; `None`: there may be more.
    pub fn last_snapshot(self) -> Option<CheckpointId> {
        match self {
            Self::Attempt => None,
            Self::Finished | Self::Suspended => Some(CheckpointId(u64::MAX)),
            Self::Job(last) => Some(last),
        }
    }
}
