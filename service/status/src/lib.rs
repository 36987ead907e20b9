//! The status of jobs and applications, as the CLI prints it with `--format json`.
//!
//! The end-to-end tests poll over gRPC and read the same JSON. This crate does no I/O.

pub mod application;
pub mod job;
