//! RUNNING: subtasks report, snapshots are taken; ends when all data has ended, when something fails, or when a user says so.

use std::sync::Arc;

use weir_job::rescale::Rescale;
use weir_proto::v1;
use weir_snapshot::recovery::Verify;

use super::finished::Finished;
use super::handing_over::HandingOver;
use super::restarting::Restarting;
use super::suspending::Suspending;
use super::{
    Action, Context, Execution, Failure, Hit, Input, Kept, Output, State, fail_beside,
    give_up_snapshots,
};
use crate::checkpoint::coordinator::{Coordinator, Event, Purpose, Request, Settings, Ticket};
use crate::job::adaptive::ScaleUp;
use crate::job::execution::{SILENT_HEARTBEATS, subtasks_of};
use crate::job::probation::Probation;
use crate::job::relocation::{self, Relocation};
use crate::raft::meta::command;

#[derive(Debug)]
pub struct Running {
    pub(super) execution: Execution,
    pub(super) coordinator: Coordinator,
    probation: Option<Probation>,
    ending: bool,
    /// The round of a replay after which it waits for the next one; 0 if it does not.
    pub(in crate::job) completed_round: u32,
    /// What the checkpoint is for that is wanted or under way.
    next: Option<Change>,
    /// State is being brought to where it will be needed.
    is_bringing: bool,
    scale_up: ScaleUp,
    /// A checkpoint to move from has failed; no sooner than this, another one.
    retry_at_ms: i64,
    /// Why the job cannot leave a task manager that drains.
    pub(in crate::job) stuck: String,
}

/// What is different for the attempt that follows this one.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Change {
    /// As a user wants it.
    Parallelism(Rescale),
    Place,
    /// As many slots as there are.
    Slots,
}

/// Between two checkpoints to move from, if the first one fails.
const RETRY_MS: i64 = 1000;

/// What handling the coordinator's requests came to.
pub(super) enum Course {
    On,
    Settled(String),
    NotMoved(String),
    Failed(Failure),
}

impl Running {
    /// All subtasks run, for the first time in this attempt.
    pub(super) fn enter(context: &mut Context, execution: Execution) -> State {
        context.record_state(v1::JobState::Running);
        // What has run on may have missed the last words about the checkpoints of the attempt before.
        for request in std::mem::take(&mut context.kept).announcements {
            context.ask(Action::Checkpoint(request));
        }
        let mut running = Self::resume(context, execution);
        if context.former.take().is_some() {
            // What sinks have written all through the handover waits for it.
            running.coordinator.hasten();
        }
        running.after_report(context)
    }

    /// All subtasks run; the log knows it already.
    pub(super) fn resume(context: &mut Context, execution: Execution) -> Self {
        context.waiting.clear();
        context.policy.running(context.now_ms);
        context.verify = Verify::Sizes;
        context.answer_rescale(Ok(()));
        let mut coordinator = Coordinator::new(
            Settings::of(&context.graph),
            subtasks_of(&context.graph),
            context.now_ms,
        );
        if std::mem::take(&mut context.needs_checkpoint) {
            coordinator.require_checkpoint();
        }
        let probation = Probation::begin(context);
        if probation.is_some() {
            coordinator.postpone(i64::MAX);
        }
        Self {
            execution,
            coordinator,
            probation,
            ending: false,
            completed_round: 0,
            next: None,
            is_bringing: false,
            scale_up: ScaleUp::new(context.now_ms),
            retry_at_ms: 0,
            stuck: String::new(),
        }
    }

    /// The next attempt takes over behind a checkpoint. No other one is taken until it has, so what there is of the state goes where it will be
    /// needed before.
    pub(super) fn rescale(mut self, context: &mut Context, rescale: Rescale) -> State {
        if !context.has_checkpoint_directory() {
            let why = "cannot rescale a job without checkpoints; start it with \
                 'execution.checkpointing.dir' set";
            context.ask(Action::Answer(Output::RescaleAnswered(Err(why.to_owned()))));
            return State::Running(self);
        }
        context.rescaling = true;
        if !context.capabilities().live_rescale {
            return self.change(context, Change::Parallelism(rescale));
        }
        self.next = Some(Change::Parallelism(rescale.clone()));
        self.is_bringing = true;
        context.ask(Action::Prepare(rescale));
        State::Running(self)
    }

    fn change(mut self, context: &mut Context, change: Change) -> State {
        let purpose = match change {
            Change::Parallelism(_) | Change::Slots => Purpose::Rescale,
            Change::Place => Purpose::Relocate,
        };
        self.next = Some(change);
        self.coordinate(context, Event::Wanted(purpose))
    }

