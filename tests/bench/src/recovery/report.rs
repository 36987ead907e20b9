//! The figures as a table.

use crate::table::{markdown, thousands};
use serde::{Deserialize, Serialize};

use super::{Engine, PARALLELISM, Restore};

/// What one kill led to, in seconds since it.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Kill {
    /// The first new output behind the outage.
    pub first_s: f64,
    /// All keys have new output.
    pub all_s: f64,
}

/// A change of the parallelism.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Rescale {
    /// The new one.
    pub parallelism: u32,
    /// The longest time any key was without new output.
    pub gap_s: f64,
}

/// One engine's kills, or its rescales.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Outcome {
    pub engine: Engine,
    pub restore: Restore,
    /// Of each task manager, by the checkpoint before the first kill.
    pub state_mb: f64,
    pub kills: Vec<Kill>,
    pub rescales: Vec<Rescale>,
}

impl Outcome {
    /// The median and the longest of one figure.
    fn summary(&self, figure: impl Fn(&Kill) -> f64) -> (f64, f64) {
        let mut all: Vec<f64> = self.kills.iter().map(figure).collect();
        all.sort_by(f64::total_cmp);
        let Some(last) = all.len().checked_sub(1) else {
            return (f64::NAN, f64::NAN);
        };
        (all[last / 2].midpoint(all[all.len() / 2]), all[last])
    }
}

/// One row per engine, with the longest output gap of each rescale.
pub(crate) fn rescale_table(outcomes: &[Outcome]) -> String {
    let mut header = vec!["Engine".to_owned(), "State (MB)".to_owned()];
    let mut from = PARALLELISM;
    for rescale in outcomes.iter().take(1).flat_map(|one| &one.rescales) {
        header.push(format!("{from} → {}", rescale.parallelism));
        from = rescale.parallelism;
    }
    let row = |one: &Outcome| {
        let state = thousands(one.state_mb * f64::from(PARALLELISM));
        let gaps = one.rescales.iter().map(|one| format!("{:.2} s", one.gap_s));
        [name(one.engine).to_owned(), state]
            .into_iter()
            .chain(gaps)
            .collect()
    };
    let header: Vec<&str> = header.iter().map(String::as_str).collect();
    markdown(&header, 1, &outcomes.iter().map(row).collect::<Vec<_>>())
}

fn name(engine: Engine) -> &'static str {
    match engine {
        Engine::Weir => "Weir",
        Engine::Flink => "Flink",
        Engine::FlinkTuned => "Flink, with Weir's heartbeats",
    }
}

/// One row per engine. The ratio compares the median time until all output has resumed with Weir's.
pub(crate) fn table(outcomes: &[Outcome]) -> String {
    let header = [
        "Engine",
        "Restored from",
        "State per task manager (MB)",
        "Kills",
        "First output, median (max)",
        "All output, median (max)",
        "Ratio",
    ];
    let all = |one: &Outcome| one.summary(|kill| kill.all_s);
    let cell = |(median, max): (f64, f64)| format!("{median:.2} s ({max:.2} s)");
    let weir = outcomes.iter().find(|one| one.engine == Engine::Weir);
    let row = |one: &Outcome| {
        let source = match one.restore {
            Restore::Local => "Local disk",
            Restore::S3 => "S3",
        };
        let weir = weir.filter(|_| one.engine != Engine::Weir);
        vec![
            name(one.engine).to_owned(),
            source.to_owned(),
            thousands(one.state_mb),
            one.kills.len().to_string(),
            cell(one.summary(|kill| kill.first_s)),
            cell(all(one)),
            weir.map_or(String::new(), |weir| {
                format!("{:.1}", all(one).0 / all(weir).0)
            }),
        ]
    };
    markdown(&header, 2, &outcomes.iter().map(row).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ratios_are_of_the_medians() {
        let outcome = |engine, first: &[f64]| Outcome {
            engine,
            restore: Restore::S3,
            state_mb: 10.0,
            rescales: Vec::new(),
            kills: first
                .iter()
                .map(|&first_s| Kill {
                    first_s,
                    all_s: first_s * 2.0,
                })
                .collect(),
        };
        let table = table(&[
            outcome(Engine::Flink, &[10.0, 90.0, 12.0]),
            outcome(Engine::Weir, &[3.0, 1.0]),
        ]);
        let expected = [
            "| Flink | S3 | 10 | 3 | 12.00 s (90.00 s) | 24.00 s (180.00 s) | 6.0 |",
            "| Weir | S3 | 10 | 2 | 2.00 s (3.00 s) | 4.00 s (6.00 s) |  |",
        ];
        assert_eq!(table.lines().skip(2).collect::<Vec<_>>(), expected);
    }
}
