//! One file a state. A state takes an input and gives the state that follows; what it wants done it asks the context for.

mod cancelling;
mod deploying;
mod failed;
mod finished;
mod handing_over;
mod reattaching;
mod restarting;
mod running;
mod scheduling;
mod stopping;
mod suspending;

use weir_application::health::wording::with_application;
use weir_common::settings::RUNTIME_MODE;
use weir_connectors_api::OVERWRITE_OPTION;
use weir_job::hosted::is_batch;
use weir_job::rescale::{Rescale, is_same};
use weir_proto::v1;
use weir_proto::v1::meta_command::Command;

use super::execution::{Execution, Failure};
use super::kept::{Hit, Kept};
use super::{Action, Context, Input, Output};
use crate::checkpoint::coordinator::{Coordinator, Ticket};
use crate::checkpoint::fall_back::allows_fallback;
use crate::job::restart_policy::Decision;
use crate::raft::meta::command;

const NO_SNAPSHOTS_IN_BATCH: &str = "a job in BATCH mode has no checkpoints or savepoints, so it can only run to its end or be cancelled";

#[derive(Debug, thiserror::Error)]
#[error(
    "a batch job cannot be drained, because it would commit the result of a part of its input; \
     let it finish, or stop it without a drain"
)]
pub struct BatchDrain;

/// Refuses jobs whose output is only right after all of their input.
pub fn check_drainable(graph: &v1::JobGraph) -> Result<(), BatchDrain> {
    let mode = graph.options.get(RUNTIME_MODE.key);
    let is_native_batch =
        graph.hosted.is_none() && mode.is_some_and(|mode| mode.eq_ignore_ascii_case("batch"));
    // A compiled plan can overwrite a table whatever the mode of the session that runs it.
    let overwrites = graph.operators().any(|operator| match &operator.kind {
        Some(v1::operator::Kind::Sink(sink)) => sink.options.contains_key(OVERWRITE_OPTION),
        _ => false,
    });
    if is_batch(graph) || is_native_batch || overwrites {
        return Err(BatchDrain);
    }
    Ok(())
}

/// Where a job is.
#[derive(Debug)]
pub enum State {
    /// A new leader waits for the task managers of an attempt that it did not start.
    Reattaching(reattaching::Reattaching),
    /// Slots, restore point and the entry in the log.
    Scheduling(scheduling::Scheduling),
    /// Task managers create the subtasks.
    Deploying(deploying::Deploying),
    /// All subtasks run.
    Running(running::Running),
    /// They run on while the next attempt takes over.
    HandingOver(handing_over::HandingOver),
    /// The job stops at a checkpoint, from which the next attempt starts.
    Suspending(suspending::Suspending),
    /// On the way to the savepoint that ends it.
    Stopping(stopping::Stopping),
    /// The attempt failed; the next one follows.
    Restarting(restarting::Restarting),
    /// A user has ended it.
    Cancelling(cancelling::Cancelling),
    /// Everything is committed; subtasks end.
    Finished(finished::Finished),
    /// It has failed for good.
    Failed(failed::Failed),
    /// Nothing more will come.
    Ended,
}

impl Context {
    /// Ends this run of the job's state machine, so that it starts again from the log.
    fn reload(&mut self) -> State {
        self.ask(Action::Reload);
        State::Ended
    }

    /// Ends a job that has released its slots, and whose end the log has.
    fn end(&mut self) -> State {
        self.ask(Action::Clean);
        self.ask(Action::Done);
        State::Ended
    }

    fn record(&mut self, state: v1::JobState, entry: Command) {
        self.ask(Action::Record(state, Box::new(entry)));
    }

    /// Records a change of state without an error.
    fn record_state(&mut self, state: v1::JobState) {
        self.record(state, command::set_state(&self.job_id, state));
    }
}

impl State {
    /// The state in which a leader takes the job over.
    pub fn open(context: &mut Context, record: &v1::JobRecord) -> Self {
        match record.state() {
            v1::JobState::Created | v1::JobState::Unspecified => {
                scheduling::Scheduling::enter(context)
            }
            v1::JobState::Scheduling | v1::JobState::Running | v1::JobState::Stopping => {
                reattaching::Reattaching::enter(context, record)
            }
            v1::JobState::Restarting => restarting::Restarting::resume(context),
            v1::JobState::Cancelling => cancelling::Cancelling::resume(context),
            v1::JobState::Finished | v1::JobState::Canceled | v1::JobState::Failed => {
                context.ask(Action::Done);
                Self::Ended
            }
        }
    }

