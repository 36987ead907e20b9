//! What an observer sees of a job that has not ended.

use std::collections::BTreeMap;
use std::sync::Arc;

use weir_common::ids::SubtaskId;
use weir_connectors_api::ConnectorRegistry;
use weir_proto::v1;

use super::placement::Placement;
use super::states::State;
use super::{Context, Job, Limits};
use crate::checkpoint::coordinator::progress::Progress;

/// A picture of the moment; the log has the rest. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct JobStatus {
    /// The attempt whose reports are welcome.
    pub accepts: Option<u64>,
    /// The attempt that the subtasks belong to which run on while the others start anew.
    kept_attempt: Option<u64>,
    /// They have the first so many slots.
    kept_slots: usize,
    /// The attempt that hands over to the current one.
    handing_over: Option<u64>,
    /// The current attempt.
    pub attempt: u64,
    /// Its subtasks; a tick old at most.
    pub subtasks: Arc<BTreeMap<SubtaskId, v1::SubtaskState>>,
    /// Where they are.
    pub slots: Arc<Placement>,
    /// Why the job does not go on.
    pub waiting: String,
    /// Under this leader.
    pub failed_checkpoints: u64,
    /// Why the last one failed.
    pub last_checkpoint_failure: String,
    /// The snapshot in progress; a tick old at most.
    pub checkpoint: Option<Progress>,
    /// Why the job cannot leave a task manager that drains.
    pub stuck: String,
    /// See [`Context::can_be_suspended`].
    pub can_be_suspended: bool,
    /// It is on its way to its next attempt, and would repeat output if the leader changed now.
    pub is_switching: bool,
    /// A new leader has not heard of all subtasks yet.
    pub attaching: bool,
    /// The round after which a replay waits; 0 if it does not.
    pub completed_round: u32,
}

impl JobStatus {
    /// Before the job's task has taken its first step. Task managers may ask as soon as somebody leads: what they run is not stale only because
    /// nobody has looked at the job yet.
    pub fn taken_over(record: &v1::JobRecord, connectors: ConnectorRegistry) -> Self {
        // Times make no difference to what is shown.
        Job::open(record, Limits::default(), connectors, 0)
            .0
            .status()
    }

    /// Whether something of an attempt runs on there while the rest of the job starts anew, or until it has handed over.
    pub fn keeps(&self, task_manager_id: &str, attempt: u64) -> bool {
        let mut slots = self.slots.iter().take(self.kept_slots);
        let is_kept = self.kept_attempt == Some(attempt)
            && slots.any(|s| s.task_manager_id == task_manager_id);
        is_kept || self.handing_over == Some(attempt)
    }

    /// Takes a newer picture over; gives whether anything is different. The subtasks are taken over with ticks only: each of thousands of
    /// reports would copy all of them otherwise.
    pub(super) fn update(&mut self, mut newer: Self, is_tick: bool) -> bool {
        let same_course = self.accepts == newer.accepts
            && self.attempt == newer.attempt
            && self.kept_attempt == newer.kept_attempt
            && self.handing_over == newer.handing_over
            && self.kept_slots == newer.kept_slots;
        if same_course && !is_tick {
            newer.subtasks = Arc::clone(&self.subtasks);
            newer.checkpoint = self.checkpoint;
        }
        let changed = !same_course
            || !Arc::ptr_eq(&self.subtasks, &newer.subtasks)
            || !Arc::ptr_eq(&self.slots, &newer.slots)
            || self.waiting != newer.waiting
            || self.checkpoint != newer.checkpoint
            || self.stuck != newer.stuck
            || self.is_switching != newer.is_switching
            || self.attaching != newer.attaching
            || self.completed_round != newer.completed_round
            || self.failed_checkpoints != newer.failed_checkpoints
            || self.last_checkpoint_failure != newer.last_checkpoint_failure;
        if changed {
            *self = newer;
        }
        changed
    }
}

pub(super) fn of(context: &Context, state: &State) -> JobStatus {
    let mut status = JobStatus {
        accepts: state.accepts_attempt().then_some(context.attempt),
        kept_attempt: (!context.kept.is_empty()).then_some(context.kept.attempt),
        kept_slots: context.kept.slots(),
        handing_over: (context.former.is_some() && state.accepts_attempt())
            .then(|| context.attempt - 1),
        attempt: context.attempt,
        subtasks: state.execution().map_or_else(
            || context.kept.states(),
            |execution| Arc::clone(&execution.states),
        ),
        slots: Arc::clone(&context.slots),
        waiting: context.waiting.clone(),
        failed_checkpoints: context.failed_checkpoints,
        last_checkpoint_failure: context.last_checkpoint_failure.clone(),
        checkpoint: state.coordinator().and_then(|it| it.progress()),
        stuck: match state {
            State::Running(running) => running.stuck.clone(),
            _ => String::new(),
        },
        can_be_suspended: context.can_be_suspended(),
        is_switching: matches!(state, State::HandingOver(_) | State::Suspending(_)),
        attaching: matches!(state, State::Reattaching(_)),
        completed_round: match state {
            State::Running(running) => running.completed_round,
            _ => 0,
        },
    };
    if let Some(coordinator) = state.coordinator() {
        status.failed_checkpoints += coordinator.failed;
        if !coordinator.last_failure.is_empty() {
            status
                .last_checkpoint_failure
                .clone_from(&coordinator.last_failure);
        }
    }
    status
}
