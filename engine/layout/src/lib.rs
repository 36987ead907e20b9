//! The formats of operators' state: declared, described for a manifest, read as rows, and migrated from one layout to another.
//! Pure: it works on entries that the caller has read.
//!
//! A description ([`weir_proto::v1::OperatorDescription`]) is part of every manifest, and says what the bytes of each key and value are.
//! Only [`describe`] and [`tables`] know operators, so a snapshot can be read without the job that wrote it.
//!
//! Must not depend on: RocksDB, the object store, operators' code.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod columns;
pub mod compare;
pub mod describe;
pub mod extended;
pub mod hosted;
pub mod lists;
pub mod migrate;
mod parts;
pub mod rows;
mod stored_row;
pub mod tables;
#[cfg(test)]
mod tests;
pub mod types;
mod vertex_inputs;

pub use compare::check_operator;
pub use migrate::Migration;
pub use parts::{Piece, Table};
pub use rows::RowReader;
pub use vertex_inputs::{input_schemas, united};
