//! The head of a source chain: polls the reader, computes columns, generates the watermark, filters.

mod first_positions;
mod future_rows;
mod quiet;
mod stored_watermark;

use std::collections::BTreeMap;

use arrow::array::{Array, ArrayRef, TimestampMillisecondArray};
use arrow::datatypes::Fields;
use weir_dataflow::precision;
use weir_dataflow::schema::decode_schema;
use weir_dataflow::state::SPLITS_LIST;
use weir_dataflow::{
    Batch, OpenContext, OperatorStates, Output, Result, SnapshotPart, SourceEvent, SourceReader,
};
use weir_proto::v1;
use weir_proto::v1::operator_state::Redistribution;

use self::first_positions::FirstPositions;
use self::future_rows::FutureRows;
use self::quiet::QuietClock;
use self::stored_watermark::StoredWatermark;
use crate::calc::SourceSteps;
use crate::deletion_times::DeletionTimes;
use crate::failed_rows::FailedRows;
use crate::key_changes::KeyChanges;
use crate::python::SourceCalls;
use crate::watermark::{EagerWatermarks, SplitProgress, SplitWatermarks};
use crate::window::millis;

/// What a poll did.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SourceStatus {
    /// Something was read; poll again at once.
    Emitted,
    /// Nothing now; the reader wakes the slot.
    Pending,
    /// All splits have ended, or the source was stopped.
    EndOfData,
}

/// Runs a connector's reader. The connector gets the restored items of [`SPLITS_LIST`] when it is opened by the caller.
pub struct SourceOperator {
    spec: v1::Source,
    reader: Box<dyn SourceReader>,
    python: SourceCalls,
    cut_fields: Fields,
    key_changes: KeyChanges,
    deletion_times: Option<DeletionTimes>,
    steps: SourceSteps,
    failed: FailedRows,
    future_rows: Option<FutureRows>,
    quiet: Option<QuietClock>,
    watermarks: SplitWatermarks,
    stored: Option<StoredWatermark>,
    first_positions: FirstPositions,
    /// See [`v1::SourceReplay::watermark_ms`].
    limit_watermark_ms: Option<i64>,
    is_at_limit: bool,
    /// The restored watermark, until it is taken. It precedes the first row.
    restored_ms: Option<i64>,
    /// Whether the last poll found no rows and no active split.
    was_idle: bool,
    eager_interval_ms: Option<u64>,
    /// One per split: rows of one split must not make those of another one late.
    eager: BTreeMap<u32, EagerWatermarks>,
    /// What follows behind the next watermark.
    rest: Option<Rest>,
    /// The watermark of the portions so far, while the reader has a remainder.
    withheld_ms: Option<i64>,
    stopped: bool,
    ended: bool,
    read: RowsRead,
}

/// A batch of which a part is emitted.
struct Rest {
    split: u32,
    batch: Batch,
    times: TimestampMillisecondArray,
    watermarks: TimestampMillisecondArray,
    /// First row that is not emitted.
    from: usize,
}

/// What came from the connector, before the filter.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RowsRead {
    /// Records.
    pub rows: u64,
    /// Their Arrow bytes.
    pub bytes: u64,
}

/// Rows with their computed columns, and their watermarks. `None` if all are dead letters.
type Computed = Option<(Batch, Option<ArrayRef>)>;

impl SourceOperator {
    /// Wraps an opened reader.
    pub fn new(spec: v1::Source, reader: Box<dyn SourceReader>) -> Self {
        let watermark = spec.watermark.as_ref();
        let idle_timeout_ms = watermark.map_or(0, |watermark| watermark.idle_timeout_ms);
        let eager_interval_ms = watermark.and_then(|watermark| watermark.eager_interval_ms);
        Self {
            stored: StoredWatermark::of(&spec, reader.expects_splits()),
            restored_ms: None,
            first_positions: FirstPositions::Restored(Vec::new()),
            limit_watermark_ms: None,
            is_at_limit: false,
            was_idle: false,
            spec,
            reader,
            python: SourceCalls::default(),
            cut_fields: Fields::empty(),
            key_changes: KeyChanges::default(),
            deletion_times: None,
            steps: SourceSteps::default(),
            failed: FailedRows::default(),
            future_rows: None,
            quiet: None,
            watermarks: SplitWatermarks::new(idle_timeout_ms),
            eager_interval_ms,
            eager: BTreeMap::new(),
            rest: None,
            withheld_ms: None,
            stopped: false,
            ended: false,
            read: RowsRead::default(),
        }
    }

