//! Apache Flink, see [`crate::flink_cluster`], with what its documentation advises for state that is larger than memory.

use std::path::Path;

use crate::cgroup::MemoryGroup;
use crate::flink_cluster::FlinkCluster;
use serde_json::{Value, json};

use super::cluster::{Cluster, Progress};
use super::job::Job;
use super::{Engine, PARALLELISM};

/// MB of a task manager that are Java's: as few as this job allows, for RocksDB to have the rest.
const JAVA: [(&str, u64); 6] = [
    ("framework.heap.size", 96),
    ("framework.off-heap.size", 64),
    ("task.heap.size", 64),
    ("network", 32),
    ("jvm-metaspace.size", 128),
    ("jvm-overhead", 64),
];
/// For RocksDB at least.
const LEAST_MANAGED: u64 = 32;

fn settings(memory_mb: u64) -> anyhow::Result<Value> {
    // The kernel counts the page cache, too, and RocksDB takes a little more than it is told.
    let process = memory_mb * 9 / 10;
    let java: u64 = JAVA.iter().map(|(_, size)| size).sum();
    anyhow::ensure!(
        process >= java + LEAST_MANAGED,
        "Flink needs a limit of {} MB at least",
        (java + LEAST_MANAGED) * 10 / 9 + 1
    );
    let mut settings = json!({
        "taskmanager.memory.process.size": format!("{process}m"),
        "taskmanager.memory.managed.size": format!("{}m", process - java),
        "taskmanager.numberOfTaskSlots": PARALLELISM,
        "state.backend.rocksdb.predefined-options": "FLASH_SSD_OPTIMIZED",
        "state.backend.rocksdb.use-bloom-filter": "true",
        "state.backend.rocksdb.memory.partitioned-index-filters": "true",
        "execution.checkpointing.local-backup.enabled": "false",
        "execution.state-recovery.from-local": "false",
        // Rows are counted from outside by these.
        "metrics.fetcher.update-interval": 1000,
        "restart-strategy.type": "none",
    });
    for (name, size) in JAVA {
        let key = format!("taskmanager.memory.{name}");
        let size = json!(format!("{size}m"));
        if name.ends_with("size") {
            settings[key] = size;
        } else {
            settings[format!("{key}.min")] = size.clone();
            settings[format!("{key}.max")] = size;
        }
    }
    Ok(settings)
}

/// Starts it, and the job; installs it before.
pub(crate) fn start(
    folder: &Path,
    job: Job,
    group: &MemoryGroup,
    memory_mb: u64,
) -> anyhow::Result<FlinkCluster> {
    let request = json!({
        "task_managers": 1,
        "parallelism": PARALLELISM,
        "settings": settings(memory_mb)?,
        "prefix": group.prefix(),
        "statements": job.statements(Engine::Flink),
    });
    FlinkCluster::start(folder, &request, None)
}

impl Cluster for FlinkCluster {
    fn progress(&mut self) -> anyhow::Result<Progress> {
        Ok(serde_json::from_value(self.call("progress")?)?)
    }
}
