//! Prepares users' code on this machine: Flink programs, Java and Python.

pub mod files;
pub mod flink;
pub mod java;
pub mod program;
pub mod python;
