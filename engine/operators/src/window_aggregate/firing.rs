//! Window aggregation with early and late firing: a window's results are updated before and after its end.
//!
//! Each window has its own accumulators, stored like the slices of an ordinary window aggregation. Once a window's results are visible,
//! the accumulators always equal what was last emitted, so retractions need no extra state. To delay a firing, the input rows wait in
//! memory instead; a snapshot fires them.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use arrow::array::{ArrayRef, UInt32Array};
use arrow::datatypes::SchemaRef;
use weir_dataflow::{Batch, OpenContext, OperatorStates, Result};
use weir_layout::tables::{self, Declare, Groups};
use weir_proto::v1;

use super::emit::{Emitter, output_types};
use super::lateness::Lateness;
use super::slicing::Slicing;
use super::{millis, slices};
use crate::accumulator::{AggregatePlan, Overflows};
use crate::group_aggregate::changelog::{Emission, Touched};
use crate::input::require;
use crate::late::LateRows;
use crate::state::{
    AggregateTable, BatchKeys, Context, KeyedOperator, State, Table, WindowReader, WindowTable,
};
use crate::unique_keys::{ObjectKeys, UniqueKeys};
use crate::window::{Span, is_complete};

/// See [`v1::WindowAggregate`] and [`v1::WindowFiring`].
pub struct Firing {
    window: v1::WindowSpec,
    firing: v1::WindowFiring,
    lateness: Lateness,
    slicing: Slicing,
    windows: WindowTable,
    delayed: BTreeMap<Span, Delayed>,
    emitter: Emitter,
    /// The output without the window's properties.
    grouped: SchemaRef,
    keys: BatchKeys,
    late: LateRows,
    unique_keys: Option<UniqueKeys>,
}

/// The rows of a window that wait for its next firing.
struct Delayed {
    due_ms: i64,
    batches: Vec<Batch>,
    bytes: usize,
}

impl KeyedOperator for Firing {
    type Spec = v1::WindowAggregate;
    type Tables = Groups;
    const DECLARE: Declare<Self::Spec, Self::Tables> = tables::window_aggregate;

    fn check(spec: &Self::Spec) -> Result<()> {
        let is_single = spec.phase() == v1::window_aggregate::Phase::Single;
        let message = "early and late firing require single-phase aggregation";
        require(is_single, message)?;
        Slicing::new(&spec.window.unwrap_or_default()).map(drop)
    }

    fn new(spec: &Self::Spec, groups: Self::Tables, context: &OpenContext) -> Result<Self> {
        let outputs = output_types(&context.output_schema, spec)?;
        let plan = Arc::new(AggregatePlan::new(groups.aggregates, outputs)?);
        let grouped: Vec<usize> = (0..spec.key_columns.len() + spec.aggregates.len()).collect();
        let firing = spec.firing.unwrap_or_default();
        let emitter = Emitter::new(spec, &groups.key, context)?;
        Ok(Self {
            window: spec.window.unwrap_or_default(),
            firing,
            unique_keys: UniqueKeys::of(&spec.aggregates, &plan, &context.info)?,
            lateness: Lateness::restore(firing.allowed_lateness_ms, &emitter.clock, context)?,
            slicing: Slicing::new(&spec.window.unwrap_or_default())?,
            windows: WindowTable::new(plan, spec, context)?,
            delayed: BTreeMap::new(),
            emitter,
            grouped: context.output_schema.project(&grouped)?.into(),
            keys: BatchKeys::default(),
            late: LateRows::new(&context.info),
        })
    }

    fn tables(&mut self) -> Vec<&mut dyn Table> {
        vec![&mut self.windows]
    }

    fn other_bytes(&self) -> usize {
        let delayed = self.delayed.values().map(|delayed| delayed.bytes);
        delayed.sum::<usize>() + self.emitter.memory()
    }

    fn process(&mut self, _: usize, batch: Batch, context: &mut Context<'_>) -> Result<()> {
        let batch = self.late.timed(batch, Some(&self.window))?;
        if batch.num_rows() == 0 {
            return Ok(());
        }
        let mut assigned = self.assign(&batch, context.now_ms)?;
        self.admit(&batch, &mut assigned, &mut context.state)?;
        for (window, rows) in assigned {
            self.add(window, batch.take(&UInt32Array::from(rows))?, context)?;
        }
        if self.other_bytes() > context.state.budget() / 2 {
            self.fire_delayed(|_, _| true, context)?;
        }
        Ok(())
    }

    fn watermark(&mut self, watermark_ms: i64, context: &mut Context<'_>) -> Result<i64> {
        if self.window.processing_time && watermark_ms < i64::MAX {
            return Ok(watermark_ms);
        }
        self.advance(self.emitter.clock.watermark(watermark_ms), context)?;
        Ok(self.emitter.clock.output_watermark(watermark_ms))
    }

    fn has_more(&self) -> bool {
        self.emitter.current.is_some()
    }

