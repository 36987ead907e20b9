//! SQL sessions on a cluster: `SqlService`, and what it has in common with `weir sql`.
//!
//! A session is a client of the gRPC API. It submits jobs and changes the shared catalog as its
//! user, and knows nothing of the job manager's internals.
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

pub mod catalog;
mod completion;
pub mod jobs;
pub mod results;
mod service;
pub mod values;

pub use completion::Completer;
pub use service::{QUERY_REQUEST_PREFIX, SqlApi};
