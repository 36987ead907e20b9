//! The settings that every layer reads. They do not change while the process runs.

use weir_common::clock::Clock;
use weir_common::config::{Config, S3Config};
use weir_connectors_api::ConnectorRegistry;

use crate::threads::Threads;

pub struct Environment {
    /// The configured name of the cluster.
    pub cluster_id: String,
    pub config: Config,
    pub s3: S3Config,
    /// For planning, validating and masking the options of tables.
    pub connectors: ConnectorRegistry,
    /// The wall clock.
    pub clock: Clock,
    pub threads: Threads,
    /// The cluster runs in its only client's process, so a job may read artifacts where they are.
    pub is_embedded: bool,
}

/// Converts a configured duration, and leaves room to add to it.
pub fn signed_ms(milliseconds: u64) -> i64 {
    milliseconds.min(i64::MAX as u64 / 4) as i64
}
