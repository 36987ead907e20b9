//! `make bench-pipelines`: CPU time, memory and latency of everyday pipelines, on a backlog and on live streams.

mod catalog;
mod engine;
mod events;
mod floor;
mod input;
mod kinesis;
mod oracle;
mod output;
mod pipeline;
mod report;
mod run;

use std::path::PathBuf;

use crate::counters::AllocationProbes;
use crate::{broker, figures, flink_cluster, roles};
use clap::{Args, value_parser};

use engine::Engine;
use pipeline::Pipeline;
use report::Outcome;

const PARALLELISM: u32 = 2;
const PARTITIONS: u32 = 4;

/// Runs each pipeline on each engine, checks its output, prints a table and writes the figures as JSON.
#[derive(Debug, Args)]
pub struct Options {
    #[arg(
        long,
        value_enum,
        value_delimiter = ',',
        default_value = "filter,avro,window,group,deduplicate,parquet,cdc-join,kinesis,iceberg,java-function"
    )]
    pipelines: Vec<Pipeline>,
    #[arg(
        long,
        value_enum,
        value_delimiter = ',',
        default_value = "weir,flink,flink-held,weir-distributed,weir-table-api,consumer,copier"
    )]
    engines: Vec<Engine>,
    /// Events per second of the live phases. 0 measures an idle job.
    #[arg(long, value_delimiter = ',', default_value = "50000,5000,100,0")]
    rates: Vec<u64>,
    /// The duration of each live phase.
    #[arg(long, default_value_t = 30, value_parser = value_parser!(u64).range(1..=3600))]
    seconds: u64,
    /// Events in the backlog. 0 skips it.
    #[arg(long, default_value_t = 2_000_000)]
    events: u64,
    /// Events before the first measurement.
    #[arg(long, default_value_t = 1_000_000, value_parser = value_parser!(u64).range(100..))]
    warm_up: u64,
    /// Counts Weir's allocations. This needs root, and adds CPU time.
    #[arg(long)]
    allocations: bool,
    /// File for the figures.
    #[arg(long, default_value = "bench-pipelines.json")]
    output: PathBuf,
    /// The binary `weir`.
    #[arg(long, default_value = "bin/weir", value_parser = roles::binary)]
    weir: PathBuf,
    /// Directory of the checkout.
    #[arg(long, default_value = ".")]
    root: PathBuf,
    /// Acts as the first of the engines, a plain client, for the run with this name.
    #[arg(long, hide = true)]
    floor: Option<String>,
}

impl Options {
    /// A jar that `setup.sh` builds from `tests/bench/flink/pipelines`.
    fn jar(&self, name: &str) -> anyhow::Result<PathBuf> {
        Ok(flink_cluster::install(&self.root.join("tests/bench/flink"), None)?.join(name))
    }
}

pub fn main(options: Options) -> anyhow::Result<()> {
    if let Some(name) = &options.floor {
        return floor::run(
            &pipeline::Topics::of(name),
            options.engines == [Engine::Copier],
        );
    }
    let mut outcomes: Vec<Outcome> = Vec::new();
    let _probes = (options.allocations)
        .then(|| AllocationProbes::add(&options.weir))
        .transpose()?;
    broker::start(&options.root)?;
    let mut failures = 0;
    for &pipeline in &options.pipelines {
        for &engine in options
            .engines
            .iter()
            .filter(|engine| engine.runs(pipeline))
        {
            if let Err(error) = run::measure(&options, pipeline, engine, &mut outcomes) {
                failures += 1;
                eprintln!("{pipeline:?} failed on {engine:?}: {error:#}");
            }
            figures::write(&options.output, &outcomes)?;
        }
    }
    print!("{}", report::table(&outcomes));
    println!("figures: {}", options.output.display());
    anyhow::ensure!(failures == 0, "{failures} runs failed");
    Ok(())
}
