//! Executes SQL statements on a cluster, for every front end, and serves `SqlService` with that.
//!
//! A session is a client of the gRPC API. It submits jobs and changes the shared catalog as its
//! user, and knows nothing of the job manager's internals.
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod catalog;
mod cluster;
mod completion;
pub mod executor;
pub mod hosted;
pub mod jobs;
pub mod preview;
pub mod projection;
pub mod result_table;
mod results;
pub mod running;
mod service;
pub mod values;

pub use catalog::CatalogCopy;
pub use cluster::{Cluster, LocalJars, SubmittedJob};
pub use completion::Completer;
pub use service::sample::SampleBuilder;
pub use service::state_tables::{StoredTable, column_list, declare_state};
pub use service::{JavaProvider, Offline, QUERY_REQUEST_PREFIX, Remains, SqlApi, statement_kind};
