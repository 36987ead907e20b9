//! Starts a pipeline on an engine.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use crate::flink_cluster::FlinkCluster;
use crate::process::{Process, Usage, run};
use crate::s3::S3Server;
use crate::{free_port, roles};
use anyhow::Context;
use clap::ValueEnum;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::pipeline::{Pipeline, Topics};
use super::{Options, PARALLELISM};

const PROGRAM_TIMEOUT: Duration = Duration::from_secs(300);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Engine {
    Weir,
    /// With RocksDB.
    Flink,
    /// With the fetch settings that Weir chooses.
    FlinkHeld,
    /// With one task manager per subtask.
    WeirDistributed,
    /// With the query as a Table API program, on the native engine.
    WeirTableApi,
    /// Only reads the records.
    Consumer,
    /// Only copies the records.
    Copier,
}

/// Dropping it stops all processes.
#[derive(Default)]
pub struct Running {
    /// The processes that handle records.
    pub workers: Vec<Usage>,
    processes: Vec<Process>,
    flink: Option<FlinkCluster>,
}

impl Running {
    fn add_worker(&mut self, command: &mut Command, directory: &Path) -> anyhow::Result<()> {
        let process = Process::start(command, &directory.join("worker.log"))?;
        self.workers.push(process.usage());
        self.processes.push(process);
        Ok(())
    }

    /// What the engine says about a run that has failed.
    pub fn diagnosis(&mut self, directory: &Path) -> String {
        match &mut self.flink {
            Some(flink) => format!("{:?}", flink.call("progress")),
            None => std::fs::read_to_string(directory.join("worker.log")).unwrap_or_default(),
        }
    }
}

impl Engine {
    pub fn is_weir(self) -> bool {
        matches!(
            self,
            Self::Weir | Self::WeirDistributed | Self::WeirTableApi
        )
    }

    pub fn runs(self, pipeline: Pipeline) -> bool {
        match self {
            Self::Weir => true,
            Self::Flink => pipeline != Pipeline::Kinesis,
            Self::FlinkHeld => pipeline.hold_ms() > 0,
            Self::WeirDistributed => pipeline == Pipeline::Group,
            Self::WeirTableApi => pipeline == Pipeline::Window,
            Self::Consumer | Self::Copier => pipeline == Pipeline::Filter,
        }
    }

    pub fn start(
        self,
        options: &Options,
        topics: &Topics,
        statements: &[String],
        directory: &Path,
        s3: Option<&S3Server>,
    ) -> anyhow::Result<Running> {
        let mut running = Running::default();
        match self {
            Self::Weir | Self::WeirDistributed | Self::WeirTableApi => {
                let (binary, address) = (&options.weir, format!("127.0.0.1:{}", free_port()?));
                running
                    .processes
                    .push(roles::job_manager(binary, directory, &address, s3)?);
                let slots = if self == Self::WeirDistributed {
                    1
                } else {
                    PARALLELISM
                };
                for index in 0..PARALLELISM / slots {
                    let data = directory.join(format!("taskmanager-{index}"));
                    let mut command = roles::task_manager(binary, &data, &address, slots);
                    if let Some(s3) = s3 {
                        s3.connect(&mut command);
                    }
                    running.add_worker(&mut command, directory)?;
                }
                if self == Self::WeirTableApi {
                    submit_program(options, &address, statements)?;
                } else {
                    roles::submit(binary, &address, directory, statements, PARALLELISM, s3)?;
                }
            }
            Self::Flink | Self::FlinkHeld => {
                let request = json!({
                    "task_managers": 1,
                    "parallelism": PARALLELISM,
                    "settings": {
                        "taskmanager.memory.process.size": "6g",
                        "taskmanager.numberOfTaskSlots": PARALLELISM,
                        "table.optimizer.distinct-agg.split.enabled": "false",
                        "table.exec.sink.require-on-conflict": "false",
                    },
                    "statements": statements,
                });
                let flink =
                    FlinkCluster::start(&options.root.join("tests/bench/flink"), &request, None)?;
                let progress = running.flink.insert(flink).call("progress")?;
                let pid = progress["pid"]
                    .as_u64()
                    .context("Flink reports no process ID")?;
                running.workers.push(Usage {
                    pid: pid.try_into()?,
                });
            }
            Self::Consumer | Self::Copier => {
                let name = if self == Self::Copier {
                    "copier"
                } else {
                    "consumer"
                };
                let mut command = Command::new(std::env::current_exe()?);
                command
                    .arg("pipelines")
                    .args(["--floor", &topics.name, "--engines", name, "--weir"])
                    .arg(&options.weir);
                running.add_worker(&mut command, directory)?;
            }
        }
        Ok(running)
    }
}

/// The program takes the place of the INSERT.
fn submit_program(options: &Options, address: &str, statements: &[String]) -> anyhow::Result<()> {
    let mut command = Command::new(&options.weir);
    command
        .args(["job", "run", "--jobmanager", address, "--flink", "2.3"])
        .args(["--parallelism", &PARALLELISM.to_string()])
        .args(["--set", "table.exec.planner=weir"])
        .arg(options.jar("window.jar")?)
        .arg("--")
        .args(statements.iter().filter(|text| text.starts_with("CREATE")));
    run(&mut command, None, PROGRAM_TIMEOUT).context("cannot start the program")?;
    Ok(())
}
