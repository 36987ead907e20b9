//! The messages from subtasks to their region, which does all their blocking work, and the identifiers that the layers share.

mod ending;
mod keys;
mod snapshot;

use std::sync::Arc;

use weir_common::ids::{CheckpointId, SubtaskId};
use weir_dataflow::Error;

pub use ending::Ending;
pub use keys::{AttemptKey, RegionKey};
pub use snapshot::{Departure, OperatorSnapshot, SubtaskSnapshot, finish_snapshots, millis};

pub struct SubtaskEvent {
    pub subtask: SubtaskId,
    pub kind: EventKind,
}

pub enum EventKind {
    /// The subtask has emitted all its rows.
    EndOfData,
    /// The subtask has failed. The name is that of the operator that caused the error, if any did.
    Failed(Error, Option<Arc<str>>),
    /// The subtask has taken a snapshot, which the region must upload and acknowledge.
    Snapshot(SubtaskSnapshot),
    /// The subtask has passed the barrier of a handover, and its journal has all changes to its keyed state.
    Departed(Departure),
    /// The subtask cannot take this checkpoint.
    Declined {
        checkpoint: CheckpointId,
        reason: String,
    },
}
