//! The figures of the phases, as JSON and as a table.

use std::time::Duration;

use crate::counters::Counts;
use crate::table::{markdown, thousands};
use serde::{Deserialize, Serialize};

use super::engine::Engine;
use super::pipeline::Pipeline;

/// One phase of one job.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Outcome {
    pub pipeline: Pipeline,
    pub engine: Engine,
    /// Events per second; `None` for the backlog.
    pub rate: Option<u64>,
    pub events: u64,
    pub seconds: f64,
    pub cpu_seconds: f64,
    pub peak_rss_mb: f64,
    pub counts: Counts,
    pub p50_ms: Option<f64>,
    pub p99_ms: Option<f64>,
}

impl Outcome {
    fn cpu_per_million(&self) -> Option<f64> {
        (self.events > 0).then(|| self.cpu_seconds * 1e6 / self.events as f64)
    }
}

/// By the nearest-rank method.
pub fn percentile_ms(latencies: &mut [Duration], percent: usize) -> Option<f64> {
    let index = (latencies.len() * percent).div_ceil(100).checked_sub(1)?;
    Some(latencies.select_nth_unstable(index).1.as_secs_f64() * 1000.0)
}

pub fn table(outcomes: &[Outcome]) -> String {
    let header = [
        "Pipeline",
        "Engine",
        "Events/s",
        "CPU (s/M)",
        "÷ Weir",
        "CPU (% of a core)",
        "Peak memory (MB)",
        "p50 (ms)",
        "p99 (ms)",
        "Instructions per event",
        "Context switches per 1,000",
        "Allocations per event",
    ];
    let mut sorted: Vec<_> = outcomes.iter().collect();
    sorted.sort_by_key(|outcome| (outcome.rate, outcome.pipeline, outcome.engine));
    let cell = |figure: Option<f64>| {
        figure
            .map(|figure| format!("{figure:.2}"))
            .unwrap_or_default()
    };
    let row = |outcome: &Outcome| {
        let is_weir = |other: &&Outcome| {
            (other.pipeline, other.rate, other.engine)
                == (outcome.pipeline, outcome.rate, Engine::Weir)
        };
        let per = |events: f64, count: Option<u64>| {
            let count = count.filter(|_| outcome.events > 0);
            cell(count.map(|count| events * count as f64 / outcome.events as f64))
        };
        let of_weir = outcomes
            .iter()
            .find(is_weir)
            .and_then(Outcome::cpu_per_million);
        vec![
            format!("{:?}", outcome.pipeline),
            format!("{:?}", outcome.engine),
            outcome
                .rate
                .map_or("Backlog".to_owned(), |rate| thousands(rate as f64)),
            cell(outcome.cpu_per_million()),
            cell(
                outcome
                    .cpu_per_million()
                    .zip(of_weir)
                    .map(|(own, weir)| own / weir),
            ),
            format!("{:.2}", 100.0 * outcome.cpu_seconds / outcome.seconds),
            thousands(outcome.peak_rss_mb),
            cell(outcome.p50_ms),
            cell(outcome.p99_ms),
            per(1.0, outcome.counts.instructions),
            per(1000.0, outcome.counts.context_switches),
            per(1.0, outcome.counts.allocations),
        ]
    };
    markdown(&header, 2, &sorted.into_iter().map(row).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_use_the_nearest_rank() {
        let mut latencies = [4, 1, 3, 2].map(Duration::from_secs);
        assert_eq!(percentile_ms(&mut latencies, 50), Some(2000.0));
        assert_eq!(percentile_ms(&mut latencies, 99), Some(4000.0));
        assert_eq!(percentile_ms(&mut [], 50), None);
    }
}
