//! Takes one job through a warm-up, a backlog and the live phases.

use std::time::{Duration, Instant};

use crate::broker;
use crate::counters::Counters;
use crate::process::Usage;
use crate::s3::S3Server;
use anyhow::Context;

use super::catalog::Catalog;
use super::engine::Engine;
use super::events::Phase;
use super::input::Input;
use super::oracle::{Checksum, Oracle, Table};
use super::output::{Files, Output};
use super::pipeline::{Pipeline, Topics};
use super::report::{Outcome, percentile_ms};
use super::{Options, PARTITIONS};

/// A run fails if its output is wrong and has not changed for this long.
const PATIENCE: Duration = Duration::from_secs(60);
/// Also ends a run whose wrong output keeps changing.
const PHASE_TIMEOUT: Duration = Duration::from_secs(7200);
/// Each live phase follows so many unmeasured seconds at its rate. They include the checkpoint of the previous phase's changes.
const SETTLE_SECONDS: u64 = 10;
/// A checkpoint interval, and time to write the checkpoint. Until then, an engine may keep changed state in memory.
const STATE_WRITE_WAIT: Duration = Duration::from_secs(12);
/// A child that is exiting cannot be read. After this time, its CPU time is part of its parent's.
const CHILD_EXIT_WAIT: Duration = Duration::from_millis(500);

/// Adds the outcome of each phase.
pub fn measure(
    options: &Options,
    pipeline: Pipeline,
    engine: Engine,
    outcomes: &mut Vec<Outcome>,
) -> anyhow::Result<()> {
    let topics = Topics::of(&format!("{pipeline:?}-{engine:?}-{}", std::process::id()));
    topics
        .all()
        .into_iter()
        .try_for_each(|topic| broker::recreate(topic, PARTITIONS))?;
    let measured = run_job(options, pipeline, engine, &topics, outcomes);
    topics.all().into_iter().try_for_each(broker::delete)?;
    measured
}

fn run_job(
    options: &Options,
    pipeline: Pipeline,
    engine: Engine,
    topics: &Topics,
    outcomes: &mut Vec<Outcome>,
) -> anyhow::Result<()> {
    let directory = tempfile::Builder::new().prefix("weir-").tempdir()?;
    let input = Input::open(pipeline, topics)?;
    let kinesis = input.kinesis.as_ref();
    let s3 = kinesis
        .map(|_| S3Server::start(&options.root))
        .transpose()?;
    let local = directory.path().join("results");
    let (files_url, files) = match &s3 {
        Some(s3) => s3.prefix("results"),
        None => (format!("file://{}", local.display()), local),
    };
    std::fs::create_dir(&files)?;
    let catalog = (pipeline == Pipeline::Iceberg)
        .then(|| Catalog::start(&options.root, directory.path(), &files_url))
        .transpose()?;
    let endpoint = match &catalog {
        Some(catalog) => catalog.endpoint.as_str(),
        None => kinesis.map_or("", |stream| &stream.endpoint),
    };
    let mut statements =
        pipeline.statements(topics, &files_url, endpoint, engine == Engine::FlinkHeld);
    if pipeline == Pipeline::JavaFunction {
        let function = format!(
            "CREATE TEMPORARY FUNCTION lower_case AS 'weir.pipelines.LowerCase' LANGUAGE JAVA USING JAR '{}'",
            options.jar("functions.jar")?.display()
        );
        statements.insert(0, function);
        if engine == Engine::Weir {
            // Rules out a fallback to Flink's operators.
            statements.insert(0, "SET 'table.exec.planner' = 'weir'".to_owned());
        }
    }
    if pipeline == Pipeline::CdcJoin {
        // Weir's default, so that both engines give the same guarantee.
        let setting = "SET 'table.exec.source.cdc-events-duplicate' = 'true'";
        statements.insert(0, setting.to_owned());
    }
    let mut running = engine.start(options, topics, &statements, directory.path(), s3.as_ref())?;
    let output = if matches!(
        pipeline,
        Pipeline::Parquet | Pipeline::Kinesis | Pipeline::Iceberg
    ) {
        Output::Parquet {
            files: catalog
                .map(Box::new)
                .map_or(Files::Directory(files), Files::Iceberg),
            read: Default::default(),
        }
    } else {
        Output::Topic(broker::consumer(&topics.results, PARTITIONS)?)
    };
    let mut job = Job {
        pipeline,
        engine,
        workers: running.workers.clone(),
        counts_allocations: options.allocations && engine.is_weir(),
        input,
        results: Results {
            output,
            table: Table::default(),
        },
        oracle: Oracle::default(),
        phase: Phase::default(),
    };
    job.run_phases(options, outcomes)
        .with_context(|| running.diagnosis(directory.path()))
}

struct Job<'a> {
    pipeline: Pipeline,
    engine: Engine,
    workers: Vec<Usage>,
    counts_allocations: bool,
    input: Input<'a>,
    results: Results,
    oracle: Oracle,
    phase: Phase,
}

