//! Feeds the totals that Java reports into a subtask's meter.

use std::time::Duration;

use super::protocol::Metrics;
use crate::meter::{Meter, SourceReport, Wait};

/// The highest totals so far. Flink derives busy time from the other times, so it can step back.
#[derive(Default)]
pub struct Totals {
    records_in: u64,
    records_out: u64,
    busy_ms: u64,
    idle_ms: u64,
    backpressured_ms: u64,
}

impl Totals {
    pub fn record(&mut self, metrics: &Metrics, meter: &Meter, now_ms: i64) {
        meter.count_in(growth(&mut self.records_in, metrics.records_in), 0);
        meter.count_out(growth(&mut self.records_out, metrics.records_out), 0);
        let time = |total: &mut u64, now: u64| Duration::from_millis(growth(total, now));
        meter.add_busy(time(&mut self.busy_ms, metrics.busy_ms));
        meter.add_waiting(time(&mut self.idle_ms, metrics.idle_ms), &Wait::Input);
        let backpressured = time(&mut self.backpressured_ms, metrics.backpressured_ms);
        meter.add_waiting(backpressured, &Wait::Downstream);
        meter.set_watermark(metrics.watermark_ms.unwrap_or(i64::MIN), now_ms);
        meter.set_memory_bytes(metrics.memory_bytes);
        meter.set_source(SourceReport {
            pending_records: metrics.pending_records,
            behind_ms: metrics.behind_ms,
            splits: metrics.splits,
            watermark_hold: None,
            contact: None,
        });
    }
}

fn growth(total: &mut u64, now: u64) -> u64 {
    let growth = now.saturating_sub(*total);
    *total += growth;
    growth
}

#[cfg(test)]
mod tests {
    use weir_common::ids::{SubtaskId, VertexId};

    use super::*;

    #[test]
    fn a_total_that_steps_back_is_not_counted_twice() {
        let job = "0123456789abcdef0123456789abcdef".parse().unwrap();
        let subtask = SubtaskId {
            vertex: VertexId(1),
            index: 0,
        };
        let meter = Meter::new(&job, "job", "vertex", subtask);
        let mut totals = Totals::default();
        for (records_in, busy_ms) in [(5, 100), (9, 80), (9, 120)] {
            let metrics = Metrics {
                records_in,
                busy_ms,
                pending_records: Some(3),
                ..Metrics::default()
            };
            totals.record(&metrics, &meter, 0);
        }
        let status = meter.status().metrics.unwrap();
        assert_eq!((status.records_in, status.busy_ms), (9, 120));
        assert_eq!(meter.activity().pending_records, Some(3));
    }
}
