//! `JOIN versions FOR SYSTEM_TIME AS OF o.ts`: each row of the left input meets the version that the other table's row had at its time.
//!
//! Left rows wait until the watermark has passed their time: then all versions up to it are known. Later versions change nothing of what was
//! emitted, so the result has the left input's changes only.

mod versions;

use std::sync::Arc;

use arrow::array::{
    ArrayRef, AsArray, Int8Array, Int64Array, RecordBatch, UInt32Array, new_null_array,
};
use arrow::compute::take_record_batch;
use arrow::datatypes::{Int8Type, Int64Type, SchemaRef};
use bytes::Bytes;
use datafusion_physical_expr::PhysicalExpr;
use weir_dataflow::key::KeyEncoder;
use weir_dataflow::{Batch, Error, OpenContext, OperatorStates, Result, RowKind};
use weir_layout::tables::{self, Batches, Declare, Rows};
use weir_proto::v1;
use weir_proto::v1::JoinKind;
use weir_proto::v1::operator_state::Redistribution;

use crate::calc::decode;
use crate::failed_rows::FailedRows;
use crate::input::{check_kinds, schemas};
use crate::join::probe::{joined_schema, take_all};
use crate::late::LateRows;
use crate::state::{Context, KeyedOperator, RowId, Table, TimeBuffer, rows_of};
use crate::window::millis;
use versions::Versions;

/// A list in the snapshot: the number of the next row of an updated left input, 8 bytes big-endian.
const NEXT_ROW: &str = "next row";
/// How long a late row waits for the next watermark. After one from the future, there is none.
const OVERDUE_MS: i64 = 1000;

/// See [`v1::TemporalJoin`].
pub struct TemporalJoin {
    is_left: bool,
    retracts: bool,
    left_time: usize,
    left_keys: KeyEncoder,
    /// The key columns in which NULL equals nothing. The versions of a view can have NULL there.
    strict_keys: Vec<usize>,
    condition: Option<Arc<dyn PhysicalExpr>>,
    failed: FailedRows,
    joined: SchemaRef,
    output: SchemaRef,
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

/// The join's keys and kind, if they are valid.
fn join_of(spec: &v1::TemporalJoin) -> Result<&v1::Join> {
    let is_valid = |join: &&v1::Join| {
        let keys = join.left_keys.len();
        matches!(join.kind(), JoinKind::Inner | JoinKind::Left)
            && keys > 0
            && keys == join.right_keys.len()
    };
    let join = spec.join.as_ref().filter(is_valid);
    join.ok_or_else(|| Error::Config("the job graph has an invalid temporal join".to_owned()))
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
        let (inputs, join) = (schemas::<2>(context)?, join_of(spec)?);
        let joined = joined_schema(inputs);
        let condition = join.condition.as_ref().map(|expr| decode(expr, &joined));
        let (left_time, right_time) = (spec.left_time as usize, spec.right_time as usize);
        Ok(Self {
            is_left: join.kind() == JoinKind::Left,
            retracts: join.left_retracts,
            left_time,
            left_keys: pending.partition.encoder()?,
            strict_keys: (join.left_keys.iter().enumerate())
                .filter(|(place, _)| join.null_safe.get(*place) != Some(&true))
                .map(|(_, column)| *column as usize)
                .collect(),
            condition: condition.transpose()?,
            failed: FailedRows::new(&context.info),
            joined,
            output: Arc::clone(&context.output_schema),
            pending: TimeBuffer::new(&pending, left_time, context)?,
            waiting: pending.schema().clone(),
            versions: Versions::new(&versions, (right_time, spec.newest_only), context)?,
            next_row: next_row(context)?,
            watermark_ms: i64::MIN,
            previous_ms: i64::MIN,
            overdue_since_ms: None,
            late: if join.kind() == JoinKind::Left {
                LateRows::padded(&context.info)
            } else {
                LateRows::new(&context.info)
            },
        })
    }

    fn tables(&mut self) -> Vec<&mut dyn Table> {
        vec![&mut self.versions.table, &mut self.pending.table]
    }

    fn process(&mut self, input: usize, batch: Batch, context: &mut Context<'_>) -> Result<()> {
        match input {
            0 => self.wait(&batch, context.now_ms),
            _ => self
                .versions
                .add(&batch, self.watermark_ms, &mut context.state),
        }
    }

