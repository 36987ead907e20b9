//! Reads what releases up to 0.2.0 left implicit in their job graphs, or stored only as text in their snapshots.
//!
//! This module is frozen: those graphs exist, and later snapshots keep the same form of text. A new operator, function or connector
//! needs no change here.

mod properties;
pub mod text;

pub use properties::properties;
