//! The endpoint of a hosted attempt, and the job manager's commands to it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use futures::future::join_all;
use parking_lot::Mutex;
use tokio::sync::watch;
use tonic::Status;
use weir_common::ids::{CheckpointId, SubtaskId};
use weir_dataflow::{Barrier, BarrierRole, Deferred, Error, Result};
use weir_jvm::{Endpoint, Exported, Frame};
use weir_proto::jvm::report::Kind;
use weir_proto::jvm::to_attempt::Kind as ToAttempt;
use weir_proto::jvm::to_subtask::Kind as ToSubtask;
use weir_proto::jvm::{OpenAttempt, Report};

use super::blobs::RestoredBlobs;
use super::mailbox::Mailbox;
use super::peers::Peers;
use super::reporter::Reporter;
use super::requests::Requests;
use super::runtime::Runtime;
use super::subtask::HostedSubtask;
use crate::runtime::resources::hosted_options::HostedOptions;

/// Exists from the deployment on, so that it can queue messages from JVMs that start sooner.
pub struct HostedAttempt {
    parts: AttemptParts,
    requests: Requests,
    /// Set from when Java is told to open the attempt until it is closed.
    opened: Mutex<Option<Opened>>,
    last_triggered: AtomicU64,
    is_finishing: AtomicBool,
    is_closing: AtomicBool,
    is_closed: watch::Sender<bool>,
}

pub(super) struct AttemptParts {
    pub reporter: Arc<Reporter>,
    pub mailbox: Arc<Mailbox>,
    pub peers: Peers,
    pub restored: RestoredBlobs,
    /// Slot 0 is here.
    pub has_coordinators: bool,
    pub is_bounded: bool,
    pub options: HostedOptions,
}

/// What Java works with.
pub(super) struct Opened {
    pub runtime: Arc<Runtime>,
    pub subtasks: Vec<Arc<HostedSubtask>>,
    /// Dropping these invalidates Java's handles.
    pub exported: Vec<Exported>,
}

impl HostedAttempt {
    pub(super) fn new(parts: AttemptParts) -> Arc<Self> {
        Arc::new(Self {
            parts,
            requests: Requests::default(),
            opened: Mutex::default(),
            last_triggered: AtomicU64::new(0),
            is_finishing: AtomicBool::new(false),
            is_closing: AtomicBool::new(false),
            is_closed: watch::Sender::new(false),
        })
    }

    pub(super) fn peers(&self) -> &Peers {
        &self.parts.peers
    }

    pub(super) fn reporter(&self) -> &Arc<Reporter> {
        &self.parts.reporter
    }

    /// Hands the attempt to Java, unless it was cancelled in the meantime.
    pub(super) fn open(&self, opened: Opened, message: &OpenAttempt) {
        let mut slot = self.opened.lock();
        if !self.reporter().is_cancelled() {
            opened.runtime.open(message);
            *slot = Some(opened);
        }
    }

    fn subtasks(&self) -> Vec<Arc<HostedSubtask>> {
        let opened = self.opened.lock();
        opened.iter().flat_map(|it| it.subtasks.clone()).collect()
    }

    fn tell_coordinators(&self, message: ToAttempt) {
        if self.parts.has_coordinators {
            self.parts.mailbox.tell_attempt(message, None);
        }
    }

    /// A repeated trigger does nothing.
    pub fn trigger(&self, barrier: &Barrier) -> Result<()> {
        if barrier.role == BarrierRole::Handover {
            let message = "a hosted job cannot be handed over";
            return Err(Error::Internal(message.to_owned()));
        }
        let id = barrier.checkpoint.0;
        if self.last_triggered.fetch_max(id, Ordering::AcqRel) < id {
            self.tell_coordinators(ToAttempt::Trigger(id));
            // A source in the JVM does not say when it has read its backlog.
            let barrier = Barrier {
                is_caught_up: barrier.is_caught_up && !self.parts.is_bounded,
                ..barrier.clone()
            };
            for subtask in self.subtasks() {
                subtask.trigger(&barrier);
            }
        }
        Ok(())
    }

    /// Each result waits for a subtask's commits.
    pub fn completed(&self, checkpoint: CheckpointId) -> Vec<(SubtaskId, Deferred<()>)> {
        // A job without checkpoints has committed at the end of its input.
        if self.is_finishing.load(Ordering::Acquire) {
            return Vec::new();
        }
        self.tell_coordinators(ToAttempt::Completed(checkpoint.0));
        let subtasks = self.subtasks().into_iter();
        subtasks
            .map(|it| (it.id, it.completed(checkpoint)))
            .collect()
    }

    pub fn aborted(&self, checkpoint: CheckpointId) {
        self.tell_coordinators(ToAttempt::Aborted(checkpoint.0));
        for subtask in self.subtasks() {
            subtask.aborted(checkpoint);
        }
    }

