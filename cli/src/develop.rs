//! The commands for writing and exploring SQL: `weir sql`, `weir infer`, `weir studio`, and the session behind the Python client.

pub mod infer;
pub mod session;
pub mod sql;
pub mod studio;
