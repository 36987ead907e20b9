//! Carries out what a job asks for: one task a job, whose calls and log entries run beside it and come back as inputs.

use std::collections::HashMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;
use weir_common::ids::JobId;
use weir_job::rescale::Rescale;
use weir_proto::v1;
use weir_proto::v1::meta_command::Command;

use super::Job;
use super::action::{Action, Input, Output};
use super::calls::{self, Gone, Outgoing};
use super::checkpoint_watch::CheckpointWatch;
use super::status::JobStatus;
use crate::checkpoint::coordinator::{Event, Ticket};
use crate::checkpoint::storage;
use crate::error::Undelivered;
use crate::leadership::Leadership;
use crate::raft::ProposeError;
use crate::raft::meta::view::has_ended;

/// Inputs that wait for a job.
const MAILBOX: usize = 4096;
/// How long a sender waits for room among them: less than a task manager waits for its answer.
const SEND_TIMEOUT: Duration = Duration::from_millis(if cfg!(test) { 50 } else { 10_000 });
const TICK: Duration = Duration::from_millis(20);
const QUIET_TICK_MAX: Duration = Duration::from_millis(250);
/// Before a job is read again whose entry has an unknown fate.
const RELOAD_DELAY: Duration = Duration::from_millis(500);
/// How long a user's request waits for a new leader to hear of the job's subtasks, which tell it with their next heartbeats.
const ATTACH_TIMEOUT: Duration = Duration::from_secs(10);

/// How a request of a user ended.
pub type Reply<T> = oneshot::Sender<Result<T, String>>;

/// What a job's task is sent.
pub enum Message {
    /// An input as it is.
    Input(Input),
    /// What a task manager says of an attempt.
    Said(u64, Input),
    /// A savepoint into this folder; the reply has the folder.
    Savepoint(String, Reply<String>),
    /// Stop behind a savepoint; the reply has its directory.
    Stop(super::action::Stop, Reply<String>),
    /// Run at this parallelism; the reply comes when all subtasks run, see [`Output::Rescaled`].
    Rescale(Rescale, Reply<String>),
    /// Cancel; the reply comes at the end.
    Cancel(Reply<()>),
}

/// To a job's task.
#[derive(Clone)]
pub struct JobHandle {
    sender: mpsc::Sender<Message>,
    status: watch::Receiver<JobStatus>,
    /// Task managers that are gone, which the job has not been told yet.
    untold: Arc<Mutex<Vec<String>>>,
}

impl JobHandle {
    /// Sends; waits for a while if the mailbox is full.
    pub async fn send(&self, message: Message) -> Result<(), Undelivered> {
        match tokio::time::timeout(SEND_TIMEOUT, self.sender.send(message)).await {
            Ok(sent) => sent.map_err(|_| Undelivered::Gone),
            Err(_) => Err(Undelivered::Busy),
        }
    }

    /// Sends what will be said of an attempt again; dropped if the mailbox is full.
    pub fn offer(&self, attempt: u64, input: Input) {
        let _ = self.sender.try_send(Message::Said(attempt, input));
    }

    /// Tells that task managers are gone, also those of earlier calls that found the mailbox full. Never waits.
    pub fn lost(&self, task_managers: &[String]) {
        let mut untold = self.untold.lock();
        untold.extend_from_slice(task_managers);
        if !untold.is_empty()
            && let Ok(room) = self.sender.try_reserve()
        {
            room.send(Message::Input(Input::Lost(std::mem::take(&mut *untold))));
        }
    }

    /// Waits while it is not known yet what runs of the job: it can neither stop nor be rescaled then.
    pub async fn attached(&self) {
        let mut status = self.status.clone();
        let attached = status.wait_for(|status| !status.attaching);
        // If that takes too long, the job says so itself.
        let _ = tokio::time::timeout(ATTACH_TIMEOUT, attached).await;
    }

    /// The picture of the moment.
    pub fn status(&self) -> JobStatus {
        self.status.borrow().clone()
    }

    /// The current attempt, if a task manager has, or once had, to do with it.
    pub fn concerned(&self, task_manager_id: &str, address: &str) -> Option<u64> {
        let status = self.status.borrow();
        let concerned = status.slots.uses(task_manager_id) || status.slots.at(address).is_some();
        status.accepts.filter(|_| concerned)
    }

