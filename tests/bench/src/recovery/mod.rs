//! `make bench-recovery`: how long the output of a job stands still when one of its task managers is killed, on Weir and on Apache Flink.
//! `make bench-rescale`: the same when its parallelism is changed.
//!
//! With `--restore s3`, checkpoints go to a local S3 server and the replacement starts with an empty disk.
//!
//! Both run the same SQL on the same number of task managers, with local copies of the state, and the killed process is replaced at once, as
//! a supervisor would. Outside of the cluster, records with the time of their sending go into a Kafka topic, and what comes out of the
//! job for them is watched in another one: all that is measured is seen there.

mod cluster;
mod flink;
mod job;
mod probe;
mod report;
mod weir;

use std::path::PathBuf;
use std::time::Duration;

use crate::s3::S3Server;
use crate::{broker, figures, roles};
use anyhow::Context;
use clap::{Args, ValueEnum};
use serde::{Deserialize, Serialize};

use cluster::{Checkpoint, Cluster, now_us, wait_until};
use job::{Job, Shape};
use probe::Probes;
use report::{Kill, Outcome, Rescale};

/// Task managers of which one is killed.
const TASK_MANAGERS: u32 = 3;
/// What a job that is rescaled begins with.
const PARALLELISM: u32 = 2;
/// Behind a rescale, until its longest gap is over and seen.
const AFTER_RESCALE: Duration = Duration::from_secs(5);
/// Until all rows are in the state and a checkpoint has them.
const FILL_TIMEOUT: Duration = Duration::from_secs(3600);
/// Until a checkpoint of the restarted job is complete.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(900);
/// From a checkpoint's completion to the kill.
const BEFORE_KILL: Duration = Duration::from_secs(2);

/// Kills task managers of Weir and of Flink in turn, prints how long their output stood still and writes the figures as JSON.
#[derive(Debug, Args)]
pub struct Options {
    #[arg(
        long,
        value_enum,
        value_delimiter = ',',
        default_value = "weir,flink,flink-tuned"
    )]
    engines: Vec<Engine>,
    /// Keyed state of each task manager in MB. The default amounts to 10 million keys.
    #[arg(long, default_value_t = 450)]
    state_mb: u64,
    /// Task managers that are killed, one after the other.
    #[arg(long, default_value_t = 2)]
    kills: u32,
    /// Where the replacement of a killed task manager finds its state.
    #[arg(long, value_enum, default_value_t = Restore::Local)]
    restore: Restore,
    /// Nothing is killed; the job, which begins with 2, is brought to these parallelisms, on as many task managers as the greatest.
    #[arg(long, value_delimiter = ',')]
    rescale: Vec<u32>,
    #[arg(long, default_value = "bench-recovery.json")]
    output: PathBuf,
    /// The binary `weir`.
    #[arg(long, default_value = "bin/weir", value_parser = roles::binary)]
    weir: PathBuf,
    /// Folder of the checkout.
    #[arg(long, default_value = ".")]
    root: PathBuf,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Engine {
    Weir,
    /// With its default heartbeats.
    Flink,
    /// With Weir's heartbeats.
    FlinkTuned,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Restore {
    /// In the files of the killed task manager.
    Local,
    /// Only on an S3 server on this machine.
    S3,
}

pub fn main(options: Options) -> anyhow::Result<()> {
    broker::start(&options.root)?;
    let mut outcomes = Vec::new();
    for &engine in &options.engines {
        let measured = measure(&options, engine).with_context(|| format!("{engine:?}"))?;
        outcomes.push(measured);
        figures::write(&options.output, &outcomes)?;
    }
    match options.rescale.is_empty() {
        true => print!("{}", report::table(&outcomes)),
        false => print!("{}", report::rescale_table(&outcomes)),
    }
    println!("figures: {}", options.output.display());
    Ok(())
}

fn start<'a>(
    options: &Options,
    engine: Engine,
    job: &Job,
    s3: Option<&'a S3Server>,
) -> anyhow::Result<Box<dyn Cluster + 'a>> {
    Ok(match engine {
        Engine::Weir => Box::new(weir::WeirCluster::start(&options.weir, job, s3)?),
        Engine::Flink | Engine::FlinkTuned => {
            let folder = options.root.join("tests/bench/flink");
            let tuned = engine == Engine::FlinkTuned;
            Box::new(flink::start(&folder, job, tuned, s3)?)
        }
    })
}

