//! The worker processes in which a task manager runs Flink programs.

use serde::{Deserialize, Serialize};

use super::values;

/// Memory and time limits of worker processes.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct WorkerConfig {
    /// The part of a worker's share of `taskmanager.memory_bytes` that is JVM heap.
    pub heap_fraction: f64,
    /// The smallest maximum heap of a worker or of Java functions, and the heap for planning.
    #[serde(deserialize_with = "values::bytes")]
    pub min_heap_bytes: u64,
    /// A worker that has not reported for this long is killed.
    #[serde(deserialize_with = "values::millis")]
    pub heartbeat_timeout_ms: u64,
    /// A worker whose subtasks have not stopped this long after a cancellation is killed.
    #[serde(deserialize_with = "values::millis")]
    pub cancel_timeout_ms: u64,
    /// How many `main()` methods of applications run at the same time.
    pub max_concurrent_plans: usize,
    /// How many series of a program's metrics a worker exports.
    pub max_metric_series: usize,
}

impl Default for WorkerConfig {
    fn default() -> Self {
        Self {
            heap_fraction: 0.6,
            min_heap_bytes: 512 << 20,
            heartbeat_timeout_ms: 30_000,
            cancel_timeout_ms: 10_000,
            max_concurrent_plans: 2,
            max_metric_series: 10_000,
        }
    }
}
