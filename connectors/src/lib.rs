//! Connectors: how tables are read from and written to systems outside, and the formats of their records.
//!
//! Owns: the registry ([`open_source`], [`open_sink`], [`open_lookup`], [`describe_source`] and so on), the validation of every option, one module a
//! connector, [`format`](mod@format). Must never know: operators, the planner, the keyed state of running jobs. The `describe_*` half does no I/O and is what the
//! planner calls; the `open_*` half is what a task manager calls.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod async_sink;
mod aws;
mod blackhole;
mod collect;
mod context;
mod dataframe;
mod datagen;
mod dynamodb;
mod established;
mod filesystem;
mod firehose;
pub mod format;
mod http;
mod io_thread;
mod jdbc;
mod job_access;
mod kafka;
mod key_stores;
mod kinesis;
mod lag_gauge;
mod lambda;
mod layout;
mod lookup;
mod nexmark;
mod options;
mod pace;
mod part_source;
mod print;
mod registry;
mod retry;
mod savepoint;
mod secrets;
mod split_state;
mod start_positions;
#[cfg(test)]
mod test_util;
mod throttle;
mod tls;
mod watermark_options;

pub use context::{JobManagers, SinkContext, SourceContext};
pub use filesystem::{OVERWRITE_OPTION, paths_overlap};
pub use job_access::{JobAccess, check_table_paths};
pub use kafka::ignored_kafka_properties;
pub use layout::{Layout, PARTITION_KEY, keeps_partitions_apart};
pub use lookup::{CacheKind, LookupContext, LookupOptions, PartialCache};
pub use options::OptionReader;
pub use registry::{
    Accepts, SinkDescription, SourceDescription, describe_lookup, describe_sink, describe_source,
    open_lookup, open_sink, open_source,
};
pub use secrets::{redact_option, redact_options};
pub use watermark_options::{watermark_alignment, watermark_idle_timeout};