    /// Makes the watermark follow that of the job whose input is replayed.
    #[must_use]
    pub fn with_replay(mut self, replay: Option<&v1::SourceReplay>) -> Self {
        self.limit_watermark_ms = replay.and_then(|replay| replay.watermark_ms);
        self
    }

    /// Needed if the source has Python steps.
    #[must_use]
    pub fn with_python(mut self, python: SourceCalls) -> Self {
        self.python = python;
        self
    }

    /// A batch is with a Python worker. Its position counts as read, so no barrier, watermark or idleness may precede it.
    pub fn waits_for_python(&self) -> bool {
        self.python.is_waiting()
    }

    /// Decodes the expressions and restores the watermark.
    pub fn open(&mut self, context: &OpenContext) -> Result<()> {
        let read = decode_schema(self.spec.projection_input())?;
        self.steps = SourceSteps::new(&self.spec, &read, context)?;
        self.failed = FailedRows::new(&context.info);
        self.deletion_times = DeletionTimes::of(&self.spec, context)?;
        self.cut_fields =
            precision::fields_to_cut(&self.spec, &*decode_schema(&self.spec.read_schema)?);
        if self.deletion_times.is_none() {
            self.key_changes = KeyChanges::new(&self.spec, &read)?;
        }
        let watermark = self.spec.watermark.as_ref();
        self.future_rows = watermark.and_then(|spec| FutureRows::of(spec, context));
        let quiet = watermark.and_then(|spec| spec.quiet.as_ref());
        self.quiet = quiet.map(QuietClock::new).transpose()?;
        self.first_positions = FirstPositions::new(context, self.reader.as_mut());
        if let Some(stored) = &self.stored {
            self.restored_ms = stored.restore(&context.restored, context.event_time_reset)?;
            self.watermarks.resume_at(self.restored_ms);
        }
        Ok(())
    }

    /// See [`SourceReader::limit_rows`].
    pub fn limit_rows(&mut self, rows: usize) {
        self.reader.limit_rows(rows);
    }

    /// Reads once. Emits at most one batch. Here as below, `now_ms` is of a clock that stands still while nothing can be read.
    pub fn poll(&mut self, out: &mut dyn Output, now_ms: i64) -> Result<SourceStatus> {
        if let Some(rest) = self.rest.take() {
            self.emit_part(rest, out, now_ms)?;
            return Ok(SourceStatus::Emitted);
        }
        self.python.check()?;
        if self.python.is_waiting() {
            let Some((split, batch)) = self.python.try_receive()? else {
                return Ok(SourceStatus::Pending);
            };
            self.emit(split, &batch, out, now_ms)?;
            return Ok(SourceStatus::Emitted);
        }
        if self.stopped || self.ended {
            return Ok(SourceStatus::EndOfData);
        }
        if self.restored_ms.is_some() {
            return Ok(SourceStatus::Emitted);
        }
        if self.reader.expects_splits() {
            self.watermarks.expect_splits(now_ms);
        }
        if self.spec.history.is_some()
            && self.steps.watermark.is_some()
            && let Some(slowest) = self.watermarks.slowest(now_ms)
        {
            self.reader.prefer_split(slowest.split);
        }
        let event = self.reader.poll()?;
        self.is_at_limit |=
            matches!(event, SourceEvent::Pending) && self.reader.has_reached_limit();
        self.was_idle = matches!(event, SourceEvent::Pending)
            && self.stored.is_some()
            && self.is_idle(now_ms)
            && self.reader.backlogged_splits().is_empty();
        match event {
            SourceEvent::Batch { split, batch } => {
                self.read.rows += batch.num_rows() as u64;
                self.read.bytes += batch.memory_bytes() as u64;
                let batch = precision::cut_batch(batch, &self.cut_fields)?;
                let batch = self.key_changes.split(batch)?;
                if let Some((split, batch)) = self.python.submit(split, batch)? {
                    self.emit(split, &batch, out, now_ms)?;
                }
            }
            SourceEvent::SplitStarted(split) => {
                self.watermarks.start(split, now_ms);
                if let Some(times) = &mut self.deletion_times {
                    times.start(split, self.reader.split_name(split));
                }
            }
            SourceEvent::SplitQuiet {
                split,
                confirmed_ms,
            } => {
                if let Some(quiet) = &self.quiet {
                    self.watermarks
                        .follow_clock(split, quiet.watermark_ms(confirmed_ms));
                }
            }
            SourceEvent::SplitFinished(split) => {
                self.watermarks.finish(split);
                self.eager.remove(&split);
                if let Some(times) = &mut self.deletion_times {
                    times.finish(split);
                }
            }
            SourceEvent::Pending => return Ok(SourceStatus::Pending),
            SourceEvent::EndOfData => {
                self.ended = true;
                return Ok(SourceStatus::EndOfData);
            }
        }
        Ok(SourceStatus::Emitted)
    }

