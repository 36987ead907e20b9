//! The settings of a task manager, and what the binary supplies to it.

use std::sync::Arc;

use weir_common::clock::Clock;
use weir_common::config::{AuthConfig, Config, S3Config, TaskManagerConfig, TlsConfig};
use weir_connectors_api::ConnectorRegistry;
use weir_proto::v1;

use super::connectors::Connectors;
use super::hosted_options::HostedOptions;
use crate::user_code::function::FunctionOptions;

#[derive(Clone)]
pub struct TaskManagerOptions {
    /// Calls for another cluster are refused.
    pub cluster_id: String,
    /// Addresses, slots, memory, folders.
    pub config: TaskManagerConfig,
    /// Mutual TLS for every connection, or `None` for plain text.
    pub tls: Option<TlsConfig>,
    /// How the members of the cluster authenticate.
    pub auth: AuthConfig,
    pub s3: S3Config,
    /// The secrets and local paths that jobs may use.
    pub job_access: weir_connectors_api::JobAccess,
    /// How Python and Java functions are run.
    pub functions: FunctionOptions,
    /// How Flink programs are run.
    pub hosted: HostedOptions,
    /// Which process runs Flink programs.
    pub hosting: Hosting,
    pub clock: Clock,
    pub connectors: Arc<dyn Connectors>,
    pub inference: Option<Inference>,
}

impl TaskManagerOptions {
    /// With the system's clock and no worker processes.
    pub fn from_config(config: &Config, connectors: ConnectorRegistry) -> Self {
        Self {
            cluster_id: config.cluster_id.clone(),
            config: config.taskmanager.clone(),
            tls: config.tls.clone(),
            auth: config.auth.clone(),
            s3: config.s3.clone(),
            job_access: weir_connectors_api::JobAccess::new(config),
            functions: FunctionOptions::new(config),
            hosted: HostedOptions::new(config),
            hosting: Hosting::InProcess,
            clock: Clock::System,
            connectors: Arc::new(connectors),
            inference: None,
        }
    }
}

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

impl Hosting {
    /// Set if this process starts workers.
    pub(crate) fn worker_config(&self) -> Option<&Arc<Config>> {
        match self {
            Self::Workers(config) => Some(config),
            Self::InProcess | Self::Worker { .. } => None,
        }
    }
}

/// Samples a source. Blocks. The binary supplies it, because it needs the connector crates.
pub type Inference =
    fn(&Config, v1::InferTableRequest) -> weir_dataflow::Result<v1::InferTableResponse>;
