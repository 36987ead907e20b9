//! Detects a restart loop.

use weir_common::problem::ErrorCode;
use weir_proto::v1::application_health::Condition;
use weir_proto::v1::{self, ApplicationHealth};

use super::{Observation, health, wording};

/// This many restarts are a loop, unless the job has run stably between them.
const LOOP_RESTARTS: u32 = 3;
/// Before a loop is established, restarts this far apart are unrelated.
const UNRELATED_AFTER_MS: i64 = 300_000;
/// A loop is over after this long, or after twice the job's longest run within the loop.
const MIN_STABLE_MS: i64 = 15_000;

#[derive(Debug, Default)]
pub(super) struct Restarts {
    /// The job's total at the previous observation.
    total: Option<u32>,
    /// Restarts since the job last ran stably.
    recent: u32,
    running_since_ms: Option<i64>,
    longest_run_ms: i64,
}

impl Restarts {
    /// Restarts for lack of slots or for failed checkpoints have their own conditions.
    pub fn observe(
        &mut self,
        seen: &Observation<'_>,
        lacks_slots: bool,
    ) -> Option<ApplicationHealth> {
        let total = seen.job.job.as_ref().map_or(0, |job| job.restarts);
        let new = match self.total.replace(total) {
            Some(previous) => total.saturating_sub(previous),
            None => inherited(seen.job, total),
        };
        let run_ms = self.running_since_ms.map_or(0, |since| seen.now_ms - since);
        if run_ms >= self.stable_after_ms() {
            (self.recent, self.longest_run_ms) = (0, 0);
        }
        if new > 0 || !seen.is_running() {
            self.running_since_ms = None;
            if self.recent > 0 {
                self.longest_run_ms = self.longest_run_ms.max(run_ms);
            }
        }
        if seen.is_running() {
            self.running_since_ms.get_or_insert(seen.now_ms);
        }
        let failure = seen.job.failure.as_ref()?;
        if !lacks_slots && failure.code != ErrorCode::CheckpointsFailing.name() {
            self.recent = self.recent.saturating_add(new);
        }
        (self.recent >= LOOP_RESTARTS).then(|| self.report(seen.application, failure))
    }

    fn stable_after_ms(&self) -> i64 {
        match self.recent >= LOOP_RESTARTS {
            true => MIN_STABLE_MS.max(2 * self.longest_run_ms),
            false => UNRELATED_AFTER_MS,
        }
    }

    fn report(&self, application: &str, failure: &v1::JobFailure) -> ApplicationHealth {
        let cause = format!(
            "the job has restarted {} times in a row; last failure{}",
            self.recent,
            wording::failure(failure)
        );
        let next_step = format!(
            "fix the cause of the failure, which `weir app logs {application}` shows in context; \
             Weir keeps retrying. If a new version caused it, run `weir app rollback {application}`"
        );
        health(Condition::RestartLoop, cause, next_step)
    }
}

/// The restarts before the first observation, as after a leader change. They count only if the job
/// has made no progress since the last one.
fn inherited(job: &v1::GetJobResponse, total: u32) -> u32 {
    let failed_ms = job.failure.as_ref().map_or(0, |it| it.time_ms);
    let has_progressed = job.checkpoints.iter().any(|it| it.completed_ms > failed_ms);
    match has_progressed || job.now_ms - failed_ms > UNRELATED_AFTER_MS {
        true => 0,
        false => total,
    }
}
