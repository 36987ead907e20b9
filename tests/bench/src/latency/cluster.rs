//! The job, on a job manager and one task manager of either engine.

use anyhow::Context;
use serde_json::json;
use weir_bench::broker::BROKER;
use weir_bench::flink_cluster::FlinkCluster;
use weir_bench::log::completed_checkpoints;
use weir_bench::process::Process;
use weir_bench::{free_port, roles};

use crate::{Engine, Options, PARALLELISM, Topics};

/// Dropping it stops all processes.
pub(crate) enum Cluster {
    Weir {
        // Declared first, so that they are stopped before their directory is removed.
        _processes: [Process; 2],
        directory: tempfile::TempDir,
    },
    Flink(FlinkCluster),
}

impl Cluster {
    /// How many checkpoints have completed.
    pub(crate) fn checkpoints(&mut self) -> anyhow::Result<u64> {
        match self {
            Self::Weir { directory, .. } => {
                let log = std::fs::read_to_string(directory.path().join("jobmanager.log"))?;
                Ok(completed_checkpoints(&log).count() as u64)
            }
            Self::Flink(cluster) => cluster.call("progress")?["checkpoints"]["completed"]
                .as_u64()
                .context("Flink reports no checkpoints"),
        }
    }
}

pub(crate) fn start(options: &Options, engine: Engine, topics: &Topics) -> anyhow::Result<Cluster> {
    let statements = statements(topics);
    match engine {
        Engine::Weir => start_weir(options, &statements),
        Engine::Flink => {
            // The buffer timeout keeps its default, and recovery.py turns mini-batching off.
            let request = json!({
                "task_managers": 1,
                "parallelism": PARALLELISM,
                "settings": {
                    "taskmanager.memory.process.size": "6g",
                    "taskmanager.numberOfTaskSlots": PARALLELISM,
                },
                "statements": statements,
            });
            FlinkCluster::start(&options.root.join("tests/bench/flink"), &request, None)
                .map(Cluster::Flink)
        }
    }
}

fn start_weir(options: &Options, statements: &[String]) -> anyhow::Result<Cluster> {
    let directory = tempfile::Builder::new().prefix("weir-").tempdir()?;
    let (binary, path) = (&options.weir, directory.path());
    let address = format!("127.0.0.1:{}", free_port()?);
    let job_manager = roles::job_manager(binary, path, &address, None)?;
    let mut command = roles::task_manager(binary, &path.join("taskmanager"), &address, PARALLELISM);
    let task_manager = Process::start(&mut command, &path.join("taskmanager.log"))?;
    roles::submit(binary, &address, path, statements, PARALLELISM, None)?;
    Ok(Cluster::Weir {
        _processes: [task_manager, job_manager],
        directory,
    })
}

/// The sink is at-least-once: an exactly-once sink would measure the checkpoint interval.
fn statements(topics: &Topics) -> Vec<String> {
    let broker = format!("'properties.bootstrap.servers' = '{BROKER}'");
    vec![
        format!(
            "CREATE TABLE events (k BIGINT, amount BIGINT) WITH ('connector' = 'kafka', {broker}, 'topic' = '{}', \
             'scan.startup.mode' = 'earliest-offset', 'format' = 'json')",
            topics.events
        ),
        format!(
            "CREATE TABLE results (k BIGINT, n BIGINT, total BIGINT, PRIMARY KEY (k) NOT ENFORCED) WITH (\
             'connector' = 'upsert-kafka', {broker}, 'topic' = '{}', 'key.format' = 'json', 'value.format' = 'json', \
             'sink.delivery-guarantee' = 'at-least-once', 'properties.linger.ms' = '5')",
            topics.results
        ),
        "INSERT INTO results SELECT k, COUNT(*), SUM(amount) FROM events GROUP BY k".to_owned(),
    ]
}
