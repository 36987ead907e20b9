//! Tries a planned SQL application with its tables replaced: test files, their execution and their reports.
//!
//! Must never open a table's own connector or know a cluster.
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod case;
mod columns;
mod compare;
mod diff;
mod error;
mod file;
mod given;
mod job;
mod names;
mod replacements;
mod report;
mod rows;
mod sinks;
mod sources;
mod table_file;

pub use case::Trial;
pub use compare::{Version, compare, results};
pub use error::TrialError;
pub use file::{Case, TestFile};
pub use names::check_names;
pub use report::{CaseReport, Outcome, junit};
pub use rows::json_lines;
pub use sinks::{SinkTable, Sinks, Style};
