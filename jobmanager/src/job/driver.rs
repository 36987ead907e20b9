//! The task of one job. It feeds the state machine and carries out its actions.
//!
//! Log entries and calls run in the background, and their results come back as inputs.

use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;
use weir_common::ids::JobId;
use weir_proto::v1;
use weir_proto::v1::meta_command::Command;

use super::action::{Action, Input};
use super::calls::{self, Interruption, Outgoing};
use super::handle::{JobHandle, Message};
use super::requests::PendingRequests;
use super::status::JobStatus;
use super::{Job, Jobs};
use crate::checkpoint::coordinator::{Event, Settings};
use crate::checkpoint::storage::base_of;
use crate::raft::meta::view::has_ended;
use crate::raft::{ProposeError, Term};

const MAILBOX_CAPACITY: usize = 4096;
const TICK: Duration = Duration::from_millis(20);
const QUIET_TICK_MAX: Duration = Duration::from_secs(1);
/// Between two warnings about the checkpoint interval of one job.
const WARNING_INTERVAL: Duration = Duration::from_secs(600);
const RELOAD_DELAY: Duration = Duration::from_millis(500);

pub(super) struct Driver {
    jobs: Arc<Jobs>,
    job_id: JobId,
    /// `None` for a plain job.
    application: Option<String>,
    checkpoint_base: String,
    mailbox: mpsc::Receiver<Message>,
    status: watch::Sender<JobStatus>,
    calls: JoinSet<Outgoing>,
    requests: PendingRequests,
    /// The checkpoint that was triggered last, until the history knows of its end.
    triggered: Option<u64>,
    warned_at: Option<Instant>,
}

impl Driver {
    pub fn new(jobs: Arc<Jobs>, job_id: JobId, record: &v1::JobRecord) -> (Self, JobHandle) {
        let (sender, mailbox) = mpsc::channel(MAILBOX_CAPACITY);
        let status = watch::Sender::new(JobStatus::taken_over(record, jobs.env.connectors));
        let handle = JobHandle::new(sender, status.subscribe());
        let driver = Self {
            jobs,
            checkpoint_base: base_of(&record.checkpoint_directory, &job_id),
            job_id,
            application: Some(record.application.clone()).filter(|name| !name.is_empty()),
            mailbox,
            status,
            calls: JoinSet::new(),
            requests: PendingRequests::default(),
            triggered: None,
            warned_at: None,
        };
        (driver, handle)
    }

    /// Runs until the job or the term has ended.
    pub async fn run(mut self) {
        loop {
            let Some(record) = self.record().filter(|record| !has_ended(record.state())) else {
                // An entry with an unknown outcome has ended it, so nothing has been released yet.
                self.jobs.cluster.hold_only(&self.job_id, &[]);
                self.jobs.clean(self.job_id.as_str());
                break;
            };
            let interruption = self.run_from(&record).await;
            self.calls.shutdown().await;
            self.end_checkpoint(None);
            if interruption == Interruption::End {
                break;
            }
            // A checkpoint may have reached the log after its proposal was aborted.
            self.jobs.cleanup.forget(self.job_id.as_str());
            self.requests.abandon();
            self.status.send_modify(|status| status.attaching = true);
            if !settle_proposals(&self.jobs.term).await {
                break;
            }
        }
        self.notify_application();
        // If only the term has ended, the senders ask the next leader.
        if let Some(record) = self.record().filter(|record| has_ended(record.state())) {
            self.requests.answer_all(record.state());
        }
    }

    fn record(&self) -> Option<Arc<v1::JobRecord>> {
        self.jobs.term.view().job(self.job_id.as_str())
    }

    fn notify_application(&self) {
        if let Some(application) = &self.application {
            self.jobs.notify(application);
        }
    }

    /// Builds the state machine from the log, and drives it.
    async fn run_from(&mut self, record: &v1::JobRecord) -> Interruption {
        let jobs = &self.jobs;
        jobs.delete_subsumed(record);
        let now_ms = jobs.term.monotonic_ms();
        let (mut job, mut actions) = Job::open(record, jobs.limits, jobs.env.connectors, now_ms);
        if self.requests.has_cancellation() {
            // The log may lack it.
            actions.extend(self.step(&mut job, Input::Cancel));
        }
        // This also releases the slots of an attempt that has not reached the log.
        match record.state() {
            v1::JobState::Restarting | v1::JobState::Cancelling => {
                jobs.cluster.hold_only_free(&self.job_id, &record.slots);
            }
            _ => jobs.cluster.hold_only(&self.job_id, &record.slots),
        }
        match self.carry_out(&mut job, actions, false) {
            ControlFlow::Continue(()) => self.drive(&mut job).await,
            ControlFlow::Break(interruption) => interruption,
        }
    }

