//! The row of an aggregation without keys whose input has no rows.
//!
//! It is stored as a group without rows, so that the next input row updates it, also after a restore. It waits for a tick, because
//! an input is often empty only between the two halves of an update.

use weir_dataflow::{Batch, Result};

use super::GroupAggregate;
use crate::accumulator::Overflows;
use crate::state::{Context, rows_of};

impl<const EVERY_CHANGE: bool> GroupAggregate<EVERY_CHANGE> {
    /// For an input that has not ended.
    pub(super) fn emit_empty_result_if_due(&mut self, context: &mut Context<'_>) -> Result<()> {
        match self.missing {
            Some(mode) if self.spec.empty_result() >= mode => self.emit_empty_result(context),
            _ => Ok(()),
        }
    }

    /// Does nothing if the aggregation has keys, or already has its row.
    pub(super) fn emit_empty_result(&mut self, context: &mut Context<'_>) -> Result<()> {
        if self.missing.take().is_none() {
            return Ok(());
        }
        self.keys.set([b""])?;
        self.store.resolve(&mut self.keys, &mut context.state)?;
        if !self.store.add_empty(self.keys.slots[0]) {
            return Ok(());
        }
        let results = self.results(&self.keys.slots, &mut Overflows::new())?;
        let row = rows_of(&self.output, results, 1)?;
        context.out.emit(Batch::inserts(row))
    }
}
