//! The identifiers of attempts and regions.

use weir_common::ids::{AttemptId, JobId};

/// Identifies an attempt of a job.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct AttemptKey {
    pub job: JobId,
    pub attempt: AttemptId,
}

impl AttemptKey {
    /// The job's previous attempt.
    pub fn before(&self) -> Self {
        Self {
            job: self.job.clone(),
            attempt: AttemptId(self.attempt.0.saturating_sub(1)),
        }
    }
}

/// Identifies a deployment of a failover region.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct RegionKey {
    pub job: JobId,
    /// The attempt that deployed the region. A region that survives a failover keeps this key.
    pub attempt: AttemptId,
    /// The region's number in the job graph.
    pub region: u32,
}