    fn emit_more(&mut self, context: &mut Context<'_>) -> Result<()> {
        match self.fire_part(&mut 0, context)? {
            true => self.tick(context),
            false => Ok(()),
        }
    }

    fn tick(&mut self, context: &mut Context<'_>) -> Result<()> {
        let now_ms = context.now_ms;
        self.fire_delayed(|_, delayed| delayed.due_ms <= now_ms, context)?;
        if self.window.processing_time {
            // Rows of this millisecond may still arrive.
            let local_ms = self.emitter.clock.watermark(now_ms.saturating_sub(1));
            self.advance(local_ms, context)?;
        }
        Ok(())
    }

    fn end_of_data(&mut self, context: &mut Context<'_>) -> Result<()> {
        self.fire_delayed(|_, _| true, context)
    }

    fn flush(&mut self, context: &mut Context<'_>) -> Result<()> {
        self.fire_delayed(|_, _| true, context)
    }

    fn snapshot(&mut self, states: &mut OperatorStates, _: &mut Context<'_>) -> Result<()> {
        self.lateness
            .put(self.windows.progress.furthest_ms(), states);
        Ok(())
    }

    fn can_sleep(&self) -> bool {
        !self.window.processing_time && self.delayed.is_empty()
    }
}

impl Firing {
    /// The rows of each window that still accepts them. Rows that no window accepts are counted as late.
    fn assign(&self, batch: &Batch, now_ms: i64) -> Result<BTreeMap<Span, Vec<u32>>> {
        let progress = &self.windows.progress;
        let times = if self.window.processing_time {
            // The clock can go back, but that must not make rows late.
            let next_ms = progress.furthest_ms().saturating_add(1);
            vec![self.emitter.clock.local_ms(now_ms).max(next_ms); batch.num_rows()].into()
        } else {
            self.emitter
                .clock
                .local(millis(batch, self.window.time_column as usize)?)
        };
        let mut hashes = Vec::new();
        self.emitter.encoder.hashes(batch.data(), &mut hashes)?;
        let mut windows: BTreeMap<Span, Vec<u32>> = BTreeMap::new();
        let mut late = Vec::new();
        for (row, (time, hash)) in (0u32..).zip(times.iter().zip(hashes)) {
            let slice = self.slicing.slice_of(*time);
            let expiry_ms = self.lateness.expiry(progress.of_hash(hash));
            let mut next = self.slicing.next_window(slice, expiry_ms);
            if next.is_none() && self.slicing.next_window(slice, i64::MIN).is_some() {
                late.push(row as usize);
            }
            while let Some(window) = next {
                windows.entry(window).or_default().push(row);
                let later = self.slicing.next_window(slice, window.end - 1);
                next = later.filter(|later| *later > window);
            }
        }
        self.late.at(batch.data(), &late, progress.furthest_ms());
        Ok(windows)
    }

    /// Removes a row from all its windows if JSON_OBJECTAGG would fail on it in one.
    fn admit(
        &mut self,
        batch: &Batch,
        assigned: &mut BTreeMap<Span, Vec<u32>>,
        state: &mut State<'_>,
    ) -> Result<()> {
        let Some(unique_keys) = &self.unique_keys else {
            return Ok(());
        };
        let mut windows = vec![Vec::new(); batch.num_rows()];
        let mut waiting = HashMap::<(Span, Vec<u8>), ObjectKeys>::new();
        for (window, rows) in assigned.iter() {
            for row in rows {
                windows[*row as usize].push(*window);
            }
            let delayed = self.delayed.get(window).into_iter();
            for rows in delayed.flat_map(|delayed| &delayed.batches) {
                self.keys.encode(&self.emitter.encoder, rows.data())?;
                for (row, group) in self.keys.encoded.iter().enumerate() {
                    let keys = unique_keys.of_row(rows.data(), row)?.unwrap_or_default();
                    let object = waiting.entry((*window, group.to_vec()));
                    object.or_default().extend(keys);
                }
            }
        }
        self.keys.encode(&self.emitter.encoder, batch.data())?;
        let groups = &self.keys;
        let objects_of = |row: usize| {
            let object = |window: &Span| (*window, groups.encoded.get(row));
            windows[row].iter().map(object).collect()
        };
        let admitted = unique_keys.check(batch.data(), objects_of, |(window, group), row| {
            let table = self.windows.slices().get(&window);
            let mut keys = unique_keys.stored(table, (group, groups.hashes[row]), state)?;
            let delayed = waiting.remove(&(window, group.to_vec()));
            keys.extend(delayed.unwrap_or_default());
            Ok(keys)
        })?;
        assigned.retain(|_, rows| {
            rows.retain(|row| admitted.value(*row as usize));
            !rows.is_empty()
        });
        Ok(())
    }