    /// Whether a task manager is to go on with an attempt.
    pub fn wants(&self, task_manager_id: &str, attempt: u64) -> bool {
        let status = self.status.borrow();
        status.accepts == Some(attempt) || status.keeps(task_manager_id, attempt)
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
            && matches!(message, Message::Said(_, Input::Heard { subtasks, .. }) if subtasks.is_empty())
    }
}

enum Course {
    On,
    Reload,
    Done,
}

/// The task's state.
pub struct Driver {
    leader: Arc<Leadership>,
    job_id: JobId,
    /// Empty for a plain job.
    application: String,
    checkpoint_base: String,
    mailbox: mpsc::Receiver<Message>,
    status: watch::Sender<JobStatus>,
    calls: JoinSet<Outgoing>,
    savepoints: HashMap<Ticket, Reply<String>>,
    stops: Vec<Reply<String>>,
    rescales: Vec<Reply<String>>,
    cancels: Vec<Reply<()>>,
    next_ticket: u64,
    checkpoints: CheckpointWatch,
}

impl Driver {
    /// For a job of this leader.
    pub fn new(
        leader: Arc<Leadership>,
        job_id: JobId,
        record: &v1::JobRecord,
    ) -> (Self, JobHandle) {
        let (sender, mailbox) = mpsc::channel(MAILBOX);
        let (status, status_receiver) =
            watch::channel(JobStatus::taken_over(record, leader.connectors));
        let driver = Self {
            leader,
            checkpoint_base: storage::base_of(&record.checkpoint_directory, &job_id),
            job_id,
            application: record.application.clone(),
            mailbox,
            status,
            calls: JoinSet::new(),
            savepoints: HashMap::new(),
            stops: Vec::new(),
            rescales: Vec::new(),
            cancels: Vec::new(),
            next_ticket: 0,
            checkpoints: CheckpointWatch::default(),
        };
        let handle = JobHandle {
            sender,
            status: status_receiver,
            untold: Arc::default(),
        };
        (driver, handle)
    }

    /// Until the job has ended or another leads.
    pub async fn run(mut self) {
        loop {
            let record = self.leader.raft.view().read().job(self.job_id.as_str());
            let Some(record) = record.filter(|record| !has_ended(record.state())) else {
                // By an entry whose fate was unknown: what follows from the end is still to be done.
                self.leader.members.lock().release(self.job_id.as_str());
                self.leader.clean(self.job_id.as_str());
                break;
            };
            // What the last entry made of it may not be known here.
            self.leader.delete_subsumed(&record);
            let now_ms = self.leader.monotonic_ms();
            let (mut job, mut actions) =
                Job::open(&record, self.leader.limits, self.leader.connectors, now_ms);
            if !self.cancels.is_empty() {
                // The log may not have the request.
                actions.extend(job.step(now_ms, rand::random(), Input::Cancel));
            }
            self.hold_slots(&record);
            let course = match self.carry_out(&mut job, actions, false) {
                Course::On => self.drive(&mut job).await,
                course => course,
            };
            self.calls.abort_all();
            while self.calls.join_next().await.is_some() {}
            self.checkpoints
                .end(&self.leader, self.job_id.as_str(), None);
            match course {
                Course::Reload => {
                    self.forget_wishes();
                    if !settled(&self.leader).await {
                        break;
                    }
                }
                _ => break,
            }
        }
        self.answer_all();
        self.wake_application();
    }

    fn wake_application(&self) {
        if !self.application.is_empty() {
            self.leader.applications.wake(&self.application);
        }
    }

    /// Those that the log names, and no others that were found for an attempt that it does not have.
    fn hold_slots(&self, record: &v1::JobRecord) {
        let mut members = self.leader.members.lock();
        members.release(&record.job_id);
        match record.state() {
            v1::JobState::Restarting | v1::JobState::Cancelling => {
                members.hold_rest(&record.job_id, &record.slots);
            }
            _ => members.hold(&record.job_id, &record.slots),
        }
    }

    /// It is not known what becomes of them. Who waits learns that nobody answers, and asks again.
    fn forget_wishes(&mut self) {
        self.savepoints.clear();
        self.stops.clear();
        self.rescales.clear();
        self.status.send_modify(|status| status.attaching = true);
    }