    async fn drive(&mut self, job: &mut Job) -> Interruption {
        let mut resources = self.jobs.cluster.resources();
        resources.mark_changed();
        let mut tick = pin!(tokio::time::sleep(Duration::ZERO));
        let mut backlog = Backlog::default();
        loop {
            let input = tokio::select! {
                message = self.mailbox.recv() => match message {
                    Some(message) if backlog.is_outdated(&message) => continue,
                    // It has waited while the next attempt began, and would be taken for that one's.
                    Some(Message::Report { attempt, .. }) if job.context().hands_over(attempt.0) => continue,
                    Some(Message::Input(input) | Message::Report { input, .. }) => input,
                    Some(Message::Request(input, request)) => {
                        self.requests.add(request);
                        input
                    }
                    None => return Interruption::End,
                },
                Some(finished) = self.calls.join_next() => match finished {
                    Ok(Ok(Some(input))) => input,
                    Ok(Ok(None)) => continue,
                    Ok(Err(interruption)) => return interruption,
                    Err(error) => {
                        tracing::error!(job = %self.job_id, "a background task of the job failed: {error}");
                        return Interruption::Reload;
                    }
                },
                Ok(()) = resources.changed() => {
                    Input::Resources(self.jobs.cluster.members().open_to(job.context().applicant()))
                }
                () = &mut tick => Input::Tick,
            };
            let mut actions = Vec::new();
            match input {
                Input::Checkpoint(attempt, Event::Allocated(_)) => {
                    actions = self.pace(job, attempt)
                }
                Input::Deployed(..) => backlog = Backlog(self.mailbox.len()),
                Input::Recorded(..) | Input::Checkpoint(_, Event::Recorded { .. }) => {
                    self.notify_application();
                }
                _ => {}
            }
            let is_tick = matches!(input, Input::Tick);
            actions.extend(self.step(job, input));
            if let ControlFlow::Break(interruption) = self.carry_out(job, actions, is_tick) {
                return interruption;
            }
            // Any other input may start something that the next tick continues.
            let due = Instant::now() + if is_tick { tick_interval(job) } else { TICK };
            if is_tick || due < tick.deadline() {
                tick.as_mut().reset(due);
            }
        }
    }

    /// Tells the coordinator how soon the checkpoint after the current one may begin.
    fn pace(&mut self, job: &mut Job, attempt: u64) -> Vec<Action> {
        let own_ms = Settings::of(&job.context().graph).interval_ms;
        let min_ms = self.jobs.pacing.lock().limit_ms(own_ms);
        let is_warning_due = self
            .warned_at
            .is_none_or(|at| at.elapsed() >= WARNING_INTERVAL);
        if own_ms > 0 && min_ms > own_ms && is_warning_due {
            self.warned_at = Some(Instant::now());
            tracing::warn!(
                job = %self.job_id,
                "the job manager is overloaded, so checkpoints are taken every {min_ms} ms instead of \
                 every {own_ms} ms; give the job managers more CPU or a faster disk, or raise \
                 'execution.checkpointing.interval'"
            );
        }
        self.step(job, Input::Checkpoint(attempt, Event::MinInterval(min_ms)))
    }

    fn step(&self, job: &mut Job, input: Input) -> Vec<Action> {
        job.step(self.jobs.term.monotonic_ms(), rand::random(), input)
    }

    fn carry_out(
        &mut self,
        job: &mut Job,
        actions: Vec<Action>,
        is_tick: bool,
    ) -> ControlFlow<Interruption> {
        let mut queue = VecDeque::from(actions);
        while let Some(action) = queue.pop_front() {
            let (cluster, context) = (&self.jobs.cluster, job.context());
            match action {
                // The job asks again at its next tick.
                Action::AllocateSlots(_) if self.jobs.is_closing() && context.kept.is_empty() => {}
                Action::AllocateSlots(wanted) => {
                    let (former, kept) = (context.former_slots(), context.kept.slots());
                    let slots = cluster.allocate(context.applicant(), wanted, former, kept);
                    queue.extend(self.step(job, Input::Slots(slots)));
                }
                Action::AllocateSuccessors(rescale) => {
                    let slots = cluster.hold_more(&self.job_id, |members| {
                        calls::successors(members, context, rescale.as_ref())
                    });
                    queue.extend(self.step(job, Input::Slots(slots)));
                }
                Action::ReleaseSlots => cluster.hold_only(&self.job_id, context.slots_kept()),
                Action::ReleaseFormerSlots => cluster.hold_only(&self.job_id, &context.slots),
                Action::Suspect(task_managers, failures) => {
                    cluster.suspect(self.job_id.as_str(), &task_managers, failures);
                }
                Action::Answer(output) => self.requests.answer(output),
                Action::Clean => self.jobs.clean(self.job_id.as_str()),
                Action::Reload => return ControlFlow::Break(Interruption::Reload),
                Action::Done => return ControlFlow::Break(Interruption::End),
                action => {
                    // First, so that no acknowledgement precedes its trigger.
                    if let Action::Checkpoint(request) = &action {
                        let now_ms = self.jobs.env.clock.now_ms();
                        self.jobs.history.update(&context.job_id, |history| {
                            let id = history.checkpoints.trigger(request, &context.graph, now_ms);
                            self.triggered = id.or(self.triggered);
                        });
                    }
                    let (jobs, base) = (Arc::clone(&self.jobs), &self.checkpoint_base);
                    if let Some(call) = calls::of(jobs, context, base, action) {
                        self.calls.spawn(call);
                    }
                }
            }
        }
        self.publish(job.status(), is_tick);
        ControlFlow::Continue(())
    }

