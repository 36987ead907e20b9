//! Loads a JVM into this process and connects Java code to Rust objects through JNI.
//!
//! The Java side is the package `weir.host.bridge`, whose comments define the formats. Java calls
//! Rust and never the other way round, except for the entry points that [`Jvm::run`] starts.
//!
//! Must not depend on: jobs, gRPC, RocksDB, or the meaning of a control message.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod error;
mod frame;
mod handles;
mod machine;
mod natives;
mod objects;
mod packed;

pub use error::JvmError;
pub use frame::{Frame, path_text};
pub use handles::Exported;
pub use machine::Jvm;
pub use objects::{Channels, Endpoint, Input, Store, TABLE};
