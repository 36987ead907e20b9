//! Words that every crate shares: identifiers, key groups, configuration, errors at the edge, limits, clock, metric names.
//!
//! Owns: pure values and the rules over them. Must never know: Arrow, RocksDB, gRPC services. Does no I/O except
//! for reading the configuration and scripts, creating private files, and waiting between retries.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

pub mod alignment;
pub mod backoff;
pub mod calendar;
pub mod clock;
pub mod config;
pub mod convert;
pub mod failure;
pub mod ids;
pub mod impact;
pub mod job_logs;
pub mod job_memory;
pub mod key_group;
pub mod limits;
pub mod local_paths;
pub mod memory;
pub mod metric_names;
pub mod platform;
pub mod private_files;
pub mod problem;
pub mod regions;
pub mod retry;
pub mod row_values;
pub mod secrets;
pub mod settings;
pub mod skew;
pub mod storage_layout;
pub mod telemetry;
pub mod testing;
#[cfg(test)]
mod tests;
pub mod text;
pub mod thresholds;
pub mod units;
pub mod worker_settings;
pub mod yaml;
