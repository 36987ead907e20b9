//! Runs subtasks: slots, the subtask loop, gates with barrier alignment, the exchange between task managers, and the task
//! manager's part in deployment, checkpoints, restore and the end of a job.
//!
//! Owns: everything between a Deploy command and an operator's call. Must never know: the planner, Raft, what an operator computes.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod control;
mod memory;
mod network;
mod runtime;
mod user_code;

pub use control::child::{Parent, WorkerError};
pub use control::fence;
pub use control::inspection::inference::Inference;
pub use control::server::{StartError, TaskManager, TaskManagerHandle, TaskManagerOptions};
pub use memory::governor::{Allocator, limit_resident_memory};
pub use runtime::deploy::open::Connectors;
pub use runtime::hosted::{HostedOptions, Stuck};
pub use runtime::kept_meters::KeptMeters;
pub use runtime::worker::{
    Assignment, Hosting, InspectAssignment, JobAssignment, PlanAssignment, TestAssignment,
    WorkerSpec,
};
pub use user_code::function::{FunctionHost, FunctionOptions};
pub use user_code::java;
