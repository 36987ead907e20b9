//! How a subtask reads a connector: its rows, and the watermarks and idleness that follow from them.

use std::sync::Arc;

use weir_dataflow::debloat::BatchLimit;
use weir_dataflow::{OperatorInfo, Result};
use weir_operators::source::{SourceOperator, SourceStatus};

use super::alignment::AlignedSource;
use super::source_report::SourceReporter;
use super::{Input, Phase, Subtask};

pub struct SourceInput {
    pub(super) info: OperatorInfo,
    pub(super) operator: Box<SourceOperator>,
    /// Set if the source aligns its watermark with those of others.
    pub(super) alignment: Option<Arc<AlignedSource>>,
    /// Whether the consumers were told that the source is idle.
    pub(super) is_idle: bool,
    /// The total time in which the source could not read, because of backpressure or alignment.
    pub(super) blocked_ms: i64,
    pub(super) reporter: SourceReporter,
    /// Whether the source is paused until the others of its alignment group catch up.
    is_ahead: bool,
    /// Whether the job manager was told that a replay has emitted the rows of its round.
    has_reported_limit: bool,
    /// `None` in a job without checkpoints, which always reads full batches.
    limit: Option<BatchLimit>,
}

impl SourceInput {
    pub fn new(
        info: OperatorInfo,
        operator: Box<SourceOperator>,
        alignment: Option<Arc<AlignedSource>>,
        limit: Option<BatchLimit>,
    ) -> Self {
        Self {
            info,
            operator,
            alignment,
            is_idle: false,
            blocked_ms: 0,
            reporter: SourceReporter::default(),
            is_ahead: false,
            has_reported_limit: false,
            limit,
        }
    }

    /// Converts monotonic time to reading time, which stands still while the source cannot read. Idle timeouts use it, so that the
    /// watermark does not pass a split whose rows wait behind backpressure (as in Flink since FLINK-35886).
    pub(super) fn reading_ms(&self, steady_ms: i64) -> i64 {
        steady_ms - self.blocked_ms
    }

    /// Takes the time between two steps out of the reading time if the source could not read.
    pub(super) fn account_pause(&mut self, paused_ms: i64, was_blocked: bool) {
        if was_blocked || self.is_ahead {
            self.blocked_ms += paused_ms;
        }
    }

    pub(super) fn is_ahead(&self) -> bool {
        self.is_ahead
    }

    pub(super) fn can_sleep(&self, steady_ms: i64) -> bool {
        self.alignment.is_none() && self.operator.can_sleep(self.reading_ms(steady_ms))
    }

    /// Whether a part of the last batch is not emitted yet. No barrier may come now, because the position is already past that batch.
    pub(super) fn is_within_batch(&self) -> bool {
        self.operator.has_rest() || self.operator.waits_for_python()
    }

    /// Returns whether the source must wait for its alignment group. An idle or stopped source never waits, because it must
    /// notice new rows or its end. Neither does one that `is_exempt`.
    fn align(&mut self, is_exempt: bool) -> bool {
        let source = &self.operator;
        self.is_ahead = !self.is_within_batch()
            && self.alignment.as_ref().is_some_and(|alignment| {
                let is_passive =
                    is_exempt || self.is_idle || source.is_stopped() || source.is_at_limit();
                alignment.is_ahead((!is_passive).then(|| source.watermark().unwrap_or(i64::MIN)))
            });
        self.is_ahead
    }
}

impl Subtask {
    /// Reads one batch or a part of one, and returns whether more may be available.
    pub(super) fn poll_source(&mut self, now_ms: i64) -> Result<bool> {
        // The other sources of its group may be waiting for its table.
        let is_exempt = self.phase == Phase::Ended || self.is_loading();
        if let Input::Source(source) = &mut self.input
            && source.align(is_exempt)
        {
            return Ok(false);
        }
        let has_more = self.poll_source_once(now_ms)?;
        self.inject_barriers(now_ms)?;
        Ok(has_more)
    }

