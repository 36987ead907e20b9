//! Job graphs: their validation, their kinds, the properties of their operators, their rescaling and their files.
//!
//! Must not depend on: I/O, connectors, operators, or the SQL planner.

#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod artifacts;
pub mod deletions;
pub mod hosted;
mod job;
pub mod properties;
pub mod released;
pub mod rescale;
pub mod testing;
pub mod validate;

pub use job::{Capabilities, InvalidJob, Job, JobKind};
