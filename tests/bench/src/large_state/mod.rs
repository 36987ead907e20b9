//! `make bench-large-state`: keyed state that is far larger than the task manager's memory, on Weir and on Apache Flink in turn.
//!
//! Each task manager runs in a cgroup with a memory limit that counts the page cache, as a container's does. The state is filled first; what
//! is compared is the time after that, when rows come for keys at random. The same query over a state that fits into memory shows what
//! the disk costs.

mod cluster;
mod flink;
mod job;
mod report;
mod weir;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use crate::cgroup::MemoryGroup;
use crate::{figures, roles};
use anyhow::Context;
use clap::{Args, ValueEnum};
use serde::{Deserialize, Serialize};

use cluster::{Cluster, Progress};
use job::{Job, Workload};
use report::{Outcome, Phase};

/// Subtasks of each operator, and slots of the task manager, on both sides.
const PARALLELISM: u32 = 2;
const POLL: Duration = Duration::from_secs(1);
/// How often it is told how far a run is.
const TOLD_EVERY: Duration = Duration::from_secs(10);
/// What of the memory limit Weir gets for data, in percent.
const DATA_PERCENT: u64 = 60;
/// The state that fits into memory, as a part of the limit.
const IN_MEMORY_PERCENT: u64 = 5;
/// The default state of the aggregation.
const AGGREGATE_BYTES: u64 = 4_000_000_000;
/// The default state of the join, in multiples of Weir's memory budget.
const JOIN_BUDGETS: u64 = 10;

/// Runs an aggregation and a join over large keyed state under a memory limit, prints a table and writes the figures as JSON.
#[derive(Debug, Args)]
pub struct Options {
    #[arg(
        long,
        value_enum,
        value_delimiter = ',',
        default_value = "aggregate,join"
    )]
    workloads: Vec<Workload>,
    #[arg(
        long,
        value_enum,
        value_delimiter = ',',
        default_value = "weir-in-memory,weir,flink"
    )]
    runs: Vec<Run>,
    /// Keyed state in GB, which needs three times as much disk space. Default: 4 for the aggregation, and ten times Weir's memory
    /// budget for the join.
    #[arg(long)]
    state_gb: Option<f64>,
    /// Limit of the task manager's memory in MB, page cache included.
    #[arg(long, default_value_t = 700)]
    memory_mb: u64,
    /// Of the phase that is compared.
    #[arg(long, default_value_t = 60)]
    seconds: u64,
    /// Between the filling and that phase, for compactions to become what they are in the long run.
    #[arg(long, default_value_t = 20)]
    settle_seconds: u64,
    /// The filling is given up after so long.
    #[arg(long, default_value_t = 60)]
    fill_minutes: u64,
    /// File for the figures; those of other runs in it are kept.
    #[arg(long, default_value = "bench-large-state.json")]
    output: PathBuf,
    /// The binary `weir`.
    #[arg(long, default_value = "bin/weir", value_parser = roles::binary)]
    weir: PathBuf,
    /// Folder of the checkout.
    #[arg(long, default_value = ".")]
    root: PathBuf,
}

impl Options {
    /// Weir's memory budget.
    fn budget_mb(&self) -> u64 {
        self.memory_mb * DATA_PERCENT / 100
    }

