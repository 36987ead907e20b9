//! A new leader has a job of which an attempt runs, or may run. Task managers go on without a leader and report here; when all subtasks
//! are there, the job goes on as if nothing had happened. What is missing when nobody has come for a while is lost, and the job is restarted.

use std::collections::BTreeSet;

use weir_proto::v1;

use super::deploying::Deploying;
use super::restarting::Restarting;
use super::running::Running;
use super::stopping::Stopping;
use super::{
    Action, Context, Execution, Failure, Hit, Input, State, fail, fail_after_drain, fail_at_end,
};
use crate::checkpoint::coordinator::Request;
use crate::checkpoint::takeover::announcements;
use crate::job::action::Stop;
use crate::job::execution::SILENT_HEARTBEATS;

#[derive(Debug)]
pub struct Reattaching {
    pub(super) execution: Execution,
    recorded: v1::JobState,
    /// Task managers that have subtasks of the attempt, be it that these do not run yet.
    reached: BTreeSet<String>,
    stop: Stop,
    /// The log may have the snapshot of a drain.
    may_be_drained: bool,
    /// Without anything new the job is restarted.
    patience_ms: i64,
    deadline_ms: i64,
    /// About the snapshots of the attempt, once all of it is there.
    announcements: Vec<Request>,
    last_allocated_id: u64,
}

/// An application's job stops at a checkpoint, which the log does not tell from the others.
fn may_be_drained(record: &v1::JobRecord) -> bool {
    let has_savepoint = record.checkpoints.last().is_some_and(|last| last.savepoint);
    record.state() == v1::JobState::Stopping
        && record.stop_drains
        && (has_savepoint || record.stop_directory.is_empty())
}

impl Reattaching {
    pub(super) fn enter(context: &mut Context, record: &v1::JobRecord) -> State {
        let recorded = record.state();
        let patience_ms = if recorded == v1::JobState::Scheduling {
            context.limits.restarting_timeout_ms
        } else {
            context.limits.reattach_timeout_ms
        };
        context.waiting = "waiting for task managers to register with the new leader".to_owned();
        State::Reattaching(Self {
            execution: Execution::new(&context.graph),
            recorded,
            reached: BTreeSet::new(),
            stop: Stop {
                base: record.stop_directory.clone(),
                request_id: record.stop_request_id.clone(),
                drain: record.stop_drains,
            },
            may_be_drained: may_be_drained(record),
            patience_ms,
            deadline_ms: context.now_ms + patience_ms,
            announcements: announcements(record),
            last_allocated_id: record.next_checkpoint_id.saturating_sub(1),
        })
    }

    pub(super) fn on(mut self, context: &mut Context, input: Input) -> State {
        let starting = self.recorded == v1::JobState::Scheduling;
        // A task manager that knows this leader takes no deployment of the old one any more.
        let patience = if starting { 1 } else { SILENT_HEARTBEATS };
        if let Input::Heard {
            task_manager_id,
            subtasks,
            ..
        } = &input
            && !subtasks.is_empty()
        {
            self.reached.insert(task_manager_id.clone());
        }
        let missing = self.execution.missing();
        let result = match input {
            Input::Tick if context.now_ms >= self.deadline_ms => Err(Failure::new(
                format!(
                    "timed out waiting for {} of {} subtasks after a leader change",
                    missing,
                    self.execution.states.len()
                ),
                Hit::Everything,
            )),
            input => self.execution.on(context, input, patience),
        };
        match result {
            // The old leader did not get to deploy the attempt everywhere: that is nobody's failure.
            Err(failure) if starting && !failure.fatal => {
                return Restarting::start_over(context, &failure.reason);
            }
            Err(failure) if self.may_be_drained => return fail_after_drain(context, failure),
            // The old leader may have told the subtasks to finish.
            Err(failure) if context.graph.finishes() => {
                return fail_at_end(context, failure);
            }
            Err(failure) => return fail(context, failure),
            Ok(()) => {}
        }
        if self.execution.missing() < missing {
            // Where there are many, or this leader is slow, they take their time to get through.
            self.deadline_ms = context.now_ms + self.patience_ms;
        }
        if self.execution.all_run() {
            return self.attached(context);
        }
        if starting && context.slots.is_within(&self.reached) {
            // Nobody is missing: the state is being restored, which may take longer than task managers take to come.
            context.kept.announcements = self.announcements;
            return Deploying::resume(context, self.execution);
        }
        State::Reattaching(self)
    }

    fn attached(mut self, context: &mut Context) -> State {
        for request in std::mem::take(&mut self.announcements) {
            context.ask(Action::Checkpoint(request));
        }
        if self.recorded == v1::JobState::Scheduling {
            context.record_state(v1::JobState::Running);
        }
        let running = Running::resume(context, self.execution);
        if self.recorded == v1::JobState::Stopping {
            // The old leader may have written a manifest into its folder: this one takes another.
            if !self.stop.base.is_empty() {
                self.stop.base = format!("{}-{}", self.stop.base, self.last_allocated_id + 1);
            }
            return Stopping::resume(context, running, self.stop, self.may_be_drained);
        }
        running.after_report(context)
    }
}
