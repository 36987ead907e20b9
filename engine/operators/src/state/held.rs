//! The output that an operator of a batch job holds until its input ends. It is read from the operator's tables, in steps.

use std::ops::Range;

use weir_common::limits::BATCH_ROWS;
use weir_dataflow::{Batch, Result, StateTable};

use super::backend::Cursor;
use super::{State, Table};

/// The fewest entries of a step.
const MIN_STEP: usize = if cfg!(test) { 2 } else { 16 };

/// A position in a pass over all entries of a table: in the cache if that has them all, and otherwise in the backend.
pub struct Pass {
    is_cached: bool,
    next_slot: usize,
    /// `None` at the end of the table.
    cursor: Option<Cursor>,
    /// The entries of the next step. It adapts to the size of the rows.
    step: usize,
    /// For a table with several parts, the one that is being read.
    pub(super) part: usize,
    /// For a table with several entries per key, the key of the last one.
    pub(super) last_key: Option<Vec<u8>>,
}

impl Pass {
    pub(super) fn start(tables: &mut [&mut dyn Table], state: &mut State<'_>) -> Result<Self> {
        // The sizes of stored entries are known as they are read, which large rows need.
        let is_cached =
            state.protocol.weights.is_empty() && tables.iter().all(|table| table.is_cached());
        if is_cached {
            state.finish_snapshot(tables)?;
        } else {
            state.write_all(tables)?;
        }
        Ok(Self {
            is_cached,
            next_slot: 0,
            cursor: Some(Cursor::default()),
            step: MIN_STEP,
            part: 0,
            last_key: None,
        })
    }

    /// Whether the pass reads the cache, whose slots must then stay as they are.
    pub(super) fn is_cached(&self) -> bool {
        self.is_cached
    }

    /// The next of `all` cached slots, or `None` at their end.
    pub(super) fn slots(&mut self, all: usize) -> Option<Range<u32>> {
        let slots = self.next_slot..all.min(self.next_slot + self.step);
        self.next_slot = slots.end;
        (!slots.is_empty()).then_some(slots.start as u32..slots.end as u32)
    }

    /// Visits the keys and values of the next stored entries. Returns `false` if the table has ended before.
    pub(super) fn entries(
        &mut self,
        table: StateTable,
        state: &mut State<'_>,
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<()>,
    ) -> Result<bool> {
        let Some(mut cursor) = self.cursor.take() else {
            return Ok(false);
        };
        let mut page = state.page();
        let mut visit = |_, key: &[u8], value: &[u8]| {
            visit(key, value).map(|()| page.admit(key.len() + value.len()))
        };
        let has_more = cursor.page(table, (self.step, usize::MAX), state, &mut visit)?;
        self.cursor = has_more.then_some(cursor);
        Ok(true)
    }

    pub(super) fn next_part(&mut self) {
        (self.next_slot, self.cursor) = (0, Some(Cursor::default()));
        self.part += 1;
    }

    /// Sizes the next step by the result of the last one.
    pub(super) fn adapt(&mut self, rows: &Batch, state: &State<'_>) {
        let by_bytes = state.page_bytes() * self.step / rows.memory_bytes().max(1);
        let by_rows = BATCH_ROWS * self.step / rows.num_rows().max(1);
        let fitting = by_bytes.min(by_rows).min(self.step * 8);
        self.step = fitting.clamp(MIN_STEP, BATCH_ROWS);
    }
}
