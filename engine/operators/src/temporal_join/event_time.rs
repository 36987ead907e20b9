//! `FOR SYSTEM_TIME AS OF o.ts`: each left row meets the version that the table's row had at its time.
//!
//! Left rows wait until the watermark has passed their time: then all versions up to it are known.

use std::sync::Arc;

use arrow::array::{AsArray, Int64Array, RecordBatch, UInt32Array};
use arrow::compute::take_record_batch;
use arrow::datatypes::{Int64Type, SchemaRef};
use weir_dataflow::{Batch, Error, OpenContext, OperatorStates, Result};
use weir_layout::tables::{self, Batches, Declare, Rows};
use weir_proto::v1;
use weir_proto::v1::JoinKind;

use super::pairing::{Pairing, join_of};
use super::versions::Versions;
use crate::late::LateRows;
use crate::state::{Context, KeyedOperator, Table, TimeBuffer, rows_of};
use crate::window::millis;

/// A list in the snapshot: the number of the next row of an updated left input, 8 bytes big-endian.
const NEXT_ROW: &str = "next row";
/// How long a late row waits for the next watermark. After one from the future, there is none.
pub(super) const OVERDUE_MS: i64 = 1000;

/// See [`v1::TemporalJoin`].
pub struct TemporalJoin {
    pairing: Pairing,
    left_time: usize,
    /// The left input's columns; if it is updated, then kind and number of the row: changes of a row are emitted in the order in which they came.
    waiting: SchemaRef,
    pending: TimeBuffer,
    versions: Versions,
    next_row: i64,
    watermark_ms: i64,
    /// The watermark before the one whose rows are being emitted.
    previous_ms: i64,
    /// By the clock: since when rows wait that the watermark had passed when they came.
    overdue_since_ms: Option<i64>,
    late: LateRows,
}

impl KeyedOperator for TemporalJoin {
    type Spec = v1::TemporalJoin;
    type Tables = (Rows, Batches);
    const DECLARE: Declare<Self::Spec, Self::Tables> = tables::temporal_join;
    const LISTS_FINGERPRINT: bool = false;

    fn check(spec: &Self::Spec) -> Result<()> {
        join_of(spec).map(drop)
    }

    fn new(
        spec: &Self::Spec,
        (versions, pending): Self::Tables,
        context: &OpenContext,
    ) -> Result<Self> {
        let join = join_of(spec)?;
        let left_time = spec.left_time as usize;
        Ok(Self {
            pairing: Pairing::new(join, context)?,
            left_time,
            pending: TimeBuffer::new(&pending, left_time, context)?,
            waiting: pending.schema().clone(),
            versions: Versions::new(&versions, spec, context)?,
            next_row: next_row(context)?,
            watermark_ms: i64::MIN,
            previous_ms: i64::MIN,
            overdue_since_ms: None,
            late: LateRows::of_join(&context.info, join.kind() == JoinKind::Left),
        })
    }

    fn tables(&mut self) -> Vec<&mut dyn Table> {
        vec![&mut self.versions.table, &mut self.pending.table]
    }

    fn other_bytes(&self) -> usize {
        self.versions.joined.memory()
    }

    fn process(&mut self, input: usize, batch: Batch, context: &mut Context<'_>) -> Result<()> {
        let state = &mut context.state;
        match input {
            0 => self.wait(&batch, context.now_ms),
            _ => self.versions.add(&batch, self.watermark_ms, state),
        }
    }

    fn watermark(&mut self, watermark_ms: i64, context: &mut Context<'_>) -> Result<i64> {
        // Changes of a row have to go out in the order in which they came, whatever their times.
        let step_ms = match self.pairing.retracts {
            true => watermark_ms,
            false => self.pending.step_towards(watermark_ms),
        };
        context.repeat_watermark = step_ms < watermark_ms;
        self.release(step_ms, context)?;
        Ok(watermark_ms)
    }

    fn has_more(&self) -> bool {
        self.pending.has_due_rows()
    }

