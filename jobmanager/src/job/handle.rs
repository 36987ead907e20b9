//! Sends requests and reports to the driver of a job.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot, watch};
use weir_common::ids::AttemptId;
use weir_job::rescale::Rescale;
use weir_proto::v1;

use super::action::{Input, Stop};
use super::requests::{JobError, Request, Subject};
use super::status::JobStatus;
use crate::checkpoint::coordinator::{Event, Ticket};

/// How long a sender waits for room in the mailbox: less than a task manager waits for its answer.
const SEND_TIMEOUT: Duration = Duration::from_millis(if cfg!(test) { 50 } else { 10_000 });
/// How long a request waits for a new leader to hear from the job's subtasks.
const ATTACH_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) enum Message {
    Input(Input),
    /// From a task manager, about one attempt.
    Report {
        attempt: AttemptId,
        input: Input,
    },
    /// An input whose sender waits for the outcome.
    Request(Input, Request),
}

#[derive(Clone)]
pub struct JobHandle {
    mailbox: mpsc::Sender<Message>,
    status: watch::Receiver<JobStatus>,
    /// Lost task managers that the mailbox had no room for.
    unreported: Arc<Mutex<Vec<String>>>,
}

impl JobHandle {
    pub(super) fn new(mailbox: mpsc::Sender<Message>, status: watch::Receiver<JobStatus>) -> Self {
        Self {
            mailbox,
            status,
            unreported: Arc::default(),
        }
    }

    /// Returns the current status.
    pub fn status(&self) -> JobStatus {
        self.status.borrow().clone()
    }

    /// Waits until a new leader knows which subtasks run. After a timeout, the job refuses requests itself.
    pub async fn attached(&self) {
        let mut status = self.status.clone();
        let attached = status.wait_for(|status| !status.attaching);
        tokio::time::timeout(ATTACH_TIMEOUT, attached).await.ok();
    }

    /// Takes a savepoint into a new directory, and returns its path.
    pub async fn savepoint(&self, directory: String) -> Result<String, JobError> {
        self.attached().await;
        let ticket = Ticket(rand::random());
        let input = Input::Savepoint(ticket, directory);
        self.ask(Subject::Savepoint(ticket), input).await
    }

    /// Returns the path of the snapshot at which the job has stopped.
    pub async fn stop(&self, stop: Stop) -> Result<String, JobError> {
        self.attached().await;
        self.ask(Subject::Stop, Input::Stop(stop)).await
    }

    /// Returns when all subtasks run, with the reason if that took a restart, and otherwise an empty text.
    pub async fn rescale(&self, rescale: Rescale) -> Result<String, JobError> {
        self.attached().await;
        self.ask(Subject::Rescale, Input::Rescale(rescale)).await
    }

    /// Returns when the job has ended.
    pub async fn cancel(&self) -> Result<(), JobError> {
        self.ask(Subject::Cancel, Input::Cancel).await.map(drop)
    }

    /// Starts the next periodic checkpoint early.
    pub async fn checkpoint_now(&self) -> Result<(), JobError> {
        self.send(Message::Input(Input::CheckpointNow)).await
    }

    /// Asks for a last checkpoint. The job may be busy, so the caller repeats this.
    pub(super) fn suspend(&self) {
        self.mailbox.try_send(Message::Input(Input::Suspend)).ok();
    }

    /// Gives a replay the graph of its next round.
    pub async fn next_round(&self, graph: Arc<v1::JobGraph>) -> Result<(), JobError> {
        self.send(Message::Input(Input::NextRound(graph))).await
    }

    /// Passes on a change of a subtask.
    pub async fn report(&self, attempt: AttemptId, input: Input) -> Result<(), JobError> {
        self.send(Message::Report { attempt, input }).await
    }

    /// Passes on a subtask's answer to a checkpoint.
    pub async fn acknowledge(&self, attempt: AttemptId, event: Event) -> Result<(), JobError> {
        self.send(Message::Input(Input::Checkpoint(attempt.0, event)))
            .await
    }

    /// For a report that will be repeated, and so is dropped if the mailbox is full.
    pub(super) fn offer(&self, attempt: AttemptId, input: Input) {
        self.mailbox
            .try_send(Message::Report { attempt, input })
            .ok();
    }

    /// Also reports the task managers of earlier calls that found the mailbox full.
    pub(super) fn lost(&self, task_managers: &[String]) {
        let mut unreported = self.unreported.lock();
        unreported.extend_from_slice(task_managers);
        if !unreported.is_empty()
            && let Ok(room) = self.mailbox.try_reserve()
        {
            let gone = std::mem::take(&mut *unreported);
            room.send(Message::Input(Input::Lost(gone)));
        }
    }

    /// The current attempt, if it has a slot on this task manager or on a former one at its address.
    pub(super) fn attempt_on(&self, task_manager_id: &str, address: &str) -> Option<AttemptId> {
        let status = self.status.borrow();
        let is_used = status.slots.uses(task_manager_id) || status.slots.at(address).is_some();
        status.accepts.filter(|_| is_used).map(AttemptId)
    }

    /// Whether the task manager should keep running the attempt.
    pub(super) fn wants(&self, task_manager_id: &str, attempt: AttemptId) -> bool {
        let status = self.status.borrow();
        status.accepts == Some(attempt.0) || status.keeps(task_manager_id, attempt.0)
    }

    async fn ask(&self, subject: Subject, input: Input) -> Result<String, JobError> {
        let (reply, answer) = oneshot::channel();
        let request = Request { subject, reply };
        self.send(Message::Request(input, request)).await?;
        answer.await.unwrap_or(Err(JobError::Gone))
    }

    async fn send(&self, message: Message) -> Result<(), JobError> {
        match tokio::time::timeout(SEND_TIMEOUT, self.mailbox.send(message)).await {
            Ok(sent) => sent.map_err(|_| JobError::Gone),
            Err(_) => Err(JobError::Busy),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A job with room for one message.
    fn handle() -> (JobHandle, mpsc::Receiver<Message>) {
        let (sender, mailbox) = mpsc::channel(1);
        let (_, status) = watch::channel(JobStatus::default());
        (JobHandle::new(sender, status), mailbox)
    }

    #[tokio::test]
    async fn a_message_does_not_wait_for_room_without_end() {
        let (job, mailbox) = handle();
        assert_eq!(job.checkpoint_now().await, Ok(()));
        assert_eq!(job.checkpoint_now().await, Err(JobError::Busy));
        drop(mailbox);
        assert_eq!(job.checkpoint_now().await, Err(JobError::Gone));
    }

    #[test]
    fn a_job_without_room_hears_later_who_is_lost() {
        let (job, mut mailbox) = handle();
        let mut heard = || match mailbox.try_recv() {
            Ok(Message::Input(Input::Lost(gone))) => gone,
            _ => Vec::new(),
        };
        for id in ["a", "b", "c"] {
            job.lost(&[id.to_owned()]);
        }
        assert_eq!(heard(), ["a"]);
        job.lost(&[]);
        assert_eq!(heard(), ["b", "c"]);
        job.lost(&[]);
        assert!(heard().is_empty());
    }
}