fn measure(options: &Options, engine: Engine) -> anyhow::Result<Outcome> {
    let shape = shape(options);
    let job = Job::new(shape, options.state_mb << 20);
    for topic in job.topics() {
        broker::recreate(topic, shape.task_managers)?;
    }
    let s3 = (options.restore == Restore::S3).then(|| S3Server::start(&options.root));
    let s3 = s3.transpose()?;
    let mut cluster = start(options, engine, &job, s3.as_ref())?;
    let probes = Probes::start(&job)?;
    eprintln!("{engine:?}: {} rows of state are made", job.rows());
    let checkpoint = match filled(&job, cluster.as_mut(), &probes) {
        Ok(checkpoint) => checkpoint,
        // If the probes have ended, their own error says why.
        Err(error) => return probes.stop().and(Err(error)),
    };
    let state_bytes = checkpoint.state_bytes;
    let (mut kills, mut rescales) = (Vec::new(), Vec::new());
    if options.rescale.is_empty() {
        kills = kill(options.kills, engine, cluster.as_mut(), &probes, checkpoint)?;
    } else {
        rescales = rescale(
            &options.rescale,
            engine,
            cluster.as_mut(),
            &probes,
            checkpoint,
        )?;
    }
    let counted = probes.check_counts();
    probes.stop().and(counted)?;
    drop(cluster);
    for topic in job.topics() {
        broker::delete(topic)?;
    }
    Ok(Outcome {
        engine,
        restore: options.restore,
        state_mb: state_bytes as f64 / f64::from(shape.parallelism) / f64::from(1 << 20),
        kills,
        rescales,
    })
}

fn shape(options: &Options) -> Shape {
    match options.rescale.iter().max() {
        Some(&most) => Shape {
            task_managers: most.max(PARALLELISM),
            parallelism: PARALLELISM,
            windows: true,
        },
        None => Shape {
            task_managers: TASK_MANAGERS,
            parallelism: TASK_MANAGERS,
            windows: false,
        },
    }
}

fn kill(
    kills: u32,
    engine: Engine,
    cluster: &mut dyn Cluster,
    probes: &Probes,
    mut checkpoint: Checkpoint,
) -> anyhow::Result<Vec<Kill>> {
    let mut seen = Vec::new();
    for number in 0..kills {
        std::thread::sleep(BEFORE_KILL);
        probes.forget_arrivals();
        let killed_us = cluster.kill((number % TASK_MANAGERS) as usize)?;
        // The first may have been completed before the kill.
        for _ in 0..2 {
            checkpoint = next_checkpoint(cluster, checkpoint, RECOVERY_TIMEOUT)?;
        }
        let kill = probes.outage(killed_us)?;
        eprintln!(
            "{engine:?}: output again after {:.2} s, all of it after {:.2} s",
            kill.first_s, kill.all_s
        );
        seen.push(kill);
    }
    Ok(seen)
}

fn rescale(
    parallelisms: &[u32],
    engine: Engine,
    cluster: &mut dyn Cluster,
    probes: &Probes,
    mut checkpoint: Checkpoint,
) -> anyhow::Result<Vec<Rescale>> {
    let mut seen = Vec::new();
    for &parallelism in parallelisms {
        std::thread::sleep(BEFORE_KILL);
        probes.forget_arrivals();
        let asked_us = now_us();
        cluster.rescale(parallelism)?;
        std::thread::sleep(AFTER_RESCALE);
        checkpoint = next_checkpoint(cluster, checkpoint, RECOVERY_TIMEOUT)?;
        let gap_s = probes.longest_gap_s(asked_us)?;
        eprintln!("{engine:?}: a key stood still for {gap_s:.2} s on the way to {parallelism}");
        seen.push(Rescale { parallelism, gap_s });
    }
    Ok(seen)
}

/// Waits until all rows are in the state, and in a checkpoint that is no smaller than the one before.
fn filled(job: &Job, cluster: &mut dyn Cluster, probes: &Probes) -> anyhow::Result<Checkpoint> {
    wait_until("the state to be filled", FILL_TIMEOUT, || {
        probes.check()?;
        Ok(probes.all_filled().then_some(()))
    })?;
    let mut checkpoint = Checkpoint::default();
    loop {
        let next = next_checkpoint(cluster, checkpoint, RECOVERY_TIMEOUT)?;
        let settled = next.state_bytes.abs_diff(checkpoint.state_bytes) < next.state_bytes / 100;
        if settled && probes.all_filled() && next.state_bytes > job.state_bytes() / 2 {
            probes.all_saved();
            return Ok(next);
        }
        checkpoint = next;
    }
}

fn next_checkpoint(
    cluster: &mut dyn Cluster,
    last: Checkpoint,
    timeout: Duration,
) -> anyhow::Result<Checkpoint> {
    wait_until("a checkpoint", timeout, || {
        let newest = cluster.newest_checkpoint()?;
        Ok(newest.filter(|newest| newest.id > last.id))
    })
}
