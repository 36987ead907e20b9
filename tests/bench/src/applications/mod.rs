//! `make bench-applications`: what many small Kafka applications cost while idle and busy, and whether they stay exact through failures.

mod cluster;
mod cost;
mod topics;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use crate::s3::S3Server;
use crate::{broker, roles};
use clap::Args;

use cluster::Cluster;
use cost::{Cost, Meter};
use topics::Topics;

/// Kafka sources and checkpoints take this long to notice that nothing arrives.
const SETTLING: Duration = Duration::from_secs(45);

/// Measures many small applications, idle and busy.
#[derive(Debug, Args)]
pub struct Options {
    /// The binary `weir`.
    #[arg(long, value_parser = roles::binary)]
    weir: PathBuf,
    #[arg(long, default_value_t = 500)]
    applications: usize,
    /// The checkpoint interval.
    #[arg(long, default_value = "10s")]
    interval: String,
    /// The duration of each measurement.
    #[arg(long, default_value_t = 60)]
    seconds: u32,
    /// The checkout.
    #[arg(long, default_value = ".")]
    root: PathBuf,
}

pub fn main(options: Options) -> anyhow::Result<()> {
    broker::start(&options.root)?;
    let s3 = S3Server::start_with_request_log(&options.root)?;
    let mut topics = Topics::create(options.applications)?;
    let mut cluster = Cluster::start(&options.weir, &s3, options.applications)?;
    let result = measure(&options, &s3, &mut cluster, &mut topics);
    if result.is_err() {
        eprintln!("the logs are in {}", cluster.keep_logs().display());
    }
    result
}

fn measure(
    options: &Options,
    s3: &S3Server,
    cluster: &mut Cluster<'_>,
    topics: &mut Topics,
) -> anyhow::Result<()> {
    timed("deploying all applications", || {
        (0..options.applications).try_for_each(|number| {
            cluster.deploy(
                &format!("app{number}"),
                &topics.script(number),
                &options.interval,
            )
        })
    })?;
    timed("the first rows", || topics.exchange(1))?;

    std::thread::sleep(SETTLING);
    let meter = Meter::start(cluster, s3)?;
    std::thread::sleep(Duration::from_secs(options.seconds.into()));
    let idle = meter.finish(options.applications)?;
    timed("weir app list", || cluster.list(options.applications))?;
    timed("the rows after the idle period", || topics.exchange(1))?;

    let meter = Meter::start(cluster, s3)?;
    topics.send(options.seconds)?;
    let busy = meter.finish(options.applications)?;
    timed("weir app list", || cluster.list(options.applications))?;
    topics.wait_for_output()?;
    println!("{}", Cost::table(&[("Idle", idle), ("Busy", busy)]));
    println!(
        "restarts so far: {}",
        cluster.count_log_lines("job is RESTARTING")?
    );

    topics.send(3)?;
    cluster.kill_leader()?;
    timed("the rows after the loss of the leader", || {
        topics.exchange(3)
    })?;
    topics.send(3)?;
    cluster.kill_task_manager()?;
    timed("the rows after the loss of a task manager", || {
        topics.exchange(3)
    })?;
    for text in [
        "job is RESTARTING",
        "the job manager is overloaded",
        "lost leadership",
    ] {
        println!(
            "log lines with '{text}': {}",
            cluster.count_log_lines(text)?
        );
    }
    println!("every application has written each row once");
    Ok(())
}

fn timed(name: &str, work: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<()> {
    let started = Instant::now();
    work()?;
    println!("{name}: {:.2} s", started.elapsed().as_secs_f64());
    Ok(())
}
