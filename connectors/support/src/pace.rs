//! Lets a generator emit so many events a second, and wakes the slot when the next ones are due.

use std::time::{Duration, Instant};

use tokio::runtime::Handle;
use tokio::task::JoinHandle;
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
    alarm: Option<JoinHandle<()>>,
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
        let elapsed_ms = self
            .clock
            .steady_ms()
            .saturating_sub(self.started_ms)
            .max(0) as u128;
        let events = elapsed_ms * u128::from(self.per_second) / 1000;
        u64::try_from(events).unwrap_or(u64::MAX)
    }

    /// The slot is woken when about the next portion is due, or the first event if that is later.
    pub fn wake_later(&mut self) {
        // The task of an alarm that has woken the slot may not have finished yet.
        if Instant::now() < self.alarm_at {
            return;
        }
        let one_event = Duration::from_nanos(1_000_000_000 / self.per_second.max(1));
        let delay = PORTION.max(one_event.min(Duration::from_secs(1)));
        self.alarm_at = Instant::now() + delay;
        let waker = self.waker.clone();
        self.alarm = Some(self.runtime.spawn(async move {
            tokio::time::sleep(delay).await;
            waker.wake();
        }));
    }
}

impl Drop for Pacer {
    fn drop(&mut self) {
        if let Some(alarm) = &self.alarm {
            alarm.abort();
        }
    }
}
