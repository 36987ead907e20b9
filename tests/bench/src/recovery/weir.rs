//! Weir: a job manager and task managers as processes, with a folder and an address each that outlive a kill.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::free_port;
use crate::log::{completed_checkpoints, number};
use crate::process::{Process, run};
use crate::roles;
use crate::s3::S3Server;
use anyhow::Context;

use super::cluster::{Checkpoint, Cluster, now_us};
use super::job::Job;

const CALL_TIMEOUT: Duration = Duration::from_secs(60);

/// See the file's head. Heartbeats and local copies are as by default.
pub(crate) struct WeirCluster<'a> {
    binary: PathBuf,
    job_manager_address: String,
    s3: Option<&'a S3Server>,
    // Processes are declared before the folder that they write to: fields are dropped in this order.
    task_managers: Vec<Process>,
    ports: Vec<u16>,
    _job_manager: Process,
    job_id: String,
    folder: tempfile::TempDir,
}

impl<'a> WeirCluster<'a> {
    /// Starts it, and the job.
    pub(crate) fn start(
        binary: &Path,
        job: &Job,
        s3: Option<&'a S3Server>,
    ) -> anyhow::Result<Self> {
        let mut folder = tempfile::Builder::new().prefix("weir-").tempdir()?;
        folder.disable_cleanup(std::env::var_os("KEEP_LOGS").is_some());
        let job_manager_address = format!("127.0.0.1:{}", free_port()?);
        let job_manager = roles::job_manager(binary, folder.path(), &job_manager_address, s3)?;
        let mut cluster = Self {
            binary: binary.to_owned(),
            job_manager_address,
            s3,
            task_managers: Vec::new(),
            ports: Vec::new(),
            _job_manager: job_manager,
            job_id: String::new(),
            folder,
        };
        for index in 0..job.shape.task_managers as usize {
            cluster.ports.push(free_port()?);
            let process = cluster.task_manager(index)?;
            cluster.task_managers.push(process);
        }
        cluster.job_id = roles::submit(
            binary,
            &cluster.job_manager_address,
            cluster.folder.path(),
            &job.statements(),
            job.shape.parallelism,
            s3,
        )?;
        Ok(cluster)
    }

    fn data_dir(&self, index: usize) -> PathBuf {
        self.folder.path().join(format!("tm-{index}"))
    }

    fn task_manager(&self, index: usize) -> anyhow::Result<Process> {
        let port = self.ports.get(index).context("no such task manager")?;
        let mut command = roles::task_manager(
            &self.binary,
            &self.data_dir(index),
            &self.job_manager_address,
            1,
        );
        command.args(["--conf", &format!("taskmanager.bind=\"127.0.0.1:{port}\"")]);
        if let Some(s3) = self.s3 {
            s3.connect(&mut command);
        }
        let log = self.folder.path().join(format!("tm-{index}.log"));
        Process::start(&mut command, &log)
    }
}

impl Cluster for WeirCluster<'_> {
    fn newest_checkpoint(&mut self) -> anyhow::Result<Option<Checkpoint>> {
        let log = std::fs::read_to_string(self.folder.path().join("jobmanager.log"))?;
        Ok(newest_checkpoint(&log))
    }

    fn kill(&mut self, task_manager: usize) -> anyhow::Result<i64> {
        let process = self.task_managers.get_mut(task_manager);
        let process = process.context("no such task manager")?;
        let killed_us = now_us();
        process.kill()?;
        // Renaming is instant. The files are deleted on return, when the replacement is already starting.
        let lost = tempfile::tempdir_in(self.folder.path())?;
        if self.s3.is_some() {
            std::fs::rename(self.data_dir(task_manager), lost.path().join("data"))?;
        }
        let process = self.task_manager(task_manager)?;
        self.task_managers[task_manager] = process;
        Ok(killed_us)
    }

    fn rescale(&mut self, parallelism: u32) -> anyhow::Result<()> {
        let mut command = Command::new(&self.binary);
        command
            .args(["job", "rescale", "--jobmanager", &self.job_manager_address])
            .arg(&self.job_id)
            .args(["--parallelism", &parallelism.to_string()]);
        run(&mut command, None, CALL_TIMEOUT).context("cannot rescale the job")?;
        Ok(())
    }
}

/// By the job manager's log.
fn newest_checkpoint(log: &str) -> Option<Checkpoint> {
    let line = completed_checkpoints(log).next_back()?;
    Some(Checkpoint {
        id: number(line, "checkpoint")?,
        state_bytes: number(line, "state_bytes")?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_checkpoint_is_the_last_in_the_log() {
        let log = "INFO x: checkpoint is complete job=a attempt=1 checkpoint=1 path=p duration_ms=3 state_bytes=70 uploaded_bytes=9\n\
                   INFO x: checkpoint is complete job=a attempt=2 checkpoint=5 path=p duration_ms=3 state_bytes=80 uploaded_bytes=9\n\
                   WARN x: job is restarting";
        let newest = newest_checkpoint(log).unwrap();
        assert_eq!((newest.id, newest.state_bytes), (5, 80));
        assert_eq!(newest_checkpoint("INFO x: nothing"), None);
    }
}