    /// Takes an input.
    pub fn on(self, context: &mut Context, input: Input) -> Self {
        let input = match input {
            Input::Cancel if self.can_be_cancelled() => return self.cancel(context),
            Input::Savepoint(ticket, base) => return self.savepoint(context, ticket, base),
            Input::Rescale(rescale) => return self.rescale(context, rescale),
            Input::Stop(stop) => return self.stop(context, stop),
            input => input,
        };
        match self {
            Self::Reattaching(state) => state.on(context, input),
            Self::Scheduling(state) => state.on(context, input),
            Self::Deploying(state) => state.on(context, input),
            Self::Running(state) => state.on(context, input),
            Self::HandingOver(state) => state.on(context, input),
            Self::Suspending(state) => state.on(context, input),
            Self::Stopping(state) => state.on(context, input),
            Self::Restarting(state) => state.on(context, input),
            Self::Cancelling(state) => state.on(context, input),
            Self::Finished(state) => state.on(context, input),
            Self::Failed(state) => state.on(context, input),
            Self::Ended => Self::Ended,
        }
    }

    fn can_be_cancelled(&self) -> bool {
        !matches!(
            self,
            Self::Cancelling(_) | Self::Finished(_) | Self::Failed(_) | Self::Ended
        )
    }

    fn cancel(self, context: &mut Context) -> Self {
        match self {
            Self::Running(state) => give_up_snapshots(context, state.coordinator, "cancelled"),
            Self::Suspending(state) => give_up_snapshots(context, state.coordinator, "cancelled"),
            Self::Stopping(state) => {
                give_up_snapshots(context, state.coordinator, "cancelled");
                stop_failed(context, "the job was cancelled");
            }
            _ => {}
        }
        cancelling::Cancelling::enter(context)
    }

    fn savepoint(self, context: &mut Context, ticket: Ticket, base: String) -> Self {
        let refusal = match self {
            _ if is_batch(&context.graph) => NO_SNAPSHOTS_IN_BATCH.to_owned(),
            Self::Running(state) => return state.savepoint(context, ticket, base),
            _ => self.not_running(),
        };
        context.ask(Action::Answer(Output::Savepoint(ticket, Err(refusal))));
        self
    }

    fn rescale(self, context: &mut Context, rescale: Rescale) -> Self {
        // The graph may be another one than that which the request was checked with.
        let is_so = match rescale.applied(&context.graph) {
            Ok(wanted) => is_same(&wanted, &context.graph),
            Err(refusal) => {
                context.ask(Action::Answer(Output::RescaleAnswered(Err(refusal))));
                return self;
            }
        };
        let wanted = match &self {
            Self::Running(state) => state.wanted(),
            Self::HandingOver(state) => state.wanted.as_ref(),
            Self::Suspending(state) => state.wanted.as_ref(),
            _ => None,
        };
        // A repeated request waits for the first one's end.
        if wanted == Some(&rescale) {
            return self;
        }
        let is_done = is_so && wanted.is_none();
        let answer = match self {
            Self::Running(_) if is_done => Ok(()),
            _ if is_batch(&context.graph) => Err(NO_SNAPSHOTS_IN_BATCH.to_owned()),
            Self::Running(ref state) if let Some(busy) = state.busy() => Err(busy),
            Self::Running(state) => return state.rescale(context, rescale),
            // So does one that comes when the log has the new parallelism.
            Self::Reattaching(_)
            | Self::Restarting(_)
            | Self::Scheduling(_)
            | Self::Deploying(_)
                if is_so =>
            {
                context.rescaling = true;
                return self;
            }
            _ => Err(self.not_running()),
        };
        context.ask(Action::Answer(Output::RescaleAnswered(answer)));
        self
    }

    fn stop(self, context: &mut Context, stop: super::action::Stop) -> Self {
        let refusal = match self {
            _ if is_batch(&context.graph) => NO_SNAPSHOTS_IN_BATCH.to_owned(),
            _ if stop.drain && check_drainable(&context.graph).is_err() => BatchDrain.to_string(),
            Self::Running(ref state) if let Some(busy) = state.busy() => busy,
            Self::Running(state) => return stopping::Stopping::enter(context, state, stop),
            // A repeated request waits for the first one's end.
            Self::Stopping(ref state) if state.stop.request_id == stop.request_id => return self,
            _ => self.not_running(),
        };
        context.ask(Action::Answer(Output::StopRefused(refusal)));
        self
    }