    fn add(&mut self, window: Span, rows: Batch, context: &mut Context<'_>) -> Result<()> {
        let delay_ms = match is_complete(window.end, self.windows.progress.watermark_ms()) {
            true => self.firing.late_delay_ms,
            false => self.firing.early_delay_ms.unwrap_or(0),
        };
        if delay_ms == 0 {
            return self.update(window, &rows, context);
        }
        let delayed = self.delayed.entry(window).or_insert_with(|| Delayed {
            due_ms: context.now_ms.saturating_add_unsigned(delay_ms),
            batches: Vec::new(),
            bytes: 0,
        });
        delayed.bytes += rows.memory_bytes();
        delayed.batches.push(rows);
        Ok(())
    }

    fn fire_delayed(
        &mut self,
        is_due: impl Fn(Span, &Delayed) -> bool,
        context: &mut Context<'_>,
    ) -> Result<()> {
        let due = self
            .delayed
            .extract_if(.., |window, delayed| is_due(*window, delayed));
        for (window, delayed) in Vec::from_iter(due) {
            self.update(window, &Batch::concat(&delayed.batches)?, context)?;
        }
        Ok(())
    }

    /// Aggregates rows into a window, and emits the changes of the groups whose results are visible.
    fn update(&mut self, window: Span, batch: &Batch, context: &mut Context<'_>) -> Result<()> {
        self.keys.encode(&self.emitter.encoder, batch.data())?;
        let store = self.windows.slice(window)?;
        store.resolve(&mut self.keys, &mut context.state)?;
        store.group(&mut self.keys);
        let (rows, hashes) = (self.keys.first_rows.clone(), &self.keys.hashes);
        let mut overflows = <[Overflows; 2]>::default();
        let (existed, before) = current(store, &self.keys.distinct, &mut overflows[0])?;
        slices::count(store, batch, &self.keys, &mut context.state)?;
        let (exists, after) = current(store, &self.keys.distinct, &mut overflows[1])?;
        let progress = &self.windows.progress;
        let existence = rows.iter().enumerate().map(|(group, row)| {
            let is_visible = self.firing.early_delay_ms.is_some()
                || is_complete(window.end, progress.of_hash(hashes[*row as usize]));
            (is_visible && existed[group], is_visible && exists[group])
        });
        let existence = existence.collect();
        let mut touched = Touched {
            rows: UInt32Array::from(rows),
            existence,
            before,
            after,
            overflows,
        };
        let key_columns = batch.data().project(self.emitter.encoder.columns())?;
        let end = window.end.to_be_bytes();
        touched.set_overflows_aside(&key_columns, &end, &self.emitter.failed)?;
        let emission = Emission {
            update_before: self.firing.emit_update_before,
            unchanged: false,
        };
        let changes = touched.changelog(key_columns.columns(), &self.grouped, emission)?;
        let windows = std::iter::repeat_n(window, changes.num_rows());
        let rows = self
            .emitter
            .rows(changes.data().columns().to_vec(), windows)?;
        context.out.emit(changes.with_data(rows)?)
    }

    /// Fires the windows that end by the local time `time_ms`, and drops those whose allowed lateness has passed.
    fn advance(&mut self, time_ms: i64, context: &mut Context<'_>) -> Result<()> {
        let before_ms = self.windows.progress.watermark_ms();
        let expiry_ms = self.lateness.expiry(time_ms);
        let ends = |window: Span, _: &Delayed| match is_complete(window.end, before_ms) {
            true => is_complete(window.end, expiry_ms),
            false => is_complete(window.end, time_ms),
        };
        self.fire_delayed(ends, context)?;
        if self.firing.early_delay_ms.is_none() {
            let mut emitted = 0;
            for window in self.windows.completed_between(before_ms, time_ms) {
                let state = &mut context.state;
                let groups = WindowReader::new(&mut self.windows, window..=window, false, state)?;
                self.emitter.current = Some((window, groups));
                if !self.fire_part(&mut emitted, context)? {
                    return Ok(());
                }
            }
        }
        self.windows.progress.advance(time_ms);
        for window in self.windows.completed_between(i64::MIN, expiry_ms) {
            self.windows.remove(window, &mut context.state)?;
        }
        Ok(())
    }

    /// Continues the first results of a window that has no early firings. Returns whether they are complete.
    fn fire_part(&mut self, emitted: &mut usize, context: &mut Context<'_>) -> Result<bool> {
        let Some(window) = self.emitter.emit(&self.windows, emitted, context)? else {
            return Ok(false);
        };
        self.windows.progress.advance(window.end.saturating_sub(1));
        Ok(true)
    }
}

/// Whether each group has rows, and the groups' results.
fn current(
    store: &AggregateTable,
    slots: &[u32],
    overflows: &mut Overflows,
) -> Result<(Vec<bool>, Vec<ArrayRef>)> {
    let exists = |slot: &u32| store.is_alive(*slot) && store.has_rows(*slot);
    let results = store.results(slots, overflows)?;
    Ok((slots.iter().map(exists).collect(), results))
}

#[cfg(test)]
mod tests;
