//! Runs subtasks for the job manager. The README describes the layers.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod control;
mod memory;
mod network;
mod runtime;
mod user_code;

pub use control::child::{Parent, WorkerError};
pub use control::fence;
pub use control::server::{StartError, TaskManager, TaskManagerHandle};
pub use memory::governor::{Allocator, limit_resident_memory};
pub use runtime::meter::kept::KeptMeters;
pub use runtime::resources::connectors::Connectors;
pub use runtime::resources::hosted_options::{HostedOptions, Stuck};
pub use runtime::resources::options::{Hosting, Inference, TaskManagerOptions};
pub use runtime::worker::{
    Assignment, InspectAssignment, JobAssignment, PlanAssignment, TestAssignment, WorkerSpec,
};
pub use user_code::function::{FunctionHost, FunctionOptions};
pub use user_code::java;
