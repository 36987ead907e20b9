//! Tells the checkpoint history when a job's checkpoints start and when its coordinator drops them.

use super::Context;
use super::action::Action;
use super::status::JobStatus;
use crate::job::Jobs;

#[derive(Debug, Default)]
pub(super) struct CheckpointWatch {
    /// The checkpoint that was triggered last, until it has ended.
    pending: Option<u64>,
}

impl CheckpointWatch {
    /// Call before the action is carried out, so that no acknowledgement precedes its trigger.
    pub fn before(&mut self, jobs: &Jobs, context: &Context, action: &Action) {
        let Action::Checkpoint(request) = action else {
            return;
        };
        jobs.history().update(&context.job_id, |history| {
            let triggered =
                history
                    .checkpoints
                    .trigger(request, &context.graph, jobs.env.clock.now_ms());
            self.pending = triggered.or(self.pending);
        });
    }

    /// Call after each step. `failure` is set if a checkpoint has failed in it.
    pub fn after(&mut self, jobs: &Jobs, job_id: &str, status: &JobStatus, failure: Option<&str>) {
        if status.checkpoint.map(|it| it.id) != self.pending {
            self.end(jobs, job_id, failure);
        }
    }

    /// Ends the pending checkpoint, if there is one.
    pub fn end(&mut self, jobs: &Jobs, job_id: &str, failure: Option<&str>) {
        if let Some(id) = self.pending.take() {
            let now_ms = jobs.env.clock.now_ms();
            jobs.history()
                .update(job_id, |it| it.checkpoints.end(id, failure, now_ms));
        }
    }
}
