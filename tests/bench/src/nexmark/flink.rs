//! Nexmark runs on Apache Flink, through `tests/bench/flink/measure.py`.

use std::path::{Path, PathBuf};

use crate::flink_cluster::FlinkCluster;

use super::Engine;
use super::report::Measurement;
use super::script::Run;

/// A job manager that is started on first use. Each run gets a new task manager.
pub(crate) struct Flink {
    folder: PathBuf,
    cluster: Option<FlinkCluster>,
}

impl Flink {
    pub(crate) fn new(root: &Path) -> Self {
        Self {
            folder: root.join("tests/bench/flink"),
            cluster: None,
        }
    }

    pub(crate) fn measure(&mut self, engine: Engine, run: &Run) -> anyhow::Result<Measurement> {
        // After a failure the cluster is dropped, so the next run starts a new one.
        let mut cluster = match self.cluster.take() {
            Some(cluster) => cluster,
            None => FlinkCluster::spawn(&self.folder, "measure.py", None)?,
        };
        let request = serde_json::json!({
            "backend": if engine == Engine::FlinkHeap { "hashmap" } else { "rocksdb" },
            "parallelism": run.parallelism,
            "timeout_s": run.timeout.as_secs(),
            "warm_up": run.warm_up,
            "timed": run.timed,
        });
        let answer = cluster.call(&request.to_string())?;
        self.cluster = Some(cluster);
        Ok(serde_json::from_value(answer)?)
    }
}
