//! The JSON messages between a task manager and `weir.host.runtime.HostedRuntime`.
//!
//! There are three kinds of endpoint: one for the process, one for each attempt, and one for each
//! subtask. Java reads each on a thread of its own, until `next()` returns null. A message's `type`
//! is the name of its variant in snake case, and the variant's fields are beside it. Absent values
//! are null. Unless a message says otherwise, it has no payloads and its reply is `{}`.
//!
//! These types are the schema: a test generates `Messages.java` from them. Both sides are built from
//! the same source tree and nothing here is stored, so the messages have no version.

#[cfg(test)]
mod java;

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use weir_common::config::Secret;
use weir_dataflow::{Barrier, SnapshotTarget};

/// The class whose `run(long)` reads the process endpoint.
pub const RUNTIME_CLASS: &str = "weir.host.runtime.HostedRuntime";

/// From Rust, on the process endpoint.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum ToRuntime {
    /// Starts an attempt. Java reports errors on the attempt's endpoint.
    Open(Box<OpenAttempt>),
}

/// The part of an attempt that runs in this JVM. Keyed state is already restored.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct OpenAttempt {
    /// Handle of the attempt's `Endpoint`.
    pub endpoint: i64,
    /// 32 hexadecimal digits.
    pub job_id: String,
    pub job_name: String,
    /// Weir's attempt number, which starts at 1.
    pub attempt: u64,
    /// `HostedJob.plan`.
    pub plan: Option<PathBuf>,
    /// In place of `plan` in a mixed job: a JSON array of its `Jar`s, with their secrets.
    #[cfg_attr(test, schemars(with = "Option<String>"))]
    pub jar_tables: Option<Secret>,
    /// The user class path, in order.
    pub jars: Vec<PathBuf>,
    /// `HostedJob.files`, in order.
    pub files: Vec<LocalFile>,
    pub properties_json: String,
    /// Set if the job has PyFlink operators.
    pub python_executable: Option<PathBuf>,
    /// Whether the job can take checkpoints. Sinks that wait for one never commit otherwise.
    pub checkpointing: bool,
    /// 0 unless it takes them by itself.
    pub checkpoint_interval_ms: u64,
    /// The Weir snapshot that the attempt starts from.
    pub restored_checkpoint: Option<u64>,
    /// The sinks have committed its output.
    pub restored_is_committed: bool,
    /// The Flink version that wrote it.
    pub restored_flink_version: Option<String>,
    /// Set only if there is no such snapshot.
    pub flink_savepoint: Option<FlinkSavepoint>,
    /// All hosted vertices of the job.
    pub vertices: Vec<Vertex>,
    /// This JVM's index among those of the attempt.
    pub task_manager: u32,
    /// For each slot, the index of its task manager. Slot k has subtask k of every vertex, and the
    /// coordinators run where slot 0 is.
    pub slots: Vec<u32>,
    pub subtasks: Vec<Subtask>,
    pub s3: S3,
    /// The heap that all keyed operator instances in the JVM share.
    pub state_cache_bytes: u64,
    /// One instance's share if all slots are in use.
    pub operator_memory_bytes: u64,
    /// Exists, and is removed after the attempt.
    pub temp_dir: PathBuf,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LocalFile {
    /// `Artifact.name`.
    pub name: String,
    pub sha256: String,
    pub path: PathBuf,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FlinkSavepoint {
    pub path: String,
    pub allow_non_restored_state: bool,
}

/// Weir's `s3` configuration. Absent values come from the AWS environment.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct S3 {
    /// Implies path-style requests.
    pub endpoint: Option<String>,
    pub region: Option<String>,
    pub access_key_id: Option<String>,
    pub secret_access_key: Option<String>,
}

