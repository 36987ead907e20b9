//! The messages on a worker's standard input, which is a socket. Both ends are the same binary.
//!
//! The task manager writes one line with a [`WorkerSpec`]. The worker then writes [`Report`]s, each
//! after its length. It exits when the task manager's end is closed.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;

use prost::Message as _;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncReadExt};
use weir_common::config::Config;
use weir_common::limits::CONTROL_MESSAGE_BYTES;
use weir_proto::v1;

use super::access::TableAccess;

/// Everything that a worker process is told.
#[derive(Serialize, Deserialize)]
pub struct WorkerSpec {
    /// Has no cluster credentials. `taskmanager.data_dir` is the worker's own directory.
    pub config: Config,
    /// Heap size and other options that the task manager has chosen.
    pub jvm_options: Vec<String>,
    pub assignment: Assignment,
}

/// What a worker process is started for.
#[derive(Serialize, Deserialize)]
pub enum Assignment {
    Job(JobAssignment),
    Plan(PlanAssignment),
    Inspect(InspectAssignment),
    Test(TestAssignment),
}

/// Run the subtasks of one job.
#[derive(Serialize, Deserialize)]
pub struct JobAssignment {
    pub(crate) job_id: String,
    pub(crate) task_manager_id: String,
    pub(crate) task_manager_address: String,
    pub(crate) relay: String,
    pub(crate) token: String,
    pub(crate) state_cache_bytes: u64,
    pub(crate) access: Option<TableAccess>,
}

/// Call a program's `main()` and write its job graph.
#[derive(Serialize, Deserialize)]
pub struct PlanAssignment {
    /// A file with an encoded `Program`.
    pub program: PathBuf,
    /// The SHA-256 hash and the path of each artifact.
    pub artifacts: Vec<(String, PathBuf)>,
    /// The directory for the result.
    pub output: PathBuf,
}

/// Import a script's Python functions and write their `PythonBundle`.
#[derive(Serialize, Deserialize)]
pub struct InspectAssignment {
    /// A file with an encoded `PythonSources`.
    pub sources: PathBuf,
    /// The local copy of each URL.
    pub downloads: BTreeMap<String, PathBuf>,
    /// The one that will run the functions.
    pub interpreter: PathBuf,
    /// The directory for the result.
    pub output: PathBuf,
}

/// Run test cases and write their `TestScriptResponse`.
#[derive(Serialize, Deserialize)]
pub struct TestAssignment {
    /// A file with encoded `PlannedTests`.
    pub tests: PathBuf,
    /// The directory for the result.
    pub output: PathBuf,
}

/// A worker's heartbeat.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Report {
    /// `HOST:PORT` of the worker's gRPC server.
    #[prost(string, tag = "1")]
    pub address: String,
    #[prost(message, repeated, tag = "2")]
    pub running: Vec<v1::RunningAttempt>,
    /// In Prometheus' text format. Absent if it was not rendered anew.
    #[prost(string, optional, tag = "3")]
    pub metrics: Option<String>,
}

impl Report {
    pub fn to_frame(&self) -> Vec<u8> {
        let length = u32::try_from(self.encoded_len()).unwrap_or(u32::MAX);
        [&length.to_be_bytes()[..], &self.encode_to_vec()].concat()
    }

    pub async fn read(source: &mut (impl AsyncRead + Unpin)) -> io::Result<Self> {
        let length = source.read_u32().await? as usize;
        if length > CONTROL_MESSAGE_BYTES {
            return Err(io::Error::other(format!("a report of {length} bytes")));
        }
        let mut bytes = vec![0; length];
        source.read_exact(&mut bytes).await?;
        Self::decode(&bytes[..]).map_err(io::Error::other)
    }
}
