//! End-to-end tests, in one binary to save link time.

mod architecture;
mod availability;
mod compatibility;
mod conformance;
mod connectors;
mod examples;
mod gateway;
mod hosted;
mod manual;
mod memory;
mod recovery;
mod savepoints;
mod service;
mod sql;
mod unaligned;
mod usage;
