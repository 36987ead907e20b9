//! Operators that cache keyed state.

use crate::error::Result;
use crate::operator::Context;

/// An operator that keeps keyed state in a write-back cache.
pub trait Stateful {
    /// A fingerprint of the state's layout, such as its key types and accumulators. A restore refuses state with another one.
    fn state_schema(&self) -> String;

    /// Writes about a millisecond's worth of the changes that the last snapshot froze, and returns whether any are left.
    /// Called between elements until it returns `false`, and always before the next snapshot.
    fn write_frozen(&mut self, context: &mut Context<'_>) -> Result<bool>;

    /// Evicts cached state if other operators need the memory that this one has borrowed. It emits nothing, and can be called
    /// at any time after `open`, also while the operator is backpressured.
    fn release_memory(&mut self, context: &mut Context<'_>) -> Result<()>;

    /// Whether no further input can change the output. If the first operator of a chain is complete, the subtask ends and
    /// discards the rest of its input.
    fn is_complete(&self) -> bool {
        false
    }
}
