//! What the benchmarks have in common: processes and their memory limits, clusters of Weir and of Flink, a Kafka broker and an S3 server.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

pub mod broker;
pub mod cgroup;
pub mod figures;
pub mod flink_cluster;
pub mod log;
pub mod process;
pub mod roles;
pub mod s3;
pub mod table;

/// A port that was free a moment ago.
pub fn free_port() -> anyhow::Result<u16> {
    Ok(std::net::TcpListener::bind("127.0.0.1:0")?
        .local_addr()?
        .port())
}