    fn not_running(&self) -> String {
        format!("the job is {}; try again when it is running", self.name())
    }

    /// As users see it.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Reattaching(_) => "reconnecting to its task managers after a leader change",
            Self::Scheduling(_) | Self::Deploying(_) => "SCHEDULING",
            Self::Running(_) => "RUNNING",
            Self::HandingOver(_) => "handing over to new subtasks",
            Self::Stopping(_) => "STOPPING",
            Self::Suspending(_) | Self::Restarting(_) => "RESTARTING",
            Self::Cancelling(_) => "CANCELLING",
            Self::Finished(_) => "FINISHED",
            Self::Failed(_) => "FAILED",
            Self::Ended => "ended",
        }
    }

    /// The attempt's subtasks, where there is one.
    pub fn execution(&self) -> Option<&Execution> {
        match self {
            Self::Reattaching(state) => Some(&state.execution),
            Self::Deploying(state) => Some(&state.execution),
            Self::Running(state) => Some(&state.execution),
            Self::HandingOver(state) => Some(&state.execution),
            Self::Suspending(state) => Some(&state.execution),
            Self::Stopping(state) => Some(&state.execution),
            _ => None,
        }
    }

    /// Whether reports of the current attempt are welcome; in other states task managers are to tear it down.
    pub fn accepts_attempt(&self) -> bool {
        self.execution().is_some() || matches!(self, Self::Finished(_))
    }

    /// The one that takes the snapshots now.
    pub fn coordinator(&self) -> Option<&Coordinator> {
        match self {
            Self::Running(state) => Some(&state.coordinator),
            Self::Suspending(state) => Some(&state.coordinator),
            Self::Stopping(state) => Some(&state.coordinator),
            _ => None,
        }
    }
}

/// The attempt has failed: the restart policy decides what follows.
fn fail(context: &mut Context, failure: Failure) -> State {
    fail_beside(context, failure, Kept::default())
}

/// The attempt has failed, possibly while its sinks were committing at the end of the input. Without
/// a final checkpoint no snapshot covers that commit, so a restart could repeat its output.
fn fail_at_end(context: &mut Context, mut failure: Failure) -> State {
    if !context.takes_final_checkpoint()
        && context.is_transactional
        && (is_batch(&context.graph) || !allows_fallback(&context.graph, context.is_transactional))
    {
        failure.fatal = true;
        failure.reason.push_str(
            "; some output may be committed, and a restart without checkpoints would repeat it",
        );
    }
    fail(context, failure)
}

/// A restart from a drained snapshot would read on, and emit its windows a second time.
fn fail_after_drain(context: &mut Context, mut failure: Failure) -> State {
    failure.fatal = true;
    failure.reason.push_str(
        "; the job is not restarted, because it may already be drained. To commit the rest of its \
         output, start it from its latest savepoint or checkpoint with --allow-repeated-output, and drain it again",
    );
    stop_failed(context, &failure.reason);
    fail(context, failure)
}

/// The attempt has failed, but for what runs on beside the restart.
fn fail_beside(context: &mut Context, mut failure: Failure, kept: Kept) -> State {
    failure.reason = with_application(&failure.reason, &context.application);
    context.answer_rescale(Err(format!(
        "the job failed during the operation: {}",
        failure.reason
    )));
    if failure.fatal {
        return failed::Failed::enter(context, failure.reason);
    }
    let kept = context.suspect(&failure, kept);
    match context.policy.failed(context.now_ms, context.random) {
        Decision::RestartAfter(delays) => {
            if !kept.is_empty() {
                let vertices = kept.vertices();
                tracing::info!(job = %context.job_id, "region failover: vertices {vertices:?} are not affected and keep running");
            }
            context.kept = kept;
            restarting::Restarting::enter(context, failure, delays)
        }
        Decision::GiveUp => failed::Failed::enter(context, failure.reason),
    }
}

/// Tells those who wait for savepoints that the attempt has ended, and keeps the count of failures.
fn give_up_snapshots(context: &mut Context, mut coordinator: Coordinator, why: &str) {
    for (ticket, refusal) in coordinator.abandon(why) {
        context.ask(Action::Answer(Output::Savepoint(ticket, Err(refusal))));
    }
    context.failed_checkpoints += coordinator.failed;
    if !coordinator.last_failure.is_empty() {
        context.last_checkpoint_failure = coordinator.last_failure;
    }
}

fn stop_failed(context: &mut Context, why: &str) {
    context.ask(Action::Answer(Output::Stopped(Err(why.to_owned()))));
}
