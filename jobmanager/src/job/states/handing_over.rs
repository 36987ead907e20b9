//! The attempt runs on while the next one is entered into the log, is deployed, catches up and takes over (see the task manager's `handover`).
//!
//! The log has that one as started from the checkpoint that was just completed, and no other is taken until all of it runs. So the way out of
//! anything that goes wrong is a restart from that checkpoint, also for a new leader, who knows nothing of the handover.

use std::sync::Arc;

use weir_job::rescale::Rescale;
use weir_proto::v1::{self, HandoverStep};

use super::restarting::Restarting;
use super::running::Running;
use super::suspending::Suspending;
use super::{Action, Context, Execution, Failure, Hit, Input, State, fail};
use crate::checkpoint::coordinator::Settings;
use crate::checkpoint::storage::Restore;
use crate::job::Former;
use crate::job::execution::SILENT_HEARTBEATS;

/// The last barrier cannot overtake. Who has asked for unaligned checkpoints does not want to wait long for one that stands in line.
const UNALIGNED_TIMEOUT_MS: i64 = 10_000;

#[derive(Debug)]
pub struct HandingOver {
    /// Of the attempt that the log has.
    pub(super) execution: Execution,
    /// What a user wants of the next attempt.
    pub(super) wanted: Option<Rescale>,
    phase: Phase,
    /// What has happened while the log may or may not have the next attempt: its answer is waited for.
    failure: Option<Failure>,
}

#[derive(Debug)]
enum Phase {
    Slots,
    Choosing(Vec<v1::SlotPlace>),
    Starting(Vec<v1::SlotPlace>, Box<Restore>),
    Deploying,
    CatchingUp,
    Switching { since_ms: i64 },
    Releasing,
}

impl HandingOver {
    pub(super) fn enter(
        context: &mut Context,
        execution: Execution,
        wanted: Option<Rescale>,
    ) -> State {
        context.ask(Action::AllocateSuccessors(wanted.clone()));
        State::HandingOver(Self {
            execution,
            wanted,
            phase: Phase::Slots,
            failure: None,
        })
    }

    pub(super) fn on(self, context: &mut Context, input: Input) -> State {
        match context.former {
            None => self.schedule(context, input),
            Some(_) => self.take_over(context, input),
        }
    }

    /// Until the log has the next attempt.
    fn schedule(mut self, context: &mut Context, input: Input) -> State {
        let phase = std::mem::replace(&mut self.phase, Phase::Slots);
        self.phase = match (phase, input) {
            (Phase::Slots, Input::Slots(Ok(slots))) => {
                context.ask(Action::ChooseRestore(context.verify));
                Phase::Choosing(slots)
            }
            (Phase::Slots, Input::Slots(Err(shortage))) => {
                let why = format!("the job {shortage}");
                tracing::warn!(job = %context.job_id, "live handover failed, restarting the job from a last checkpoint: {why}");
                context.restarted_because = why;
                return Suspending::enter(context, self.execution, self.wanted);
            }
            (Phase::Choosing(slots), Input::RestoreChosen(Ok(choice))) => {
                let restore = choice.restore.clone();
                if restore.checkpoint_id != choice.newest_checkpoint_id {
                    return self.fall_back(context, "its checkpoint is corrupt".to_owned());
                }
                context.ask(Action::StartAttempt {
                    attempt: context.attempt + 1,
                    rescale: self.rescale(context, &slots),
                    slots: slots.clone(),
                    choice,
                });
                Phase::Starting(slots, Box::new(restore))
            }
            (Phase::Starting(slots, restore), Input::AttemptStarted(Ok(()))) => {
                return self.deploy(context, slots, *restore);
            }
            (Phase::Choosing(_), Input::RestoreChosen(Err((reason, _))))
            | (Phase::Starting(..), Input::AttemptStarted(Err(reason))) => {
                return self.fall_back(context, reason);
            }
            (phase, input) => {
                let failure = self.execution.on(context, input, SILENT_HEARTBEATS).err();
                self.failure = self.failure.or(failure);
                phase
            }
        };
        State::HandingOver(self)
    }

    fn rescale(&self, context: &Context, slots: &[v1::SlotPlace]) -> Option<Rescale> {
        self.wanted
            .clone()
            .or_else(|| context.adapted_to(slots.len()))
    }

