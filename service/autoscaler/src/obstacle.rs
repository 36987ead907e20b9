//! Why a job that is behind is not scaled up.

use std::fmt;

use weir_common::units::{format_duration, format_percent};

/// Displayed as the cause and a remedy.
#[derive(Debug, Clone, PartialEq)]
pub enum Obstacle {
    /// The application's upper bound.
    Maximum { needed: u32, max: u32 },
    /// The cluster has no more slots and cannot provision any.
    Slots { needed: u32, available: u32 },
    /// One subtask gets `share` of the records, because of a hot key or a hot partition.
    Skew {
        operator: String,
        subtask: usize,
        share: f64,
        in_splits: bool,
    },
    /// Each partition or shard already has a subtask of its own.
    Splits { operator: String, splits: u32 },
    /// The bottleneck does not follow the job's parallelism.
    FixedParallelism { operator: String, is_hosted: bool },
    /// The sink writes at its `sink.rows-per-second`.
    RateLimit { sink: String, limit: u64 },
    /// The job reads nothing, so its capacity is unknown.
    Stalled { operator: String },
    /// A scale-up to `tried` did not raise the throughput enough.
    Ineffective {
        tried: u32,
        operator: String,
        is_external: bool,
        retry_in_ms: u64,
    },
    /// The measured load does not depend on the parallelism.
    NoGain,
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Maximum { needed, max } => write!(
                f,
                "the load needs parallelism {needed}, but the maximum is {max}; raise autoscaling.max"
            ),
            Self::Slots { needed, available } => write!(
                f,
                "the load needs {needed} slots, but the job can get only {available}; add task \
                 managers or raise the provisioner's maximum"
            ),
            Self::Skew { operator, subtask, share, in_splits } => {
                let remedy = match in_splits {
                    true => "a hot partition; spread the records over more partitions or shards",
                    false => "a hot key; use a key with more evenly distributed values",
                };
                let share = format_percent(*share);
                write!(f, "subtask {subtask} of '{operator}' gets {share} of the records because of {remedy}")
            }
            Self::Splits { operator, splits } => write!(
                f,
                "'{operator}' is limited by the number of source partitions or shards ({splits}); \
                 add more of them"
            ),
            Self::FixedParallelism { operator, is_hosted: true } => write!(
                f,
                "'{operator}' has a fixed parallelism; remove or raise the program's \
                 setParallelism(), or use keyBy() in place of a non-parallel operator"
            ),
            Self::FixedParallelism { operator, .. } => write!(
                f,
                "'{operator}' has a fixed parallelism; raise its 'scan.parallelism' or \
                 'sink.parallelism', or group the query by a key"
            ),
            Self::RateLimit { sink, limit } => write!(
                f,
                "'{sink}' is throttled to {limit} rows per second; raise 'sink.rows-per-second'"
            ),
            Self::Stalled { operator } => write!(
                f,
                "the job reads no records because it waits for '{operator}'; check that operator \
                 and its external system"
            ),
            Self::Ineffective { tried, operator, is_external, retry_in_ms } => {
                let cause = match is_external {
                    true => "is throttled by its external system; raise that system's capacity",
                    false => "did not get faster; check for a hot key or task managers without free CPU",
                };
                let retry = format_duration(*retry_in_ms);
                write!(f, "parallelism {tried} did not help (next try in {retry}): '{operator}' {cause}")
            }
            Self::NoGain => f.write_str(
                "more subtasks would not lower the load; look for the bottleneck in the job's status",
            ),
        }
    }
}
