//! The Nexmark table of docs/benchmarks.md: one row per query, and geometric means of the ratios.

use crate::table::{markdown, thousands};

use super::Engine;
use super::report::{Figures, Outcome};

/// The generator alone, which no mean includes.
const GENERATOR: &str = "gen";
/// The queries whose state keeps growing fastest. They get a mean of their own.
const LARGE_STATE: [&str; 8] = ["q4", "q7", "q9", "q16", "q18", "q19", "q20", "q23"];
/// Each engine with the titles of its CPU and ratio columns.
const COLUMNS: [(Engine, &str, &str); 4] = [
    (Engine::Weir, "Weir (CPU s/M)", ""),
    (Engine::Flink, "Flink RocksDB (CPU s/M)", "RocksDB ÷ Weir"),
    (Engine::FlinkHeap, "Flink heap (CPU s/M)", "Heap ÷ Weir"),
    (Engine::Duckdb, "DuckDB (CPU s/M)", "Weir ÷ DuckDB"),
];
const WEIR_COLUMNS: [&str; 3] = [
    "Weir (events/s)",
    "Weir peak memory (MB)",
    "Weir state (MB)",
];
const NOT_RUN: &str = "n/a";

/// Engines without any outcome have no columns.
pub(crate) fn table(outcomes: &[Outcome]) -> String {
    let mut columns = COLUMNS.to_vec();
    columns.retain(|(engine, ..)| outcomes.iter().any(|one| one.engine == *engine));
    let summary = Summary {
        outcomes,
        engines: columns.iter().map(|(engine, ..)| *engine).collect(),
    };
    let mut header = vec!["Query"];
    header.extend(columns.iter().map(|(_, cpu, _)| cpu));
    if summary.has_weir() {
        header.extend(columns.iter().skip(1).map(|(.., ratio)| ratio));
        header.extend(WEIR_COLUMNS);
    }
    let mut queries: Vec<&str> = outcomes.iter().map(|one| one.query.as_str()).collect();
    queries.sort_by_key(|query| (*query != GENERATOR, query.len(), *query));
    queries.dedup();
    let mut rows: Vec<_> = queries.iter().map(|query| summary.row(query)).collect();
    queries.retain(|query| *query != GENERATOR);
    rows.extend(summary.means("Geometric mean (queries)", &queries));
    if LARGE_STATE.iter().all(|query| queries.contains(query)) {
        let title = format!("Geometric mean of {}", LARGE_STATE.join(", "));
        rows.extend(summary.means(&title, &LARGE_STATE));
    }
    markdown(&header, 1, &rows)
}

struct Summary<'a> {
    outcomes: &'a [Outcome],
    engines: Vec<Engine>,
}

impl Summary<'_> {
    fn has_weir(&self) -> bool {
        self.engines.contains(&Engine::Weir)
    }

    /// The engines that are compared with Weir.
    fn compared(&self) -> &[Engine] {
        self.engines.strip_prefix(&[Engine::Weir]).unwrap_or(&[])
    }

    fn outcome(&self, query: &str, engine: Engine) -> Option<&Outcome> {
        let mut all = self.outcomes.iter();
        all.find(|one| one.query == query && one.engine == engine)
    }

    fn figures(&self, query: &str, engine: Engine) -> Option<&Figures> {
        self.outcome(query, engine)?.figures.as_ref()
    }

    /// Flink's CPU time over Weir's, or Weir's over DuckDB's. A run too short for the CPU clock has none.
    fn ratio(&self, query: &str, engine: Engine) -> Option<f64> {
        let cpu = |engine| {
            let cpu = self.figures(query, engine)?.cpu_s_per_million;
            (cpu > 0.0).then_some(cpu)
        };
        Some(match engine {
            Engine::Duckdb => cpu(Engine::Weir)? / cpu(engine)?,
            _ => cpu(engine)? / cpu(Engine::Weir)?,
        })
    }

    fn row(&self, query: &str) -> Vec<String> {
        let mut row = vec![query.to_owned()];
        for &engine in &self.engines {
            let outcome = self.outcome(query, engine);
            row.push(outcome.map_or(NOT_RUN.to_owned(), cpu_cell));
        }
        for &engine in self.compared() {
            let ratio = self.ratio(query, engine);
            row.push(ratio.map_or(String::new(), |ratio| format!("{ratio:.1}")));
        }
        if self.has_weir() {
            let cells = self.figures(query, Engine::Weir).map(|weir| {
                [
                    thousands((weir.events_per_s / 1000.0).round() * 1000.0),
                    thousands(weir.peak_rss_mb),
                    format!("{:.1}", weir.state_mb),
                ]
            });
            row.extend(cells.unwrap_or_default());
        }
        row
    }

    /// Each mean states how many queries it covers, because runs can be missing or have failed.
    fn means(&self, title: &str, queries: &[&str]) -> Option<Vec<String>> {
        if self.compared().is_empty() {
            return None;
        }
        let mut row = vec![title.to_owned()];
        row.resize(1 + self.engines.len(), String::new());
        for &engine in self.compared() {
            let ratios = queries.iter().filter_map(|query| self.ratio(query, engine));
            let logarithms: Vec<f64> = ratios.map(f64::ln).collect();
            row.push(match logarithms.len() {
                0 => String::new(),
                count => {
                    let mean = (logarithms.iter().sum::<f64>() / count as f64).exp();
                    format!("{mean:.1} ({count})")
                }
            });
        }
        row.extend(WEIR_COLUMNS.map(|_| String::new()));
        Some(row)
    }
}

