//! Submits programs to a cluster and finds their worker processes.

use std::ops::{Deref, DerefMut};
use std::path::Path;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::hosted;
use weir_tests::said::Said;

pub const WAIT: Duration = Duration::from_secs(180);

const RESTART_AT_ONCE: [&str; 3] = [
    "restart-strategy.type=fixed-delay",
    "restart-strategy.fixed-delay.attempts=40",
    "restart-strategy.fixed-delay.delay=100 ms",
];

/// A cluster that prints the end of its task managers' logs if the test fails.
pub struct Site(Cluster);

impl Site {
    pub fn start(options: ClusterOptions) -> Self {
        Self(Cluster::start(options).unwrap())
    }
}

impl Deref for Site {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.0
    }
}

impl DerefMut for Site {
    fn deref_mut(&mut self) -> &mut Cluster {
        &mut self.0
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        for process in self.task_managers.iter().flatten() {
            let log = process.log_text();
            let lines: Vec<_> = log.lines().collect();
            let tail = lines[lines.len().saturating_sub(80)..].join("\n");
            eprintln!("--- {}\n{tail}", process.log.display());
        }
    }
}

/// A cluster that can run Flink programs, with its checkpoints in `directory`.
pub fn options(
    directory: &Path,
    job_managers: usize,
    task_managers: usize,
    slots: u32,
) -> ClusterOptions {
    let checkpoints = format!("file://{}/checkpoints", directory.display());
    ClusterOptions {
        job_managers,
        task_managers,
        slots,
        heartbeat_timeout_ms: Some(20_000),
        job_defaults: vec![("execution.checkpointing.dir".to_owned(), checkpoints)],
        environment: hosted::environment(),
        ..ClusterOptions::default()
    }
}

/// `weir job run JAR FLAGS -- ARGUMENTS`
pub fn run(cluster: &Cluster, jar: &Path, line: &str, flags: &[&str], arguments: &[&str]) -> Said {
    let mut command = cluster.command("run");
    command
        .envs(hosted::environment())
        .arg(jar)
        .args(["--flink", line]);
    for setting in RESTART_AT_ONCE {
        command.args(["--set", setting]);
    }
    hosted::finish(command.args(flags).arg("--").args(arguments))
}

/// Like [`run`], and returns the job's ID.
pub fn submit(
    cluster: &Cluster,
    jar: &Path,
    line: &str,
    flags: &[&str],
    arguments: &[&str],
) -> String {
    run(cluster, jar, line, flags, arguments)
        .fine()
        .trim()
        .to_owned()
}

/// Waits until the job has restarted at least this often, runs, and has completed a new checkpoint.
pub fn wait_for_recovery(cluster: &Cluster, job: &str, restarts: u64) -> Value {
    let mut last = Value::Null;
    let running = eventually("the job runs again", WAIT, || {
        last = cluster.status(job).ok()?;
        assert_ne!(last["state"], "FAILED", "{}", last["error"]);
        (last["state"] == "RUNNING" && last["restarts"].as_u64()? >= restarts).then_some(())
    });
    running.unwrap_or_else(|error| panic!("{error}: {last}"));
    let checkpoint = cluster.wait_for_checkpoint_after_now(job, WAIT);
    checkpoint.unwrap_or_else(|error| panic!("{error}: {:?}", cluster.status(job)));
    eventually("the job has a status", WAIT, || cluster.status(job).ok()).unwrap()
}

/// The state and the parent of a process.
fn stat(process: i32) -> Option<(char, u32)> {
    let text = std::fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
    let mut fields = text.rsplit_once(") ")?.1.split(' ');
    Some((fields.next()?.chars().next()?, fields.next()?.parse().ok()?))
}

pub fn is_alive(process: i32) -> bool {
    stat(process).is_some_and(|(state, _)| state != 'Z')
}

/// The process IDs of the workers that run, in the order of their task managers.
pub fn workers(cluster: &Cluster) -> Vec<i32> {
    let mut workers = Vec::new();
    for task_manager in cluster.task_managers.iter().flatten() {
        let log = task_manager.log_text();
        let started = log
            .lines()
            .filter(|line| line.contains("worker process started"));
        let ids =
            started.filter_map(|line| line.split_once("pid=")?.1.split(' ').next()?.parse().ok());
        let is_child = |id: &i32| stat(*id).is_some_and(|(_, parent)| parent == task_manager.id());
        workers.extend(ids.filter(is_child).filter(|id| is_alive(*id)));
    }
    workers
}

/// Signals one of [`workers`].
pub fn signal(worker: i32, signal: Signal) {
    kill(Pid::from_raw(worker), signal).unwrap();
}
