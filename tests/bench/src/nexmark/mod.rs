//! `make bench-nexmark`: Nexmark queries on Weir, Apache Flink and DuckDB, one after the other, over the same events.
//!
//! Weir and Flink get the same SQL (`examples/nexmark/`), parallelism and checkpoint interval. The measurement covers the task manager:
//! its CPU time during the timed run, after a warm-up with the same query, and its peak memory. DuckDB runs a batch form of each query.

mod check;
mod duckdb;
mod engines;
mod flink;
mod kafka;
mod report;
mod script;
mod side;
mod summary;
mod weir;

use std::path::PathBuf;
use std::time::Duration;

use crate::{figures, roles};
use clap::{Parser, ValueEnum, value_parser};
use serde::Serialize;

use engines::Engines;
use report::Outcome;
use script::Script;
use side::SideTable;

const DEFAULT_PARALLELISM: u32 = 2;
/// The limit of the generator for Flink.
const MAX_PARALLELISM: i64 = 64;

/// All there are.
const QUERIES: &str =
    "gen,q0,q1,q2,q3,q4,q5,q6,q7,q8,q9,q10,q11,q12,q13,q14,q15,q16,q17,q18,q19,q20,q21,q22,q23";

/// Runs Nexmark queries on each engine in turn, prints a table and writes the figures as JSON.
#[derive(Debug, Parser)]
pub struct Options {
    /// Names of scripts in examples/nexmark; "gen" is the generator alone, "copy" copies a topic's records as they are.
    #[arg(
        long,
        value_delimiter = ',',
        default_value = QUERIES
    )]
    queries: Vec<String>,
    #[arg(
        long,
        value_enum,
        value_delimiter = ',',
        default_value = "weir,flink,flink-heap,duckdb"
    )]
    engines: Vec<Engine>,
    /// Events of the timed run.
    #[arg(long, default_value_t = 10_000_000, value_parser = value_parser!(u64).range(1..))]
    events: u64,
    /// Events of the run before it; 0: none.
    #[arg(long, default_value_t = 1_000_000)]
    warm_up: u64,
    /// Subtasks of each operator and slots of the task manager, or DuckDB's threads.
    #[arg(long, default_value_t = DEFAULT_PARALLELISM, value_parser = value_parser!(u32).range(1..=MAX_PARALLELISM))]
    parallelism: u32,
    /// A job that takes longer is reported as timed out.
    #[arg(long, default_value_t = 1800)]
    timeout_seconds: u64,
    /// Where the events come from.
    #[arg(long, value_enum, default_value_t = Mode::Generator)]
    mode: Mode,
    /// File for the figures; those of other queries, engines, modes and parallelisms in it are kept.
    #[arg(long, default_value = "bench-nexmark.json")]
    output: PathBuf,
    /// The binary `weir`.
    #[arg(long, default_value = "bin/weir", value_parser = roles::binary)]
    weir: PathBuf,
    /// Folder of the checkout.
    #[arg(long, default_value = ".")]
    root: PathBuf,
    /// Measure nothing; compare Flink's events and DuckDB's results with Weir's, for this many events.
    #[arg(long, value_name = "EVENTS")]
    check: Option<u64>,
}

impl Options {
    fn timeout(&self) -> Duration {
        Duration::from_secs(self.timeout_seconds)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Engine {
    Weir,
    /// With RocksDB.
    Flink,
    /// With the heap backend (`hashmap`).
    FlinkHeap,
    /// In batch.
    Duckdb,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Mode {
    /// Each engine generates them.
    Generator,
    /// From one topic of a local broker.
    Kafka,
    /// The same, and the results go into another topic, exactly once, with a checkpoint every second.
    KafkaToKafka,
}

pub fn main(options: Options) -> anyhow::Result<()> {
    let side = SideTable::new()?;
    if let Some(events) = options.check {
        return check::compare(&options, &side, events);
    }
    let mut outcomes: Vec<Outcome> = figures::read(&options.output)?;
    let failures = measure(&options, &side, &mut outcomes)?;
    outcomes.retain(|one| {
        (one.mode, one.events, one.parallelism)
            == (options.mode, options.events, options.parallelism)
            && options.queries.contains(&one.query)
    });
    print!("{}", summary::table(&outcomes));
    println!("figures: {}", options.output.display());
    anyhow::ensure!(failures == 0, "{failures} runs failed");
    Ok(())
}

/// Writes the output file after every run, and returns the number of failed runs.
fn measure(
    options: &Options,
    side: &SideTable,
    outcomes: &mut Vec<Outcome>,
) -> anyhow::Result<usize> {
    let scripts = options
        .queries
        .iter()
        .map(|query| Script::read(&options.root, query));
    let scripts = scripts.collect::<anyhow::Result<Vec<_>>>()?;
    let mut engines = Engines::new(options, side)?;
    let mut failures = 0;
    for (query, script) in options.queries.iter().zip(&scripts) {
        let mut results = kafka::Results::default();
        for &engine in &options.engines {
            if !engines.supports(engine, query) {
                continue;
            }
            let measured = engines.measure(engine, query, script).and_then(|measured| {
                if options.mode == Mode::KafkaToKafka {
                    results.are_as_many(options.parallelism)?;
                }
                Ok(measured)
            });
            match &measured {
                Ok(one) => eprintln!(
                    "{query} on {engine:?}: {:.1} s, {:.2} CPU s",
                    one.seconds, one.cpu_s
                ),
                Err(error) => eprintln!("{query} on {engine:?} failed: {error:#}"),
            }
            failures += usize::from(measured.is_err());
            let outcome = Outcome::new(query, engine, options, &measured);
            outcomes.retain(|other| !other.is_of_same_run(&outcome));
            outcomes.push(outcome);
            figures::write(&options.output, outcomes)?;
        }
    }
    Ok(failures)
}
