//! Lag, throughput and parallelism over time, at three resolutions. Pure.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

use weir_proto::v1;

/// The interval and the number of samples of each resolution: 5 minutes, an hour and 24 hours.
const TIERS: [(i64, usize); 3] = [(1000, 300), (15_000, 240), (300_000, 288)];
const DECISIONS_KEPT: usize = 100;

/// The history of a plain job or of an application.
#[derive(Debug, Default)]
pub struct Metrics {
    tiers: [VecDeque<Bucket>; TIERS.len()],
    decisions: VecDeque<v1::ScalingDecision>,
}

/// The samples of one interval, in half the size of a `MetricSample`.
#[derive(Debug, Clone, Copy, Default)]
struct Bucket {
    /// Of the latest sample.
    time_ms: i64,
    /// Means of the input rate, the output rate, the busy share and the backpressured share.
    means: [f32; 4],
    /// Maxima. NaN if unknown, which `f32::max` ignores.
    lag_ms: f32,
    pending_records: f32,
    parallelism: u32,
    samples: u32,
}

impl Bucket {
    fn of(sample: &v1::MetricSample) -> Self {
        let known = |value: Option<u64>| value.map_or(f32::NAN, |it| it as f32);
        let means = [
            sample.records_in_per_second,
            sample.records_out_per_second,
            sample.busy,
            sample.backpressured,
        ];
        Self {
            time_ms: sample.time_ms,
            means: means.map(|it| it as f32),
            lag_ms: known(sample.lag_ms),
            pending_records: known(sample.pending_records),
            parallelism: sample.parallelism,
            samples: 1,
        }
    }

    fn add(&mut self, new: &Self) {
        self.time_ms = new.time_ms;
        self.samples = self.samples.saturating_add(1);
        for (mean, value) in self.means.iter_mut().zip(new.means) {
            *mean += (value - *mean) / self.samples as f32;
        }
        self.lag_ms = self.lag_ms.max(new.lag_ms);
        self.pending_records = self.pending_records.max(new.pending_records);
        self.parallelism = self.parallelism.max(new.parallelism);
    }

    fn sample(&self) -> v1::MetricSample {
        let known = |value: f32| (!value.is_nan()).then_some(value as u64);
        let [input, output, busy, backpressured] = self.means.map(f64::from);
        v1::MetricSample {
            time_ms: self.time_ms,
            records_in_per_second: input,
            records_out_per_second: output,
            lag_ms: known(self.lag_ms),
            pending_records: known(self.pending_records),
            parallelism: self.parallelism,
            busy,
            backpressured,
        }
    }
}

impl Metrics {
    pub fn add(&mut self, sample: &v1::MetricSample) {
        let new = Bucket::of(sample);
        for (tier, (interval_ms, kept)) in self.tiers.iter_mut().zip(TIERS) {
            let number = |bucket: &Bucket| bucket.time_ms.div_euclid(interval_ms);
            // The wall clock may have been set back.
            while tier.back().is_some_and(|it| number(it) > number(&new)) {
                tier.pop_back();
            }
            match tier.back_mut() {
                Some(last) if number(last) == number(&new) => last.add(&new),
                _ => {
                    if tier.len() == kept {
                        tier.pop_front();
                    }
                    tier.push_back(new);
                }
            }
        }
    }

    pub fn add_decision(&mut self, decision: v1::ScalingDecision) {
        if self.decisions.len() == DECISIONS_KEPT {
            self.decisions.pop_front();
        }
        self.decisions.push_back(decision);
    }

    /// The part of the last `window_ms` before `now_ms` that lies within `life`, at the finest
    /// resolution that reaches so far back.
    pub fn read(
        &self,
        life: RangeInclusive<i64>,
        window_ms: i64,
        now_ms: i64,
    ) -> v1::GetMetricHistoryResponse {
        let end_ms = now_ms.min(*life.end());
        let range = end_ms.saturating_sub(window_ms).max(*life.start())..=*life.end();
        // An application's later jobs push the samples of an ended one out.
        let newest_ms = self.tiers[0].back().map_or(end_ms, |it| it.time_ms);
        let reach_ms =
            window_ms.saturating_add(newest_ms.min(now_ms).saturating_sub(end_ms).max(0));
        let reaches = |(interval_ms, kept): &(i64, usize)| interval_ms * *kept as i64 >= reach_ms;
        let index = TIERS.iter().position(reaches).unwrap_or(TIERS.len() - 1);
        let samples = self.tiers[index]
            .iter()
            .filter(|it| range.contains(&it.time_ms));
        let decisions = self
            .decisions
            .iter()
            .filter(|it| range.contains(&it.time_ms));
        v1::GetMetricHistoryResponse {
            samples: samples.map(Bucket::sample).collect(),
            interval_ms: TIERS[index].0.unsigned_abs(),
            decisions: decisions.cloned().collect(),
            now_ms,
        }
    }

    /// The current sample, after up to `count - 1` from the complete intervals of the middle resolution.
    pub fn recent(&self, count: usize) -> Vec<v1::MetricSample> {
        let earlier = self.tiers[1]
            .iter()
            .rev()
            .skip(1)
            .take(count.saturating_sub(1));
        earlier
            .rev()
            .chain(self.tiers[0].back())
            .map(Bucket::sample)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn older_metrics_are_downsampled() {
        let mut history = Metrics::default();
        let end_ms = 7_199_000;
        for second in 0..7200_u32 {
            history.add(&v1::MetricSample {
                time_ms: i64::from(second) * 1000,
                records_in_per_second: f64::from(second % 15),
                lag_ms: (second % 15 == 3).then_some(900),
                ..Default::default()
            });
        }
        let read = |life, window_ms| history.read(life, window_ms, end_ms);
        let shape = |it: v1::GetMetricHistoryResponse| (it.interval_ms, it.samples.len());
        assert_eq!(shape(read(0..=i64::MAX, 300_000)), (1000, 300));
        assert_eq!(shape(read(0..=i64::MAX, i64::MAX)), (300_000, 24));
        // A job of the application that ended 20 minutes ago.
        assert_eq!(shape(read(0..=6_000_000, 300_000)), (15_000, 20));
        let hour = read(0..=i64::MAX, 3_600_000).samples;
        assert_eq!(
            (hour.len(), hour[0].lag_ms, hour[0].pending_records),
            (240, Some(900), None)
        );
        assert!((hour[0].records_in_per_second - 7.0).abs() < 0.001);
        let times: Vec<_> = history
            .recent(3)
            .iter()
            .map(|it| end_ms - it.time_ms)
            .collect();
        assert_eq!(times, [30_000, 15_000, 0]);
    }
}
