//! SCHEDULING, second half: the attempt is in the log; task managers create the subtasks and restore their state.

use weir_proto::v1::SubtaskState;
use weir_snapshot::recovery::Verify;

use super::restarting::Restarting;
use super::running::Running;
use super::{Action, Context, Execution, Failure, Hit, Input, Kept, State, fail_beside};
use crate::checkpoint::storage::Restore;
use crate::job::execution::SILENT_HEARTBEATS;

/// Restoring a large state takes time; an attempt that does not get there at all is given up.
const TIMEOUT_MS: i64 = 600_000;

#[derive(Debug)]
pub struct Deploying {
    pub(super) execution: Execution,
    accepted: bool,
    since_ms: i64,
}

impl Deploying {
    pub(super) fn enter(context: &mut Context, restore: Restore) -> State {
        context.deployed = true;
        context.needs_checkpoint = restore.needs_checkpoint();
        context.ask(Action::Deploy(restore));
        State::Deploying(Self {
            execution: Execution::new(&context.graph).with(&context.kept),
            accepted: false,
            since_ms: context.now_ms,
        })
    }

    /// An earlier leader has deployed all of the attempt.
    pub(super) fn resume(context: &mut Context, execution: Execution) -> State {
        context.waiting.clear();
        State::Deploying(Self {
            execution,
            accepted: true,
            since_ms: context.now_ms,
        })
    }

    fn timed_out(&self, context: &mut Context) -> Failure {
        let states = self.execution.states.iter();
        let missing = states.filter(|(_, state)| **state < SubtaskState::Running);
        let missing: Vec<_> = missing.map(|(subtask, _)| *subtask).collect();
        let suspects = context.task_managers_of(&missing);
        context.report_suspects(&suspects, 1);
        Failure::new(
            format!(
                "{} subtasks did not start within {} s",
                missing.len(),
                TIMEOUT_MS / 1000
            ),
            Hit::Everything,
        )
    }

    pub(super) fn on(mut self, context: &mut Context, input: Input) -> State {
        let by_subtask = matches!(input, Input::Subtask { .. });
        let result = match input {
            Input::Deployed(attempt, result) if attempt == context.attempt => {
                self.accepted = result.is_ok();
                context.kept.attempt = attempt;
                result.map_err(|(reason, passing)| Failure {
                    reason,
                    fatal: !passing,
                    hit: Hit::Everything,
                })
            }
            // Until all task managers have taken the deployment, not to have it is no loss.
            Input::Heard { .. } if !self.accepted => Ok(()),
            Input::Tick if context.now_ms - self.since_ms > TIMEOUT_MS => {
                Err(self.timed_out(context))
            }
            input => self.execution.on(context, input, SILENT_HEARTBEATS),
        };
        let kept = |context: &Context, failure: &Failure| match self.accepted {
            true => context.kept_after(&self.execution, &failure.hit),
            false => Kept::default(),
        };
        match result {
            Err(failure) if by_subtask && !failure.fatal && context.verify == Verify::Sizes => {
                // It may have met damage: the next choice finds out, and nothing has run yet that could count as failed.
                context.verify = Verify::Checksums;
                let kept = kept(context, &failure);
                context.kept = context.suspect(&failure, kept);
                return Restarting::start_over(context, &failure.reason);
            }
            Err(failure) => {
                let kept = kept(context, &failure);
                return fail_beside(context, failure, kept);
            }
            Ok(()) => {}
        }
        if self.accepted && self.execution.all_run() {
            return Running::enter(context, self.execution);
        }
        State::Deploying(self)
    }
}