impl std::fmt::Debug for S3 {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("S3").finish_non_exhaustive()
    }
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Vertex {
    /// Weir's vertex ID.
    pub id: u32,
    /// The `JobVertexID` in hexadecimal.
    pub flink_id: String,
    pub parallelism: u32,
    pub max_parallelism: u32,
    pub operators: Vec<Operator>,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Operator {
    /// The `OperatorID` in hexadecimal.
    pub id: String,
    /// The operator's parallelism in the restored snapshot; 0 if it is not in there.
    pub restored_parallelism: u32,
    /// The old subtasks that acknowledged that snapshot with `finished`.
    pub restored_finished: Vec<u32>,
    /// Those that acknowledged it with `closed`.
    pub restored_closed: Vec<u32>,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Subtask {
    /// Weir's vertex ID.
    pub vertex: u32,
    pub index: u32,
    /// Handle of the subtask's `Endpoint`.
    pub endpoint: i64,
    /// Handle of its `Channels`.
    pub channels: i64,
    /// Handles of the `NativeStore`s, by operator ID. Only operators marked as keyed have one.
    pub stores: BTreeMap<String, i64>,
    /// Indexed by `Channels.Event.channel()`, and sorted by input and then by source.
    pub inputs: Vec<InputChannel>,
    /// The number of channels of each output, indexed by `Edge.source_output`. An ALL_TO_ALL edge
    /// has one for each target subtask, in order.
    pub outputs: Vec<u32>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct InputChannel {
    /// `Edge.target_input`: the position among the vertex's input edges.
    pub input: u32,
    /// Index of the sending subtask.
    pub source: u32,
}

/// What kind of snapshot a barrier stands for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Checkpoint {
    pub checkpoint: u64,
    pub timestamp_ms: i64,
    pub savepoint: bool,
    /// Nothing may be emitted after this barrier. For a subtask that has not reached the end of its
    /// data, this is a stop without draining: no maximum watermark, `endInput` or `finish`. If the
    /// checkpoint fails, the attempt is cancelled, unless all data has ended.
    pub stop: bool,
    /// With `stop`: the sources end their data first, and the snapshot follows the end.
    pub drain: bool,
}

impl From<&Barrier> for Checkpoint {
    fn from(barrier: &Barrier) -> Self {
        Self {
            checkpoint: barrier.checkpoint.0,
            timestamp_ms: barrier.timestamp_ms,
            savepoint: matches!(barrier.target, SnapshotTarget::Savepoint(_)),
            stop: barrier.stop_sources,
            drain: barrier.drain,
        }
    }
}

/// From Rust, on an attempt's endpoint.
#[derive(Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum ToAttempt {
    /// Only where slot 0 is: the coordinators take their snapshots.
    Trigger(Checkpoint),
    /// Only where slot 0 is.
    Completed { checkpoint: u64 },
    /// Only where slot 0 is.
    Aborted { checkpoint: u64 },
    /// One payload, as given to [`FromAttempt::Send`].
    Message { from: u32 },
    /// One payload: a client's request. Java answers with [`FromAttempt::Reply`].
    Request { id: u64 },
    /// Follows `finish` or `cancel` to the subtasks. With `finished`, the subtasks of all JVMs
    /// have closed, and the messages that they sent before have been posted. Java answers with
    /// [`FromAttempt::Closed`]. May be repeated, without `finished`, if Java does not answer.
    Close { finished: bool },
}

/// From Java, on an attempt's endpoint.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum FromAttempt {
    /// One payload for a JVM of the attempt, which may be this one. Messages from one JVM to
    /// another arrive in order, or the attempt fails. Blocks while many are queued for another JVM.
    Send { to: u32 },
    /// One payload with the response, unless there is an error.
    Reply { id: u64, error: Option<String> },
    /// The reply has one payload, the blob that an old subtask acknowledged, or none if it had none.
    RestoredState { operator: String, subtask: u32 },
    /// A coordinator cannot take its snapshot.
    Decline { checkpoint: u64, reason: String },
    /// A failure outside the subtasks, such as in a coordinator or while the plan is loaded.
    Failed(Failure),
    /// All subtasks and coordinators have ended, also those that never started.
    Closed,
}

