//! The job manager: a Raft-replicated record of jobs, and the leader that runs them.
//!
//! The README describes its layers. It knows nothing of operators, or of how an expression is executed.
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod api;
mod application;
pub mod checkpoint;
mod cluster;
mod environment;
mod error;
mod job;
mod leadership;
mod monitor;
mod raft;
mod start;
mod storage;
#[cfg(test)]
mod testing;
mod threads;

pub use error::JobManagerError;
pub use monitor::diagnosis::take_row_problems;
pub use raft::disk::{Changes, Disk};
pub use raft::meta;
pub use raft::rebuild::{RebuildError, rebuild_quorum, rebuild_quorum_on};
pub use start::{JobManager, JobManagerHandle, SimulatedHost};
