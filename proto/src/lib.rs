//! Everything that goes over a wire or into a manifest, generated from `weir/v1/*.proto`.
//!
//! Owns: the message and service definitions. Must never know: any other crate of Weir, or what a message means.

/// Package `weir.v1`.
#[allow(missing_docs, clippy::all)]
pub mod v1 {
    tonic::include_proto!("weir.v1");
}

mod event_time;
mod graph;
mod mixed_graph;
pub mod transport;

/// Newest `JobGraph.format_version` that this build writes and runs. Version 0 means 1.
pub const JOB_GRAPH_VERSION: u32 = 5;

/// The version of a new graph that needs nothing newer. Such a graph also runs while a cluster is being upgraded.
pub const BASE_JOB_GRAPH_VERSION: u32 = 2;

/// Version of Weir that job managers and task managers report.
pub const WEIR_VERSION: &str = env!("CARGO_PKG_VERSION");

/// Encoded `FileDescriptorSet` of the package, for gRPC reflection.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));
