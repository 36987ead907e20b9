//! The job manager's integration tests, in one binary to save link time.

mod applications;
mod cluster;
mod snapshot_model;
#[path = "../src/testing.rs"]
mod testing;
