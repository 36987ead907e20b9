//! What a process needs before it can run a Flink program: a Java installation, the runtime
//! library of a Flink release line, and the JVM options. Also inspects jars and zips.
//!
//! Most callers need only [`prepare`]. Its [`Runtime`] has the arguments for starting the JVM.
//!
//! Must not depend on: JNI, jobs or gRPC.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod connector;
mod error;
mod java;
mod library;
mod line;
mod options;
mod package;
mod pyflink;
mod runtime;

pub use connector::{Connector, connector_jars, connector_line};
pub use error::{
    ConnectorError, JavaError, LibraryError, PackageError, RuntimeError, UnsupportedVersion,
};
pub use java::Java;
pub use library::{
    GENERATED_SOURCES, HostFile, Library, LogProgress, Progress, Status, register_host,
};
pub use line::{Line, LineChoice};
pub use options::split as split_options;
pub use package::{Package, PackageKind, extract};
pub use pyflink::{PyFlinkError, pyflink};
pub use runtime::{Runtime, prepare, prepare_with, set_process_options, set_s3_defaults};
