//! Weir: a job manager, and a task manager with a memory limit.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::cgroup::MemoryGroup;
use crate::free_port;
use crate::log::{completed_checkpoints, number};
use crate::process::{Process, run};
use crate::roles;
use serde_json::Value;

use super::cluster::{Checkpoints, Cluster, Progress};
use super::job::Job;
use super::{Engine, PARALLELISM};

const CALL_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) struct WeirCluster {
    binary: PathBuf,
    address: String,
    job: String,
    // Processes are declared before the folder that they write to: fields are dropped in this order.
    task_manager: Process,
    _job_manager: Process,
    folder: tempfile::TempDir,
}

impl WeirCluster {
    /// Starts it, and the job. `data_mb` of the limit are for data; the rest is the program's and the page cache's.
    pub(crate) fn start(
        binary: &Path,
        job: Job,
        group: &MemoryGroup,
        data_mb: u64,
    ) -> anyhow::Result<Self> {
        let mut folder = tempfile::Builder::new().prefix("weir-").tempdir()?;
        folder.disable_cleanup(std::env::var_os("KEEP_LOGS").is_some());
        let address = format!("127.0.0.1:{}", free_port()?);
        let job_manager = roles::job_manager(binary, folder.path(), &address, None)?;
        let data = folder.path().join("taskmanager");
        let mut command = roles::task_manager(binary, &data, &address, PARALLELISM);
        command.args([
            "--conf",
            &format!("taskmanager.memory_bytes={}", data_mb << 20),
        ]);
        let log = folder.path().join("taskmanager.log");
        let task_manager = Process::start(&mut group.inside(&command), &log)?;
        let statements = job.statements(Engine::Weir);
        Ok(Self {
            job: roles::submit(
                binary,
                &address,
                folder.path(),
                &statements,
                PARALLELISM,
                None,
            )?,
            binary: binary.to_owned(),
            address,
            task_manager,
            _job_manager: job_manager,
            folder,
        })
    }

    fn status(&self) -> anyhow::Result<Value> {
        let mut command = Command::new(&self.binary);
        command
            .args(["job", "status", "--jobmanager", &self.address, &self.job])
            .args(["--format", "json"]);
        Ok(serde_json::from_str(&run(
            &mut command,
            None,
            CALL_TIMEOUT,
        )?)?)
    }
}

impl Cluster for WeirCluster {
    fn progress(&mut self) -> anyhow::Result<Progress> {
        let status = self.status()?;
        let restarts = status["restarts"].as_u64().unwrap_or(0);
        anyhow::ensure!(restarts == 0, "the job has failed: {}", status["error"]);
        let log = std::fs::read_to_string(self.folder.path().join("jobmanager.log"))?;
        let newest = completed_checkpoints(&log).next_back().unwrap_or_default();
        Ok(Progress {
            // There are none before its subtasks run.
            rows: rows(&status).unwrap_or(0),
            cpu_s: self.task_manager.usage().cpu_seconds()?,
            peak_rss_mb: self.task_manager.usage().peak_rss_mb()?,
            checkpoints: Checkpoints {
                completed: completed_checkpoints(&log).count() as u64,
                failed: status["failed_checkpoints"].as_u64().unwrap_or(0),
                duration_ms: number(newest, "duration_ms").unwrap_or(0),
                state_bytes: number(newest, "state_bytes").unwrap_or(0),
            },
        })
    }
}

/// The input of the stateful operator: the source is ahead by what is in the channels.
fn rows(status: &Value) -> Option<u64> {
    let mut vertices = std::collections::BTreeMap::new();
    for subtask in status["subtasks"].as_array()? {
        *vertices.entry(subtask["vertex"].as_str()?).or_insert(0) +=
            subtask["records_in"].as_u64()?;
    }
    vertices.into_values().min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_are_those_of_the_vertex_that_is_behind() {
        let subtask =
            |vertex: &str, rows: u64| serde_json::json!({ "vertex": vertex, "records_in": rows });
        let subtasks = [
            subtask("a", 10),
            subtask("b", 7),
            subtask("a", 9),
            subtask("b", 8),
        ];
        let status = serde_json::json!({ "subtasks": subtasks });
        assert_eq!(rows(&status), Some(15));
        assert_eq!(rows(&serde_json::json!({ "subtasks": [] })), None);
    }
}
