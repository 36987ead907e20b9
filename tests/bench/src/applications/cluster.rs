//! Three job managers and enough task managers, as processes with default settings.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::process::{Process, run};
use crate::s3::S3Server;
use crate::{free_port, roles};
use anyhow::Context;
use serde_json::Value;

const JOB_MANAGERS: usize = 3;
const SLOTS: usize = 8;
const CALL_TIMEOUT: Duration = Duration::from_secs(120);

pub struct Cluster<'a> {
    binary: &'a Path,
    s3: &'a S3Server,
    addresses: Vec<String>,
    // Fields are dropped in this order, so the processes end before their directory is deleted.
    pub task_managers: Vec<Process>,
    pub job_managers: Vec<Process>,
    directory: tempfile::TempDir,
}

impl<'a> Cluster<'a> {
    /// One task manager is spare.
    pub fn start(binary: &'a Path, s3: &'a S3Server, slots: usize) -> anyhow::Result<Self> {
        let addresses = (0..JOB_MANAGERS).map(|_| Ok(format!("127.0.0.1:{}", free_port()?)));
        let mut cluster = Self {
            binary,
            s3,
            addresses: addresses.collect::<anyhow::Result<_>>()?,
            task_managers: Vec::new(),
            job_managers: Vec::new(),
            directory: tempfile::TempDir::with_prefix("weir-applications-")?,
        };
        let peers = serde_json::to_string(&cluster.addresses)?;
        for index in 0..JOB_MANAGERS {
            let settings = vec![
                format!("jobmanager.id={}", index + 1),
                format!("jobmanager.bind=\"{}\"", cluster.addresses[index]),
                format!("jobmanager.peers={peers}"),
                format!("applications.storage={}", s3.prefix("applications").0),
            ];
            let process = cluster.start_role("jobmanager", index, settings)?;
            cluster.job_managers.push(process);
        }
        for index in 0..=slots.div_ceil(SLOTS) {
            let settings = vec![
                format!("taskmanager.jobmanagers={peers}"),
                format!("taskmanager.slots={SLOTS}"),
            ];
            let process = cluster.start_role("taskmanager", index, settings)?;
            cluster.task_managers.push(process);
        }
        Ok(cluster)
    }

    fn start_role(
        &self,
        role: &str,
        index: usize,
        mut settings: Vec<String>,
    ) -> anyhow::Result<Process> {
        let data = self.directory.path().join(format!("{role}-{index}"));
        settings.push(format!("{role}.data_dir={}", data.display()));
        let mut command = roles::command(self.binary, role, &settings);
        self.s3.connect(&mut command);
        Process::start(&mut command, &data.with_extension("log"))
    }

    fn call(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let mut command = Command::new(self.binary);
        command.args(arguments).current_dir(self.directory.path());
        command.args([
            "--format",
            "json",
            "--jobmanager",
            &self.addresses.join(","),
        ]);
        self.s3.connect(&mut command);
        run(&mut command, None, CALL_TIMEOUT).with_context(|| format!("weir {arguments:?} failed"))
    }

    pub fn deploy(&self, name: &str, script: &str, interval: &str) -> anyhow::Result<()> {
        let file = format!("name: {name}\ncode: app.sql\ncheckpoints: {{interval: {interval}}}\n");
        std::fs::write(self.directory.path().join("app.sql"), script)?;
        std::fs::write(self.directory.path().join("app.yaml"), file)?;
        self.call(&["app", "deploy", "app.yaml"]).map(drop)
    }

    pub fn list(&self, expected: usize) -> anyhow::Result<()> {
        let listed = self.call(&["app", "list"])?.lines().count();
        anyhow::ensure!(
            listed == expected,
            "{listed} of {expected} applications are listed"
        );
        Ok(())
    }

    pub fn kill_leader(&mut self) -> anyhow::Result<()> {
        let members = self.call(&["cluster", "jobmanager", "list"])?;
        let members: Vec<Value> = members
            .lines()
            .map(serde_json::from_str)
            .collect::<Result<_, _>>()?;
        let leader = members.iter().find(|member| member["role"] == "leader");
        let leader = leader.context("no job manager is listed as the leader")?;
        let index = self
            .addresses
            .iter()
            .position(|address| leader["address"] == **address);
        self.job_managers[index.context("the leader has an unknown address")?].kill()
    }

    /// Kills the one that has started the most jobs.
    pub fn kill_task_manager(&mut self) -> anyhow::Result<()> {
        let log_bytes = |index: &usize| {
            let log = self
                .directory
                .path()
                .join(format!("taskmanager-{index}.log"));
            log.metadata().map_or(0, |metadata| metadata.len())
        };
        let busiest = (0..self.task_managers.len()).max_by_key(log_bytes);
        self.task_managers[busiest.context("there is no task manager")?].kill()
    }

    /// In the logs of the job managers.
    pub fn count_log_lines(&self, text: &str) -> anyhow::Result<usize> {
        let count = |index| {
            let log = self
                .directory
                .path()
                .join(format!("jobmanager-{index}.log"));
            Ok(std::fs::read_to_string(log)?.matches(text).count())
        };
        (0..JOB_MANAGERS).map(count).sum()
    }

    pub fn keep_logs(&mut self) -> PathBuf {
        self.directory.disable_cleanup(true);
        self.directory.path().to_owned()
    }
}
