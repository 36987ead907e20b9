//! The interface between connectors and the engine.
//!
//! Owns: the [`ConnectorFactory`] trait, the [`ConnectorRegistry`], and what applies to every table: option parsing, secrets, local
//! paths, rate limits, the latency budget, and retries and caches of lookups. Must never know: a particular connector or format, operators, the planner.
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

pub mod columns;
mod connection;
mod context;
mod description;
mod established;
mod factory;
pub mod history;
mod jar;
mod job_access;
pub mod latency;
mod limited_types;
pub mod location;
mod lookup;
mod option_class;
pub mod options;
mod overwrite;
pub mod place;
mod registry;
pub mod replay;
pub mod secrets;
pub mod skipped_records;
pub mod testing;
mod throttle;
mod unbuilt;
mod watermark_options;

pub use connection::{CheckContext, Connection, ConnectionCheck};
pub use context::{JobLookup, JobManagers, SinkContext, SourceContext};
pub use description::{Accepts, SinkDescription, SourceDescription, WHOLE_OLD_ROWS};
pub use established::Established;
pub use factory::{
    ConnectorFactory, Formats, LocalPath, LookupFactory, Options, Partitioning, SinkFactory,
    SourceFactory,
};
pub use jar::{INSTALLABLE_CONNECTORS, check_jar_options, check_jar_paths};
pub use job_access::JobAccess;
pub use location::Location;
pub use lookup::{CacheKind, LookupContext, LookupOptions, PartialCache};
pub use option_class::{DeclaredOption, OptionClass};
pub use options::OptionReader;
pub use overwrite::{OVERWRITE_OPTION, paths_overlap};
pub use registry::{ConnectorRegistry, Factories};
pub use secrets::SecretOption;
pub use watermark_options::ADVANCE_WHEN_QUIET;
pub use weir_common::retry;
pub use weir_job::deletions::Deletions;
