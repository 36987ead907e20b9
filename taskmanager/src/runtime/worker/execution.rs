//! Runs an attempt in the job's worker process, to which it forwards every command.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tonic::Streaming;
use weir_common::ids::CheckpointId;
use weir_dataflow::{Barrier, BarrierRole, Error, SnapshotTarget};
use weir_proto::v1;

use super::cause::Cause;
use super::forward::ControlClient as Client;
use super::supervisor::{Deployed, Worker};
use crate::network::exchange::receive::StreamKey;
use crate::runtime::events::AttemptKey;
use crate::runtime::events::Ending;
use crate::runtime::executions::{Alignment, CommandError, Credits, Execution, Finished};
use crate::runtime::region::Region;

/// A worker reports a stuck subtask itself, with its stack trace. This is for when it cannot.
const CANCEL_MARGIN: Duration = Duration::from_secs(3);

pub struct WorkerExecution {
    pub(super) key: AttemptKey,
    pub(super) worker: Arc<Worker>,
    pub(super) attempt: Arc<Deployed>,
    pub(super) cancel_timeout: Duration,
}

impl WorkerExecution {
    pub async fn deploy(&self, request: v1::DeployRequest) -> Result<(), CommandError> {
        let deploy = |mut client: Client| async move { client.deploy(request).await };
        self.worker.forward(deploy).await?;
        Ok(())
    }

    /// This task manager has checked the leader's term, so the worker only sees that of the deployment.
    fn fence(&self) -> Option<v1::Fence> {
        Some(self.attempt.fence.clone())
    }

    async fn notify(&self, checkpoint: CheckpointId, completed: bool) -> Result<u32, CommandError> {
        let request = v1::NotifyCheckpointRequest {
            fence: self.fence(),
            checkpoint_id: checkpoint.0,
            completed,
        };
        let notify = |mut client: Client| async move { client.notify_checkpoint(request).await };
        let response = self.worker.forward(notify).await?;
        Ok(response.committed_subtasks())
    }

    async fn probe(&self, tap: Option<v1::RowTap>) -> Result<v1::ProbeResponse, CommandError> {
        let job_id = self.key.job.to_string();
        let request = v1::ProbeRequest { job_id, tap };
        let probe = |mut client: Client| async move { client.probe(request).await };
        Ok(self.worker.forward(probe).await?)
    }
}

#[tonic::async_trait]
impl Execution for WorkerExecution {
    fn key(&self) -> AttemptKey {
        self.key.clone()
    }

    fn status(&self) -> v1::RunningAttempt {
        self.attempt.status.lock().clone()
    }

    fn ending(&self) -> &CancellationToken {
        &self.attempt.ending
    }

    fn region(&self) -> Option<&Arc<Region>> {
        None
    }

    fn alignment(&self) -> Alignment {
        let relayed = self.attempt.alignment.lock();
        Alignment {
            interval: relayed.interval,
            groups: relayed.reported.clone(),
        }
    }

    fn align(&self, groups: &[v1::AlignedGroup]) {
        self.attempt.alignment.lock().heard = self.attempt.own_groups(groups);
    }

    async fn trigger(&self, barrier: Barrier) -> Result<(), CommandError> {
        if barrier.role == BarrierRole::Handover {
            return Err(Error::internal("a hosted job cannot be handed over").into());
        }
        let (kind, savepoint_base) = match barrier.target {
            SnapshotTarget::Checkpoint => (v1::SnapshotKind::Checkpoint, String::new()),
            SnapshotTarget::Savepoint(base) => (v1::SnapshotKind::Savepoint, base.to_string()),
        };
        let request = v1::TriggerCheckpointRequest {
            fence: self.fence(),
            checkpoint_id: barrier.checkpoint.0,
            kind: kind.into(),
            timestamp_ms: barrier.timestamp_ms,
            savepoint_base,
            stop_sources: barrier.stop_sources,
            // Hosted subtasks need aligned checkpoints.
            unaligned_after_ms: None,
            begins_journals: barrier.role == BarrierRole::Journal,
            drain: barrier.drain,
            defers_errors: !barrier.is_caught_up,
            audit: barrier.audit.map(|findings| v1::Audit {
                findings: findings.to_vec(),
            }),
        };
        let trigger = |mut client: Client| async move { client.trigger_checkpoint(request).await };
        self.worker.forward(trigger).await?;
        Ok(())
    }

