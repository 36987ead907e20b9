//! Apache Flink, see [`crate::flink_cluster`].

use std::path::Path;

use crate::flink_cluster::FlinkCluster;
use crate::s3::S3Server;
use serde::Deserialize;
use serde_json::{Value, json};

use super::cluster::{Checkpoint, Cluster};
use super::job::Job;

#[derive(Debug, Deserialize)]
struct CompletedCheckpoint {
    id: u64,
    state_bytes: u64,
}

#[derive(Debug, Deserialize)]
struct Killed {
    killed_us: i64,
}

/// Beside those of `recovery.py`. Restarts follow as soon as in Weir.
fn settings(tuned: bool, rescales: bool, s3: Option<&S3Server>) -> Value {
    let mut settings = json!({
        "restart-strategy.type": "fixed-delay",
        "restart-strategy.fixed-delay.attempts": 1_000_000,
        "restart-strategy.fixed-delay.delay": "100 ms",
    });
    for (key, value) in s3.into_iter().flat_map(S3Server::flink_settings) {
        settings[key] = json!(value);
    }
    if tuned {
        settings["heartbeat.interval"] = json!(500);
        settings["heartbeat.timeout"] = json!(3000);
    }
    if rescales {
        // Only this scheduler rescales a job that runs; without these it would wait before it begins.
        settings["jobmanager.scheduler"] = json!("adaptive");
        settings["jobmanager.adaptive-scheduler.executing.cooldown-after-rescaling"] = json!("0 s");
        settings["jobmanager.adaptive-scheduler.executing.resource-stabilization-timeout"] =
            json!("0 s");
    }
    settings
}

/// Starts it, and the job; installs it before. `tuned`: with Weir's heartbeats.
pub(crate) fn start(
    folder: &Path,
    job: &Job,
    tuned: bool,
    s3: Option<&S3Server>,
) -> anyhow::Result<FlinkCluster> {
    let request = json!({
        "task_managers": job.shape.task_managers,
        "parallelism": job.shape.parallelism,
        "settings": settings(tuned, job.shape.windows, s3),
        "empty_disk": s3.is_some(),
        "statements": job.statements(),
    });
    FlinkCluster::start(folder, &request, s3)
}

impl Cluster for FlinkCluster {
    fn newest_checkpoint(&mut self) -> anyhow::Result<Option<Checkpoint>> {
        let answer = self.call("checkpoint")?;
        let newest: Option<CompletedCheckpoint> = serde_json::from_value(answer)?;
        Ok(newest.map(|newest| Checkpoint {
            id: newest.id,
            state_bytes: newest.state_bytes,
        }))
    }

    fn kill(&mut self, task_manager: usize) -> anyhow::Result<i64> {
        let killed: Killed = serde_json::from_value(self.call(&format!("kill {task_manager}"))?)?;
        Ok(killed.killed_us)
    }

    fn rescale(&mut self, parallelism: u32) -> anyhow::Result<()> {
        self.call(&format!("rescale {parallelism}"))?;
        Ok(())
    }
}
