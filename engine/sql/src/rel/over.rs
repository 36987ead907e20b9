//! OVER windows and their properties.

use sqlparser::tokenizer::Location;

use super::{Aggregate, RelRef, SortKey};

/// Calls with OVER, all over one window: the input's columns, then the calls' results.
#[derive(Debug, Clone)]
pub(crate) struct Over {
    pub input: RelRef,
    pub partition: Vec<usize>,
    pub order: Vec<SortKey>,
    pub frame: Frame,
    pub calls: Vec<OverCall>,
    /// Part of a batch job: the calls are computed once, over the complete input.
    pub batch: bool,
    /// Where the first call stands in the script.
    pub place: Location,
}

/// Which rows around the current one a call with OVER sees.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Frame {
    pub units: FrameUnits,
    pub start: FrameBound,
    pub end: FrameBound,
}

/// What [`FrameBound`]s count: rows, or what ORDER BY's column counts (milliseconds for a time).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FrameUnits {
    Rows,
    Range,
    /// A RANGE over a numeric column. The bounds are decimals with this scale.
    Numbers(u8),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FrameBound {
    UnboundedPreceding,
    Preceding(i64),
    CurrentRow,
    Following(i64),
    UnboundedFollowing,
}

/// An aggregate or ranking function over a frame.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct OverCall {
    /// ROW_NUMBER, RANK, DENSE_RANK, LAG and LEAD are functions here, too. LAG's and LEAD's default is the second argument.
    pub call: Aggregate,
    /// LAG and LEAD: how many rows away.
    pub offset: i64,
}

/// Functions that need the size of the partition, and therefore batch mode.
pub(crate) const BATCH_ONLY: [&str; 3] = ["NTILE", "PERCENT_RANK", "CUME_DIST"];

/// Whether results can change after they were emitted.
pub(crate) fn is_updating(over: &Over) -> bool {
    !over.batch && (over.input.updating || !is_by_time(over))
}

/// Rows are in the order of time, so none comes in front of another.
fn is_by_time(over: &Over) -> bool {
    match over.order.as_slice() {
        [order] => over.input.columns[order.column].time.is_some(),
        // No operator is made of these.
        _ => true,
    }
}