    fn deploy(mut self, context: &mut Context, slots: Vec<v1::SlotPlace>, from: Restore) -> State {
        context.former = Some(Former {
            graph: Arc::clone(&context.graph),
            slots: Arc::clone(&context.slots),
        });
        let rescale = self.rescale(context, &slots);
        context.attempt_started(slots, rescale);
        if let Some(failure) = self.failure.take() {
            return self.failed(context, failure);
        }
        context.waiting = weir_application::health::wording::HANDOVER.to_owned();
        context.ask(Action::Deploy(from));
        self.execution = Execution::new(&context.graph);
        self.phase = Phase::Deploying;
        State::HandingOver(self)
    }

    /// From there until nothing is left of the former one.
    fn take_over(mut self, context: &mut Context, input: Input) -> State {
        let (current, now_ms) = (context.attempt, context.now_ms);
        match input {
            Input::Deployed(attempt, _) | Input::HandedOver(attempt, ..) if attempt != current => {}
            // Who has not heard it does so with the next heartbeat.
            Input::HandedOver(_, HandoverStep::Release, _) => {
                context.ask(Action::ReleaseFormerSlots);
                return Running::enter(context, self.execution);
            }
            Input::Deployed(_, Err((reason, _))) | Input::HandedOver(_, _, Err(reason)) => {
                return self.fall_back(context, reason);
            }
            Input::Deployed(..) => {
                context.ask(Action::HandOver(HandoverStep::CatchUp));
                self.phase = Phase::CatchingUp;
            }
            Input::HandedOver(_, HandoverStep::CatchUp, _) => {
                context.ask(Action::HandOver(HandoverStep::Switch));
                self.phase = Phase::Switching { since_ms: now_ms };
            }
            input => {
                if let Err(failure) = self.watch(context, input) {
                    return self.failed(context, failure);
                }
            }
        }
        if matches!(self.phase, Phase::Switching { .. }) && self.execution.all_run() {
            context.ask(Action::HandOver(HandoverStep::Release));
            self.phase = Phase::Releasing;
        }
        State::HandingOver(self)
    }

    /// Subtasks of the former attempt that fail are not heard: their successors fail with them.
    fn watch(&mut self, context: &Context, input: Input) -> Result<(), Failure> {
        match (&self.phase, &input) {
            // Until all task managers have taken the deployment, not to have it is no loss.
            (Phase::Deploying, Input::Heard { .. }) => return Ok(()),
            (Phase::Switching { since_ms }, Input::Tick) => {
                let limit_ms = switch_timeout_ms(&context.graph);
                if context.now_ms - since_ms > limit_ms {
                    let reason =
                        format!("timed out after {limit_ms} ms while processing in-flight rows");
                    return Err(Failure::new(reason, Hit::Everything));
                }
            }
            (Phase::Deploying | Phase::CatchingUp | Phase::Switching { .. }, Input::Lost(gone)) => {
                let hands_over = |id: &&String| context.former.iter().any(|it| it.slots.uses(id));
                if let Some(id) = gone.iter().find(hands_over) {
                    let reason = format!("lost task manager {id}");
                    return Err(Failure::new(reason, Hit::TaskManagers(gone.clone())));
                }
            }
            _ => {}
        }
        self.execution.on(context, input, SILENT_HEARTBEATS)
    }

    /// A failure that is the job's own comes again behind the restart, and counts then.
    fn failed(self, context: &mut Context, failure: Failure) -> State {
        match failure.is_loss() {
            true => fail(context, failure),
            false => self.fall_back(context, failure.reason),
        }
    }

    fn fall_back(self, context: &mut Context, why: String) -> State {
        tracing::warn!(job = %context.job_id, "live handover failed, restarting the job from its checkpoint: {why}");
        context.restarted_because = why;
        match self.wanted.filter(|_| context.former.is_none()) {
            Some(not_in_the_log) => Restarting::rescale(context, &not_in_the_log),
            None => Restarting::relocate(context),
        }
    }
}

fn switch_timeout_ms(graph: &v1::JobGraph) -> i64 {
    let settings = Settings::of(graph);
    match settings.unaligned_after_ms {
        Some(_) => settings.timeout_ms.min(UNALIGNED_TIMEOUT_MS),
        None => settings.timeout_ms,
    }
}