    fn publish(&mut self, status: JobStatus, is_tick: bool) {
        let has_failed = status.failed_checkpoints > self.status.borrow().failed_checkpoints;
        let failure = has_failed.then_some(status.last_checkpoint_failure.as_str());
        if let Some(failure) = failure {
            tracing::warn!(job = %self.job_id, "a checkpoint failed: {failure}");
        }
        if status.checkpoint.map(|progress| progress.id) != self.triggered {
            self.end_checkpoint(failure);
        }
        self.status
            .send_if_modified(|known| known.update(status, is_tick));
    }

    fn end_checkpoint(&mut self, failure: Option<&str>) {
        if let Some(id) = self.triggered.take() {
            let (job_id, now_ms) = (self.job_id.as_str(), self.jobs.env.clock.now_ms());
            self.jobs
                .history
                .update(job_id, |it| it.checkpoints.end(id, failure, now_ms));
        }
    }
}

/// Counts the messages that were already waiting when a deployment was confirmed.
#[derive(Default)]
struct Backlog(usize);

impl Backlog {
    /// Call once per message. A heartbeat from before the deployment lists no subtask, and several
    /// of them would count as the loss of the attempt.
    fn is_outdated(&mut self, message: &Message) -> bool {
        let was_waiting = self.0 > 0;
        self.0 = self.0.saturating_sub(1);
        was_waiting
            && matches!(message, Message::Report { input: Input::Heard { subtasks, .. }, .. } if subtasks.is_empty())
    }
}

/// A job that only waits for its next checkpoint needs few ticks, and there may be hundreds.
fn tick_interval(job: &Job) -> Duration {
    let Some(due_ms) = job.quiet_until_ms() else {
        return TICK;
    };
    let remaining_ms = due_ms.saturating_sub(job.context().now_ms);
    Duration::from_millis(u64::try_from(remaining_ms).unwrap_or(0)).clamp(TICK, QUIET_TICK_MAX)
}

/// Waits until every earlier proposal is applied or lost. Returns false if another job manager leads.
///
/// An entry with an unknown outcome can take effect much later, and would then contradict the reloaded
/// job. It cannot take effect after a later entry.
async fn settle_proposals(term: &Term) -> bool {
    loop {
        tokio::time::sleep(RELOAD_DELAY.mul_f64(0.5 + rand::random::<f64>())).await;
        // It names no job, so it changes nothing.
        let no_op = Command::JobCleaned(v1::JobCleanedCommand::default());
        match term.propose(no_op).await {
            Err(ProposeError::NotLeader) => return false,
            // The end of the term ends this loop.
            Err(ProposeError::Unknown(_)) => {}
            Ok(_) | Err(ProposeError::Refused(_) | ProposeError::Membership(_)) => return true,
        }
    }
}

#[cfg(test)]
mod tests {
    use weir_common::ids::AttemptId;

    use super::*;

    #[test]
    fn only_empty_heartbeats_from_before_a_deployment_are_outdated() {
        let heartbeat = |subtasks: usize| Message::Report {
            attempt: AttemptId(1),
            input: Input::Heard {
                task_manager_id: "a".to_owned(),
                address: "host:1".to_owned(),
                subtasks: vec![v1::SubtaskStatus::default(); subtasks],
                cut_off: Vec::new(),
            },
        };
        let tick = Message::Input(Input::Tick);
        let mut backlog = Backlog(3);
        let messages = [heartbeat(0), tick, heartbeat(1), heartbeat(0)];
        let outdated = messages.map(|message| backlog.is_outdated(&message));
        assert_eq!(outdated, [true, false, false, false]);
    }
}
