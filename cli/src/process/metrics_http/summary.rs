//! The storage of a Prometheus summary: totals, and recent observations for the quantiles.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use metrics::HistogramFn;
use parking_lot::Mutex;

const QUANTILES: [f64; 7] = [0.0, 0.5, 0.9, 0.95, 0.99, 0.999, 1.0];
const WINDOW: Duration = Duration::from_secs(60);
/// Bounds the memory of a series; with more observations in the window, the latest ones count.
const OBSERVATIONS: usize = 4096;

#[derive(Default)]
pub struct Summary(Mutex<Observations>);

#[derive(Default)]
struct Observations {
    sum: f64,
    count: u64,
    recent: VecDeque<(Instant, f64)>,
}

/// A summary at one moment.
#[derive(Debug, PartialEq)]
pub struct Reading {
    /// Each quantile with its value, which is 0 without recent observations.
    pub quantiles: [(f64, f64); QUANTILES.len()],
    pub sum: f64,
    pub count: u64,
}

impl Summary {
    pub fn read(&self, now: Instant) -> Reading {
        let all = self.0.lock();
        let is_recent = |(at, _): &&(Instant, f64)| now.saturating_duration_since(*at) < WINDOW;
        let recent = all.recent.iter().filter(is_recent);
        let mut values: Vec<f64> = recent.map(|(_, value)| *value).collect();
        let (sum, count) = (all.sum, all.count);
        drop(all);
        values.sort_by(f64::total_cmp);
        let quantiles = QUANTILES.map(|quantile| {
            let rank = (quantile * values.len() as f64).ceil() as usize;
            let value = values.get(rank.saturating_sub(1));
            (quantile, value.copied().unwrap_or(0.0))
        });
        Reading {
            quantiles,
            sum,
            count,
        }
    }
}

impl HistogramFn for Summary {
    fn record(&self, value: f64) {
        let mut all = self.0.lock();
        all.sum += value;
        all.count += 1;
        if all.recent.len() == OBSERVATIONS {
            all.recent.pop_front();
        }
        all.recent.push_back((Instant::now(), value));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_cover_the_window_and_totals_everything() {
        let summary = Summary::default();
        let start = Instant::now();
        (1..=100)
            .rev()
            .for_each(|value| summary.record(f64::from(value)));
        let values = |reading: &Reading| reading.quantiles.map(|(_, value)| value);
        assert_eq!(
            values(&summary.read(start)),
            [1.0, 50.0, 90.0, 95.0, 99.0, 100.0, 100.0]
        );
        let later = summary.read(Instant::now() + WINDOW);
        assert_eq!(
            (values(&later), later.sum, later.count),
            ([0.0; 7], 5050.0, 100)
        );
    }
}
