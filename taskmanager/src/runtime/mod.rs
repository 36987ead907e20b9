//! Runs subtasks on slots, in this process's JVM, or in a worker process. The README gives the order of these modules.

mod chain;
mod deployment;
pub mod events;
pub mod executions;
mod hosted;
pub mod jobs;
pub mod meter;
mod region;
pub mod resources;
mod slot;
pub mod state;
mod subtask;
pub mod worker;