    async fn drive(&mut self, job: &mut Job) -> Course {
        let mut resources = self.leader.resources();
        resources.mark_changed();
        let mut tick = pin!(tokio::time::sleep(Duration::ZERO));
        let mut backlog = Backlog::default();
        loop {
            let input = tokio::select! {
                message = self.mailbox.recv() => match message {
                    Some(message) if backlog.is_outdated(&message) => continue,
                    // It has waited here while the next attempt began, and would be taken for that one's.
                    Some(Message::Said(attempt, _)) if job.context().hands_over(attempt) => continue,
                    Some(message) => self.take(message),
                    None => return Course::Done,
                },
                Some(finished) = self.calls.join_next() => match finished {
                    Ok(Ok(Some(input))) => input,
                    Ok(Ok(None)) => continue,
                    Ok(Err(Gone::Deposed)) => return Course::Done,
                    Ok(Err(Gone::Reload)) => return Course::Reload,
                    Err(error) => {
                        tracing::error!(job = %self.job_id, "a background task of the job failed: {error}");
                        return Course::Reload;
                    }
                },
                Ok(()) = resources.changed() => {
                    let open = self.leader.members.lock().open_to(job.context().applicant());
                    Input::Resources(open)
                }
                () = &mut tick => Input::Tick,
            };
            if matches!(input, Input::Deployed(..)) {
                backlog = Backlog(self.mailbox.len());
            }
            let is_tick = matches!(input, Input::Tick);
            if matches!(
                input,
                Input::Recorded(..) | Input::Checkpoint(_, Event::Recorded { .. })
            ) {
                self.wake_application();
            }
            let actions = job.step(self.leader.monotonic_ms(), rand::random(), input);
            match self.carry_out(job, actions, is_tick) {
                Course::On => {}
                course => return course,
            }
            // Any other input may start something that the next tick continues.
            let due = Instant::now() + if is_tick { tick_interval(job) } else { TICK };
            if is_tick || due < tick.deadline() {
                tick.as_mut().reset(due);
            }
        }
    }

    fn take(&mut self, message: Message) -> Input {
        match message {
            Message::Input(input) | Message::Said(_, input) => input,
            Message::Savepoint(base, reply) => {
                self.next_ticket += 1;
                let ticket = Ticket(self.next_ticket);
                self.savepoints.insert(ticket, reply);
                Input::Savepoint(ticket, base)
            }
            Message::Stop(stop, reply) => {
                self.stops.push(reply);
                Input::Stop(stop)
            }
            Message::Rescale(rescale, reply) => {
                self.rescales.push(reply);
                Input::Rescale(rescale)
            }
            Message::Cancel(reply) => {
                self.cancels.push(reply);
                Input::Cancel
            }
        }
    }

    fn carry_out(&mut self, job: &mut Job, actions: Vec<Action>, is_tick: bool) -> Course {
        let mut queue = std::collections::VecDeque::from(actions);
        while let Some(action) = queue.pop_front() {
            match action {
                Action::AllocateSlots(wanted) => {
                    let context = job.context();
                    let (former, kept) = (context.former_slots(), context.kept.slots());
                    let mut members = self.leader.members.lock();
                    let allocated = members.allocate(context.applicant(), wanted, former, kept);
                    drop(members);
                    let now_ms = self.leader.monotonic_ms();
                    queue.extend(job.step(now_ms, rand::random(), Input::Slots(allocated)));
                }
                Action::AllocateSuccessors(rescale) => {
                    let mut members = self.leader.members.lock();
                    let found = calls::successors(&members, job.context(), rescale.as_ref());
                    members.hold(self.job_id.as_str(), found.as_deref().unwrap_or_default());
                    drop(members);
                    let now_ms = self.leader.monotonic_ms();
                    queue.extend(job.step(now_ms, rand::random(), Input::Slots(found)));
                }
                Action::ReleaseSlots => self.hold_only(job.context().slots_kept()),
                Action::ReleaseFormerSlots => self.hold_only(&job.context().slots),
                Action::Suspect(ids, failures) => {
                    self.leader.suspect(self.job_id.as_str(), &ids, failures);
                }
                Action::Answer(output) => self.answer(output),
                Action::Clean => self.leader.clean(self.job_id.as_str()),
                Action::Reload => return Course::Reload,
                Action::Done => return Course::Done,
                action => {
                    self.checkpoints
                        .before(&self.leader, job.context(), &action);
                    let (leader, base) = (Arc::clone(&self.leader), self.checkpoint_base.clone());
                    if let Some(call) = calls::of(leader, job.context(), base, action) {
                        self.calls.spawn(call);
                    }
                }
            }
        }
        let status = job.status();
        let failed_before = self.status.borrow().failed_checkpoints;
        let has_failed = status.failed_checkpoints > failed_before;
        let failure = has_failed.then_some(status.last_checkpoint_failure.as_str());
        if let Some(failure) = failure {
            tracing::warn!(job = %self.job_id, "a checkpoint failed: {failure}");
        }
        self.checkpoints
            .after(&self.leader, self.job_id.as_str(), &status, failure);
        self.status
            .send_if_modified(|known| known.update(status, is_tick));
        Course::On
    }

