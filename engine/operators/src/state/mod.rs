//! The state layer: cached tables over keyed state, and the life cycle of the operators that use them.
//!
//! An operator implements [`KeyedOperator`] and builds its tables from their declaration in [`weir_layout::tables`]. [`Keyed`]
//! restores them, freezes and writes them for snapshots, expires and evicts entries, and checks the order of these steps.
//! Operators cannot reach the backend directly.
//!
//! | Table | Content |
//! | --- | --- |
//! | [`RowTable`] | One row or a sorted list of rows per key |
//! | [`ValueTable`] | One value of any type per key |
//! | [`JoinTable`] | A multiset of rows per key, for each of several inputs |
//! | [`AggregateTable`], [`WindowTable`] | Columnar accumulators per key, or per window and key |
//! | [`BufferTable`], [`TimeBuffer`] | Arrow batches that wait for a window or a time |
//! | [`Timers`] | Keys to revisit at a given time |
//!
//! A table resolves the keys of a batch to slots, reading all cache misses at once. Slots and row IDs are valid until the operator
//! returns or calls [`State::fit`]. The layer passes an operator only as many rows or timers at once as fit into a page, judging by
//! the weights of their keys.

mod aggregates;
mod backend;
mod buffer;
mod dirty;
mod expiry;
mod filter;
mod held;
mod join;
mod keys;
mod operator;
mod rows;
mod steps;
#[cfg(test)]
mod tests;
mod timers;
mod values;
mod weights;

use weir_dataflow::{OpenContext, OperatorStates, Result, StateTable, StateWrites};

pub use aggregates::*;
pub use backend::State;
pub use buffer::*;
pub use dirty::DirtySet;
pub use expiry::Ttl;
pub use filter::KeyFilter;
pub use held::Pass;
pub use join::{
    Due, JoinTable, MOST_UNSORTED, NONE, NULL_CELL, Pages, Places, Side, Sortable, Standing,
};
pub use keys::BatchKeys;
pub use operator::{Context, Keyed, KeyedOperator, TimerSource};
pub use rows::{RowCodec, RowId, RowTable, rows_of};
pub use steps::{Cost, Paging, Steps};
pub use timers::Timers;
pub use values::{Scan, Value, ValueTable};

/// Entries per step of writing a snapshot: about a millisecond's work. Tests take many steps for few rows.
pub const FROZEN_ENTRIES: usize = if cfg!(test) { 4 } else { 1024 };
/// The most entries per write when everything is written at once.
const WRITE_CHUNK: usize = 1 << 14;

/// What the layer needs from a kind of table. Only the layer calls these methods.
pub trait Table {
    /// Prepares the table for restored state. It may preload entries until it takes `limit` bytes.
    fn restore(&mut self, context: &OpenContext, limit: usize, state: &mut State<'_>)
    -> Result<()>;

    /// Freezes the changes in constant time. Returns the deletions, which are written before the frozen entries.
    fn freeze(&mut self, state: &mut State<'_>) -> Result<StateWrites>;

    /// Adds about `limit` frozen entries to `writes`, as they were when frozen. Returns whether any are left.
    fn take_frozen(&mut self, limit: usize, writes: &mut StateWrites) -> Result<bool>;

    /// Adds the copies of frozen entries that were made because the entries changed. [`Self::take_frozen`] does this, too.
    fn take_thawed(&mut self, _: &mut StateWrites) {}

    /// Drops all but the most recently used `share` (0 to 1) of the cache. All changes have been written.
    fn evict(&mut self, share: f64) -> Result<()>;

    /// Bytes in memory.
    fn memory(&self) -> usize;

    /// Whether the cache has every entry. Only needed for a [`Pass`].
    fn is_cached(&self) -> bool {
        true
    }

    /// Whether 32-bit slots or offsets are about to run out.
    fn is_full(&self) -> bool {
        false
    }

    /// Whether entries expire.
    fn has_ttl(&self) -> bool {
        false
    }

    /// Deletes some entries whose TTL has passed. No snapshot is being written.
    fn expire(&mut self, _: &mut State<'_>) -> Result<()> {
        Ok(())
    }

    /// Frees the memory of deleted entries if they are the majority. No snapshot is being written.
    fn compact(&mut self, _: &mut State<'_>) -> Result<()> {
        Ok(())
    }

    /// Adds the state that belongs to no key to a snapshot.
    fn put_lists(&self, _: &mut OperatorStates) {}

    /// The table's number, if its content is derived from a [`TimerSource`].
    fn derived(&self) -> Option<StateTable> {
        None
    }
}

/// Whether so many of `all` cached items are `deleted` that a compaction pays.
fn is_sparse(deleted: usize, all: usize) -> bool {
    const FEW: usize = if cfg!(test) { 8 } else { 1024 };
    deleted > FEW && deleted * 2 > all
}
