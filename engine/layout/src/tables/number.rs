//! The numbers of all tables. They are part of every stored key, and unique within an operator.

use weir_dataflow::StateTable;

// Operators get these with their declarations. A join's inputs are numbered from 0.
pub(crate) const ROWS: StateTable = StateTable(0);
pub(crate) const PENDING: StateTable = StateTable(1);
pub(crate) const JOIN_TIMES: [StateTable; 2] = [StateTable(2), StateTable(3)];
/// Added to the number of a join's input if its rows are stored by primary key.
pub(crate) const BY_PRIMARY_KEY: u8 = 128;
pub(crate) const OVER_PAST: StateTable = StateTable(3);
pub(crate) const OVER_PENDING: StateTable = StateTable(4);

/// The accumulators of an aggregation.
pub const GROUPS: StateTable = StateTable(0);
/// The values that DISTINCT aggregates have seen.
pub const DISTINCT: StateTable = StateTable(1);
/// The values that aggregates keep as separate entries.
pub const VALUES: StateTable = StateTable(2);
/// The event time of each key group of a window aggregation.
pub const PROGRESS: StateTable = StateTable(3);

// The remaining tables have no description, because a restore can do without them.

/// Scratch space for sorting by ORDER BY. Empty in every snapshot.
pub const SORTED_BY_ORDER: StateTable = StateTable(1);
/// Scratch space for pairing rows with their retractions. Empty in every snapshot.
pub const SORTED_BY_ROW: StateTable = StateTable(2);
/// The TTL periods that Weir 0.1.0 wrote instead of [`WRITE_TIMES`].
pub const PERIODS: StateTable = StateTable(9);
pub const TIMERS: StateTable = StateTable(10);
/// The open sessions of each key.
pub const SESSIONS: StateTable = StateTable(11);
/// The cleanup times of a RANGE frame.
pub const CLEANUP: StateTable = StateTable(11);
/// The rows of each partition that a dense rank does not count.
pub const TIES: StateTable = StateTable(11);
/// The timers with which MATCH_RECOGNIZE holds back the watermark.
pub const HOLDS: StateTable = StateTable(11);
/// An index of the rows that a Top-N does not cache.
pub const TAIL_INDEX: StateTable = StateTable(12);
/// The time of the last write of each entry with a TTL.
pub const WRITE_TIMES: StateTable = StateTable(13);
