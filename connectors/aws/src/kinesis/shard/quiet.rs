//! Tells the slot that a shard is quiet, for 'scan.watermark.advance-when-quiet'.

use std::time::Duration;

use super::ShardReader;

/// The occasion on which a response has described a shard.
#[derive(Debug, Clone, Copy)]
pub(super) struct Inquiry {
    /// The response is no older than this, by the wall clock.
    pub(super) time_ms: i64,
    /// The usual time between two responses without records.
    pub(super) interval: Duration,
}

impl ShardReader {
    /// For a response that has reached the end of the shard without a record for this subtask.
    pub(super) fn confirm_quiet(&mut self, inquiry: Inquiry) {
        if let Some(period) = &mut self.quiet
            && period.confirm(inquiry.time_ms, inquiry.interval)
        {
            self.reading.lag.set_quiet(Some(inquiry.time_ms));
            self.shared.waker.wake();
        }
    }

    pub(super) fn interrupt_quiet(&mut self) {
        if let Some(period) = &mut self.quiet {
            period.interrupt();
            self.reading.lag.set_quiet(None);
        }
    }
}