impl Job<'_> {
    fn run_phases(&mut self, options: &Options, outcomes: &mut Vec<Outcome>) -> anyhow::Result<()> {
        self.run_phase(options.warm_up, None, 0)?;
        anyhow::ensure!(
            self.engine != Engine::WeirTableApi || self.each(|usage| Ok(usage.pid))?.len() == 1,
            "the program has a worker process, so it does not run natively"
        );
        if options.events > 0 {
            outcomes.push(self.run_phase(options.events, None, 0)?);
        }
        for &rate in &options.rates {
            let settle_seconds = SETTLE_SECONDS.min(options.seconds);
            self.run_phase(rate * settle_seconds, Some(rate), settle_seconds)?;
            outcomes.push(self.run_phase(rate * options.seconds, Some(rate), options.seconds)?);
        }
        Ok(())
    }

    /// Reads the workers and their descendants, such as the JVMs of functions.
    fn each<T>(&self, read: fn(&Usage) -> anyhow::Result<T>) -> anyhow::Result<Vec<T>> {
        let attempt = || -> anyhow::Result<Vec<T>> {
            let mut processes = Vec::new();
            for worker in &self.workers {
                processes.extend(worker.with_descendants()?);
            }
            processes.iter().map(read).collect()
        };
        attempt().or_else(|_| {
            std::thread::sleep(CHILD_EXIT_WAIT);
            attempt()
        })
    }

    fn total(&self, figure: fn(&Usage) -> anyhow::Result<f64>) -> anyhow::Result<f64> {
        Ok(self.each(figure)?.iter().sum())
    }

    fn run_phase(
        &mut self,
        events: u64,
        rate: Option<u64>,
        seconds: u64,
    ) -> anyhow::Result<Outcome> {
        self.phase = self.phase.next(events, rate);
        let expected = self.oracle.after(&self.phase, self.pipeline, self.engine);
        let prepared_from = Instant::now();
        self.input.prepare(&self.phase)?;
        // The cost of a backlog includes writing its own state, but not that of the warm-up.
        let is_measured_backlog = rate.is_none() && self.phase.ids.start > 0;
        let write_wait = if is_measured_backlog && self.pipeline.has_state() {
            STATE_WRITE_WAIT
        } else {
            Duration::ZERO
        };
        std::thread::sleep(write_wait.saturating_sub(prepared_from.elapsed()));
        self.each(Usage::reset_peak)?;
        eprintln!("{:?} on {:?}: {events} events", self.pipeline, self.engine);
        let counters = Counters::start(&self.each(|usage| Ok(*usage))?, self.counts_allocations)?;
        let (cpu_before, start) = (self.total(Usage::cpu_seconds)?, Instant::now());
        let mut latencies = std::thread::scope(|scope| {
            let sender = scope.spawn(|| self.input.deliver(&self.phase, start));
            let latencies =
                self.results
                    .wait_for(expected, &self.phase, start, Duration::from_secs(seconds));
            sender
                .join()
                .map_err(|_| anyhow::anyhow!("the sender panicked"))??;
            latencies
        })?;
        let elapsed = start.elapsed();
        std::thread::sleep(write_wait);
        let outcome = Outcome {
            pipeline: self.pipeline,
            engine: self.engine,
            rate,
            events,
            seconds: elapsed.as_secs_f64(),
            cpu_seconds: self.total(Usage::cpu_seconds)? - cpu_before,
            peak_rss_mb: self.total(Usage::peak_rss_mb)?,
            counts: counters.finish()?,
            p50_ms: percentile_ms(&mut latencies, 50),
            p99_ms: percentile_ms(&mut latencies, 99),
        };
        Ok(outcome)
    }
}

struct Results {
    output: Output,
    table: Table,
}

impl Results {
    /// Returns the latencies of a live phase. They count from when an event was due, so a stalled sender hides no delay.
    fn wait_for(
        &mut self,
        expected: Checksum,
        phase: &Phase,
        start: Instant,
        at_least: Duration,
    ) -> anyhow::Result<Vec<Duration>> {
        let (mut latencies, mut changed_at) = (Vec::new(), start + at_least);
        while self.table.checksum != expected || start.elapsed() < at_least {
            self.output.poll(&mut |record| {
                self.table.apply(record.key, record.value);
                changed_at = changed_at.max(Instant::now());
                let event = phase
                    .rate
                    .and_then(|_| record.event())
                    .filter(|id| phase.ids.contains(id));
                latencies.extend(event.map(|id| record.seen_at - (start + phase.due(id))));
            })?;
            anyhow::ensure!(
                Instant::now() < (changed_at + PATIENCE).min(start + PHASE_TIMEOUT),
                "the output has {:?} instead of {expected:?}",
                self.table.checksum
            );
        }
        Ok(latencies)
    }
}
