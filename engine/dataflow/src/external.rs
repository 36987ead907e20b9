//! Operators that work with another system or process.

use std::time::Duration;

use weir_common::ids::CheckpointId;

use crate::error::Result;
use crate::operator::{Context, Deferred};

/// An operator that has work in progress outside the slot's thread: a sink, a lookup join or a user function in a worker process.
/// It wakes the slot when such work completes.
pub trait External {
    /// Whether the operator can take a batch now.
    fn ready(&mut self) -> Result<bool> {
        Ok(true)
    }

    /// Whether the operator can take a snapshot now, even if it is not [ready](Self::ready).
    /// This must become true soon without further input, but need not stay true.
    fn can_snapshot(&mut self) -> Result<bool> {
        Ok(true)
    }

    /// Collects the results of background work. Called at the start of each turn of the subtask.
    fn advance(&mut self, _: &mut Context<'_>) -> Result<()> {
        Ok(())
    }

    /// The subtask has found no work in this turn, so the operator sends on what it has gathered. If it cannot do that yet, it
    /// returns how soon it needs another turn.
    fn release(&mut self) -> Result<Option<Duration>> {
        Ok(None)
    }

    /// A checkpoint has completed on all subtasks. Returns the commits that it allows.
    fn checkpoint_completed(&mut self, _: CheckpointId) -> Result<Option<Deferred<()>>> {
        Ok(None)
    }

    /// Ends the attempt, whether it has succeeded or failed. This is the operator's last call.
    fn close(&mut self);

    /// Replaces [`Self::close`] if the job has ended, too. Discards the prepared output that is not in `last`, the job's last
    /// complete snapshot. Called on a thread that may block.
    fn close_for_good(&mut self, _last: CheckpointId) -> Result<()> {
        self.close();
        Ok(())
    }
}
