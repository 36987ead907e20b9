//! Rates and shares of time over the last seconds, from cumulative counters.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use weir_proto::v1;

const WINDOW: Duration = Duration::from_secs(10);
/// The minimum distance between stored samples, which bounds their number.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// The counters of a subtask at one moment.
#[derive(Debug, Clone, Default)]
pub struct Totals {
    pub records_in: u64,
    pub records_out: u64,
    pub busy_ms: u64,
    /// Includes the external waits.
    pub blocked_ms: u64,
    pub idle_ms: u64,
    /// By operator name.
    pub external_wait_ms: BTreeMap<Arc<str>, u64>,
}

/// Recent samples, oldest first.
#[derive(Debug)]
pub struct Window(VecDeque<(Instant, Totals)>);

impl Window {
    /// All counters are zero at `start`.
    pub fn new(start: Instant) -> Self {
        Self(VecDeque::from([(start, Totals::default())]))
    }

    /// Adds a sample and returns the activity since the start of the window.
    pub fn sample(&mut self, now: Instant, totals: Totals) -> v1::SubtaskActivity {
        let is_older = |sample: Option<&(Instant, Totals)>, age| {
            sample.is_some_and(|(at, _)| now.saturating_duration_since(*at) >= age)
        };
        while is_older(self.0.get(1), WINDOW) {
            self.0.pop_front();
        }
        let oldest = self.0.front();
        let activity = oldest.map(|(at, old)| between(old, &totals, now.duration_since(*at)));
        if is_older(self.0.back(), SAMPLE_INTERVAL) {
            self.0.push_back((now, totals));
        }
        activity.unwrap_or_default()
    }
}

fn between(old: &Totals, new: &Totals, elapsed: Duration) -> v1::SubtaskActivity {
    let growth = |of: fn(&Totals) -> u64| of(new).saturating_sub(of(old));
    let seconds = elapsed.max(SAMPLE_INTERVAL).as_secs_f64();
    let (busy_ms, blocked_ms) = (growth(|it| it.busy_ms), growth(|it| it.blocked_ms));
    let all_ms = (busy_ms + blocked_ms + growth(|it| it.idle_ms)).max(1);
    let share = |ms: u64| ms as f64 / all_ms as f64;
    let waits = new.external_wait_ms.iter().map(|(operator, ms)| {
        let before = old.external_wait_ms.get(operator).copied();
        (ms.saturating_sub(before.unwrap_or(0)), operator)
    });
    // The counters are not read atomically.
    let external_ms = waits.clone().map(|(ms, _)| ms).sum::<u64>().min(blocked_ms);
    let longest = waits.filter(|(ms, _)| *ms > 0).max();
    v1::SubtaskActivity {
        records_in_per_second: growth(|it| it.records_in) as f64 / seconds,
        records_out_per_second: growth(|it| it.records_out) as f64 / seconds,
        busy: share(busy_ms),
        backpressured: share(blocked_ms - external_ms),
        external_wait: share(external_ms),
        external_wait_operator: longest.map_or_else(String::new, |(_, name)| name.to_string()),
        ..Default::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_seconds_count() {
        let start = Instant::now();
        let mut window = Window::new(start);
        let mut totals = Totals::default();
        let mut activity = v1::SubtaskActivity::default();
        for second in 1..=60 {
            // The lookup is slow at first, and then the sink.
            let (operator, rows) = if second < 30 {
                ("lookup", 9)
            } else {
                ("sink", 50)
            };
            totals.records_in += rows;
            totals.busy_ms += 125;
            totals.blocked_ms += 750;
            totals.idle_ms += 125;
            *totals.external_wait_ms.entry(operator.into()).or_default() += 500;
            activity = window.sample(start + Duration::from_secs(second), totals.clone());
        }
        assert_eq!(activity.records_in_per_second, 50.0);
        let shares = (
            activity.busy,
            activity.backpressured,
            activity.external_wait,
        );
        assert_eq!(shares, (0.125, 0.25, 0.5));
        assert_eq!(activity.external_wait_operator, "sink");
        assert!(window.0.len() <= 12, "{}", window.0.len());
    }
}