    pub(super) async fn request(&self, request: Vec<u8>) -> Result<Vec<u8>, Status> {
        if !self.parts.has_coordinators || !self.reporter().region.is_started() {
            return Err(Status::unavailable(
                "the job's coordinators are not running on this task manager",
            ));
        }
        let asked = self.requests.ask(&self.parts.mailbox, request.into());
        Ok(asked.await?.into())
    }

    /// Lets the operators close in order, and returns their accumulators.
    pub(super) async fn finish(&self) -> Result<Vec<Vec<u8>>> {
        let (reporter, subtasks) = (self.reporter(), self.subtasks());
        if !self.is_finishing.swap(true, Ordering::AcqRel) {
            subtasks
                .iter()
                .for_each(|it| it.post(ToSubtask::Finish(true)));
        }
        let closed = join_all(subtasks.iter().map(|subtask| subtask.closed()));
        let accumulators = reporter.wait("the operators to close", closed).await?;
        let others = self.peers().await_all_closed();
        reporter.wait("the other task managers", others).await?;
        if !self.is_closing.swap(true, Ordering::AcqRel) {
            self.parts
                .mailbox
                .tell_attempt(ToAttempt::Finish(true), None);
        }
        let closed = self.closed();
        reporter.wait("the coordinators to close", closed).await?;
        Ok(accumulators.into_iter().flatten().map(Vec::from).collect())
    }

    async fn closed(&self) {
        let _ = self.is_closed.subscribe().wait_for(|closed| *closed).await;
    }

    /// Cancels what still runs in Java and waits for a bounded time. The attempt's cancellation
    /// token must be set. The result deletes the keyed state and may block.
    pub async fn close(&self) -> impl FnOnce() + Send + use<> {
        let opened = self.opened.lock().take();
        let mut subtasks = Vec::new();
        if let Some(opened) = opened {
            self.cancel(&opened).await;
            drop(opened.exported);
            subtasks = opened.subtasks;
        }
        self.parts.mailbox.close();
        self.requests.fail_all();
        subtasks.iter().for_each(|it| it.signals.mailbox.close());
        move || {
            let stores = subtasks.iter().flat_map(|subtask| subtask.stores());
            stores.for_each(|store| store.close());
        }
    }

    async fn cancel(&self, opened: &Opened) {
        if *self.is_closed.borrow() {
            return;
        }
        for subtask in &opened.subtasks {
            subtask.post(ToSubtask::Cancel(true));
        }
        self.parts
            .mailbox
            .tell_attempt(ToAttempt::Cancel(true), None);
        let options = &self.parts.options;
        let message = tokio::select! {
            () = self.closed() => return,
            reason = opened.runtime.death() => reason,
            () = tokio::time::sleep(options.cancel_timeout) => self.describe_stuck(opened),
        };
        options.report_stuck(&self.reporter().region.key.job, message);
    }

    fn describe_stuck(&self, opened: &Opened) -> String {
        let members = &self.reporter().region.members;
        let running = opened.subtasks.iter().find(|it| !it.is_closed());
        let who = running.and_then(|it| Some((members.get(&it.id)?, it.id.index)));
        let who = who.map_or_else(
            || "an operator coordinator".to_owned(),
            |(member, index)| format!("subtask {index} of '{}'", member.vertex),
        );
        let seconds = self.parts.options.cancel_timeout.as_secs_f64();
        format!("{who} did not react to cancellation within {seconds} s")
    }
}

impl Endpoint for HostedAttempt {
    fn next(&self) -> Option<Frame> {
        self.parts.mailbox.take_frame()
    }

    fn call(&self, frame: Frame) -> Result<Frame> {
        let payload = frame.payloads.first().cloned().unwrap_or_default();
        match frame.parse::<Report>()?.kind {
            Some(Kind::SendTo(jvm)) => self.peers().send(jvm, payload)?,
            Some(Kind::Response(response)) => {
                self.requests
                    .answer(response.id, response.error.map_or(Ok(payload), Err));
            }
            Some(Kind::RestoredState(part)) => {
                return self.parts.restored.reply(&part.operator, part.subtask);
            }
            Some(Kind::Decline(decline)) => {
                let checkpoint = CheckpointId(decline.checkpoint);
                self.reporter().decline(None, checkpoint, &decline.reason);
            }
            Some(Kind::Failed(failure)) => self.reporter().fail_with(None, &failure),
            Some(Kind::Closed(_)) => {
                self.is_closed.send_replace(true);
            }
            other => {
                return Err(Error::Internal(format!(
                    "an attempt cannot report {other:?}"
                )));
            }
        }
        Ok(Frame::default())
    }
}
