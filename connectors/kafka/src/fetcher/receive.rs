//! Moves messages from librdkafka's queue to the outbox.

use std::time::{Duration, Instant};

use weir_dataflow::Result;

use super::{TICK, Worker};
use crate::consumer::Consumer;

/// Messages per call to librdkafka. This many stay in the CPU cache until they are freed.
const MESSAGES: usize = 512;
/// How long parts wait for the next response of a backlog, so that their size does not depend on the fetch size.
const ROUND_TRIP: Duration = Duration::from_millis(10);

impl Worker {
    /// Waits up to `wait` for the first message. Returns whether a topic was recreated.
    pub(super) fn receive(&mut self, consumer: &Consumer, wait: Duration) -> Result<bool> {
        let queue_bytes = self.policy.queue_bytes();
        // librdkafka rounds down to whole milliseconds.
        let mut wait = wait + Duration::from_millis(1);
        let (mut count, mut bytes, mut queued, mut started) = (0, 0, 0, None);
        while bytes < 2 * queue_bytes {
            let messages = consumer.records.take(MESSAGES, wait);
            queued = queued.max(messages.len() + consumer.records.queued_messages());
            if count == 0 && self.awaited_messages == 0 {
                self.awaited_messages = queued;
            }
            // A new topic ID is reported before the first record of that topic, so the events are served after the messages are taken.
            if self.identify(consumer.serve_events()?)? {
                return Ok(true);
            }
            count += messages.len();
            bytes += self.partitions.take(&messages, consumer)?;
            if messages.len() == MESSAGES {
                self.awaited_messages = self.awaited_messages.saturating_sub(MESSAGES);
                wait = Duration::ZERO;
                continue;
            }
            self.awaited_messages = 0;
            if messages.is_empty() && !wait.is_zero()
                || bytes >= queue_bytes / 2
                || !self.partitions.expects_more()
                || started.get_or_insert_with(Instant::now).elapsed() >= TICK
            {
                break;
            }
            wait = ROUND_TRIP;
        }
        let was_full = queued * (bytes / count.max(1)) >= queue_bytes / 2;
        if was_full {
            self.served_at = Instant::now();
        } else if !self.partitions.expects_more() {
            self.ends_at = Instant::now();
        }
        if self.awaited_messages == 0 {
            self.partitions
                .take_turns(was_full, queue_bytes / 2, consumer)?;
        }
        Ok(false)
    }
}