#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Failure {
    /// For the user: the cause in the first line, then the stack trace.
    pub error: String,
    /// A restart cannot help.
    #[serde(default)]
    pub fatal: bool,
    /// Name of the operator, if known.
    pub operator: Option<String>,
}

/// From Rust, on a subtask's endpoint.
#[derive(Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum ToSubtask {
    /// Only to subtasks without input channels. The others get a barrier from `Channels.poll`.
    Trigger(Checkpoint),
    /// Sent once after `poll` has found nothing. May be spurious, and may be read before that call
    /// of `poll` has returned.
    InputAvailable,
    /// Sent once after `send` or `flush` has returned false, with the same caveats. Rust passes
    /// queued output on by itself, on the thread that waits in this endpoint's `next()`.
    OutputAvailable,
    /// Java answers with [`FromSubtask::Committed`].
    Completed {
        checkpoint: u64,
    },
    Aborted {
        checkpoint: u64,
    },
    /// All data has ended or was stopped, and the last checkpoint, if any, is committed. Java closes
    /// the operators and answers with [`FromSubtask::Closed`].
    Finish,
    /// Java answers with [`FromSubtask::Closed`]. May come at any time, also after `finish`.
    Cancel,
}

/// From Java, on a subtask's endpoint.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum FromSubtask {
    /// The operators are restored and open.
    Running,
    /// The operators have finished. The subtask still takes part in checkpoints. Not sent after a
    /// stop, which the job manager could mistake for the end of the job.
    EndOfData,
    /// The reply is the [`Checkpoint`] of a barrier that `poll` has returned.
    DescribeCheckpoint {
        checkpoint: u64,
    },
    /// As [`FromAttempt::RestoredState`].
    RestoredState {
        operator: String,
        subtask: u32,
    },
    /// One payload, the blob, for each of `operators`. An operator without any state has no blob or
    /// an empty one, which lets an update drop it. Does not wait for the upload. Stores whose
    /// snapshot was begun may be sealed before or after this message.
    Acknowledge {
        checkpoint: u64,
        operators: Vec<String>,
        /// How long the snapshot held up the stream.
        #[serde(default)]
        sync_ms: u64,
        /// Comes back in [`Operator::restored_finished`].
        #[serde(default)]
        finished: bool,
        /// The operators were closed before the snapshot. Comes back in [`Operator::restored_closed`].
        #[serde(default)]
        closed: bool,
    },
    Decline {
        checkpoint: u64,
        reason: String,
    },
    /// `notifyCheckpointComplete` has returned for all operators.
    Committed {
        checkpoint: u64,
    },
    /// Sent about once a second, and before `closed`.
    Metrics(Metrics),
    Failed(Failure),
    /// The task's thread has ended. After `finish`, a payload may hold the serialized accumulators.
    Closed,
}

/// Counters are totals since the subtask started. Rust counts the bytes itself.
#[derive(Debug, Clone, Default, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Metrics {
    /// For a source, the records that it has read.
    pub records_in: u64,
    /// For a sink, the records that it has written.
    pub records_out: u64,
    pub busy_ms: u64,
    pub idle_ms: u64,
    pub backpressured_ms: u64,
    pub watermark_ms: Option<i64>,
    /// Heap used by the working sets of keyed state.
    pub memory_bytes: u64,
    /// Of a source: Flink's `pendingRecords`.
    pub pending_records: Option<u64>,
    /// Of a source: `millisBehindLatest` or `currentFetchEventTimeLag`.
    pub behind_ms: Option<u64>,
    /// Of a source: the partitions or shards that it reads.
    pub splits: Option<usize>,
    /// Of the job, by the name of a replication slot.
    pub retained_log_bytes: BTreeMap<String, u64>,
}
