//! RESTARTING, first half for a planned restart without a live handover: the sources stop at a
//! checkpoint, so that the next attempt repeats no output.
//!
//! The log has the restart before the sources stop. Otherwise a new leader would keep an attempt
//! that reads nothing.

use std::sync::Arc;

use weir_job::rescale::Rescale;
use weir_proto::v1;

use super::restarting::Restarting;
use super::running::{Course, carry_out};
use super::{Context, Execution, Failure, Input, State, fail, give_up_snapshots};
use crate::checkpoint::coordinator::{Coordinator, Event, Purpose, Settings};
use crate::job::execution::{SILENT_HEARTBEATS, subtasks_of};
use crate::raft::meta::command;

#[derive(Debug)]
pub struct Suspending {
    pub(super) execution: Execution,
    pub(super) coordinator: Coordinator,
    pub(super) wanted: Option<Rescale>,
    is_recorded: bool,
    /// Held back until it is known which parallelism the log has.
    failure: Option<Failure>,
}

impl Suspending {
    pub(super) fn enter(
        context: &mut Context,
        execution: Execution,
        wanted: Option<Rescale>,
    ) -> State {
        let (settings, subtasks) = (Settings::of(&context.graph), subtasks_of(&context.graph));
        let coordinator = Coordinator::new(settings, subtasks, context.now_ms);
        Self::with(context, execution, coordinator, wanted)
    }

    /// The snapshots that the coordinator has begun come first.
    pub(super) fn with(
        context: &mut Context,
        execution: Execution,
        mut coordinator: Coordinator,
        wanted: Option<Rescale>,
    ) -> State {
        let entry = match &wanted {
            Some(rescale) => command::rescale(&context.job_id, context.attempt, rescale),
            None => command::set_state(&context.job_id, v1::JobState::Restarting),
        };
        context.record(v1::JobState::Restarting, entry);
        coordinator.stop_periodic();
        State::Suspending(Self {
            execution,
            coordinator,
            wanted,
            is_recorded: false,
            failure: None,
        })
    }

    pub(super) fn on(mut self, context: &mut Context, input: Input) -> State {
        match input {
            Input::Recorded(v1::JobState::Restarting, Ok(())) if !self.is_recorded => {
                self.is_recorded = true;
                let stop = Purpose::Stop {
                    base: String::new(),
                    drain: false,
                };
                match self.failure.take() {
                    Some(failure) => self.failed(context, failure),
                    None => self.coordinate(context, Event::Wanted(stop)),
                }
            }
            Input::Recorded(v1::JobState::Restarting, Err(_)) => context.reload(),
            Input::Tick => self.coordinate(context, Event::Tick),
            Input::Checkpoint(attempt, event) if attempt == context.attempt => {
                self.coordinate(context, event)
            }
            input => match self.execution.on(context, input, SILENT_HEARTBEATS) {
                Ok(()) => State::Suspending(self),
                Err(failure) => self.failed(context, failure),
            },
        }
    }

    fn coordinate(mut self, context: &mut Context, event: Event) -> State {
        let requests = self.coordinator.step(context.now_ms, event);
        match carry_out(context, requests) {
            Course::On | Course::NotMoved(_) => State::Suspending(self),
            Course::Settled(_) => {
                self.leave(context);
                Restarting::resume(context)
            }
            Course::Failed(failure) => self.failed(context, failure),
        }
    }

    fn failed(mut self, context: &mut Context, failure: Failure) -> State {
        if !self.is_recorded {
            self.failure.get_or_insert(failure);
            return State::Suspending(self);
        }
        self.leave(context);
        fail(context, failure)
    }

    /// From here on the graph is that of the next attempt, as in the log.
    fn leave(self, context: &mut Context) {
        give_up_snapshots(context, self.coordinator, "the job is restarting");
        if let Some(rescale) = self.wanted {
            rescale.apply(Arc::make_mut(&mut context.graph));
        }
    }
}
