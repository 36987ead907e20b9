//! RESTARTING: the failure is in the log; the attempt is torn down, and after a delay the next one follows.

use std::sync::Arc;
use std::time::Duration;

use weir_job::rescale::Rescale;
use weir_proto::v1;
use weir_proto::v1::meta_command::Command;

use super::failed::Failed;
use super::scheduling::Scheduling;
use super::{Action, Context, Failure, Hit, Input, State};
use crate::job::restart_policy::Delays;
use crate::raft::meta::command;

#[derive(Debug)]
pub struct Restarting {
    recorded: bool,
    torn_down: bool,
    until_ms: i64,
    /// The same, should it turn out that a task manager is gone.
    until_if_lost_ms: i64,
    /// Of the next attempts, once it is in the log.
    graph: Option<Arc<v1::JobGraph>>,
}

impl Restarting {
    pub(super) fn enter(context: &mut Context, failure: Failure, delays: Delays) -> State {
        let entry = command::restarting(&context.job_id, &failure.reason);
        context.record(v1::JobState::Restarting, entry);
        context.waiting.clear();
        let after = |delay: Duration| {
            context.now_ms + i64::try_from(delay.as_millis()).unwrap_or(i64::MAX / 4)
        };
        let until_if_lost_ms = after(delays.loss);
        State::Restarting(Self {
            until_ms: match failure.is_loss() {
                true => until_if_lost_ms,
                false => after(delays.failure),
            },
            until_if_lost_ms,
            ..Self::at_once(context)
        })
    }

    /// The next attempt follows at once, and it does not count as a restart.
    pub(super) fn start_over(context: &mut Context, why: &str) -> State {
        tracing::info!(job = %context.job_id, attempt = context.attempt, "attempt aborted before it started: {why}");
        Self::relocate(context)
    }

    /// The next attempt follows at once, from the newest checkpoint, and it does not count as a restart.
    pub(super) fn relocate(context: &mut Context) -> State {
        context.waiting.clear();
        context.record_state(v1::JobState::Restarting);
        State::Restarting(Self::at_once(context))
    }

    /// The next attempt follows at once, at another parallelism, from the checkpoint that was just completed.
    pub(super) fn rescale(context: &mut Context, rescale: &Rescale) -> State {
        let entry = command::rescale(&context.job_id, context.attempt, rescale);
        let mut graph = v1::JobGraph::clone(&context.graph);
        rescale.apply(&mut graph);
        Self::with_graph(context, entry, Arc::new(graph))
    }

    /// The next attempt follows at once, with the graph that the entry gives the job.
    pub(super) fn with_graph(
        context: &mut Context,
        entry: Command,
        graph: Arc<v1::JobGraph>,
    ) -> State {
        context.record(v1::JobState::Restarting, entry);
        State::Restarting(Self {
            graph: Some(graph),
            ..Self::at_once(context)
        })
    }

    /// An earlier leader was here: what it did not tear down is torn down now.
    pub(super) fn resume(context: &mut Context) -> State {
        let state = Self {
            recorded: true,
            ..Self::at_once(context)
        };
        state.tear_down(context)
    }

    fn at_once(context: &Context) -> Self {
        Self {
            recorded: false,
            torn_down: false,
            until_ms: context.now_ms,
            until_if_lost_ms: context.now_ms,
            graph: None,
        }
    }

    fn tear_down(mut self, context: &mut Context) -> State {
        if context.deployed {
            self.torn_down = false;
            context.ask(Action::TearDown);
            return State::Restarting(self);
        }
        self.torn_down = true;
        context.ask(Action::ReleaseSlots);
        self.when_due(context)
    }

    pub(super) fn on(mut self, context: &mut Context, input: Input) -> State {
        let more_is_hit = Hit::of(&input).is_some_and(|hit| context.lose(&hit));
        match input {
            Input::Recorded(v1::JobState::Restarting, Ok(())) if !self.recorded => {
                self.recorded = true;
                if let Some(graph) = self.graph.take() {
                    // Each round of a replay has another ledger.
                    (context.graph, context.descriptions) = (graph, Default::default());
                }
                self.tear_down(context)
            }
            Input::Recorded(v1::JobState::Restarting, Err(_)) => context.reload(),
            Input::TornDown(attempt) if attempt == context.attempt => {
                if context.tear_downs > 0 {
                    return State::Restarting(self);
                }
                self.torn_down = true;
                context.ask(Action::ReleaseSlots);
                self.when_due(context)
            }
            // The cause can arrive behind its effect on other subtasks.
            Input::Lost(gone) if context.uses_any(&gone).is_some() => {
                self.until_ms = self.until_ms.min(self.until_if_lost_ms);
                self.go_on(context, more_is_hit)
            }
            Input::Subtask {
                state: v1::SubtaskState::Failed,
                error,
                fatal: true,
                ..
            } => Failed::enter(context, error),
            _ => self.go_on(context, more_is_hit),
        }
    }

    /// What was to run on beside the restart, and was hit since, is torn down like the rest.
    fn go_on(self, context: &mut Context, more_is_hit: bool) -> State {
        match more_is_hit && self.recorded {
            true => self.tear_down(context),
            false => self.when_due(context),
        }
    }

    fn when_due(self, context: &mut Context) -> State {
        if self.recorded && self.torn_down && context.now_ms >= self.until_ms {
            return Scheduling::enter(context);
        }
        State::Restarting(self)
    }
}
