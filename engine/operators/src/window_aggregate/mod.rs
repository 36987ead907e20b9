//! Aggregation in windows of time: counts rows in slices, and emits a window's results when event time has passed its end.
//!
//! Phases: SINGLE does all; LOCAL counts what its subtask reads and hands on partial results, a row a slice and key; GLOBAL merges those.

pub(crate) mod emit;
mod firing;
mod late;
mod lateness;
mod slices;
mod slicing;

use std::borrow::Cow;
use std::sync::Arc;

use arrow::array::{Array, AsArray, UInt32Array};
use arrow::datatypes::{
    DataType, SchemaRef, TimeUnit, TimestampMicrosecondType, TimestampMillisecondType,
    TimestampNanosecondType, TimestampSecondType,
};
use weir_dataflow::agg::SLICE_END;
use weir_dataflow::{Batch, Error, OpenContext, Result};
use weir_layout::tables::{self, Declare, Groups};
use weir_proto::v1;
use weir_proto::v1::window_aggregate::Phase;

use crate::accumulator::AggregatePlan;
use crate::input::{self, check_kinds, require, schemas};
use crate::late::LateRows;
use crate::state::{BatchKeys, Context, KeyedOperator, Table, WindowTable};
use crate::unique_keys::UniqueKeys;
use crate::window::{Span, split};
use emit::Emitter;
pub use firing::Firing;
use slices::Slices;
use slicing::Slicing;

/// Whence a row's slice is known.
#[derive(Debug, Clone, Copy)]
enum TimeFrom {
    /// A rowtime column.
    Row(usize),
    /// The column of slice ends between the phases.
    SliceEnd(usize),
    /// Columns of the window's start and end.
    Window(usize, usize),
    Clock,
}

/// See [`v1::WindowAggregate`].
pub struct WindowAggregate {
    spec: v1::WindowAggregate,
    slices: Slices,
    emitter: Emitter,
    time_from: TimeFrom,
    late: LateRows,
    unique_keys: Option<UniqueKeys>,
    /// LOCAL: the latest watermark, in local time.
    forwarded_ms: i64,
    keys: BatchKeys,
}

impl WindowAggregate {
    /// Validates the message, and returns its slicing.
    fn slicing(spec: &v1::WindowAggregate) -> Result<Slicing> {
        let attached = spec.window_start_column.is_some() || spec.window_end_column.is_some();
        let window = spec.window.unwrap_or_default();
        let slicing = if attached {
            Slicing::Attached
        } else {
            Slicing::new(&window)?
        };
        if spec.phase() != Phase::Single {
            let message = "a window that comes with its rows, or of processing time, has only the phase SINGLE";
            require(!attached && !window.processing_time, message)?;
            let message = "a window aggregation of an updating input has only the phase SINGLE";
            require(!spec.input_retracts, message)?;
        }
        for property in &spec.window_properties {
            if !["window_start", "window_end", "window_time"].contains(&property.as_str()) {
                return Err(Error::Config(format!(
                    "the window property {property} is not supported yet"
                )));
            }
        }
        Ok(slicing)
    }

    fn time_from(spec: &v1::WindowAggregate, input: &SchemaRef) -> Result<TimeFrom> {
        let window = spec.window.unwrap_or_default();
        Ok(match (spec.window_start_column, spec.window_end_column) {
            (Some(start), Some(end)) => TimeFrom::Window(start as usize, end as usize),
            (None, None) if spec.phase() == Phase::Global => {
                let missing = |_| {
                    Error::Config(format!(
                        "a GLOBAL aggregation misses the column {SLICE_END} in its input"
                    ))
                };
                TimeFrom::SliceEnd(input.index_of(SLICE_END).map_err(missing)?)
            }
            (None, None) if window.processing_time => TimeFrom::Clock,
            (None, None) => TimeFrom::Row(window.time_column as usize),
            _ => {
                return Err(Error::config(
                    "of a window that comes with its rows, start and end are needed",
                ));
            }
        })
    }
}

impl KeyedOperator for WindowAggregate {
    type Spec = v1::WindowAggregate;
    type Tables = Groups;
    const DECLARE: Declare<Self::Spec, Self::Tables> = tables::window_aggregate;

    fn check(spec: &Self::Spec) -> Result<()> {
        Self::slicing(spec).map(drop)
    }