    fn compute(&self, batch: &Batch) -> Result<Computed> {
        let compute = |read: &Batch| {
            let times = self.deletion_times.as_ref();
            let (columns, instants) = match times {
                Some(times) => times.without_change_times(read.data()),
                None => (read.data().clone(), None),
            };
            let rows = match &self.steps.projector {
                Some(projector) => projector.apply(&columns)?,
                None => columns,
            };
            let expr = self.steps.watermark.as_deref();
            let watermarks = expr.map(|expr| weir_expr::eval::evaluate(expr, &rows));
            let watermarks = watermarks.transpose()?;
            let mut rows = read.with_data(rows);
            if let Some((times, instants)) = times.zip(instants) {
                rows = rows.and_then(|rows| times.with_change_times(rows, &instants));
            }
            Ok(rows.map(|rows| Some((rows, watermarks))))
        };
        self.failed
            .isolate_joined(batch, compute, Self::join_parts)?
    }

    fn join_parts(parts: Vec<Result<Computed>>) -> Result<Computed> {
        let parts = parts.into_iter().filter_map(Result::transpose);
        let parts: Vec<_> = parts.collect::<Result<_>>()?;
        if parts.is_empty() {
            return Ok(None);
        }
        let (batches, watermarks): (Vec<_>, Vec<_>) = parts.into_iter().unzip();
        let watermarks: Vec<&dyn Array> = watermarks.iter().flatten().map(AsRef::as_ref).collect();
        let watermarks = (!watermarks.is_empty()).then(|| arrow::compute::concat(&watermarks));
        Ok(Some((Batch::concat(&batches)?, watermarks.transpose()?)))
    }

    fn emit(&mut self, split: u32, batch: &Batch, out: &mut dyn Output, now_ms: i64) -> Result<()> {
        let Some((projected, watermarks)) = self.compute(batch)? else {
            let withheld = self.watermark_after_batch(&TimestampMillisecondArray::new_null(0));
            self.watermarks.advance(split, withheld, now_ms);
            return Ok(());
        };
        let Some(watermarks) = watermarks else {
            let projected = self.dated(split, projected, None)?;
            return self.emit_filtered(projected, out);
        };
        let mut watermarks = millis(&watermarks)?;
        if let Some(future_rows) = &self.future_rows {
            watermarks = future_rows.mask(projected.data(), watermarks)?;
        }
        let projected = self.dated(split, projected, Some(&watermarks))?;
        if let Some(interval_ms) = self.eager_interval_ms {
            let every_step = self.spec.watermark.as_ref().is_some_and(|w| w.every_step);
            let start = || EagerWatermarks::new(interval_ms, self.watermarks.taken(), every_step);
            self.eager.entry(split).or_insert_with(start);
            let column = self.spec.watermark.as_ref().map_or(0, |w| w.time_column);
            let rest = Rest {
                split,
                times: millis(projected.data().column(column as usize))?,
                batch: projected,
                watermarks,
                from: 0,
            };
            return self.emit_part(rest, out, now_ms);
        }
        let largest = self.watermark_after_batch(&watermarks);
        self.watermarks.advance(split, largest, now_ms);
        self.emit_filtered(projected, out)
    }

