//! Backoff for pools whose task managers fail.

use std::collections::BTreeMap;
use std::time::Duration;

use weir_common::backoff::Backoff;

use super::{Phase, Tracked};
use crate::Pool;

/// Applies from the second failure on; the first replacement starts at once.
const BACKOFF: Backoff = Backoff {
    initial: Duration::from_millis(250),
    max: Duration::from_secs(30),
    multiplier: 2.0,
    jitter: 0.0,
};
/// Failures are forgotten this long after the last one. Longer than the longest delay.
const MEMORY_MS: u64 = 90_000;

#[derive(Debug, Default)]
pub(super) struct Failures(BTreeMap<Pool, Streak>);

#[derive(Debug, Default)]
struct Streak {
    count: u32,
    last_ms: u64,
    reason: String,
    /// No task manager has registered since one failed to.
    cannot_start: bool,
}

impl Failures {
    /// Records the failure of an instance, or a better reason for it.
    pub(super) fn record(&mut self, tracked: &Tracked, reason: &str, now_ms: u64) {
        let streak = self.0.entry(tracked.pool.clone()).or_default();
        reason.clone_into(&mut streak.reason);
        streak.cannot_start |= tracked.phase == Phase::Starting;
        // Instances that fail together count once; only a failed replacement lengthens the delay.
        let is_replacement = streak.count == 0 || tracked.created_ms >= streak.last_ms;
        if is_replacement && tracked.phase != Phase::Lost {
            streak.count = streak.count.saturating_add(1);
            streak.last_ms = now_ms;
        }
    }

    pub(super) fn registered(&mut self, pool: &Pool) {
        if let Some(streak) = self.0.get_mut(pool) {
            streak.cannot_start = false;
        }
    }

    /// Forgets old failures, except in pools where the outcome of a start is still open.
    pub(super) fn expire(&mut self, now_ms: u64, is_starting: impl Fn(&Pool) -> bool) {
        self.0.retain(|pool, streak| {
            now_ms.saturating_sub(streak.last_ms) < MEMORY_MS || is_starting(pool)
        });
    }

    /// Whether another instance may start beside `starting` others.
    pub(super) fn may_start(&self, pool: &Pool, starting: usize, now_ms: u64) -> bool {
        let Some(streak) = self.0.get(pool) else {
            return true;
        };
        let delay = match streak.count {
            0 | 1 => Duration::ZERO,
            count => BACKOFF.delay(count - 1, 0.5),
        };
        let waited = Duration::from_millis(now_ms.saturating_sub(streak.last_ms));
        waited >= delay && !(streak.cannot_start && starting > 0)
    }

    /// The latest reason, unless it was a single crash.
    pub(super) fn persistent_reason(&self, pool: &Pool) -> Option<&str> {
        let streak = self.0.get(pool)?;
        (streak.cannot_start || streak.count > 1).then_some(streak.reason.as_str())
    }
}
