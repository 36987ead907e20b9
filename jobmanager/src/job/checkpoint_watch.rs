//! Tells the checkpoint history when a job's checkpoints start and when its coordinator drops them.

use super::Context;
use super::action::Action;
use super::status::JobStatus;
use crate::leadership::Leadership;

#[derive(Debug, Default)]
pub(super) struct CheckpointWatch {
    /// The checkpoint that was triggered last, until it has ended.
    pending: Option<u64>,
}

impl CheckpointWatch {
    /// Call before the action is carried out, so that no acknowledgement precedes its trigger.
    pub fn before(&mut self, leader: &Leadership, context: &Context, action: &Action) {
        let Action::Checkpoint(request) = action else {
            return;
        };
        leader.history.update(&context.job_id, |history| {
            let triggered =
                history
                    .checkpoints
                    .trigger(request, &context.graph, leader.clock.now_ms());
            self.pending = triggered.or(self.pending);
        });
    }

    /// Call after each step. `failure` is set if a checkpoint has failed in it.
    pub fn after(
        &mut self,
        leader: &Leadership,
        job_id: &str,
        status: &JobStatus,
        failure: Option<&str>,
    ) {
        if status.checkpoint.map(|it| it.id) != self.pending {
            self.end(leader, job_id, failure);
        }
    }

    /// Ends the pending checkpoint, if there is one.
    pub fn end(&mut self, leader: &Leadership, job_id: &str, failure: Option<&str>) {
        if let Some(id) = self.pending.take() {
            let now_ms = leader.clock.now_ms();
            leader
                .history
                .update(job_id, |it| it.checkpoints.end(id, failure, now_ms));
        }
    }
}
