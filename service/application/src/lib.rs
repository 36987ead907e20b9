//! Applications: code that Weir keeps running, backs up and upgrades.
//!
//! Owns the application file, the health rules and the reconciler, all free of I/O. Must not depend
//! on Raft, storage, the planner or tokio.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

pub mod health;
pub mod reconcile;
pub mod spec;
#[cfg(test)]
mod tests;