    async fn complete(&self, checkpoint: CheckpointId) -> Result<u32, CommandError> {
        self.notify(checkpoint, true).await
    }

    async fn abort(&self, checkpoint: CheckpointId) -> Result<(), CommandError> {
        self.notify(checkpoint, false).await.map(drop)
    }

    /// The worker also commits and releases the attempt.
    async fn finish(&self, ending: Ending) -> Result<Finished, CommandError> {
        let request = v1::FinishRequest {
            fence: self.fence(),
            keep_local_copies: ending.keeps_copies(),
        };
        let finish = |mut client: Client| async move { client.finish(request).await };
        let response = self.worker.forward(finish).await?;
        self.worker.release(&self.attempt);
        self.attempt.status.lock().subtasks = response.subtasks;
        Ok(Finished {
            accumulators: response.accumulators,
            needs_commit: false,
        })
    }

    /// A worker that does not cancel the attempt in time is killed.
    async fn cancel(&self, ending: Ending) {
        if self.attempt.gone.is_cancelled() {
            return;
        }
        self.attempt.ending.cancel();
        let request = v1::CancelRequest {
            fence: self.fence(),
            kept_vertices: Vec::new(),
            last_snapshot: match ending {
                Ending::Job(last) => Some(last.0),
                Ending::Attempt | Ending::Finished | Ending::Suspended => None,
            },
        };
        let cancel = |mut client: Client| async move { client.cancel(request).await };
        let limit = self.cancel_timeout + CANCEL_MARGIN;
        let cause = match timeout(limit, self.worker.forward(cancel)).await {
            Ok(Ok(_)) => None,
            Ok(Err(status)) => Some(Cause::internal(status.message())),
            Err(_) if self.worker.silence() >= CANCEL_MARGIN => Some(Cause::unresponsive()),
            Err(_) => Some(Cause::stuck()),
        };
        if let Some(cause) = cause {
            self.worker.kill(cause);
            self.worker.ended().await;
        }
        self.worker.release(&self.attempt);
    }

    async fn fetch_state(&self, from: v1::RestoreFrom) -> Result<(), CommandError> {
        let request = v1::FetchStateRequest {
            fence: self.fence(),
            restore: Some(from),
        };
        let fetch = |mut client: Client| async move { client.fetch_state(request).await };
        self.worker.forward(fetch).await?;
        Ok(())
    }

    /// The worker decides.
    fn expects(&self, _: &StreamKey) -> bool {
        true
    }

    async fn receive(
        self: Arc<Self>,
        _: StreamKey,
        header: v1::ExchangeHeader,
        frames: Streaming<v1::ExchangeFrame>,
    ) -> Result<Credits, CommandError> {
        let stopped = self.attempt.stopped.clone();
        Ok(self.worker.accept_stream(header, frames, stopped).await?)
    }

    async fn sample(&self, tap: v1::RowTap) -> Result<v1::ProbeResponse, CommandError> {
        self.probe(Some(tap)).await
    }

    async fn stacks(&self) -> Result<Vec<v1::WorkerStacks>, CommandError> {
        Ok(self.probe(None).await?.workers)
    }

    async fn call(&self, request: Vec<u8>) -> Result<Vec<u8>, CommandError> {
        let fence = self.fence();
        let request = v1::CallHostedJobRequest { fence, request };
        let call = |mut client: Client| async move { client.call_hosted_job(request).await };
        Ok(self.worker.forward(call).await?.response)
    }

    async fn deliver(&self, messages: v1::SendHostedMessagesRequest) -> Result<(), CommandError> {
        let send = |mut client: Client| async move { client.send_hosted_messages(messages).await };
        self.worker.forward(send).await?;
        Ok(())
    }
}
