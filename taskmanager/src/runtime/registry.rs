//! What runs here of all jobs: regions, each brought up and torn down by itself. When a job's next attempt follows, regions that the failure did not
//! touch run on and belong to that one.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use weir_common::ids::{JobId, SubtaskId};

use crate::runtime::region::Attempt;
use crate::runtime::subtask::AttemptKey;

/// See the module's head.
#[derive(Default)]
pub struct Attempts {
    by_job: Mutex<HashMap<JobId, Vec<Arc<Attempt>>>>,
}

impl Attempts {
    /// Of all jobs.
    pub fn all(&self) -> Vec<Arc<Attempt>> {
        self.by_job.lock().values().flatten().cloned().collect()
    }

    /// Whether anything of the job is here.
    pub fn has_job(&self, job: &str) -> bool {
        self.by_job.lock().keys().any(|own| own.as_str() == job)
    }

    /// Everything of the job, also what is being ended.
    pub fn of_job(&self, job: &JobId) -> Vec<Arc<Attempt>> {
        self.by_job.lock().get(job).cloned().unwrap_or_default()
    }

    /// The regions that belong to an attempt now and are not being ended.
    pub fn of(&self, key: &AttemptKey) -> Vec<Arc<Attempt>> {
        let mut regions = self.of_job(&key.job);
        regions
            .retain(|region| region.belongs_to() == key.attempt && !region.cancel.is_cancelled());
        regions
    }

    /// The region that an attempt has brought up with this subtask, unless it is being ended.
    pub fn brought_up(&self, key: &AttemptKey, subtask: SubtaskId) -> Option<Arc<Attempt>> {
        self.of_job(&key.job).into_iter().find(|region| {
            region.key.attempt == key.attempt
                && region.members.contains_key(&subtask)
                && !region.cancel.is_cancelled()
        })
    }

    /// One more runs.
    pub fn add(&self, region: Arc<Attempt>) {
        let mut by_job = self.by_job.lock();
        by_job
            .entry(region.key.job.clone())
            .or_default()
            .push(region);
    }

    /// Nothing is left of it.
    pub fn remove(&self, region: &Arc<Attempt>) {
        let mut by_job = self.by_job.lock();
        if let Some(regions) = by_job.get_mut(&region.key.job) {
            regions.retain(|own| !Arc::ptr_eq(own, region));
            if regions.is_empty() {
                by_job.remove(&region.key.job);
            }
        }
    }
}
