//! Job graphs: their validation, their rescaling and their files.
//!
//! Must not depend on: I/O, connectors, operators, or the SQL planner.

#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod artifacts;
pub mod hosted;
pub mod properties;
pub mod released;
pub mod rescale;
pub mod testing;
pub mod validate;
