//! The order of rows.

use std::sync::Arc;

use super::{Rel, RelOp, RelRef};

/// A column to sort by.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SortKey {
    pub column: usize,
    pub descending: bool,
    pub nulls_first: bool,
}

/// All rows of the input, in order.
#[derive(Debug, Clone)]
pub(crate) struct Sort {
    pub input: RelRef,
    pub order: Vec<SortKey>,
    /// The rowtime column, if that is what the order begins with. Else the input is bounded.
    pub time: Option<usize>,
}

pub(crate) fn sorted(input: RelRef, order: Vec<SortKey>, time: Option<usize>) -> RelRef {
    Arc::new(Rel {
        columns: input.columns.clone(),
        window: input.window,
        updating: false,
        op: RelOp::Sort(Sort { input, order, time }),
    })
}
