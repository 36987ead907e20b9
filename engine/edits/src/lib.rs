//! The edit analysis: whether a job can start from the state of another one, what that means for its results, and how a
//! backfill makes them exact.
//!
//! Must not depend on: I/O, operators, or the SQL planner.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod adopt;
pub mod backfill;
mod change;
mod checkpoint;
mod decoding;
mod definition;
mod describe;
mod fate;
mod fates;
mod fingerprint;
mod fit;
mod flow;
mod functions;
mod hosted;
pub mod ledger;
mod location;
mod matching;
mod meaning;
mod output;
mod parameters;
pub mod skips;
mod stage;
mod stored;
mod subject;
mod template;
mod upgrade;
mod wording;

pub use adopt::adopt;
pub use describe::{describe, describe_state};
pub use fate::{Fate, Verdict};
pub use fates::fates;
pub use fit::{
    Edit, REPLAY_UID_PREFIX, differs_only_in_parameters, fit, involves_hosted_operators, judge,
    needs_earlier_batch_plan,
};
pub use location::{
    Table, identified_data, is_identified, is_same_table, shared_destination, source_origin,
};
pub use output::uncommitted_tables;
pub use parameters::field_impact;
pub use stored::{read_graph, stored_graph};