    fn dated(
        &mut self,
        split: u32,
        batch: Batch,
        watermarks: Option<&TimestampMillisecondArray>,
    ) -> Result<Batch> {
        match &mut self.deletion_times {
            Some(times) => times.date(Some(split), batch, watermarks),
            None => Ok(batch),
        }
    }

    fn watermark_after_batch(&mut self, watermarks: &TimestampMillisecondArray) -> Option<i64> {
        self.withheld_ms = self.withheld_ms.max(arrow::compute::max(watermarks));
        self.withheld_ms.take_if(|_| !self.reader.has_remainder())
    }

    /// Up to the next row that the rows in front of it make late, or all that is left.
    fn emit_part(&mut self, mut rest: Rest, out: &mut dyn Output, now_ms: i64) -> Result<()> {
        let left = rest.batch.num_rows() - rest.from;
        let times = rest.times.slice(rest.from, left);
        let watermarks = rest.watermarks.slice(rest.from, left);
        let cut = self.eager.get_mut(&rest.split).and_then(|eager| {
            match times.null_count() + watermarks.null_count() {
                0 => eager.next_cut(all_valid(&times), all_valid(&watermarks)),
                _ => eager.next_cut(times.iter(), watermarks.iter()),
            }
        });
        let (end, watermark) = match cut {
            Some((row, watermark)) => (rest.from + row, Some(watermark)),
            None => (
                rest.batch.num_rows(),
                self.watermark_after_batch(&rest.watermarks),
            ),
        };
        self.watermarks.advance(rest.split, watermark, now_ms);
        let part = rest.batch.slice(rest.from, end - rest.from);
        rest.from = end;
        self.rest = cut.map(|_| rest);
        if part.num_rows() == 0 {
            return Ok(());
        }
        self.emit_filtered(part, out)
    }

    fn emit_filtered(&mut self, batch: Batch, out: &mut dyn Output) -> Result<()> {
        // The filter may call CURRENT_WATERMARK.
        weir_expr::functions::set_watermark(self.watermarks.taken().unwrap_or(i64::MIN));
        self.steps.finish.emit(batch, out)
    }

    /// A batch is emitted in part: to be polled on behind the watermark, before anything else is done. Its position counts as read.
    pub fn has_rest(&self) -> bool {
        self.rest.is_some()
    }

    /// What was read since the last call.
    pub fn take_read(&mut self) -> RowsRead {
        std::mem::take(&mut self.read)
    }

    /// The watermark, if it has grown since the last call. None for a table without WATERMARK.
    pub fn take_watermark(&mut self, now_ms: i64) -> Option<i64> {
        let own_ms = self.take_own_watermark(now_ms);
        let Some(limit_ms) = self.limit_watermark_ms else {
            return own_ms;
        };
        if self.is_at_limit && self.watermarks.taken() < Some(limit_ms) {
            self.watermarks.resume_at(Some(limit_ms));
            return Some(limit_ms);
        }
        own_ms.map(|own_ms| own_ms.min(limit_ms))
    }

    /// Whether a replay has emitted all rows of its round.
    pub fn is_at_limit(&self) -> bool {
        self.is_at_limit
    }

    /// Whether it has emitted all rows that existed when it started. A bounded source says so only by its end.
    pub fn has_caught_up(&self) -> bool {
        self.is_at_limit || self.reader.has_caught_up()
    }

    fn take_own_watermark(&mut self, now_ms: i64) -> Option<i64> {
        if self.restored_ms.is_some() {
            return self.restored_ms.take();
        }
        if self.steps.watermark.is_none() || self.reader.has_queued_splits() {
            return None;
        }
        self.watermarks
            .set_backlogged(self.reader.backlogged_splits(), now_ms);
        self.watermarks.take_advance(now_ms)
    }

    /// The last one that [`Self::take_watermark`] gave.
    pub fn watermark(&self) -> Option<i64> {
        self.watermarks.taken()
    }

    /// Raises [`Self::watermark`] without a row. The caller forwards it.
    pub fn advance_watermark(&mut self, watermark_ms: i64) {
        self.watermarks.resume_at(Some(watermark_ms));
    }

