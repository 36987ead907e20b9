//! When each event is due, and how long its result took.
//!
//! Latency counts from the time at which an event was due, not from when it was sent, so a stalled sender hides no delay
//! (coordinated omission). An event is complete with the first result whose count includes it. That also holds for an engine
//! that merges several updates of a key.

use std::time::Duration;

use anyhow::Context;

/// Event `i` has the key `i % keys` and is due `i / rate` seconds after the start.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Schedule {
    pub rate: u64,
    pub keys: u64,
    /// The number of events before the measured ones.
    pub warm_up: u64,
    pub measured: u64,
}

impl Schedule {
    pub(crate) fn events(self) -> u64 {
        self.warm_up + self.measured
    }

    pub(crate) fn due(self, event: u64) -> Duration {
        Duration::from_micros(event * 1_000_000 / self.rate)
    }
}

pub(crate) struct Tracker {
    schedule: Schedule,
    /// The highest count seen for each key.
    counts: Vec<u64>,
    latencies_us: Vec<u32>,
}

impl Tracker {
    pub(crate) fn new(schedule: Schedule) -> Self {
        Self {
            schedule,
            counts: vec![0; schedule.keys as usize],
            latencies_us: Vec::with_capacity(schedule.measured as usize),
        }
    }

    /// Records a result that arrived `now`, counted from the start.
    pub(crate) fn record(&mut self, key: u64, count: u64, now: Duration) -> anyhow::Result<()> {
        let seen = self.counts.get_mut(key as usize);
        let seen = seen.with_context(|| format!("the output has the unknown key {key}"))?;
        while *seen < count {
            let event = *seen * self.schedule.keys + key;
            let latency = now.checked_sub(self.schedule.due(event));
            let latency = latency
                .filter(|_| event < self.schedule.events())
                .with_context(|| format!("key {key} has the count {count}, more than was sent"))?;
            if event >= self.schedule.warm_up {
                let micros = u32::try_from(latency.as_micros());
                self.latencies_us.push(micros.unwrap_or(u32::MAX));
            }
            *seen += 1;
        }
        Ok(())
    }

    /// Measured events that have no result yet.
    pub(crate) fn missing(&self) -> u64 {
        self.schedule.measured - self.latencies_us.len() as u64
    }

    pub(crate) fn into_latencies_us(self) -> Vec<u32> {
        self.latencies_us
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SCHEDULE: Schedule = Schedule {
        rate: 1000,
        keys: 2,
        warm_up: 1,
        measured: 4,
    };

    #[test]
    fn a_merged_update_completes_each_event_that_it_counts() {
        let mut tracker = Tracker::new(SCHEDULE);
        let ms = Duration::from_millis;
        // Events 0 (the warm-up), 2 and 4.
        tracker.record(0, 3, ms(10)).unwrap();
        tracker.record(1, 1, ms(12)).unwrap();
        // A repeated result completes nothing.
        tracker.record(1, 1, ms(15)).unwrap();
        assert_eq!(tracker.missing(), 1);
        tracker.record(1, 2, ms(20)).unwrap();
        assert_eq!(tracker.into_latencies_us(), [8000, 6000, 11_000, 17_000]);
    }

    #[test]
    fn results_for_events_that_were_not_sent_are_errors() {
        for (key, count, now_ms) in [(2, 1, 100), (1, 3, 100), (0, 2, 1)] {
            let now = Duration::from_millis(now_ms);
            assert!(Tracker::new(SCHEDULE).record(key, count, now).is_err());
        }
    }
}
