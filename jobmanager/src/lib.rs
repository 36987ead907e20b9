//! The job manager: a Raft-replicated record of jobs, and the leader that runs them.
//!
//! Owns: the log and the state it adds up to (`raft`), who runs where (`cluster`), a job's life (`job`), its checkpoints
//! (`checkpoint`), applications (`application`), diagnosis and history (`monitor`) and the services (`api`). The cores are pure
//! (`MetaState::apply`, `Job::step`, `Coordinator`, `place`, `RestartPolicy`); `job/driver.rs` does what they ask for. Must never
//! know: operators, or how an expression is executed.
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod api;
mod application;
pub mod checkpoint;
mod cluster;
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
