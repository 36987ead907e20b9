//! Operators that have several batches in flight to another process.

use crate::error::Result;
use crate::operator::Context;

/// An operator whose `process` only submits a batch. It must be the first of a chain without a source.
///
/// The subtask collects the results in input order, keeps each watermark behind the rows that preceded it,
/// and drains the pipeline before a barrier, idleness or the end of data. Batches in flight are therefore never part of a snapshot.
pub trait Pipeline {
    /// Whether another batch may be submitted.
    fn has_capacity(&self) -> bool;

    /// Whether waiting for results counts as the subtask's busy time.
    fn is_busy(&self) -> bool;

    /// Fails if the other process has failed. Called in every turn, even if the outputs are full.
    fn check(&mut self) -> Result<()>;

    /// Emits the next result of the oldest batch. The arrival of a result wakes the slot.
    fn emit_next(&mut self, context: &mut Context<'_>) -> Result<Emitted>;
}

/// The outcome of [`Pipeline::emit_next`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Emitted {
    /// No result has arrived.
    Nothing,
    /// A part of the oldest batch's result.
    Part,
    /// The last part of the oldest batch's result.
    Last,
}
