//! Latency percentiles, as JSON and as a table.

use serde::{Deserialize, Serialize};
use weir_bench::table::{markdown, thousands};

use crate::Engine;

/// One run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Outcome {
    pub engine: Engine,
    /// Events per second.
    pub rate: u64,
    pub events: usize,
    pub p50_ms: f64,
    pub p99_ms: f64,
    pub max_ms: f64,
    /// Completed during the run, including the warm-up.
    pub checkpoints: u64,
}

impl Outcome {
    pub(crate) fn new(
        engine: Engine,
        rate: u64,
        mut latencies_us: Vec<u32>,
        checkpoints: u64,
    ) -> Self {
        latencies_us.sort_unstable();
        // The nearest-rank method.
        let percentile = |percent: usize| {
            let rank = (latencies_us.len() * percent).div_ceil(100);
            let micros = latencies_us.get(rank.saturating_sub(1));
            f64::from(micros.copied().unwrap_or_default()) / 1000.0
        };
        Self {
            engine,
            rate,
            events: latencies_us.len(),
            p50_ms: percentile(50),
            p99_ms: percentile(99),
            max_ms: percentile(100),
            checkpoints,
        }
    }
}

pub(crate) fn table(outcomes: &[Outcome]) -> String {
    let header = [
        "Engine",
        "Events/s",
        "Events",
        "p50 (ms)",
        "p99 (ms)",
        "Max (ms)",
        "Checkpoints",
    ];
    let row = |one: &Outcome| {
        vec![
            format!("{:?}", one.engine),
            thousands(one.rate as f64),
            thousands(one.events as f64),
            format!("{:.1}", one.p50_ms),
            format!("{:.1}", one.p99_ms),
            format!("{:.1}", one.max_ms),
            one.checkpoints.to_string(),
        ]
    };
    markdown(&header, 1, &outcomes.iter().map(row).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_nearest_ranks() {
        let latencies = (1..=200).rev().map(|ms| ms * 1000).collect();
        let table = table(&[Outcome::new(Engine::Weir, 5000, latencies, 3)]);
        let row = "| Weir | 5,000 | 200 | 100.0 | 198.0 | 200.0 | 3 |";
        assert_eq!(table.lines().nth(2), Some(row));
    }
}
