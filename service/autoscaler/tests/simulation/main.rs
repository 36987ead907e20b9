//! Runs the policy against a simulated job, which shares no formula with it.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod comparison;
mod job;
mod msf;
mod rules;
mod run;
mod topic;