    fn watermark(&mut self, watermark_ms: i64, context: &mut Context<'_>) -> Result<i64> {
        // Changes of a row have to go out in the order in which they came, whatever their times.
        let step_ms = match self.retracts {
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
            if self.retracts {
                in_order(&rows)
            } else {
                Ok(rows)
            }
        };
        if let Some(rows) = self
            .pending
            .take_page(self.watermark_ms, order, &mut context.state)?
        {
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
        let next = Bytes::copy_from_slice(&self.next_row.to_be_bytes());
        lists.put(NEXT_ROW, Redistribution::Union, vec![next]);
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
        check_kinds(batch, self.retracts, "a temporal join")?;
        let rows = batch.num_rows();
        let mut columns = batch.data().columns().to_vec();
        if self.retracts {
            let kinds = (0..rows).map(|row| batch.kind(row) as i8);
            columns.push(Arc::new(Int8Array::from_iter_values(kinds)));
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
        let width = waiting.num_columns() - if self.retracts { 2 } else { 0 };
        let left: Vec<usize> = (0..width).collect();
        let left = waiting.project(&left)?;
        let times = millis(left.column(self.left_time))?;
        let keys = (&self.left_keys, &left);
        let mut found = self
            .versions
            .find(keys, times.values(), &mut context.state)?;
        let strict_keys = self.strict_keys.iter();
        for nulls in strict_keys.filter_map(|key| left.column(*key).nulls()) {
            for (version, is_valid) in found.iter_mut().zip(nulls) {
                *version = version.filter(|_| is_valid);
            }
        }
        let expired = self.versions.expired(times.values(), previous_ms);
        self.late.at(&left, &expired, previous_ms);
        let (rows, versions) = self.partners(&left, &found)?;
        let mut columns = take_all(left.columns(), &rows)?;
        columns.extend(versions);
        let data = rows_of(&self.output, columns, rows.len())?;
        if !self.retracts {
            return context.out.emit(Batch::inserts(data));
        }
        let kinds = waiting.column(width).as_primitive::<Int8Type>();
        let kinds = rows.values().iter().map(|row| {
            let kind = RowKind::from_u8(kinds.value(*row as usize) as u8);
            kind.ok_or_else(|| {
                Error::State(
                    "corrupt temporal join state: a buffered row has an invalid row kind"
                        .to_owned(),
                )
            })
        });
        context
            .out
            .emit(Batch::with_kinds(data, kinds.collect::<Result<_>>()?)?)
    }

    /// The left rows that are in the result, and what stands beside them.
    fn partners(
        &self,
        left: &RecordBatch,
        found: &[Option<RowId>],
    ) -> Result<(UInt32Array, Vec<ArrayRef>)> {
        let matched: Vec<u32> = (0..found.len() as u32)
            .filter(|row| found[*row as usize].is_some())
            .collect();
        let versions: Vec<RowId> = found.iter().flatten().copied().collect();
        let mut rows = UInt32Array::from(matched);
        let mut columns = self.versions.columns(&versions)?;
        if let Some(condition) = &self.condition {
            let both = [take_all(left.columns(), &rows)?, columns.clone()].concat();
            let pairs = rows_of(&self.joined, both, rows.len())?;
            let mask = self.failed.test(condition.as_ref(), &pairs)?;
            for column in &mut columns {
                *column = arrow::compute::filter(column, &mask)?;
            }
            let kept = arrow::compute::filter(&rows, &mask)?;
            rows = kept.as_primitive().clone();
        }
        if !self.is_left || rows.len() == left.num_rows() {
            return Ok((rows, columns));
        }
        let mut places: Vec<Option<u32>> = vec![None; left.num_rows()];
        for (place, row) in rows.values().iter().enumerate() {
            places[*row as usize] = Some(place as u32);
        }
        let all = UInt32Array::from_iter_values(0..left.num_rows() as u32);
        if rows.is_empty() {
            let nulls = |column: &ArrayRef| new_null_array(column.data_type(), left.num_rows());
            return Ok((all, columns.iter().map(nulls).collect()));
        }
        Ok((all, take_all(&columns, &UInt32Array::from(places))?))
    }
}

#[cfg(test)]
mod tests;
