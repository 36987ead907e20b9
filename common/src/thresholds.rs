//! The limits by which the diagnosis, the health and the autoscaler judge a job's load.

/// A subtask that cannot take input for this share of the time is backpressured.
pub const BLOCKED: f64 = 0.5;
/// A slot or subtask that is busy for this share of the time has no capacity left.
pub const SATURATED: f64 = 0.9;
/// A subtask is skewed if it gets more than this many times the records of a typical one.
pub const SKEW: f64 = 2.0;
