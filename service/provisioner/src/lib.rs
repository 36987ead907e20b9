//! Turns slot demand into task managers.
//!
//! [`Planner`] decides which task managers to start and stop, and a [`Backend`] carries that out.
//! [`Suspects`] finds the application that keeps crashing a shared task manager. Only the backends
//! do I/O.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod backend;
mod planner;
mod pool_name;
pub mod process;
mod sizing;
mod suspects;

pub use backend::{Backend, BackendError, Instance, InstanceSpec, InstanceState, StopMode};
pub use planner::{Action, Event, Obstacle, Planner, Timing};
pub use pool_name::PoolName;
pub use sizing::{Cluster, Demand, Limits, MemoryDemand, Pool, Sizing, Worker};
pub use suspects::{Crash, Culprit, Suspects};
