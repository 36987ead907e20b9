//! Runs subtasks: on slots, in this process's JVM, or in a worker process.

mod alignment;
mod backend;
mod chain;
mod checkpoint;
pub mod copies;
pub mod deploy;
pub mod ending;
pub mod execution;
pub mod handover;
pub mod hosted;
mod in_flight;
mod in_process;
pub mod jobs;
pub mod kept_meters;
mod meter;
mod on_slots;
pub mod options;
mod region;
pub mod registry;
mod reports;
pub mod resources;
mod slot;
pub mod subtask;
pub mod worker;