    fn emit_more(&mut self, context: &mut Context<'_>) -> Result<()> {
        let order = |rows| {
            if self.pairing.retracts {
                in_order(&rows)
            } else {
                Ok(rows)
            }
        };
        let state = &mut context.state;
        if let Some(rows) = self.pending.take_page(self.watermark_ms, order, state)? {
            self.emit(&rows, self.previous_ms, context)?;
        }
        // Later pages can need any version, and an eviction before them renumbers the slots.
        let found_ms = if self.has_more() {
            i64::MIN
        } else {
            self.watermark_ms
        };
        self.versions.found_all(found_ms);
        Ok(())
    }

    fn tick(&mut self, context: &mut Context<'_>) -> Result<()> {
        match self.overdue_since_ms {
            Some(since_ms) if context.now_ms.saturating_sub(since_ms) >= OVERDUE_MS => {
                self.release(self.watermark_ms, context)
            }
            _ => Ok(()),
        }
    }

    fn can_sleep(&self) -> bool {
        self.overdue_since_ms.is_none()
    }

    fn snapshot(&mut self, lists: &mut OperatorStates, _: &mut Context<'_>) -> Result<()> {
        lists.put_union(NEXT_ROW, self.next_row.to_be_bytes());
        Ok(())
    }
}

/// Behind all numbers that any subtask has given: a key's next row may come to another one.
fn next_row(context: &OpenContext) -> Result<i64> {
    let broken = |_| Error::Restore("corrupt row number in temporal join state".to_owned());
    let mut next = 0;
    for item in context.restored.get(NEXT_ROW) {
        let number = item.as_ref().try_into().map(i64::from_be_bytes);
        next = number.map_err(broken)?.max(next);
    }
    Ok(next)
}

/// Rows of an updated input, as they came.
fn in_order(rows: &RecordBatch) -> Result<RecordBatch> {
    let numbers = rows.column(rows.num_columns() - 1);
    let numbers = numbers.as_primitive::<Int64Type>().values();
    let mut order: Vec<u32> = (0..rows.num_rows() as u32).collect();
    order.sort_unstable_by_key(|row| numbers[*row as usize]);
    Ok(take_record_batch(rows, &UInt32Array::from(order))?)
}

impl TemporalJoin {
    /// Keeps left rows until their time has come.
    fn wait(&mut self, batch: &Batch, now_ms: i64) -> Result<()> {
        let rows = batch.num_rows();
        let mut columns = self.pairing.stored_columns(batch)?;
        if self.pairing.retracts {
            let numbers = self.next_row..self.next_row + rows as i64;
            columns.push(Arc::new(Int64Array::from_iter_values(numbers)));
            self.next_row += rows as i64;
        }
        let waiting = rows_of(&self.waiting, columns, rows)?;
        let times = millis(waiting.column(self.left_time))?;
        if times.values().iter().any(|time| *time <= self.watermark_ms) {
            self.overdue_since_ms.get_or_insert(now_ms);
        }
        self.pending.add(&waiting, times.values())
    }

    /// Starts to emit the rows up to `until_ms`.
    fn release(&mut self, until_ms: i64, context: &mut Context<'_>) -> Result<()> {
        self.overdue_since_ms = None;
        (self.previous_ms, self.watermark_ms) =
            (self.watermark_ms, self.watermark_ms.max(until_ms));
        self.emit_more(context)
    }

    /// Left rows whose time has come, with their versions. `previous_ms` is the watermark before this one.
    fn emit(
        &mut self,
        waiting: &RecordBatch,
        previous_ms: i64,
        context: &mut Context<'_>,
    ) -> Result<()> {
        let left = self.pairing.left_rows(waiting)?;
        let times = millis(left.data().column(self.left_time))?;
        let keys = (self.pending.table.keys(), left.data());
        let found = self
            .versions
            .find(keys, times.values(), &mut context.state)?;
        let nulls = self.pairing.null_keys(left.data());
        let has_key = |row: &usize| nulls.as_ref().is_none_or(|keys| keys.is_valid(*row));
        let rows = (0..found.len()).filter(has_key);
        let results = (&times.values()[..], &found[..]);
        let clocks = (previous_ms, context.now_ms);
        let expired = self.versions.check(left.data(), rows, results, clocks);
        self.late.at(left.data(), &expired, previous_ms);
        let result = self.pairing.result(&left, &found, &self.versions.table)?;
        context.out.emit(result)
    }
}
