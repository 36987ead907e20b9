//! What a subtask tells its attempt, which does everything for it that may block.

use std::sync::Arc;

use tokio::sync::oneshot;
use weir_common::ids::{CheckpointId, SubtaskId};
use weir_dataflow::{Barrier, Error};

use crate::runtime::chain::OperatorCut;
use crate::runtime::handover::predecessor::Departure;
use crate::runtime::in_flight::Recorded;

/// See the file's head.
pub struct SubtaskEvent {
    /// Which subtask.
    pub subtask: SubtaskId,
    /// What happened.
    pub kind: EventKind,
}

/// See [`SubtaskEvent`].
pub enum EventKind {
    /// Everything is emitted.
    EndOfData,
    /// It has ended with an error, in the operator of this name if there is one.
    Failed(Error, Option<Arc<str>>),
    /// The operators are cut: upload and acknowledge.
    Cut(Cut),
    /// It has seen its last barrier, and all its keyed state is in the journal.
    Departed(Departure),
    /// A checkpoint can't be taken here.
    Declined {
        /// Which.
        checkpoint: CheckpointId,
        /// For people.
        reason: String,
    },
}

/// The synchronous part of a subtask's snapshot.
pub struct Cut {
    /// Of which checkpoint.
    pub barrier: Barrier,
    /// One an operator, in the order of the chain.
    pub operators: Vec<OperatorCut>,
    /// Time on the slot's thread.
    pub sync_ms: u64,
    /// Time from the first to the last barrier; 0 if these are still to come.
    pub alignment_ms: u64,
    /// The barrier overtakes: what it has overtaken follows. Closed without it if the checkpoint is given up.
    pub in_flight: Option<oneshot::Receiver<Recorded>>,
}