fn cpu_cell(outcome: &Outcome) -> String {
    if let Some(figures) = &outcome.figures {
        return format!("{:.3}", figures.cpu_s_per_million);
    }
    let error = outcome.error.as_deref().unwrap_or_default();
    let error = error.to_lowercase().replace(' ', "");
    if error.contains("outofmemory") {
        "out of memory"
    } else if error.contains("takesmorethan") {
        "timed out"
    } else if error.contains("heartbeatoftaskmanager") {
        "unresponsive"
    } else {
        "failed"
    }
    .to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nexmark::report::tests::outcome;

    #[test]
    fn a_failed_run_shows_in_its_cell_and_is_left_out_of_the_mean() {
        let table = table(&[
            outcome("q10", Engine::Weir, Ok(1.0)),
            outcome("q10", Engine::Flink, Ok(24.0)),
            outcome("q10", Engine::FlinkHeap, Err("java.lang.OutOfMemoryError")),
            outcome("q2", Engine::Duckdb, Ok(0.25)),
            outcome("q2", Engine::FlinkHeap, Ok(3.0)),
            outcome("q2", Engine::Flink, Ok(6.0)),
            outcome("q2", Engine::Weir, Ok(1.0)),
            outcome("gen", Engine::Weir, Ok(1.0)),
            outcome("gen", Engine::Flink, Ok(100.0)),
        ]);
        let expected = [
            "| gen | 0.500 | 50.000 | n/a | n/a | 100.0 |  |  | 500,000 | 100 | 1.0 |",
            "| q2 | 0.500 | 3.000 | 1.500 | 0.125 | 6.0 | 3.0 | 4.0 | 500,000 | 100 | 1.0 |",
            "| q10 | 0.500 | 12.000 | out of memory | n/a | 24.0 |  |  | 500,000 | 100 | 1.0 |",
            "| Geometric mean (queries) |  |  |  |  | 12.0 (2) | 3.0 (1) | 4.0 (1) |  |  |  |",
        ];
        assert_eq!(table.lines().skip(2).collect::<Vec<_>>(), expected);
    }

    #[test]
    fn a_missed_heartbeat_differs_from_other_failures() {
        let cell = |error| cpu_cell(&outcome("q23", Engine::FlinkHeap, Err(error)));
        assert_eq!(
            cell("Heartbeat of TaskManager with id a timed out."),
            "unresponsive"
        );
        assert_eq!(cell("Binder Error"), "failed");
    }

    #[test]
    fn without_weir_there_are_no_ratios() {
        let table = table(&[outcome("q0", Engine::Flink, Err("takes more than 9 s"))]);
        assert_eq!(
            table,
            "| Query | Flink RocksDB (CPU s/M) |\n| --- | --: |\n| q0 | timed out |\n"
        );
    }
}
