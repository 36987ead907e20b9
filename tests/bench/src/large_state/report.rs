//! The figures: kept in a JSON file, shown as a table.

use std::time::Duration;

use crate::table::{markdown, thousands};
use serde::{Deserialize, Serialize};

use super::Run;
use super::cluster::Progress;
use super::job::Workload;

/// What happened in a part of a run.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct Phase {
    pub seconds: f64,
    pub rows: u64,
    /// Of the task manager.
    pub cpu_s: f64,
    /// That were completed, and that were not.
    pub checkpoints: u64,
    pub failed_checkpoints: u64,
    pub longest_checkpoint_s: f64,
    /// Of the newest checkpoint.
    pub state_mb: u64,
    /// Of the task manager since its start, without the page cache.
    pub peak_rss_mb: f64,
}

impl Phase {
    /// Goes on to `now`; `begin` is how it was when the phase began.
    pub(crate) fn add(&mut self, begin: &Progress, now: &Progress, elapsed: Duration) {
        self.seconds = elapsed.as_secs_f64();
        self.rows = now.rows.saturating_sub(begin.rows);
        self.cpu_s = now.cpu_s - begin.cpu_s;
        let (before, after) = (begin.checkpoints, now.checkpoints);
        if after.completed > before.completed + self.checkpoints {
            let seconds = after.duration_ms as f64 / 1000.0;
            self.longest_checkpoint_s = self.longest_checkpoint_s.max(seconds);
        }
        self.checkpoints = after.completed - before.completed;
        self.failed_checkpoints = after.failed.saturating_sub(before.failed);
        self.state_mb = after.state_bytes >> 20;
        self.peak_rss_mb = now.peak_rss_mb;
    }

    fn rows_per_s(&self) -> f64 {
        self.rows as f64 / self.seconds.max(0.001)
    }

    fn cpu_s_per_million(&self) -> f64 {
        self.cpu_s / (self.rows as f64 / 1e6).max(1e-6)
    }
}

/// One run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Outcome {
    #[serde(default)]
    pub workload: Workload,
    pub run: Run,
    pub limit_mb: u64,
    /// What the cgroup counted, with the page cache.
    pub peak_mb: u64,
    pub killed: bool,
    /// Of the machine at the end.
    pub load: f64,
    pub fill: Phase,
    pub updates: Phase,
}

const HEADER: [&str; 10] = [
    "Workload",
    "Run",
    "State (GB)",
    "Peak memory (MB)",
    "Fill (rows/s)",
    "Rows/s",
    "CPU (s/M)",
    "Checkpoints (failed)",
    "Longest checkpoint",
    "Ratio",
];

/// One row per run. The ratio is Weir's rate for the same workload over that of the run.
pub(crate) fn table(outcomes: &[Outcome]) -> String {
    let rows = outcomes.iter().map(|one| {
        let is_reference = |weir: &&Outcome| {
            (weir.workload, weir.run) == (one.workload, Run::Weir) && !weir.killed
        };
        let weir = outcomes.iter().find(is_reference);
        row(one, weir.filter(|_| one.run != Run::Weir))
    });
    markdown(&HEADER, 2, &rows.collect::<Vec<_>>())
}

fn row(one: &Outcome, weir: Option<&Outcome>) -> Vec<String> {
    let name = match one.run {
        Run::WeirInMemory => "Weir, state in memory",
        Run::Weir => "Weir",
        Run::Flink => "Flink",
    };
    let mut row = vec![format!("{:?}", one.workload), name.to_owned()];
    let updates = &one.updates;
    if one.killed {
        row.extend([String::new(), "out of memory".to_owned()]);
    } else {
        row.extend([
            format!("{:.1}", (updates.state_mb << 20) as f64 / 1e9),
            thousands(updates.peak_rss_mb),
            thousands(one.fill.rows_per_s()),
            thousands(updates.rows_per_s()),
            format!("{:.1}", updates.cpu_s_per_million()),
            format!("{} ({})", updates.checkpoints, updates.failed_checkpoints),
            format!("{:.1} s", updates.longest_checkpoint_s),
        ]);
        let ratio = weir.map(|weir| weir.updates.rows_per_s() / updates.rows_per_s().max(0.001));
        row.extend(ratio.map(|ratio| format!("{ratio:.2}")));
    }
    row.resize(HEADER.len(), String::new());
    row
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::large_state::cluster::Checkpoints;

    fn progress(rows: u64, completed: u64, duration_ms: u64) -> Progress {
        Progress {
            rows,
            checkpoints: Checkpoints {
                completed,
                duration_ms,
                ..Checkpoints::default()
            },
            ..Progress::default()
        }
    }

    #[test]
    fn a_phase_counts_from_its_begin() {
        let begin = progress(100, 3, 9000);
        let mut phase = Phase::default();
        phase.add(&begin, &begin, Duration::ZERO);
        phase.add(&begin, &progress(150, 4, 2000), Duration::from_secs(1));
        phase.add(&begin, &progress(300, 5, 1000), Duration::from_secs(2));
        assert_eq!((phase.rows, phase.checkpoints), (200, 2));
        assert_eq!(
            (phase.longest_checkpoint_s, phase.rows_per_s()),
            (2.0, 100.0)
        );
    }

    #[test]
    fn ratios_are_weirs_by_the_others() {
        let outcome = |workload, run, rows| Outcome {
            workload,
            run,
            limit_mb: 1000,
            peak_mb: 1000,
            killed: false,
            load: 1.0,
            fill: Phase::default(),
            updates: Phase {
                seconds: 10.0,
                rows,
                ..Phase::default()
            },
        };
        let table = table(&[
            outcome(Workload::Aggregate, Run::Weir, 900),
            outcome(Workload::Join, Run::Flink, 100),
            outcome(Workload::Join, Run::Weir, 500),
        ]);
        let lines: Vec<&str> = table.lines().collect();
        assert!(lines[3].ends_with("| 5.00 |"), "{table}");
        assert!(lines[4].ends_with("|  |"), "{table}");
    }
}
