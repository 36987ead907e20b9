//! The process's memory budget, its pools, and the memory that is granted to worker processes.

pub mod account;
pub mod budget;
pub mod exchange;
pub mod governor;
pub mod guard;
pub mod report;