    /// Takes the snapshots of the triggered barriers, unless they must wait for pending output or for a Python worker.
    pub(super) fn inject_barriers(&mut self, now_ms: i64) -> Result<()> {
        while let Some(mut barrier) = self.barriers.next_triggered()
            && !self.is_emitting()
            // A drain would join the waiting rows with a part of the table.
            && !(barrier.drain && self.is_loading())
            && let Input::Source(source) = &mut self.input
        {
            if source.is_within_batch() {
                if !self.poll_source_once(now_ms)? && self.source_waits_for_python() {
                    break;
                }
            } else if barrier.drain && self.phase != Phase::Ended {
                source.operator.end();
                self.poll_source_once(now_ms)?;
            } else {
                self.chain.expect_barrier(true);
                if self.chain.has_more() {
                    break;
                }
                let has_read_backlog = source.operator.has_caught_up();
                barrier.is_caught_up &=
                    self.watermark == i64::MAX || (has_read_backlog && !self.is_loading());
                let stops = barrier.stop_sources;
                self.snapshot(barrier, 0, false)?;
                if stops && let Input::Source(source) = &mut self.input {
                    source.operator.stop();
                }
            }
        }
        Ok(())
    }

    pub(super) fn source_waits_for_python(&self) -> bool {
        matches!(&self.input, Input::Source(source) if source.operator.waits_for_python())
    }

    fn poll_source_once(&mut self, now_ms: i64) -> Result<bool> {
        let Input::Source(input) = &mut self.input else {
            return Ok(false);
        };
        if self.phase == Phase::Ended {
            return Ok(false);
        }
        let reading_ms = input.reading_ms(self.schedule.step_ms());
        // The rest of a batch starts with a row that must follow the last watermark.
        if input.operator.has_rest() {
            self.chain.outputs.release()?;
        }
        let is_within_batch = input.is_within_batch();
        let source = &mut input.operator;
        if let Some(limit) = input.limit.as_mut().filter(|_| !is_within_batch) {
            source.limit_rows(limit.next_rows(self.clock.steady_ms()));
        }
        let status = self
            .chain
            .in_source(now_ms, |out| source.poll(out, reading_ms))?;
        let read = source.take_read();
        if let Some(limit) = &mut input.limit {
            limit.emitted(read.rows as usize);
        }
        self.metering.meter.count_in(read.rows, read.bytes);
        if source.waits_for_python() {
            return Ok(false);
        }
        if let Some(watermark) = source.take_watermark(reading_ms)
            && self.watermark < i64::MAX
        {
            self.forward_watermark(watermark, now_ms)?;
        }
        // A later poll finds the same status, after the pending output.
        if self.is_emitting() {
            return Ok(true);
        }
        self.announce_status(status, reading_ms, now_ms)
    }

    /// Announces changes of idleness and the end of the input. Returns whether more may be available.
    fn announce_status(
        &mut self,
        status: SourceStatus,
        reading_ms: i64,
        now_ms: i64,
    ) -> Result<bool> {
        let is_loading = self.is_loading();
        let Input::Source(input) = &mut self.input else {
            return Ok(false);
        };
        let (source, is_pending) = (&input.operator, status == SourceStatus::Pending);
        // A source without splits may be about to end. If it were idle, other sources could pass the rows that wait for its final
        // watermark. So it becomes idle only after a poll that found nothing.
        let is_idle = (input.is_idle || is_pending) && source.is_idle(reading_ms);
        let was_idle = std::mem::replace(&mut input.is_idle, is_idle);
        let is_stopped = source.is_stopped();
        let has_reached_limit =
            is_pending && source.is_at_limit() && !is_loading && !input.has_reported_limit;
        input.has_reported_limit |= has_reached_limit;
        if is_idle && !was_idle {
            self.announce_idle(now_ms)?;
        }
        if was_idle && !is_idle {
            self.announce_watermark()?;
        }
        match status {
            // Only the job manager is told, because the operators receive more input in the replay's next round.
            SourceStatus::Pending if has_reached_limit => self.report_end()?,
            SourceStatus::Pending | SourceStatus::Emitted => {}
            SourceStatus::EndOfData if is_stopped => self.end_of_data(false, now_ms)?,
            SourceStatus::EndOfData => self.complete_input(now_ms)?,
        }
        Ok(!is_pending)
    }
}
