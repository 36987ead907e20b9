//! Worker processes, which keep the code of Flink programs out of the task manager's process.
//!
//! A task manager starts one `weir worker` for each hosted or mixed job. The worker is a task manager itself,
//! under its parent's ID and address, but it listens on loopback and has no cluster credentials.
//! The parent forwards the job's commands and streams to it, and relays its calls to the cluster.

pub(crate) mod access;
pub(crate) mod cause;
pub(crate) mod flink_metrics;
mod forward;
mod jobs;
pub(crate) mod loopback;
mod output;
mod pool;
pub(crate) mod process;
pub(crate) mod protocol;
mod relay;
pub(crate) mod results;
pub(crate) mod sizing;
pub(crate) mod splice;
pub(crate) mod stuck;
mod supervisor;

use std::sync::Arc;

use tonic::transport::Endpoint;
use weir_common::config::Config;
use weir_proto::transport::{Channel, TransportError};
use weir_proto::v1;

use crate::control::node::Node;

pub(crate) use cause::fit_in_status;
pub(crate) use pool::Workers;
pub use protocol::{
    Assignment, InspectAssignment, JobAssignment, PlanAssignment, TestAssignment, WorkerSpec,
};
pub(crate) use sizing::check;

/// Metadata key of an exchange stream: the ID of the task manager that consumes it.
pub(crate) const CONSUMER_KEY: &str = "weir-consumer";
/// A worker's directory is named `worker-ID`, within the task manager's data directory.
pub(crate) const DIRECTORY_PREFIX: &str = "worker";

/// Where the JVM of a hosted job runs.
#[derive(Clone)]
pub enum Hosting {
    /// In this process, which can start only one JVM.
    InProcess,
    /// In a child process for each job. The workers' configuration is derived from this one.
    Workers(Arc<Config>),
    /// This process is a worker, and reaches the cluster through the relay at this address.
    Worker { relay: String },
}

impl Node {
    /// What runs in this process and in its workers.
    pub fn running_with_workers(&self) -> Vec<v1::RunningAttempt> {
        [self.running(), self.workers.running()].concat()
    }

    /// A channel to another task manager. A worker gets one to its relay instead.
    pub fn connect_peer(
        &self,
        address: &str,
        configure: impl FnOnce(Endpoint) -> Endpoint,
    ) -> Result<Channel, TransportError> {
        match &self.options.hosting {
            Hosting::Worker { relay } => loopback::connect(&self.credentials, relay),
            _ => self.credentials.connect_with(address, configure),
        }
    }
}
