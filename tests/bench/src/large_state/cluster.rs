//! What the measurement sees of an engine: how far it is, and what that has cost.

use serde::Deserialize;

/// A running job on a task manager with a memory limit; everything ends when it is dropped.
pub(crate) trait Cluster {
    /// # Errors
    /// Also if the task manager has ended.
    fn progress(&mut self) -> anyhow::Result<Progress>;
}

/// Since the start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Deserialize)]
pub(crate) struct Progress {
    /// The input of the aggregation or join.
    pub(crate) rows: u64,
    /// Of the task manager, as the next.
    pub(crate) cpu_s: f64,
    /// Without the page cache.
    pub(crate) peak_rss_mb: f64,
    pub(crate) checkpoints: Checkpoints,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Deserialize)]
pub(crate) struct Checkpoints {
    pub(crate) completed: u64,
    pub(crate) failed: u64,
    /// Of the newest completed one, as the next.
    pub(crate) duration_ms: u64,
    /// Of all its files, also those that earlier ones have.
    pub(crate) state_bytes: u64,
}