    fn hold_only(&self, slots: &[v1::SlotPlace]) {
        let mut members = self.leader.members.lock();
        members.release(self.job_id.as_str());
        members.hold(self.job_id.as_str(), slots);
    }

    fn answer(&mut self, output: Output) {
        match output {
            Output::Savepoint(ticket, result) => {
                if let Some(reply) = self.savepoints.remove(&ticket) {
                    let _ = reply.send(result);
                }
            }
            Output::Rescaled(result) => {
                for reply in self.rescales.drain(..) {
                    let _ = reply.send(result.clone());
                }
            }
            Output::RescaleAnswered(result) => {
                if let Some(reply) = self.rescales.pop() {
                    let _ = reply.send(result.map(|()| String::new()));
                }
            }
            Output::StopRefused(why) => {
                if let Some(reply) = self.stops.pop() {
                    let _ = reply.send(Err(why));
                }
            }
            Output::Stopped(result) => {
                for reply in self.stops.drain(..) {
                    let _ = reply.send(result.clone());
                }
            }
        }
    }

    /// The job has ended. If only this leader has, nobody is answered, and who waits asks the next one.
    fn answer_all(&mut self) {
        let record = self.leader.raft.view().read().job(self.job_id.as_str());
        let Some(record) = record.filter(|record| has_ended(record.state())) else {
            return;
        };
        let state = record.state();
        let why = format!("the job is {}", crate::raft::meta::view::state_name(state));
        for reply in self.cancels.drain(..) {
            let cancelled = state == v1::JobState::Canceled;
            let _ = reply.send(if cancelled { Ok(()) } else { Err(why.clone()) });
        }
        for reply in self.stops.drain(..) {
            let _ = reply.send(Err(why.clone()));
        }
        for reply in self.rescales.drain(..) {
            let _ = reply.send(Err(why.clone()));
        }
        for (_, reply) in self.savepoints.drain() {
            let _ = reply.send(Err(why.clone()));
        }
    }
}

/// A job that only waits for its next checkpoint needs few ticks, and there may be hundreds.
fn tick_interval(job: &Job) -> Duration {
    let checkpoint = job.context().graph.checkpoint.as_ref();
    match checkpoint.map_or(0, |it| it.interval_ms) {
        _ if !job.is_quiet() => TICK,
        0 => QUIET_TICK_MAX,
        interval_ms => Duration::from_millis(interval_ms / 40).clamp(TICK, QUIET_TICK_MAX),
    }
}

/// Waits until all that this leader has proposed is applied, or never will be. An entry of unknown fate can take effect long after its proposer
/// has given up, and a job that was read before that would contradict the log from then on; but it cannot do so behind another entry. False:
/// another leads.
async fn settled(leader: &Leadership) -> bool {
    loop {
        let delay = RELOAD_DELAY.mul_f64(0.5 + rand::random::<f64>());
        tokio::time::sleep(delay).await;
        // About no job: it changes nothing.
        let nothing = v1::JobCleanedCommand::default();
        match leader.propose(Command::JobCleaned(nothing)).await {
            Err(ProposeError::NotLeader) => return false,
            // Without the log the job cannot go on. The end of the leadership ends this, too.
            Err(ProposeError::Unknown(_)) => {}
            Ok(_) | Err(ProposeError::Refused(_) | ProposeError::Membership(_)) => return true,
        }
    }
}

#[cfg(test)]
mod tests;
