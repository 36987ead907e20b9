//! A whole cluster in this process: one job manager and one task manager over loopback, with the protocols of a real one.

use std::net::SocketAddr;

use anyhow::Context;
use weir_common::config::{AuthConfig, Config};
use weir_common::private_files;
use weir_connectors::CONNECTORS;
use weir_jobmanager::{JobManager, JobManagerHandle};
use weir_proto::transport::LocalUser;
use weir_session::Cluster;
use weir_taskmanager::{KeptMeters, TaskManager, TaskManagerHandle, TaskManagerOptions};

use crate::client;
use crate::output::{row_problems, terminal};
use crate::process::metrics_http;

/// More than any script on a laptop asks for; a slot that is not used costs nothing.
const SLOTS: u32 = 64;

/// Its folders are deleted when it is dropped.
pub struct EmbeddedCluster {
    job_manager: JobManagerHandle,
    task_manager: TaskManagerHandle,
    folder: tempfile::TempDir,
    /// It needs no credentials, because this cluster knows its user by the connection.
    pub client: Cluster,
    pub slots: u32,
    meters: Option<KeptMeters>,
}

impl EmbeddedCluster {
    /// Starts both, on free ports. Removes TLS and authentication from `config`.
    pub async fn start(config: &mut Config, slots: u32) -> anyhow::Result<Self> {
        // It runs for one user with that user's rights.
        config.local_paths.allowed = None;
        config.tls = None;
        let started = Self::start_both(config, slots.max(SLOTS)).await;
        started.context("cannot start the embedded cluster")
    }

    async fn start_both(of_client: &mut Config, slots: u32) -> anyhow::Result<Self> {
        let folder = private_files::temporary()
            .prefix("weir-")
            .tempdir()
            .context("cannot create a temporary directory")?;
        let mut config = of_client.clone();
        of_client.auth = AuthConfig::default();
        let readiness = metrics_http::Readiness::default();
        // A cluster that was started with the same configuration file may have the port.
        if let Some(address) = config.metrics_address
            && let Err(error) = metrics_http::serve(address, readiness.clone()).await
        {
            terminal::notice(&format!("warning: metrics are not served: {error:#}"));
        }
        let loopback = SocketAddr::from(([127, 0, 0, 1], 0));
        // The configuration may be that of an open service. It opens this cluster only where it could not run otherwise.
        config.auth = AuthConfig {
            allow_anonymous: config.auth.allow_anonymous && LocalUser::check_support().is_err(),
            ..AuthConfig::default()
        };
        config.profiles = Default::default();
        config.taskmanager.profile = Default::default();
        config.cluster_id = format!("embedded-{}", uuid::Uuid::new_v4().simple());
        config.jobmanager.bind = loopback;
        config.jobmanager.advertise = None;
        config.jobmanager.peers = Vec::new();
        config.jobmanager.id = 1;
        config.jobmanager.data_dir = folder.path().join("jobmanager");
        config.taskmanager.bind = loopback;
        config.taskmanager.advertise = None;
        config.taskmanager.data_dir = folder.path().join("taskmanager");
        config.taskmanager.slots = slots;
        let job_manager = JobManager::start_embedded(config.clone(), CONNECTORS).await?;
        config.taskmanager.jobmanagers = vec![job_manager.address().to_string()];
        let task_manager =
            TaskManager::start_with(TaskManagerOptions::from_config(&config, CONNECTORS)).await?;
        readiness.follow(task_manager.readiness());
        let checkpoints = format!("file://{}", folder.path().join("checkpoints").display());
        let client = Cluster {
            temporary_checkpoints: Some(checkpoints),
            ..client::connect(of_client, &config.taskmanager.jobmanagers)?
        };
        Ok(Self {
            job_manager,
            task_manager,
            folder,
            client,
            slots,
            meters: None,
        })
    }

    /// Makes [`Self::shutdown`] print the row problems of the jobs that start from now on.
    pub fn reporting_row_problems(mut self) -> Self {
        self.meters = Some(self.task_manager.keep_meters());
        self
    }

    /// Where the savepoints go that only serve to commit a job's output on exit.
    pub fn savepoint_directory(&self) -> String {
        format!("file://{}", self.folder.path().join("savepoints").display())
    }

    /// Stops both and deletes the folders.
    pub async fn shutdown(self) {
        self.task_manager.shutdown().await;
        self.job_manager.shutdown().await;
        self.meters.iter().for_each(row_problems::warn);
    }
}
