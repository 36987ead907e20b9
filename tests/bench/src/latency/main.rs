//! `make bench-latency`: end-to-end latency from Kafka to Kafka at a fixed rate, on Weir and on Apache Flink in turn.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod cluster;
mod load;
mod report;
mod tracker;

use std::path::PathBuf;

use clap::{Parser, ValueEnum, value_parser};
use serde::{Deserialize, Serialize};
use weir_bench::{broker, figures, roles};

use report::Outcome;
use tracker::Schedule;

/// Subtasks of each operator, slots of the task manager, and partitions of both topics.
const PARALLELISM: u32 = 2;

/// Measures the latency of a keyed aggregation at a fixed rate, prints a table and writes the figures as JSON.
#[derive(Debug, Parser)]
#[command(name = "bench-latency")]
struct Options {
    #[arg(long, value_enum, value_delimiter = ',', default_value = "weir,flink")]
    engines: Vec<Engine>,
    /// Events per second.
    #[arg(long, default_value_t = 50_000, value_parser = value_parser!(u64).range(1..))]
    rate: u64,
    /// Events that are measured.
    #[arg(long, default_value_t = 10_000_000, value_parser = value_parser!(u64).range(1..))]
    events: u64,
    /// Events that are sent before the measured ones.
    #[arg(long, default_value_t = 1_500_000)]
    warm_up: u64,
    /// Distinct keys.
    #[arg(long, default_value_t = 100_000, value_parser = value_parser!(u64).range(1..))]
    keys: u64,
    /// File for the figures. Those of other engines and rates in it are kept.
    #[arg(long, default_value = "bench-latency.json")]
    output: PathBuf,
    /// The binary `weir`.
    #[arg(long, default_value = "bin/weir", value_parser = roles::binary)]
    weir: PathBuf,
    /// Directory of the checkout.
    #[arg(long, default_value = ".")]
    root: PathBuf,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Engine {
    Weir,
    /// With RocksDB.
    Flink,
}

/// The job's input and output.
struct Topics {
    events: String,
    results: String,
}

fn main() -> anyhow::Result<()> {
    let options = Options::parse();
    let mut outcomes: Vec<Outcome> = figures::read(&options.output)?;
    broker::start(&options.root)?;
    let mut failures = 0;
    for &engine in &options.engines {
        eprintln!("{engine:?}: {} events per second", options.rate);
        outcomes.retain(|other| (other.engine, other.rate) != (engine, options.rate));
        match measure(&options, engine) {
            Ok(outcome) => outcomes.push(outcome),
            Err(error) => {
                failures += 1;
                eprintln!("{engine:?} failed: {error:#}");
            }
        }
        figures::write(&options.output, &outcomes)?;
    }
    print!("{}", report::table(&outcomes));
    println!("figures: {}", options.output.display());
    anyhow::ensure!(failures == 0, "{failures} runs failed");
    Ok(())
}

fn measure(options: &Options, engine: Engine) -> anyhow::Result<Outcome> {
    let name = |what: &str| format!("latency-{what}-{engine:?}-{}", std::process::id());
    let topics = Topics {
        events: name("events"),
        results: name("results"),
    };
    let schedule = Schedule {
        rate: options.rate,
        keys: options.keys,
        warm_up: options.warm_up,
        measured: options.events,
    };
    broker::recreate(&topics.events, PARALLELISM)?;
    broker::recreate(&topics.results, PARALLELISM)?;
    let measured = cluster::start(options, engine, &topics).and_then(|mut cluster| {
        let latencies = load::run(&topics, schedule)?;
        let checkpoints = cluster.checkpoints()?;
        Ok(Outcome::new(engine, options.rate, latencies, checkpoints))
    });
    broker::delete(&topics.events)?;
    broker::delete(&topics.results)?;
    measured
}