    fn state_bytes(&self, workload: Workload, run: Run) -> u64 {
        match (run, self.state_gb, workload) {
            (Run::WeirInMemory, ..) => (self.memory_mb << 20) * IN_MEMORY_PERCENT / 100,
            (_, Some(gb), _) => (gb * 1e9) as u64,
            (_, None, Workload::Aggregate) => AGGREGATE_BYTES,
            (_, None, Workload::Join) => (self.budget_mb() << 20) * JOIN_BUDGETS,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Run {
    /// With a state that fits into the same memory. Skipped for the join, whose state keeps growing.
    WeirInMemory,
    Weir,
    Flink,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Engine {
    Weir,
    Flink,
}

pub fn main(options: Options) -> anyhow::Result<()> {
    let mut outcomes: Vec<Outcome> = figures::read(&options.output)?;
    let mut failures = 0;
    for &workload in &options.workloads {
        for &run in &options.runs {
            if (workload, run) == (Workload::Join, Run::WeirInMemory) {
                continue;
            }
            outcomes.retain(|other| (other.workload, other.run) != (workload, run));
            match measure(&options, workload, run) {
                Ok(outcome) => outcomes.push(outcome),
                Err(error) => {
                    failures += 1;
                    eprintln!("{workload:?} on {run:?} failed: {error:#}");
                }
            }
            figures::write(&options.output, &outcomes)?;
        }
    }
    print!("{}", report::table(&outcomes));
    println!("figures: {}", options.output.display());
    anyhow::ensure!(failures == 0, "{failures} runs failed");
    Ok(())
}

fn start(
    options: &Options,
    run: Run,
    job: Job,
    group: &MemoryGroup,
) -> anyhow::Result<Box<dyn Cluster>> {
    if run == Run::Flink {
        let folder = options.root.join("tests/bench/flink");
        let cluster = flink::start(&folder, job, group, options.memory_mb)?;
        return Ok(Box::new(cluster));
    }
    let cluster = weir::WeirCluster::start(&options.weir, job, group, options.budget_mb())?;
    Ok(Box::new(cluster))
}

fn measure(options: &Options, workload: Workload, run: Run) -> anyhow::Result<Outcome> {
    let job = Job::new(workload, options.state_bytes(workload, run));
    // Dropped behind the cluster, whose process is in it.
    let group = MemoryGroup::new(options.memory_mb << 20)?;
    let mut cluster = start(options, run, job, &group)?;
    let phases = phases(options, run, job, cluster.as_mut());
    let kills = group.kills()?;
    if kills > 0 {
        eprintln!("{run:?}: the kernel has killed the task manager for its memory");
    }
    let (fill, updates) = match phases {
        Err(error) if kills == 0 => return Err(error),
        phases => phases.unwrap_or_default(),
    };
    Ok(Outcome {
        workload,
        run,
        limit_mb: options.memory_mb,
        peak_mb: group.peak_bytes()? >> 20,
        killed: kills > 0,
        load: load()?,
        fill,
        updates,
    })
}

/// The filling, and what follows it.
fn phases(
    options: &Options,
    run: Run,
    job: Job,
    cluster: &mut dyn Cluster,
) -> anyhow::Result<(Phase, Phase)> {
    let mut watch = Watch {
        cluster,
        run,
        told: Instant::now(),
        rows: 0,
    };
    eprintln!("{run:?}: {} keys get a row", job.keys);
    let limit = Duration::from_secs(options.fill_minutes * 60);
    let fill = watch.until(limit, |now| now.rows >= job.keys)?;
    // Some rows have come before the phase began.
    let rows = watch.cluster.progress()?.rows;
    anyhow::ensure!(
        rows >= job.keys,
        "after {limit:?} only {rows} of {} keys have their row",
        job.keys
    );
    eprintln!("{run:?}: rows for random keys");
    watch.until(Duration::from_secs(options.settle_seconds), |_| false)?;
    let updates = watch.until(Duration::from_secs(options.seconds), |_| false)?;
    Ok((fill, updates))
}

/// Follows a run, and tells how it goes.
struct Watch<'a> {
    cluster: &'a mut dyn Cluster,
    run: Run,
    told: Instant,
    rows: u64,
}

impl Watch<'_> {
    /// Until `is_done` or for so long; what happened meanwhile.
    fn until(
        &mut self,
        limit: Duration,
        is_done: impl Fn(&Progress) -> bool,
    ) -> anyhow::Result<Phase> {
        let (started, begin) = (Instant::now(), self.cluster.progress()?);
        let mut phase = Phase::default();
        loop {
            let now = self.cluster.progress()?;
            phase.add(&begin, &now, started.elapsed());
            self.tell(&now);
            if started.elapsed() >= limit || is_done(&now) {
                return Ok(phase);
            }
            std::thread::sleep(POLL);
        }
    }

    fn tell(&mut self, now: &Progress) {
        let elapsed = self.told.elapsed();
        if elapsed >= TOLD_EVERY {
            eprintln!(
                "{:?}: {} rows, {:.0} a second, {} checkpoints, the last one in {} ms with {} MB; {:.0} MB of memory",
                self.run,
                now.rows,
                now.rows.saturating_sub(self.rows) as f64 / elapsed.as_secs_f64(),
                now.checkpoints.completed,
                now.checkpoints.duration_ms,
                now.checkpoints.state_bytes >> 20,
                now.peak_rss_mb,
            );
            (self.told, self.rows) = (Instant::now(), now.rows);
        }
    }
}

/// Of the machine, over the last 5 minutes.
fn load() -> anyhow::Result<f64> {
    let loads = std::fs::read_to_string("/proc/loadavg")?;
    let load = loads.split(' ').nth(1).context("/proc/loadavg is empty")?;
    Ok(load.parse()?)
}
