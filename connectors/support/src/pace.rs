//! Lets a generator emit so many events a second, and wakes the slot when the next ones are due.

use std::time::{Duration, Instant};

use tokio::runtime::Handle;
use tokio_util::task::AbortOnDropHandle;
use weir_common::clock::Clock;
use weir_dataflow::SlotWaker;

/// Events are let out in portions of this time: smaller ones cost more, larger ones are felt as latency.
const PORTION: Duration = Duration::from_millis(20);

/// Counts from its creation on: what was not emitted while the job was down is not caught up.
pub struct Pacer {
    per_second: u64,
    started_ms: i64,
    clock: Clock,
    waker: SlotWaker,
    runtime: Handle,
    alarm: Option<AbortOnDropHandle<()>>,
    alarm_at: Instant,
}

impl Pacer {
    pub fn new(per_second: u64, clock: Clock, waker: SlotWaker, runtime: Handle) -> Self {
        Self {
            per_second,
            started_ms: clock.steady_ms(),
            clock,
            waker,
            runtime,
            alarm: None,
            alarm_at: Instant::now(),
        }
    }

    /// Number of events that may have been emitted by now, since the creation.
    pub fn allowed(&self) -> u64 {
        let events = self.elapsed_ms() * u128::from(self.per_second) / 1000;
        u64::try_from(events).unwrap_or(u64::MAX)
    }

    fn elapsed_ms(&self) -> u128 {
        let elapsed_ms = self.clock.steady_ms().saturating_sub(self.started_ms);
        elapsed_ms.max(0) as u128
    }

    fn time_until_next_event(&self) -> Duration {
        let per_second = u128::from(self.per_second.max(1));
        // In thousandths of an event.
        let missing = 1000 - self.elapsed_ms() * per_second % 1000;
        Duration::from_millis(missing.div_ceil(per_second) as u64)
    }

    /// The slot is woken when about the next portion is due, or the first event if that is later.
    pub fn wake_later(&mut self) {
        // The task of an alarm that has woken the slot may not have finished yet.
        if Instant::now() < self.alarm_at {
            return;
        }
        let delay = PORTION.max(self.time_until_next_event());
        self.alarm_at = Instant::now() + delay;
        let waker = self.waker.clone();
        let alarm = self.runtime.spawn(async move {
            tokio::time::sleep(delay).await;
            waker.wake();
        });
        self.alarm = Some(AbortOnDropHandle::new(alarm));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_alarm_is_set_for_the_next_event() {
        let clock = Clock::manual(0);
        let pacer = Pacer::new(3, clock.clone(), SlotWaker::default(), Handle::current());
        clock.set(300);
        assert_eq!(pacer.time_until_next_event().as_millis(), 34);
        clock.set(334);
        assert_eq!(pacer.allowed(), 1);
        assert_eq!(pacer.time_until_next_event().as_millis(), 333);
    }
}
