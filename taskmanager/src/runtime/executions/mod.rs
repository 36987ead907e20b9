//! The one interface for running subtasks.

pub mod on_slots;
pub mod predecessors;
pub mod registry;

use std::sync::Arc;
use std::time::Duration;

use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::{Status, Streaming};
use weir_common::ids::{CheckpointId, SubtaskId};
use weir_dataflow::{Barrier, Error};
use weir_proto::v1;

use crate::network::exchange::receive::StreamKey;
use crate::runtime::events::{AttemptKey, Ending};
use crate::runtime::region::Region;

/// What the consumer of an exchange stream sends back.
pub type Credits = ReceiverStream<Result<v1::ExchangeCredit, Status>>;

#[derive(Debug, thiserror::Error)]
pub enum CommandError {
    #[error("attempt {} of job {} is not running on this task manager", .0.attempt, .0.job)]
    NotRunning(AttemptKey),
    #[error("attempt {} of job {}: subtask {subtask} has ended", key.attempt, key.job)]
    SubtaskEnded { key: AttemptKey, subtask: SubtaskId },
    #[error(
        "no stream of edge {} of attempt {} is expected from {} (yet)",
        .0.edge, .0.attempt, .0.producer
    )]
    UnexpectedStream(StreamKey),
    #[error("subtask {subtask} cannot commit checkpoint {checkpoint}: {reason}")]
    Commit {
        subtask: SubtaskId,
        checkpoint: CheckpointId,
        reason: String,
    },
    #[error("subtask {subtask} failed to finish: {reason}")]
    Finish { subtask: SubtaskId, reason: String },
    #[error("{}", .0.concealed())]
    Failed(#[from] Error),
    /// The answer of a worker process or of Java, which the caller receives unchanged.
    #[error(transparent)]
    Answered(#[from] Status),
}

/// The result of [`Execution::finish`].
#[derive(Default)]
pub struct Finished {
    pub accumulators: Vec<Vec<u8>>,
    /// The job has no checkpoints, and its sinks wait for the completion of [`END_OF_JOB`].
    pub needs_commit: bool,
}

/// Stands for the final checkpoint in a job without checkpoints.
pub const END_OF_JOB: CheckpointId = CheckpointId(u64::MAX);

/// The progress of the sources that align their watermarks.
#[derive(Default)]
pub struct Alignment {
    /// How often they need the watermarks of their groups. `None` if no source is aligned.
    pub interval: Option<Duration>,
    pub groups: Vec<v1::AlignedGroup>,
}

/// The subtasks of one failover region on this task manager. The deployment chooses where they run:
/// on slots, in this process's JVM or in a worker process.
///
/// The job manager may repeat any command.
#[tonic::async_trait]
pub trait Execution: Send + Sync {
    /// The attempt that it belongs to now. A region that survives a failover joins the next one.
    fn key(&self) -> AttemptKey;

    /// For heartbeats. After [`Self::cancel`], it has the final states.
    fn status(&self) -> v1::RunningAttempt;

    /// Once this is canceled, commands and heartbeats ignore the execution. [`Self::cancel`] must follow.
    fn ending(&self) -> &CancellationToken;

    /// Its subtasks in this process, which the next attempt may keep or take over.
    fn region(&self) -> Option<&Arc<Region>>;

    fn alignment(&self) -> Alignment;

    /// Takes the lowest watermarks of the alignment groups, possibly of other jobs.
    fn align(&self, groups: &[v1::AlignedGroup]);

    /// Starts a checkpoint or a handover at the sources. Its region must have started.
    async fn trigger(&self, barrier: Barrier) -> Result<(), CommandError>;

    /// Commits a completed checkpoint. Returns the number of subtasks that are known to have committed.
    async fn complete(&self, checkpoint: CheckpointId) -> Result<u32, CommandError>;

    async fn abort(&self, checkpoint: CheckpointId) -> Result<(), CommandError>;

    /// Flushes the operators at the end of the job. [`Self::cancel`] then releases them.
    async fn finish(&self, ending: Ending) -> Result<Finished, CommandError>;

    /// Returns when nothing of the execution is left, or after a bounded time.
    async fn cancel(&self, ending: Ending);

    /// Downloads the files of a snapshot for the job's next attempt.
    async fn fetch_state(&self, from: v1::RestoreFrom) -> Result<(), CommandError>;

    fn expects(&self, stream: &StreamKey) -> bool;

    /// Receives an exchange stream in the background.
    async fn receive(
        self: Arc<Self>,
        stream: StreamKey,
        header: v1::ExchangeHeader,
        frames: Streaming<v1::ExchangeFrame>,
    ) -> Result<Credits, CommandError>;

    /// Copies rows from a vertex. The result is empty if the vertex has no subtask here.
    async fn sample(&self, tap: v1::RowTap) -> Result<v1::ProbeResponse, CommandError>;

    /// The stacks of the job's user code. Does not wait for a slot's thread, which may be stuck.
    async fn stacks(&self) -> Result<Vec<v1::WorkerStacks>, CommandError>;

    /// Passes a client's request to the operator coordinators, which only Flink's operators have.
    async fn call(&self, _request: Vec<u8>) -> Result<Vec<u8>, CommandError> {
        Err(CommandError::NotRunning(self.key()))
    }

    /// Passes on the messages of a JVM on another task manager.
    async fn deliver(&self, _messages: v1::SendHostedMessagesRequest) -> Result<(), CommandError> {
        Err(CommandError::NotRunning(self.key()))
    }
}
