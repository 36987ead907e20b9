//! The `applications` section.

use serde::{Deserialize, Serialize};

use super::values;

/// Storage and timeouts of applications.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ApplicationsConfig {
    /// Directory or `s3://` URL for the code, checkpoints and snapshots of new applications.
    /// Default: `applications` in the checkpoint directory of `job_defaults`, or else in the data
    /// directory of a single job manager.
    pub storage: Option<String>,
    /// The longest delay of an updated version's first checkpoint. A failure until that checkpoint
    /// rolls the update back.
    #[serde(deserialize_with = "values::millis")]
    pub rollback_window_ms: u64,
    /// How long a stop or update waits for the final checkpoint before it cancels the job.
    #[serde(deserialize_with = "values::millis")]
    pub stop_timeout_ms: u64,
    /// The limit for every other step of an operation.
    #[serde(deserialize_with = "values::millis")]
    pub step_timeout_ms: u64,
    /// A cluster without applications recovers those of a lost cluster with the same `cluster_id`.
    pub recover: bool,
}

impl Default for ApplicationsConfig {
    fn default() -> Self {
        Self {
            storage: None,
            rollback_window_ms: 3000,
            stop_timeout_ms: 60_000,
            step_timeout_ms: 900_000,
            recover: false,
        }
    }
}
