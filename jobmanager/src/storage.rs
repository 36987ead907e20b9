//! The shared object store.

pub mod backup;
pub mod files;
pub mod holds;