    /// Why the job can be neither stopped nor rescaled now, if it is about to end, or to go on elsewhere or otherwise.
    pub(super) fn busy(&self) -> Option<String> {
        if self.ending {
            return Some("the job has reached the end of its input and is finishing".to_owned());
        }
        let moves = match self.next.as_ref()? {
            Change::Parallelism(_) => "is being rescaled",
            Change::Place => "is moving to other task managers",
            Change::Slots => "is scaling to the available slots",
        };
        Some(format!("the job {moves}; try again when that is complete"))
    }

    fn is_quiet(&self) -> bool {
        self.probation.is_none() && self.coordinator.progress().is_none()
    }

    pub(in crate::job) fn quiet_until_ms(&self) -> Option<i64> {
        self.is_quiet()
            .then(|| self.coordinator.due_ms().unwrap_or(i64::MAX))
    }

    /// What a user wants it to be rescaled to, if that is under way.
    pub(super) fn wanted(&self) -> Option<&Rescale> {
        match &self.next {
            Some(Change::Parallelism(wanted)) => Some(wanted),
            _ => None,
        }
    }

    /// Looks whether the job has to leave a task manager, or can have more slots.
    fn tick(mut self, context: &mut Context) -> State {
        // The first checkpoint of a replay's last round must be the final one.
        let is_writing = context
            .graph
            .replay
            .as_ref()
            .is_some_and(|replay| replay.is_last);
        if self.ending || self.next.is_some() || is_writing {
            return self.coordinate(context, Event::Tick);
        }
        let more = self.could_take_more(context);
        self.stuck.clear();
        match relocation::decide(context) {
            Relocation::Leave(from) if context.now_ms >= self.retry_at_ms => {
                tracing::info!(job = %context.job_id, "moving the job because task manager {from} is draining");
                let adaptive = context.graph.adaptive.is_some();
                let change = if adaptive {
                    Change::Slots
                } else {
                    Change::Place
                };
                self.change(context, change)
            }
            Relocation::Stay if more && context.now_ms >= self.retry_at_ms => {
                let (slots, open) = (context.slots_needed(), context.resources.open_slots);
                tracing::info!(job = %context.job_id, "scaling up: the job uses {slots} slots and {open} are available");
                self.change(context, Change::Slots)
            }
            Relocation::Stuck(why) => {
                self.stuck = why;
                self.coordinate(context, Event::Tick)
            }
            Relocation::Stay | Relocation::Leave(_) => self.coordinate(context, Event::Tick),
        }
    }

    fn could_take_more(&mut self, context: &Context) -> bool {
        let (slots, open) = (context.slots_needed(), context.resources.open_slots);
        context
            .graph
            .adaptive
            .as_ref()
            .is_some_and(|scheduler| self.scale_up.step(context.now_ms, scheduler, slots, open))
    }

    pub(super) fn savepoint(self, context: &mut Context, ticket: Ticket, base: String) -> State {
        self.coordinate(context, Event::Wanted(Purpose::Savepoint { ticket, base }))
    }

    pub(super) fn on(mut self, context: &mut Context, input: Input) -> State {
        let probation = self.probation.as_mut();
        if let Some(due_ms) = probation.and_then(|it| it.end_after(&input, context.now_ms)) {
            self.coordinator.postpone(due_ms);
            self.probation = None;
        }
        let result = match input {
            Input::Tick => return self.tick(context),
            Input::NextRound(graph) => return self.next_round(context, graph),
            Input::Suspend if self.busy().is_none() && context.can_be_suspended() => {
                tracing::info!(job = %context.job_id, "suspending the job at a last checkpoint");
                return Suspending::with(context, self.execution, self.coordinator, None);
            }
            Input::CheckpointNow if self.needs_request_for_checkpoint(context) => {
                return self.coordinate(context, Event::Wanted(Purpose::Periodic));
            }
            Input::CheckpointNow => {
                self.coordinator.hasten();
                return self.tick(context);
            }
            Input::Checkpoint(attempt, event) if attempt == context.attempt => {
                return self.coordinate(context, event);
            }
            Input::RowsHeld(demand) if self.busy().is_none() => {
                return self.coordinate(context, Event::RowsHeld(demand));
            }
            Input::Prepared(attempt) if attempt == context.attempt && self.is_bringing => {
                self.is_bringing = false;
                return self.coordinate(context, Event::Wanted(Purpose::Rescale));
            }
            input => self.execution.on(context, input, SILENT_HEARTBEATS),
        };
        match result {
            Ok(()) => self.after_report(context),
            Err(failure) => self.failed(context, failure),
        }
    }