    fn new(spec: &Self::Spec, groups: Self::Tables, context: &OpenContext) -> Result<Self> {
        let [input] = schemas(context)?;
        let phase = spec.phase();
        let outputs = match phase {
            Phase::Local => Vec::new(),
            _ => emit::output_types(&context.output_schema, spec)?,
        };
        let plan = Arc::new(AggregatePlan::new(groups.aggregates, outputs)?);
        Ok(Self {
            spec: spec.clone(),
            unique_keys: UniqueKeys::of(&spec.aggregates, &plan, &context.info)?,
            slices: Slices {
                slicing: Self::slicing(spec)?,
                table: WindowTable::new(plan, spec, context)?,
            },
            emitter: Emitter::new(spec, &groups.key, context)?,
            time_from: Self::time_from(spec, input)?,
            late: LateRows::new(&context.info),
            forwarded_ms: i64::MIN,
            keys: BatchKeys::default(),
        })
    }

    fn tables(&mut self) -> Vec<&mut dyn Table> {
        match self.is_local() {
            true => Vec::new(),
            false => vec![&mut self.slices.table],
        }
    }

    fn other_bytes(&self) -> usize {
        if self.is_local() {
            self.slices.table.memory()
        } else {
            self.emitter.memory()
        }
    }

    fn process(&mut self, _: usize, batch: Batch, context: &mut Context<'_>) -> Result<()> {
        let has_time_column = matches!(self.time_from, TimeFrom::Row(_));
        let window = self.spec.window.as_ref().filter(|_| has_time_column);
        let batch = self.late.timed(batch, window)?;
        if batch.num_rows() == 0 {
            return Ok(());
        }
        check_kinds(&batch, self.spec.input_retracts, "a window aggregation")?;
        self.count(&batch, context)?;
        match self.other_bytes() > context.state.page_bytes() || self.slices.table.is_full() {
            true => self.flush_local(context),
            false => Ok(()),
        }
    }

    fn watermark(&mut self, watermark_ms: i64, context: &mut Context<'_>) -> Result<i64> {
        let local_ms = self.emitter.clock.watermark(watermark_ms);
        match (self.spec.phase(), self.time_from) {
            // Only the end of the input closes a window before the clock does.
            (_, TimeFrom::Clock) if watermark_ms < i64::MAX => {}
            (Phase::Local, _) => {
                self.forwarded_ms = local_ms;
                self.emit_partials(local_ms, context)?;
            }
            _ => {
                self.fire(local_ms, context)?;
                return Ok(self.emitter.clock.output_watermark(watermark_ms));
            }
        }
        Ok(watermark_ms)
    }

    fn has_more(&self) -> bool {
        self.emitter.current.is_some()
    }

    fn emit_more(&mut self, context: &mut Context<'_>) -> Result<()> {
        match self.fire_part(&mut 0, context)? {
            false => Ok(()),
            // No watermark comes again for the clock's other windows.
            true => self.tick(context),
        }
    }

    fn tick(&mut self, context: &mut Context<'_>) -> Result<()> {
        if !matches!(self.time_from, TimeFrom::Clock) {
            return Ok(());
        }
        // Rows of this millisecond may still come.
        let until_ms = context.now_ms.saturating_sub(1);
        self.fire(self.emitter.clock.watermark(until_ms), context)
    }

    fn idle(&mut self, context: &mut Context<'_>) -> Result<()> {
        self.flush_local(context)
    }

    fn end_of_data(&mut self, context: &mut Context<'_>) -> Result<()> {
        self.flush_local(context)
    }

    fn flush(&mut self, context: &mut Context<'_>) -> Result<()> {
        self.flush_local(context)
    }

    fn can_sleep(&self) -> bool {
        !matches!(self.time_from, TimeFrom::Clock)
    }
}

impl WindowAggregate {
    fn is_local(&self) -> bool {
        self.spec.phase() == Phase::Local
    }

    fn flush_local(&mut self, context: &mut Context<'_>) -> Result<()> {
        match self.is_local() {
            true => self.emit_partials(i64::MAX, context),
            false => Ok(()),
        }
    }