    /// Whether the table declares a watermark.
    pub fn has_watermark(&self) -> bool {
        self.steps.watermark.is_some()
    }

    /// Whether splits without rows become idle.
    pub fn has_idle_timeout(&self) -> bool {
        let watermark = self.spec.watermark.as_ref();
        watermark.is_some_and(|it| it.idle_timeout_ms > 0)
    }

    /// The table's 'scan.watermark.advance-when-quiet'.
    pub fn advance_when_quiet_ms(&self) -> Option<u64> {
        Some(self.spec.watermark.as_ref()?.quiet.as_ref()?.after_ms)
    }

    /// Whether only the reader can end the pause, rather than an idle timeout or a Python worker.
    pub fn can_sleep(&self, now_ms: i64) -> bool {
        !self.waits_for_python() && (!self.has_idle_timeout() || self.is_idle(now_ms))
    }

    /// The active split with the lowest watermark.
    pub fn slowest_split(&self, now_ms: i64) -> Option<SplitProgress> {
        self.watermarks.slowest(now_ms)
    }

    /// Each open split, and whether it is idle.
    pub fn split_watermarks(&self, now_ms: i64) -> impl Iterator<Item = (SplitProgress, bool)> {
        self.watermarks.progress(now_ms)
    }

    /// The connector's reader, for diagnostics.
    pub fn reader(&self) -> &dyn SourceReader {
        self.reader.as_ref()
    }

    /// No split is active: this subtask does not hold the watermark back.
    pub fn is_idle(&self, now_ms: i64) -> bool {
        self.steps.watermark.is_some()
            && !self.reader.is_discovering()
            && !(self.is_at_limit && self.limit_watermark_ms.is_some())
            && self.watermarks.is_idle(now_ms)
    }

    /// Whether it was ended by [`Self::stop`] rather than by its input: no last watermark follows then.
    pub fn is_stopped(&self) -> bool {
        self.stopped
    }

    /// Reads nothing more; what was polled stays as it is.
    pub fn stop(&mut self) {
        self.stopped = true;
    }

    /// Reads nothing more, as if the input had ended.
    pub fn end(&mut self) {
        self.ended = true;
    }

    /// The positions of the splits and the watermark at the cut.
    pub fn snapshot(&mut self, checkpoint_id: u64) -> Result<SnapshotPart> {
        let splits = |items| {
            let mut states = OperatorStates::default();
            states.put(SPLITS_LIST, Redistribution::Union, items);
            states
        };
        let mut part = match self.reader.start_positions() {
            Some(resolve) => SnapshotPart {
                states: OperatorStates::default(),
                deferred: Some(Box::new(move || resolve().map(splits))),
            },
            None => SnapshotPart {
                states: splits(self.reader.snapshot(checkpoint_id)?),
                deferred: None,
            },
        };
        // Like a window, a source does not store the end of time: what a later job reads is not late.
        if let Some(stored) = self.stored.as_ref().filter(|_| !self.ended) {
            let limit_ms = self.limit_watermark_ms.unwrap_or(i64::MAX);
            let watermark_ms = self.watermarks.taken().map(|own_ms| own_ms.min(limit_ms));
            part.states
                .extend(stored.states(watermark_ms, self.was_idle));
        }
        if let Some(times) = &self.deletion_times {
            let name_of = |split| self.reader.split_name(split);
            part.states.extend(times.states(name_of));
        }
        self.first_positions.add_to(&mut part);
        Ok(part)
    }

    /// Tells the reader.
    pub fn checkpoint_completed(&mut self, checkpoint_id: u64) -> Result<()> {
        self.reader.checkpoint_completed(checkpoint_id)
    }

    /// Closes the reader.
    pub fn close(&mut self) {
        self.reader.close();
        self.python.stop();
    }

    /// See [`SourceReader::hand_over`].
    pub fn hand_over(&mut self) {
        self.reader.hand_over();
    }
}

/// Faster than the array's own iterator.
fn all_valid(times: &TimestampMillisecondArray) -> impl Iterator<Item = Option<i64>> {
    times.values().iter().copied().map(Some)
}