    /// Whether the job is free to take a checkpoint, but has no periodic one that could be hastened.
    fn needs_request_for_checkpoint(&self, context: &Context) -> bool {
        let is_free = self.is_quiet() && self.busy().is_none() && context.graph.replay.is_none();
        is_free
            && context.has_checkpoint_directory()
            && Settings::of(&context.graph).interval_ms == 0
    }

    fn next_round(self, context: &mut Context, graph: Arc<v1::JobGraph>) -> State {
        let round = graph.replay.as_ref().map_or(0, |replay| replay.round);
        if self.completed_round == 0 || round != self.completed_round + 1 {
            return State::Running(self);
        }
        let why = "the replay begins its next round";
        give_up_snapshots(context, self.coordinator, why);
        let entry = command::begin_round(&context.job_id, context.attempt, &graph);
        Restarting::with_graph(context, entry, graph)
    }

    /// When all data has ended, one more checkpoint makes everything final; without a place for it there is nothing to wait for.
    pub(super) fn after_report(mut self, context: &mut Context) -> State {
        if self.ending || !self.execution.has_read_all(&context.graph) {
            return State::Running(self);
        }
        self.ending = true;
        self.coordinator.stop_periodic();
        if std::mem::take(&mut self.is_bringing) {
            self.next = None;
            context.answer_rescale(Err("the job has finished".to_owned()));
        }
        if !context.takes_final_checkpoint() {
            context.answer_rescale(Err("the job has finished".to_owned()));
            give_up_snapshots(context, self.coordinator, "the job has finished");
            return Finished::enter(context, None, false);
        }
        self.coordinate(context, Event::Wanted(Purpose::Final))
    }

    fn coordinate(mut self, context: &mut Context, event: Event) -> State {
        let requests = self.coordinator.step(context.now_ms, event);
        match carry_out(context, requests) {
            Course::On => State::Running(self),
            Course::Settled(_) => self.leave(context),
            Course::NotMoved(reason) => {
                if matches!(self.next.take(), Some(Change::Place | Change::Slots)) {
                    tracing::warn!(job = %context.job_id, "the job cannot move yet: {reason}");
                }
                self.retry_at_ms = context.now_ms + RETRY_MS;
                context.answer_rescale(Err(reason));
                State::Running(self)
            }
            Course::Failed(failure) => self.failed(context, failure),
        }
    }

    /// Behind the checkpoint that the next attempt starts from, or that was the last one.
    fn leave(mut self, context: &mut Context) -> State {
        if let Some(replay) = &context.graph.replay
            && !replay.is_last
            && self.next.is_none()
        {
            self.completed_round = replay.round;
            return State::Running(self);
        }
        let why = match self.next {
            Some(Change::Parallelism(_)) => "the job is being rescaled",
            Some(Change::Place | Change::Slots) => "the job is moving to other task managers",
            None => "the job has finished",
        };
        give_up_snapshots(context, self.coordinator, why);
        let wanted = match self.next {
            Some(Change::Parallelism(wanted)) => Some(wanted),
            Some(Change::Place | Change::Slots) => None,
            None => return Finished::enter(context, None, true),
        };
        // Nothing waits for the output of a replay.
        if context.graph.replay.is_some() {
            return Restarting::relocate(context);
        }
        if context.capabilities().live_rescale {
            HandingOver::enter(context, self.execution, wanted)
        } else {
            Suspending::enter(context, self.execution, wanted)
        }
    }

    fn failed(self, context: &mut Context, failure: Failure) -> State {
        // Behind the last checkpoint nothing runs on.
        let kept = match self.ending {
            true => Kept::default(),
            false => context.kept_after(&self.execution, &failure.hit),
        };
        if let Some(id) = self.coordinator.under_way().filter(|_| !kept.is_empty()) {
            let completed = false;
            context.ask(Action::Checkpoint(Request::Notify { id, completed }));
        }
        give_up_snapshots(context, self.coordinator, &failure.reason);
        fail_beside(context, failure, kept)
    }
}

/// Passes the coordinator's requests on. Shared with STOPPING.
pub(super) fn carry_out(context: &mut Context, requests: Vec<Request>) -> Course {
    let mut course = Course::On;
    for request in requests {
        match request {
            Request::Answer(ticket, result) => {
                context.ask(Action::Answer(Output::Savepoint(ticket, result)));
            }
            Request::Settled(path) => course = Course::Settled(path),
            Request::NotMoved(reason) => course = Course::NotMoved(reason),
            Request::FailOver(reason, culprits) => {
                course = Course::Failed(Failure::new(reason, Hit::Checkpoints(culprits)));
            }
            request => context.ask(Action::Checkpoint(request)),
        }
    }
    course
}
