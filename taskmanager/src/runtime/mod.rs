//! Runs subtasks: on slots, in this process's JVM, or in a worker process.

pub mod alignment;
pub mod backend;
pub mod chain;
pub mod checkpoint;
pub mod copies;
pub mod deploy;
pub mod ending;
pub mod handover;
pub mod hosted;
pub mod in_flight;
pub mod kept_meters;
pub mod meter;
pub mod probe;
pub mod region;
pub mod registry;
pub mod reports;
pub mod slot;
pub mod subtask;
pub mod worker;
