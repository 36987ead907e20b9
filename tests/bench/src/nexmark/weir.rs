//! Weir: a job manager and a task manager as processes for one measurement, the same roles as Flink's.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::Context;
use serde_json::Value;

use crate::free_port;
use crate::log::{completed_checkpoints, number};
use crate::process::{Process, run};

use super::Options;
use super::report::Measurement;
use super::script::{Input, Run, Script};

const CALL_TIMEOUT: Duration = Duration::from_secs(60);

/// Runs statements on an embedded cluster at parallelism 1, and returns the result of a final query as CSV.
pub(crate) fn execute(options: &Options, statements: &[String]) -> anyhow::Result<String> {
    let mut command = Command::new(&options.weir);
    command
        .args(["sql", "--quiet", "--parallelism", "1", "--format", "csv"])
        .args(["--execute", &statements.join(";\n")]);
    run(&mut command, None, options.timeout())
}

/// Writes the events, in the order of their times, to a table with the options `sink`.
pub(crate) fn export(options: &Options, input: &Input, sink: &str) -> anyhow::Result<()> {
    let statements = Script::export(&options.root, input, sink)?;
    execute(options, &statements).context("cannot export the events")?;
    Ok(())
}

/// Runs the warm-up and the timed job on a new cluster.
pub(crate) fn measure(binary: &Path, run: &Run) -> anyhow::Result<Measurement> {
    let cluster = Cluster::start(binary, run.parallelism)?;
    if let Some(statements) = &run.warm_up {
        cluster.run(statements, run.timeout)?;
    }
    let before = (
        cluster.task_manager.usage().cpu_seconds()?,
        cluster.job_manager.usage().cpu_seconds()?,
    );
    let job = cluster.run(&run.timed, run.timeout)?;
    let after = (
        cluster.task_manager.usage().cpu_seconds()?,
        cluster.job_manager.usage().cpu_seconds()?,
    );
    let status = cluster.call("status", &[&job, "--format", "json"])?;
    let status: Value = serde_json::from_str(&status)?;
    let time = |key: &str| {
        status[key]
            .as_i64()
            .context("the job's status has no times")
    };
    let states = cluster.checkpoint_sizes(&job)?;
    Ok(Measurement {
        seconds: (time("ended_ms")? - time("submitted_ms")?) as f64 / 1000.0,
        cpu_s: after.0 - before.0,
        job_manager_cpu_s: after.1 - before.1,
        peak_rss_mb: cluster.task_manager.usage().peak_rss_mb()?,
        state_mb: states.iter().max().copied().unwrap_or(0) as f64 / f64::from(1 << 20),
        checkpoints: states.len(),
    })
}

/// The settings of `tests/bench/flink/flink.py` on Weir: checkpoints every 10 s to a local folder; RocksDB and incremental they are always.
struct Cluster {
    binary: PathBuf,
    address: String,
    parallelism: u32,
    // Processes are declared before the folder that they write to: fields are dropped in this order.
    task_manager: Process,
    job_manager: Process,
    folder: tempfile::TempDir,
}

impl Cluster {
    fn start(binary: &Path, parallelism: u32) -> anyhow::Result<Self> {
        let folder = tempfile::tempdir()?;
        let address = format!("127.0.0.1:{}", free_port()?);
        let role = |name: &str, settings: &[String]| {
            let mut command = Command::new(binary);
            command.args(["cluster", name]);
            let data = format!("{name}.data_dir={}", folder.path().join(name).display());
            for setting in std::iter::once(&data).chain(settings) {
                command.args(["--conf", setting]);
            }
            Process::start(&mut command, &folder.path().join(format!("{name}.log")))
        };
        let checkpoints = format!("file://{}/checkpoints", folder.path().display());
        let defaults = format!(
            "job_defaults={{\"execution.checkpointing.interval\" = \"10 s\", \"execution.checkpointing.dir\" = \"{checkpoints}\"}}"
        );
        let bind = format!("jobmanager.bind=\"{address}\"");
        let job_manager = role("jobmanager", &[bind, defaults])?;
        let task_manager = role(
            "taskmanager",
            &[
                format!("taskmanager.jobmanagers=[\"{address}\"]"),
                format!("taskmanager.slots={parallelism}"),
            ],
        )?;
        Ok(Self {
            binary: binary.to_owned(),
            address,
            parallelism,
            task_manager,
            job_manager,
            folder,
        })
    }

    fn command(&self, name: &str) -> Command {
        let mut command = Command::new(&self.binary);
        command.args(["job", name, "--jobmanager", &self.address]);
        command
    }

    fn call(&self, name: &str, arguments: &[&str]) -> anyhow::Result<String> {
        run(self.command(name).args(arguments), None, CALL_TIMEOUT)
    }

    /// Bytes of state of the job's checkpoints, by the job manager's log: a finished job has given them up.
    fn checkpoint_sizes(&self, job: &str) -> anyhow::Result<Vec<u64>> {
        let log = std::fs::read_to_string(self.folder.path().join("jobmanager.log"))?;
        Ok(checkpoint_sizes(&log, job))
    }

    /// Runs statements, the last of which starts a job, until that has finished; its id.
    fn run(&self, statements: &[String], timeout: Duration) -> anyhow::Result<String> {
        let script = self.folder.path().join("script.sql");
        std::fs::write(&script, statements.join(";\n"))?;
        let mut command = self.command("run");
        let parallelism = self.parallelism.to_string();
        command
            .arg(&script)
            .args(["--wait", "--parallelism", &parallelism]);
        let jobs = run(&mut command, None, timeout)?;
        Ok(jobs.trim().to_owned())
    }
}

fn checkpoint_sizes(log: &str, job: &str) -> Vec<u64> {
    completed_checkpoints(log)
        .filter(|line| line.contains(job))
        .filter_map(|line| number(line, "state_bytes"))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_those_of_the_jobs_checkpoints() {
        let log = "INFO x: checkpoint is complete job=a attempt=1 checkpoint=1 path=p duration_ms=3 state_bytes=70 uploaded_bytes=9\n\
                   INFO x: checkpoint is complete job=b attempt=1 checkpoint=1 path=p duration_ms=3 state_bytes=80 uploaded_bytes=9\n\
                   INFO x: a job has ended job=a state_bytes=1";
        assert_eq!(checkpoint_sizes(log, "job=a"), [70]);
    }
}
