//! Weir's roles as processes of their own, and jobs for them.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::Context;

use crate::process::{Process, run};
use crate::s3::S3Server;

const CALL_TIMEOUT: Duration = Duration::from_secs(60);

/// Parses the option `--weir`.
pub fn binary(path: &str) -> Result<PathBuf, String> {
    std::fs::canonicalize(path).map_err(|error| format!("{error}; run `make build`"))
}

/// `weir cluster NAME` with settings as `KEY=VALUE`.
pub fn command(binary: &Path, name: &str, settings: &[String]) -> Command {
    let mut command = Command::new(binary);
    command.args(["cluster", name]);
    for setting in settings {
        command.args(["--conf", setting]);
    }
    command
}

/// The command of a task manager that registers with the job manager at `address`.
pub fn task_manager(binary: &Path, data_dir: &Path, address: &str, slots: u32) -> Command {
    let settings = [
        format!("taskmanager.jobmanagers=[\"{address}\"]"),
        format!("taskmanager.slots={slots}"),
        format!("taskmanager.data_dir={}", data_dir.display()),
    ];
    command(binary, "taskmanager", &settings)
}

/// Starts a job manager with its files and log in `folder`. Jobs restart 100 ms after a failure, and write a checkpoint
/// every 10 s to `s3` or else to `folder`.
pub fn job_manager(
    binary: &Path,
    folder: &Path,
    address: &str,
    s3: Option<&S3Server>,
) -> anyhow::Result<Process> {
    let checkpoints = match s3 {
        Some(_) => S3Server::CHECKPOINTS.to_owned(),
        None => format!("file://{}/checkpoints", folder.display()),
    };
    let defaults = [
        ("execution.checkpointing.interval", "10 s"),
        ("execution.checkpointing.dir", &checkpoints),
        ("restart-strategy.type", "fixed-delay"),
        ("restart-strategy.fixed-delay.attempts", "1000000"),
        ("restart-strategy.fixed-delay.delay", "100 ms"),
    ];
    let defaults = defaults.map(|(key, value)| format!("\"{key}\" = \"{value}\""));
    let settings = [
        format!("jobmanager.bind=\"{address}\""),
        format!(
            "jobmanager.data_dir={}",
            folder.join("jobmanager").display()
        ),
        format!("job_defaults={{{}}}", defaults.join(", ")),
    ];
    let mut command = command(binary, "jobmanager", &settings);
    if let Some(s3) = s3 {
        s3.connect(&mut command);
    }
    Process::start(&mut command, &folder.join("jobmanager.log"))
}

/// Starts the job of statements, of which the last is the INSERT; its id.
pub fn submit(
    binary: &Path,
    address: &str,
    folder: &Path,
    statements: &[String],
    parallelism: u32,
    s3: Option<&S3Server>,
) -> anyhow::Result<String> {
    let script = folder.join("script.sql");
    std::fs::write(&script, statements.join(";\n"))?;
    let mut command = Command::new(binary);
    command
        .args(["job", "run", "--jobmanager", address])
        .arg(&script)
        .args(["--parallelism", &parallelism.to_string()]);
    if let Some(s3) = s3 {
        s3.connect(&mut command);
    }
    let answer = run(&mut command, None, CALL_TIMEOUT).context("cannot start the job")?;
    let id = answer.split_whitespace().find(|word| word.len() == 32);
    Ok(id.context("no job id was printed")?.to_owned())
}
