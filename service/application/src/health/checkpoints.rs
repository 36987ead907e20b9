//! Detects checkpoints that fail or never complete.

use weir_proto::v1::application_health::Condition;
use weir_proto::v1::pending_checkpoint::Phase;
use weir_proto::v1::{self, ApplicationHealth};

use super::{Observation, duration, health, wording};

/// A single failure may be a glitch.
const FAILURES: u64 = 2;
/// A checkpoint is overdue after two intervals and this long, as in the alert rule.
const OVERDUE_AFTER_MS: u64 = 120_000;

#[derive(Debug, Default)]
pub(super) struct Checkpoints {
    latest_id: u64,
    /// The job's total of failed checkpoints at the previous observation.
    total_failed: u64,
    /// Since the latest checkpoint completed.
    failed: u64,
    /// Running time since the latest checkpoint completed.
    waited_ms: u64,
    observed_ms: Option<i64>,
}

impl Checkpoints {
    /// Only a completed checkpoint ends the condition, so it lasts through restarts.
    pub fn observe(&mut self, seen: &Observation<'_>) -> Option<ApplicationHealth> {
        let job = seen.job;
        let elapsed_ms = seen.now_ms - self.observed_ms.unwrap_or(seen.now_ms);
        self.observed_ms = Some(seen.now_ms);
        self.failed += job.failed_checkpoints.saturating_sub(self.total_failed);
        self.total_failed = job.failed_checkpoints;
        if seen.is_running() {
            self.waited_ms += u64::try_from(elapsed_ms).unwrap_or(0);
        }
        let latest_id = job.checkpoints.last().map_or(0, |it| it.checkpoint_id);
        if std::mem::replace(&mut self.latest_id, latest_id) != latest_id {
            (self.failed, self.waited_ms) = (0, 0);
        }
        let interval_ms = seen.checkpoint_interval_ms;
        let overdue_ms = interval_ms
            .saturating_mul(2)
            .saturating_add(OVERDUE_AFTER_MS);
        let cause = if self.failed >= FAILURES {
            wording::failed_checkpoints(self.failed, job)
        } else if interval_ms > 0 && self.waited_ms > overdue_ms {
            let awaited = job.pending_checkpoint.as_ref().and_then(awaited);
            format!(
                "no checkpoint has completed for {}{}",
                duration(self.waited_ms),
                awaited.map_or_else(String::new, |it| format!("; it is waiting for {it}"))
            )
        } else {
            return None;
        };
        let next_step = wording::checkpoint_remedy(job, seen.deployment());
        Some(health(Condition::CheckpointsFailing, cause, next_step))
    }
}

fn awaited(pending: &v1::PendingCheckpoint) -> Option<String> {
    match pending.phase() {
        Phase::WritingManifest => Some("the checkpoint storage".to_owned()),
        Phase::Committing => Some("the sinks to commit".to_owned()),
        _ => Some(format!("'{}'", pending.waiting_for.first()?.vertex_name)),
    }
}
