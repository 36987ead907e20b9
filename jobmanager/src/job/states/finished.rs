//! FINISHED: all data has ended and everything is committed; the subtasks end, then the log says so.

use itertools::Itertools;
use weir_common::ids::SubtaskId;
use weir_job::hosted::is_batch;
use weir_proto::v1;

use super::cancelling::Cancelling;
use super::{Action, Context, Failure, Hit, Input, Output, State, fail_after_drain, fail_at_end};
use crate::job::execution::subtask_info;
use crate::raft::meta::command;

/// What sinks still hold may take long to write out. Who does not want the job any more waits no longer than this for it.
const CANCEL_AFTER_MS: i64 = 30_000;

#[derive(Debug)]
pub struct Finished {
    /// The folder of the savepoint that the job was stopped at.
    savepoint: Option<String>,
    /// All output is committed, so it does not matter how the subtasks end.
    settled: bool,
    is_drained: bool,
    /// Since when a user wants the job to end in any case.
    cancelled_ms: Option<i64>,
}

impl Finished {
    pub(super) fn enter(context: &mut Context, savepoint: Option<String>, settled: bool) -> State {
        Self::begin(context, savepoint, settled, false)
    }

    pub(super) fn drained(context: &mut Context, savepoint: String) -> State {
        Self::begin(context, Some(savepoint), true, true)
    }

    fn begin(
        context: &mut Context,
        savepoint: Option<String>,
        settled: bool,
        is_drained: bool,
    ) -> State {
        context.waiting.clear();
        context.ask(Action::Finish);
        let reached_end = is_drained || savepoint.is_none();
        State::Finished(Self {
            savepoint,
            // At the end of their input, Flink's output formats still write in close() and finalizeGlobal().
            settled: settled && !(reached_end && context.capabilities().commits_at_end_of_input),
            is_drained,
            cancelled_ms: None,
        })
    }

    fn is_overdue(&self, now_ms: i64) -> bool {
        self.cancelled_ms
            .is_some_and(|since_ms| now_ms - since_ms >= CANCEL_AFTER_MS)
    }

    pub(super) fn on(self, context: &mut Context, input: Input) -> State {
        let input = match commit_failure(context, &input).filter(|_| !self.settled) {
            Some(reason) => Input::Finished(context.attempt, Err(reason)),
            None => input,
        };
        match input {
            Input::Cancel => State::Finished(Self {
                cancelled_ms: self.cancelled_ms.or(Some(context.now_ms)),
                ..self
            }),
            Input::Tick if !self.settled && self.is_overdue(context.now_ms) => {
                Cancelling::enter(context)
            }
            Input::Finished(attempt, Err(_))
                if attempt == context.attempt && !self.settled && self.cancelled_ms.is_some() =>
            {
                Cancelling::enter(context)
            }
            Input::Finished(attempt, Err(reason))
                if attempt == context.attempt && !self.settled =>
            {
                let fail = if self.is_drained {
                    fail_after_drain
                } else {
                    fail_at_end
                };
                let reason = format!("failed to finish the subtasks: {reason}");
                fail(context, Failure::new(reason, Hit::Everything))
            }
            // With everything committed it does not matter how the subtasks ended.
            Input::Finished(attempt, ended) if attempt == context.attempt => {
                let subtasks = subtasks_info(context, ended.unwrap_or_default());
                let entry = command::finished(&context.job_id, subtasks);
                context.record(v1::JobState::Finished, entry);
                State::Finished(Self {
                    settled: true,
                    ..self
                })
            }
            Input::Recorded(v1::JobState::Finished, Ok(())) => {
                if let Some(path) = self.savepoint {
                    context.ask(Action::Answer(Output::Stopped(Ok(path))));
                }
                context.ask(Action::ReleaseSlots);
                context.end()
            }
            Input::Recorded(v1::JobState::Finished, Err(_)) => context.reload(),
            _ => State::Finished(self),
        }
    }
}

/// A BATCH program commits in this state. Its task managers wait for each other, so after a failure
/// the call that finishes them would only end with its timeout.
fn commit_failure(context: &Context, input: &Input) -> Option<String> {
    match input {
        _ if !is_batch(&context.graph) => None,
        Input::Subtask {
            state: v1::SubtaskState::Failed,
            error,
            ..
        } => Some(error.clone()),
        Input::Lost(gone) => context
            .uses_any(gone)
            .map(|id| format!("lost task manager {id}")),
        _ => None,
    }
}

/// What is remembered of the subtasks; it outlives the graph and the slots.
fn subtasks_info(context: &Context, ended: Vec<v1::SubtaskStatus>) -> Vec<v1::SubtaskInfo> {
    let ended = ended
        .into_iter()
        .filter_map(|status| Some((SubtaskId::from(status.subtask?), status)));
    let ended = ended.sorted_by_key(|(subtask, _)| *subtask);
    ended
        .map(|(subtask, status)| subtask_info(&context.graph, &context.slots, subtask, status))
        .collect()
}
