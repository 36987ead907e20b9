//! What operators' state consists of: described from a job graph, read as rows, compared between a snapshot and a job, carried over
//! from one layout to another. Pure: it works on entries that somebody else read.
//!
//! A description ([`weir_proto::v1::OperatorDescription`]) travels in every snapshot's manifest and says for each kind of entries what the
//! bytes of its key and value are. Everything here but [`describe`] and [`tables`] knows only descriptions, no operators: a snapshot can be read
//! and compared without the job that wrote it.
//!
//! Must never know: RocksDB, the object store, operators' code.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod aggregate;
mod change;
mod columns;
pub mod compare;
mod definition;
pub mod describe;
mod fates;
pub mod fit;
mod flow;
mod functions;
pub mod hosted;
mod identity;
mod join;
pub mod lists;
mod match_recognize;
mod matching;
mod meaning;
pub mod migrate;
mod origin;
mod over;
mod parts;
mod row_store;
pub mod rows;
mod sink_gate;
mod stage;
mod stored_row;
pub mod tables;
mod types;
mod vertex_inputs;

pub use compare::check_operator;
pub use describe::describe;
pub use fates::{Fate, Verdict, fates};
pub use fit::{Edit, REPLAY_UID_PREFIX, fit, involves_hosted_operators, judge};
pub use meaning::emits_updates;
pub use migrate::Migration;
pub use origin::origins;
pub use rows::RowReader;
pub use vertex_inputs::input_schemas;
