//! Runs a region in this process's JVM. The native subtasks of a mixed job stay on their slots.

use std::sync::Arc;

use tokio_util::sync::CancellationToken;
use tonic::Streaming;
use weir_common::ids::CheckpointId;
use weir_dataflow::Barrier;
use weir_proto::v1;

use super::attempt::HostedAttempt;
use super::thread_dump;
use crate::network::exchange::receive::StreamKey;
use crate::runtime::events::AttemptKey;
use crate::runtime::events::Ending;
use crate::runtime::executions::on_slots::SlotExecution;
use crate::runtime::executions::{Alignment, CommandError, Credits, Execution, Finished};
use crate::runtime::region::Region;

pub(super) struct JvmExecution {
    pub java: Arc<HostedAttempt>,
    /// Also has the region and its exchange streams.
    pub slots: Arc<SlotExecution>,
}

#[tonic::async_trait]
impl Execution for JvmExecution {
    fn key(&self) -> AttemptKey {
        self.slots.key()
    }

    fn status(&self) -> v1::RunningAttempt {
        self.slots.status()
    }

    fn ending(&self) -> &CancellationToken {
        self.slots.ending()
    }

    fn region(&self) -> Option<&Arc<Region>> {
        self.slots.region()
    }

    fn alignment(&self) -> Alignment {
        self.slots.alignment()
    }

    fn align(&self, groups: &[v1::AlignedGroup]) {
        self.slots.align(groups);
    }

    async fn trigger(&self, mut barrier: Barrier) -> Result<(), CommandError> {
        // Hosted subtasks need aligned checkpoints.
        barrier.overtakes_from_ms = None;
        self.java.trigger(&barrier)?;
        self.slots.trigger(barrier).await
    }

    async fn complete(&self, checkpoint: CheckpointId) -> Result<u32, CommandError> {
        let commits = || self.java.completed(checkpoint);
        self.slots.commit(checkpoint, commits).await
    }

    async fn abort(&self, checkpoint: CheckpointId) -> Result<(), CommandError> {
        // Java's decline of this checkpoint is then not reported.
        self.slots.region.note_given_up(checkpoint);
        self.java.aborted(checkpoint);
        self.slots.abort(checkpoint).await
    }

    async fn finish(&self, ending: Ending) -> Result<Finished, CommandError> {
        let accumulators = self.java.finish().await?;
        Ok(Finished {
            accumulators,
            ..self.slots.finish(ending).await?
        })
    }

    async fn cancel(&self, ending: Ending) {
        self.slots.region.stop().await;
        let close_state = self.java.close().await;
        self.slots.release(ending, close_state).await;
    }

    async fn fetch_state(&self, from: v1::RestoreFrom) -> Result<(), CommandError> {
        self.slots.fetch_state(from).await
    }

    fn expects(&self, stream: &StreamKey) -> bool {
        self.slots.expects(stream)
    }

    async fn receive(
        self: Arc<Self>,
        stream: StreamKey,
        header: v1::ExchangeHeader,
        frames: Streaming<v1::ExchangeFrame>,
    ) -> Result<Credits, CommandError> {
        let slots = Arc::clone(&self.slots);
        slots.receive(stream, header, frames).await
    }

    async fn sample(&self, tap: v1::RowTap) -> Result<v1::ProbeResponse, CommandError> {
        self.slots.sample(tap).await
    }

    async fn stacks(&self) -> Result<Vec<v1::WorkerStacks>, CommandError> {
        let mut stacks = self.slots.stacks().await?;
        stacks.extend(thread_dump::stacks().await);
        Ok(stacks)
    }

    async fn call(&self, request: Vec<u8>) -> Result<Vec<u8>, CommandError> {
        Ok(self.java.request(request).await?)
    }

    async fn deliver(&self, messages: v1::SendHostedMessagesRequest) -> Result<(), CommandError> {
        Ok(self.java.peers().receive(messages)?)
    }
}
