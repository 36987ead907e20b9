//! The turn of a subtask that reads a connector: rows, and the watermarks and idleness that follow from them.

use weir_dataflow::Result;
use weir_operators::source::SourceStatus;

use super::{Input, Subtask};

impl Subtask {
    /// Reads one batch; true if there may be more at once. No barrier comes between the parts of a batch: the source's position is behind all of it.
    pub(super) fn poll_source(&mut self, now_ms: i64) -> Result<bool> {
        self.is_ahead = !self.source_waits_for_python() && self.has_to_wait();
        if self.is_ahead {
            return Ok(false);
        }
        loop {
            let again = self.poll_source_once(now_ms)?;
            match &self.input {
                // The rest of the batch has a row that must follow the watermark.
                Input::Source { source, .. } if source.has_rest() => {
                    self.chain.outputs.release()?
                }
                _ => return self.trigger_held().map(|()| again),
            }
        }
    }

    pub(super) fn source_waits_for_python(&self) -> bool {
        matches!(&self.input, Input::Source { source, .. } if source.waits_for_python())
    }

    fn trigger_held(&mut self) -> Result<()> {
        let barriers = std::mem::take(&mut self.held_barriers);
        barriers
            .into_iter()
            .try_for_each(|barrier| self.trigger(barrier))
    }

    /// Ends the input at the current position, and emits what the operators hold.
    pub(super) fn drain_source(&mut self, now_ms: i64) -> Result<()> {
        if let Input::Source { source, .. } = &mut self.input {
            source.end();
        }
        self.poll_source_once(now_ms)?;
        self.emit_all(now_ms)
    }

    /// Watermark alignment: whether the source is too far ahead of others in its group. One that is idle or stopped reads on: there may be rows again, or the end.
    fn has_to_wait(&self) -> bool {
        let Input::Source {
            source,
            idle,
            alignment: Some(alignment),
            ..
        } = &self.input
        else {
            return false;
        };
        let counts = !(self.ended || *idle || source.is_stopped() || source.is_at_limit());
        alignment.is_ahead(counts.then(|| source.watermark().unwrap_or(i64::MIN)))
    }

    fn poll_source_once(&mut self, now_ms: i64) -> Result<bool> {
        let Input::Source {
            source,
            idle,
            limit,
            ..
        } = &mut self.input
        else {
            return Ok(false);
        };
        if self.ended {
            return Ok(false);
        }
        // Nobody is idle while nothing can be read: a split whose rows wait behind backpressure is not to be passed by the watermark (as in
        // Flink since FLINK-35886).
        let reading_ms = self.turned_ms - self.blocked_ms;
        let was_at_limit = source.is_at_limit();
        if let Some(limit) = limit
            && !source.has_rest()
            && !source.waits_for_python()
        {
            source.limit_rows(limit.next_rows(self.clock.steady_ms()));
        }
        let status = self
            .chain
            .in_source(now_ms, |out| source.poll(out, reading_ms))?;
        let read = source.take_read();
        if let Some(limit) = limit {
            limit.emitted(read.rows as usize);
        }
        self.meter.count_in(read.rows, read.bytes);
        if source.waits_for_python() {
            return Ok(false);
        }
        let watermark = source.take_watermark(reading_ms);
        // Behind its last split a source may have ended. Others must not pass it before what waits for its last watermark has come.
        let may_begin = status == SourceStatus::Pending;
        let is_idle = (*idle || may_begin) && source.is_idle(reading_ms);
        let was_idle = std::mem::replace(idle, is_idle);
        let complete = !source.is_stopped();
        let has_reached_limit = source.is_at_limit() && !was_at_limit;
        if let Some(watermark) = watermark {
            self.forward_watermark(watermark, now_ms)?;
            self.emit_all(now_ms)?;
        }
        if is_idle && !was_idle {
            self.announce_idle(now_ms)?;
        }
        if was_idle && !is_idle {
            self.announce_active()?;
        }
        match status {
            SourceStatus::Emitted => Ok(true),
            // Only the job manager is told. The input of the operators goes on in the next round.
            SourceStatus::Pending if has_reached_limit => self.report_end().map(|()| false),
            SourceStatus::Pending => Ok(false),
            SourceStatus::EndOfData => {
                if complete {
                    self.forward_watermark(i64::MAX, now_ms)?;
                    self.emit_all(now_ms)?;
                }
                self.end_of_data(complete, now_ms)?;
                Ok(true)
            }
        }
    }
}
