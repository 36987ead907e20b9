//! Attributes a subtask's time to work, backpressure or idleness, and limits how often its sizes are measured.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::Progress;
use crate::runtime::chain::Chain;
use crate::runtime::meter::{Meter, Wait};

const MEASURE_INTERVAL: Duration = Duration::from_millis(100);

pub struct Metering {
    pub meter: Arc<Meter>,
    /// All time up to here is accounted for.
    accounted: Instant,
    /// What the subtask has waited for since then.
    wait: Wait,
    /// Whether a worker process was computing for the subtask at the end of the last step.
    is_worker_busy: bool,
    measured: Option<Instant>,
}

impl Metering {
    pub fn new(meter: Arc<Meter>) -> Self {
        Self {
            meter,
            accounted: Instant::now(),
            wait: Wait::Input,
            is_worker_busy: false,
            measured: None,
        }
    }

    /// Accounts for the pause since the last step, and returns the current time.
    pub fn begin_step(&mut self) -> Instant {
        self.account(false);
        self.wait = Wait::Input;
        self.accounted
    }

    /// The subtask now waits for something other than input.
    pub fn wait_for(&mut self, wait: Wait) {
        self.wait = wait;
    }

    /// Accounts for the step, and for the rows and bytes that it has emitted.
    pub fn end_step(
        &mut self,
        progress: Progress,
        (rows, bytes): (u64, u64),
        is_worker_busy: bool,
    ) {
        self.meter.count_out(rows, bytes);
        self.is_worker_busy = is_worker_busy;
        self.account(progress == Progress::Busy);
    }

    fn account(&mut self, was_busy: bool) {
        let now = Instant::now();
        let time = now - std::mem::replace(&mut self.accounted, now);
        // Waiting for a worker counts as busy, because more subtasks would shorten it.
        if was_busy || (self.is_worker_busy && self.wait == Wait::Input) {
            self.meter.add_busy(time);
        } else {
            self.meter.add_waiting(time, &self.wait);
        }
    }

    /// Returns true at most once per interval, however many steps there are.
    pub fn is_measurement_due(&mut self) -> bool {
        let now = self.accounted;
        let is_due = self.measured.is_none_or(|at| now - at >= MEASURE_INTERVAL);
        if is_due {
            self.measured = Some(now);
        }
        is_due
    }

    pub fn measure(&self, chain: &Chain, watermark: i64, now_ms: i64) {
        self.meter.set_watermark(watermark, now_ms);
        self.meter.set_state_bytes(chain.state_bytes());
        self.meter.set_memory_bytes(chain.memory_bytes());
    }
}
