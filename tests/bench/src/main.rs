//! The benchmark drivers, and the processes, clusters and servers that they share.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod applications;
mod broker;
mod cgroup;
mod counters;
mod figures;
mod flink_cluster;
mod large_state;
mod log;
mod nexmark;
mod pipelines;
mod process;
mod recovery;
mod roles;
mod s3;
mod scaling;
mod table;
mod ttl;

use clap::Parser;

#[derive(Debug, Parser)]
enum Benchmark {
    Applications(applications::Options),
    LargeState(large_state::Options),
    Nexmark(nexmark::Options),
    Pipelines(pipelines::Options),
    Recovery(recovery::Options),
    Scaling(scaling::Options),
    Ttl(ttl::Arguments),
}

fn main() -> anyhow::Result<()> {
    match Benchmark::parse() {
        Benchmark::Applications(options) => applications::main(options),
        Benchmark::LargeState(options) => large_state::main(options),
        Benchmark::Nexmark(options) => nexmark::main(options),
        Benchmark::Pipelines(options) => pipelines::main(options),
        Benchmark::Recovery(options) => recovery::main(options),
        Benchmark::Scaling(options) => scaling::main(options),
        Benchmark::Ttl(arguments) => ttl::main(arguments),
    }
}

/// A port that was free a moment ago.
fn free_port() -> anyhow::Result<u16> {
    Ok(std::net::TcpListener::bind("127.0.0.1:0")?
        .local_addr()?
        .port())
}
