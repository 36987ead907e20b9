//! Counts the failures on each task manager, so that slot allocation can avoid faulty ones. Pure.

use std::collections::{BTreeMap, VecDeque};

use weir_common::config::JobManagerConfig;

/// The failures of at most this many jobs are told apart for one task manager.
const JOBS_MAX: usize = 256;
/// This many of the latest shared failures can be withdrawn.
const SHARED_MAX: usize = 256;
/// The last heartbeat of a task manager can arrive after the failure that its loss caused.
const HEARTBEAT_DELAY_MS: i64 = 1000;

/// When a task manager is avoided, and for how long.
#[derive(Debug, Clone, Copy)]
pub struct Avoidance {
    /// Failures from which it is avoided; 0 for never.
    pub after_failures: u32,
    /// Its failures are forgotten this long after the last one.
    pub duration_ms: i64,
}

impl Avoidance {
    /// As configured.
    pub fn of(config: &JobManagerConfig) -> Self {
        Self {
            after_failures: config.avoid_after_failures,
            duration_ms: i64::try_from(config.avoid_duration_ms).unwrap_or(i64::MAX),
        }
    }

    fn applies(self, failures: u32) -> bool {
        self.after_failures > 0 && failures >= self.after_failures
    }
}

impl Default for Avoidance {
    fn default() -> Self {
        Self::of(&JobManagerConfig::default())
    }
}

#[derive(Debug, Default)]
struct Failures {
    total: u32,
    by_job: BTreeMap<String, u32>,
    last_ms: i64,
}

impl Failures {
    fn of(&self, job_id: &str) -> u32 {
        self.by_job.get(job_id).copied().unwrap_or(0)
    }

    fn withdraw(&mut self, job_id: &str, count: u32) {
        self.total = self.total.saturating_sub(count);
        if let Some(own) = self.by_job.get_mut(job_id) {
            *own = own.saturating_sub(count);
        }
    }
}

/// Failures that were counted for several task managers, such as both ends of a broken connection.
#[derive(Debug)]
struct Shared {
    ids: Vec<String>,
    job_id: String,
    count: u32,
    at_ms: i64,
}

/// Recent failures by task manager ID. A restarted process has a new ID and therefore none.
#[derive(Debug, Default)]
pub struct Health {
    avoidance: Avoidance,
    failures: BTreeMap<String, Failures>,
    shared: VecDeque<Shared>,
}

impl Health {
    pub fn new(avoidance: Avoidance) -> Self {
        Self {
            avoidance,
            ..Self::default()
        }
    }

    /// Records failures of a job, or of the task manager itself. Returns whether it is avoided
    /// because of them.
    pub fn record(&mut self, id: &str, job_id: Option<&str>, count: u32, now_ms: i64) -> bool {
        let was_avoided = self.is_avoided(id);
        let failures = self.failures.entry(id.to_owned()).or_default();
        failures.total = failures.total.saturating_add(count);
        failures.last_ms = now_ms;
        if let Some(job_id) = job_id {
            let own = failures.of(job_id).saturating_add(count);
            if failures.by_job.len() >= JOBS_MAX {
                failures.by_job.pop_first();
            }
            failures.by_job.insert(job_id.to_owned(), own);
        }
        !was_avoided && self.is_avoided(id)
    }

    /// Notes that the same failures were recorded for all of `ids`.
    pub fn share(&mut self, ids: &[String], job_id: &str, count: u32, at_ms: i64) {
        if self.shared.len() >= SHARED_MAX {
            self.shared.pop_front();
        }
        self.shared.push_back(Shared {
            ids: ids.to_vec(),
            job_id: job_id.to_owned(),
            count,
            at_ms,
        });
    }

    /// The loss of a task manager explains the failures that it has shared since its last
    /// heartbeat, so they no longer count for the others.
    pub fn explain_by_loss(&mut self, lost: &str, heard_ms: i64) {
        self.shared.retain(|shared| {
            let is_explained = shared.at_ms >= heard_ms - HEARTBEAT_DELAY_MS
                && shared.ids.iter().any(|id| id == lost);
            for id in shared.ids.iter().filter(|id| is_explained && *id != lost) {
                if let Some(failures) = self.failures.get_mut(id) {
                    failures.withdraw(&shared.job_id, shared.count);
                }
            }
            !is_explained
        });
    }

    /// Forgets old failures. Returns whether there were any.
    pub fn expire(&mut self, now_ms: i64) -> bool {
        let (before, duration_ms) = (self.failures.len(), self.avoidance.duration_ms);
        self.failures
            .retain(|_, failures| now_ms - failures.last_ms < duration_ms);
        self.failures.len() < before
    }

    pub fn is_avoided(&self, id: &str) -> bool {
        self.avoided(id).is_some()
    }

    /// Whether this job alone has failed there often enough for it to be avoided.
    pub fn fails(&self, id: &str, job_id: &str) -> bool {
        self.rank(id, job_id)
            .is_some_and(|own| self.avoidance.applies(own))
    }

    /// Lower is better, and `None` is healthy. Avoided task managers are ordered by the job's own
    /// failures, so that another job that fails everywhere does not hide a faulty one.
    pub fn rank(&self, id: &str, job_id: &str) -> Option<u32> {
        self.avoided(id).map(|failures| failures.of(job_id))
    }

    fn avoided(&self, id: &str) -> Option<&Failures> {
        let failures = self.failures.get(id)?;
        self.avoidance.applies(failures.total).then_some(failures)
    }
}
