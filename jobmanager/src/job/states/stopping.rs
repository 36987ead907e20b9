//! STOPPING: a savepoint is taken with the sources stopped behind it; when it is complete and committed, the job ends.
//!
//! The job of an application has no savepoint directory here, and stops at a checkpoint instead.
//!
//! A failure before that means the job goes on: it is restarted from its newest checkpoint, and who wanted it stopped is told.

use weir_proto::v1;

use super::finished::Finished;
use super::running::{Course, Running, carry_out};
use super::{
    Context, Execution, Failure, Hit, Input, State, fail, fail_after_drain, fail_at_end,
    give_up_snapshots, stop_failed,
};
use crate::checkpoint::coordinator::{Coordinator, Event, Purpose};
use crate::job::action::Stop;
use crate::job::execution::SILENT_HEARTBEATS;
use crate::raft::meta::command;

/// After the savepoint is committed, subtasks that do not report the end of their data are ended without it.
const END_TIMEOUT_MS: i64 = 10_000;

#[derive(Debug)]
pub struct Stopping {
    pub(super) execution: Execution,
    pub(super) coordinator: Coordinator,
    pub(super) stop: Stop,
    /// The log may have a snapshot from behind the end of the data.
    may_be_drained: bool,
    /// The savepoint's folder, and since when it is complete and committed.
    settled: Option<(String, i64)>,
}

impl Stopping {
    pub(super) fn enter(context: &mut Context, running: Running, stop: Stop) -> State {
        let entry = command::stopping(&context.job_id, &stop.base, &stop.request_id, stop.drain);
        context.record(v1::JobState::Stopping, entry);
        State::Stopping(Self::from(running, stop))
    }

    /// An earlier leader had the request; its savepoint, if there is one, is not known to be complete.
    pub(super) fn resume(
        context: &mut Context,
        running: Running,
        stop: Stop,
        may_be_drained: bool,
    ) -> State {
        let mut state = Self::from(running, stop);
        state.may_be_drained = may_be_drained;
        state.begin(context)
    }

    fn from(running: Running, stop: Stop) -> Self {
        let mut coordinator = running.coordinator;
        coordinator.stop_periodic();
        Self {
            execution: running.execution,
            coordinator,
            stop,
            may_be_drained: false,
            settled: None,
        }
    }

    fn begin(mut self, context: &mut Context) -> State {
        let (base, drain) = (self.stop.base.clone(), self.stop.drain);
        if base.is_empty() && !self.may_be_drained {
            // The sources still run during this one, and it leaves little for the final checkpoint.
            let ahead = Event::Wanted(Purpose::Periodic);
            let requests = self.coordinator.step(context.now_ms, ahead);
            if let Course::Failed(failure) = carry_out(context, requests) {
                return self.failed(context, failure);
            }
        }
        self.coordinate(context, Event::Wanted(Purpose::Stop { base, drain }))
    }

    pub(super) fn on(mut self, context: &mut Context, input: Input) -> State {
        let result = match input {
            Input::Recorded(v1::JobState::Stopping, Ok(())) => return self.begin(context),
            Input::Recorded(v1::JobState::Stopping, Err(reason)) => {
                Err(Failure::new(reason, Hit::Everything))
            }
            Input::Tick => return self.coordinate(context, Event::Tick),
            Input::Checkpoint(attempt, event) if attempt == context.attempt => {
                return self.coordinate(context, event);
            }
            input => self.execution.on(context, input, SILENT_HEARTBEATS),
        };
        match result {
            Ok(()) => self.when_settled(context),
            Err(failure) => self.failed(context, failure),
        }
    }

    fn coordinate(mut self, context: &mut Context, event: Event) -> State {
        let requests = self.coordinator.step(context.now_ms, event);
        self.may_be_drained |= self.coordinator.records_drain();
        match carry_out(context, requests) {
            Course::On | Course::NotMoved(_) => self.when_settled(context),
            Course::Settled(path) => {
                self.settled = Some((path, context.now_ms));
                self.when_settled(context)
            }
            Course::Failed(failure) => self.failed(context, failure),
        }
    }

    fn when_settled(self, context: &mut Context) -> State {
        let Some((path, since_ms)) = &self.settled else {
            return State::Stopping(self);
        };
        let waits = context.capabilities().ends_after_stop && !self.execution.all_ended();
        if waits && context.now_ms - since_ms < END_TIMEOUT_MS {
            return State::Stopping(self);
        }
        let path = path.clone();
        give_up_snapshots(context, self.coordinator, "the job has stopped");
        if self.stop.drain {
            return Finished::drained(context, path);
        }
        Finished::enter(context, Some(path), true)
    }

    fn failed(self, context: &mut Context, failure: Failure) -> State {
        if let Some((path, _)) = self.settled {
            // Everything up to the savepoint is committed and nothing comes behind it: the failure changes nothing.
            return Finished::enter(context, Some(path), true);
        }
        give_up_snapshots(context, self.coordinator, &failure.reason);
        if self.may_be_drained {
            return fail_after_drain(context, failure);
        }
        stop_failed(context, &failure.reason);
        if self.stop.drain && context.capabilities().commits_at_end_of_input {
            return fail_at_end(context, failure);
        }
        fail(context, failure)
    }
}
