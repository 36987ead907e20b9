//! Runs the policy against a simulated job, which shares no formula with it.

mod comparison;
mod job;
mod msf;
mod rules;
mod run;
mod topic;
