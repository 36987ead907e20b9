//! The figures of a Nexmark run, as they are kept in the JSON file.

use serde::{Deserialize, Serialize};

use super::{DEFAULT_PARALLELISM, Engine, Mode, Options};

/// One timed run as it was measured.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Measurement {
    /// From the job's start to its end.
    pub seconds: f64,
    /// Of the task manager.
    pub cpu_s: f64,
    pub job_manager_cpu_s: f64,
    /// Of the task manager, the warm-up included.
    pub peak_rss_mb: f64,
    /// Of the largest checkpoint.
    pub state_mb: f64,
    pub checkpoints: usize,
}

/// One line of the JSON file.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Outcome {
    pub query: String,
    pub engine: Engine,
    pub mode: Mode,
    pub events: u64,
    #[serde(default = "default_parallelism")]
    pub parallelism: u32,
    /// A failed run has an error instead.
    #[serde(flatten)]
    pub figures: Option<Figures>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

fn default_parallelism() -> u32 {
    DEFAULT_PARALLELISM
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Figures {
    pub seconds: f64,
    pub events_per_s: f64,
    pub cpu_s_per_million: f64,
    /// Shown apart: it is in no other figure.
    pub job_manager_cpu_s_per_million: f64,
    pub peak_rss_mb: f64,
    pub state_mb: f64,
    pub checkpoints: usize,
}

impl Figures {
    fn new(events: u64, measured: &Measurement) -> Self {
        let millions = events as f64 / 1e6;
        Self {
            seconds: measured.seconds,
            events_per_s: (events as f64 / measured.seconds.max(0.001)).round(),
            cpu_s_per_million: measured.cpu_s / millions,
            job_manager_cpu_s_per_million: measured.job_manager_cpu_s / millions,
            peak_rss_mb: measured.peak_rss_mb,
            state_mb: measured.state_mb,
            checkpoints: measured.checkpoints,
        }
    }
}

impl Outcome {
    pub(crate) fn new(
        query: &str,
        engine: Engine,
        options: &Options,
        measured: &anyhow::Result<Measurement>,
    ) -> Self {
        let measured = measured.as_ref();
        Self {
            query: query.to_owned(),
            engine,
            mode: options.mode,
            events: options.events,
            parallelism: options.parallelism,
            figures: measured.ok().map(|one| Figures::new(options.events, one)),
            error: measured.err().map(|error| format!("{error:#}")),
        }
    }

    pub(crate) fn is_of_same_run(&self, other: &Self) -> bool {
        (&self.query, self.engine, self.mode, self.parallelism)
            == (&other.query, other.engine, other.mode, other.parallelism)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use clap::Parser;

    use super::*;

    /// A run of two million events that took this many CPU seconds, or failed.
    pub(crate) fn outcome(query: &str, engine: Engine, cpu_s: Result<f64, &str>) -> Outcome {
        let measured = cpu_s.map(|cpu_s| Measurement {
            seconds: 4.0,
            cpu_s,
            job_manager_cpu_s: 0.5,
            peak_rss_mb: 100.0,
            state_mb: 1.0,
            checkpoints: 1,
        });
        let measured = measured.map_err(|error| anyhow::anyhow!("{error}"));
        let options = Options::parse_from(["bench", "--events=2000000", "--weir=."]);
        Outcome::new(query, engine, &options, &measured)
    }

    #[test]
    fn files_without_parallelism_are_read_and_their_fields_are_kept() {
        let mut old = serde_json::json!({
            "query": "q2", "engine": "flink", "mode": "generator", "events": 2_000_000, "seconds": 4.0,
            "events_per_s": 500_000.0, "cpu_s_per_million": 0.5, "job_manager_cpu_s_per_million": 0.25,
            "peak_rss_mb": 100.0, "state_mb": 1.0, "checkpoints": 1,
        });
        let read: Outcome = serde_json::from_value(old.clone()).unwrap();
        old["parallelism"] = 2.into();
        for outcome in [read, outcome("q2", Engine::Flink, Ok(1.0))] {
            assert_eq!(serde_json::to_value(outcome).unwrap(), old);
        }
    }

    #[test]
    fn a_failed_run_keeps_its_error() {
        let text =
            serde_json::to_string(&outcome("q2", Engine::FlinkHeap, Err("no heap"))).unwrap();
        let read: Outcome = serde_json::from_str(&text).unwrap();
        assert!(read.figures.is_none());
        assert_eq!(read.error.as_deref(), Some("no heap"));
    }
}
