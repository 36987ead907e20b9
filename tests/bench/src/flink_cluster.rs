//! Apache Flink, controlled through a script in `tests/bench/flink` that answers each line of its input with a line of JSON.

use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::time::Duration;

use anyhow::Context;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use crate::process::run;
use crate::s3::S3Server;

const SETUP_TIMEOUT: Duration = Duration::from_secs(900);

/// Runs `setup.sh` in `folder`, and returns the directory of the installation.
pub fn install(folder: &Path, s3: Option<&S3Server>) -> anyhow::Result<PathBuf> {
    let mut setup = Command::new(folder.join("setup.sh"));
    setup.args(s3.map(|_| "s3"));
    let home = run(&mut setup, None, SETUP_TIMEOUT).context("cannot install Flink")?;
    Ok(home.trim().into())
}

/// Dropping it stops the cluster.
pub struct FlinkCluster {
    process: Child,
    commands: ChildStdin,
    answers: BufReader<ChildStdout>,
}

impl FlinkCluster {
    /// Starts a cluster with the job that `request` describes; see `recovery.py` in `folder`.
    pub fn start(folder: &Path, request: &Value, s3: Option<&S3Server>) -> anyhow::Result<Self> {
        let mut cluster = Self::spawn(folder, "recovery.py", s3)?;
        cluster.call(&request.to_string())?;
        Ok(cluster)
    }

    /// Installs Flink if necessary, and starts a script in `folder`.
    pub fn spawn(folder: &Path, script: &str, s3: Option<&S3Server>) -> anyhow::Result<Self> {
        let home = install(folder, s3)?;
        let mut command = Command::new("python3");
        command.arg(folder.join(script)).arg(&home);
        if let Some(s3) = s3 {
            s3.connect(command.env("FLINK_PLUGINS_DIR", home.join("s3-plugins")));
        }
        let mut process = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .with_context(|| format!("cannot start {script}"))?;
        let commands = process.stdin.take().context("no standard input")?;
        let answers = process.stdout.take().context("no standard output")?;
        Ok(Self {
            process,
            commands,
            answers: BufReader::new(answers),
        })
    }

    /// Sends a command and waits for the answer. The scripts bound their own waits.
    pub fn call(&mut self, line: &str) -> anyhow::Result<Value> {
        const ENDED: &str = "Flink's control script has ended; its error is above";
        writeln!(self.commands, "{line}").context(ENDED)?;
        let mut answer = String::new();
        self.answers.read_line(&mut answer)?;
        let answer: Value = serde_json::from_str(&answer).context(ENDED)?;
        if let Some(error) = answer["error"].as_str() {
            anyhow::bail!("Flink: {error}");
        }
        Ok(answer)
    }
}

impl Drop for FlinkCluster {
    fn drop(&mut self) {
        // The script stops the cluster and removes its files. Both calls fail only if it has already ended.
        if let Ok(pid) = i32::try_from(self.process.id()) {
            kill(Pid::from_raw(pid), Signal::SIGTERM).ok();
        }
        self.process.wait().ok();
    }
}