    /// Counts the rows of a batch into their slices.
    fn count(&mut self, batch: &Batch, context: &mut Context<'_>) -> Result<()> {
        let parts = self.parts(batch, context.now_ms)?;
        let whole = parts.len() == 1;
        let sorted = if whole {
            batch.clone()
        } else {
            let order = parts.iter().flat_map(|(_, rows)| rows.iter().copied());
            batch.take(&UInt32Array::from_iter_values(order))?
        };
        let mut offset = 0;
        for (slice, rows) in parts {
            let length = if whole { batch.num_rows() } else { rows.len() };
            let part = sorted.slice(offset, length);
            offset += length;
            if self.slices.is_in_no_window(slice) {
                continue;
            }
            let watermark_ms = self.slices.table.progress.watermark_ms();
            if self.slices.is_late(slice, watermark_ms) {
                self.report_late(part.data());
                continue;
            }
            let mut part = self.in_time(slice, part)?;
            if let Some(unique_keys) = &self.unique_keys {
                self.keys.encode(&self.emitter.encoder, part.data())?;
                let tables = self.slices.in_windows_of(slice);
                part = unique_keys.admit(&part, &self.keys, &tables, &mut context.state)?;
            }
            if part.num_rows() == 0 {
                continue;
            }
            if self.is_local() && self.slices.is_late(slice, self.forwarded_ms) {
                let partials = self.partial_per_row(slice, part.data())?;
                context.out.emit(partials)?;
                continue;
            }
            self.keys.encode(&self.emitter.encoder, part.data())?;
            let groups = self.slices.table.slice(slice)?;
            groups.resolve(&mut self.keys, &mut context.state)?;
            slices::count(groups, &part, &self.keys, &mut context.state)?;
        }
        Ok(())
    }

    /// The slices of a batch with their rows; of a batch in one slice the rows are left out.
    fn parts(&self, batch: &Batch, now_ms: i64) -> Result<Vec<(Span, Vec<u32>)>> {
        let column = |index: usize| millis(batch, index);
        let slicing = &self.slices.slicing;
        match self.time_from {
            TimeFrom::Clock => {
                // The clock may go back, also by a restart on another machine. No row is late for that.
                let next_ms = self.slices.table.progress.furthest_ms().saturating_add(1);
                let slice = slicing.slice_of(self.emitter.clock.local_ms(now_ms).max(next_ms));
                Ok(vec![(slice, Vec::new())])
            }
            TimeFrom::Row(time) => {
                let times = self.emitter.clock.local(column(time)?);
                Ok(split::<Span>(times.len(), |row, last| match last {
                    Some(span) if (span.start..span.end).contains(&times[row]) => span,
                    _ => slicing.slice_of(times[row]),
                }))
            }
            TimeFrom::SliceEnd(end) => {
                let ends = column(end)?;
                Ok(split(ends.len(), |row, _| slicing.slice_ending(ends[row])))
            }
            TimeFrom::Window(start, end) => {
                let (starts, ends) = (column(start)?, column(end)?);
                Ok(split(ends.len(), |row, _| Span {
                    start: starts[row],
                    end: ends[row],
                }))
            }
        }
    }
}

/// A time column in milliseconds, rounded down.
pub(crate) fn millis(batch: &Batch, index: usize) -> Result<Cow<'_, [i64]>> {
    let column = input::column(batch.data().columns(), index, "a window has no time column")?;
    if column.null_count() > 0 {
        return Err(Error::Data(format!(
            "the time attribute of a row is NULL in column '{}'; filter such rows out before the \
             window. With 'ignore-parse-errors', an invalid value is read as NULL. So is a number \
             out of range in TO_TIMESTAMP_LTZ, whose second argument must be 3 for milliseconds",
            batch.data().schema_ref().field(index).name()
        )));
    }
    let scaled =
        |values: &[i64], unit: i64| Cow::Owned(values.iter().map(|v| v.div_euclid(unit)).collect());
    Ok(match column.data_type() {
        DataType::Timestamp(TimeUnit::Millisecond, _) => {
            Cow::Borrowed(column.as_primitive::<TimestampMillisecondType>().values())
        }
        DataType::Timestamp(TimeUnit::Microsecond, _) => scaled(
            column.as_primitive::<TimestampMicrosecondType>().values(),
            1000,
        ),
        DataType::Timestamp(TimeUnit::Nanosecond, _) => scaled(
            column.as_primitive::<TimestampNanosecondType>().values(),
            1_000_000,
        ),
        DataType::Timestamp(TimeUnit::Second, _) => {
            let seconds = column.as_primitive::<TimestampSecondType>().values();
            Cow::Owned(seconds.iter().map(|v| v.saturating_mul(1000)).collect())
        }
        other => {
            return Err(Error::Config(format!(
                "the time attribute of a window is {other}, not a TIMESTAMP"
            )));
        }
    })
}

#[cfg(test)]
mod tests;
