//! Runs task managers as child processes of the job manager.
//!
//! All that is known about an instance is in its directory, so a restarted job manager, or another
//! one on the same host, adopts the running ones. A child exits when no job manager has supervised
//! the directory for a while.

mod child;
mod directory;
mod launch;
mod supervisor;

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use futures::future::join_all;
use tokio::io::AsyncReadExt;
use weir_common::config::Config;

pub use child::{Provisioned, inherited_config};
use directory::InstanceDirectory;
use launch::Launcher;
use supervisor::Supervisor;

use crate::{Backend, BackendError, Instance, InstanceSpec, StopMode};

const METRICS_TIMEOUT: Duration = Duration::from_secs(2);
const METRICS_BYTES_MAX: u64 = 64 << 20;

/// Why task managers cannot run as child processes.
#[derive(Debug, thiserror::Error)]
pub enum ProcessError {
    #[error("cannot use the task managers' directory {}: {source}", path.display())]
    Directory { path: PathBuf, source: io::Error },
    #[error("cannot start a task manager process: {0}")]
    Spawn(io::Error),
    #[error("cannot pass the configuration to a task manager process: {0}")]
    Config(#[from] serde_json::Error),
    #[error(transparent)]
    Profile(#[from] weir_common::config::ProfileError),
    #[error("the provisioner's background task failed: {0}")]
    Task(#[from] tokio::task::JoinError),
}

impl From<ProcessError> for BackendError {
    fn from(error: ProcessError) -> Self {
        Self(error.to_string())
    }
}

/// The `process` backend. Its instances live in `provisioned` under `taskmanager.data_dir`.
#[derive(Clone)]
pub struct ProcessBackend {
    slots: u32,
    root: PathBuf,
    supervisor: Arc<Mutex<Supervisor>>,
}

impl ProcessBackend {
    /// Children get `config`, and register with `config.taskmanager.jobmanagers`. Children of an
    /// earlier job manager are adopted if they have the same configuration, and stopped otherwise.
    pub async fn open(config: &Config) -> Result<Self, ProcessError> {
        let path = config.taskmanager.data_dir.join("provisioned");
        let root = std::path::absolute(&path)
            .map_err(|source| ProcessError::Directory { path, source })?;
        let (launcher, path) = (Launcher::new(config)?, root.clone());
        let opened = tokio::task::spawn_blocking(move || Supervisor::open(path, launcher));
        Ok(Self {
            slots: config.taskmanager.slots,
            root,
            supervisor: Arc::new(Mutex::new(opened.await??)),
        })
    }

    /// Stops all instances without draining, unless another job manager still supervises them.
    pub async fn shutdown(&self) -> Result<(), ProcessError> {
        self.call(Supervisor::shutdown).await
    }

    /// The name and the Prometheus page of each instance that answers in time.
    pub async fn metrics(&self) -> Vec<(String, String)> {
        let root = self.root.clone();
        let named = tokio::task::spawn_blocking(move || {
            let all = InstanceDirectory::all(&root)
                .unwrap_or_default()
                .into_iter();
            let named = all.filter_map(|directory| Some((directory.record()?.name, directory)));
            named.collect::<Vec<_>>()
        });
        let scrape = async |(name, directory): (String, InstanceDirectory)| {
            let page = tokio::time::timeout(METRICS_TIMEOUT, read_metrics(&directory)).await;
            Some((name, page.ok()?.ok()?))
        };
        let pages = join_all(named.await.unwrap_or_default().into_iter().map(scrape));
        pages.await.into_iter().flatten().collect()
    }

    async fn call<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Supervisor) -> Result<T, ProcessError> + Send + 'static,
    ) -> Result<T, ProcessError> {
        let supervisor = Arc::clone(&self.supervisor);
        let work = move || work(&mut supervisor.lock().unwrap_or_else(PoisonError::into_inner));
        tokio::task::spawn_blocking(work).await?
    }
}

async fn read_metrics(directory: &InstanceDirectory) -> io::Result<String> {
    let socket = directory.metrics_socket()?;
    let stream = tokio::net::UnixStream::connect(&socket.path).await?;
    let mut page = String::new();
    let mut bounded = stream.take(METRICS_BYTES_MAX);
    bounded.read_to_string(&mut page).await?;
    Ok(page)
}

#[async_trait]
impl Backend for ProcessBackend {
    fn slots(&self) -> u32 {
        self.slots
    }

    async fn list(&self) -> Result<Vec<Instance>, BackendError> {
        Ok(self.call(Supervisor::list).await?)
    }

    async fn start(&self, spec: &InstanceSpec) -> Result<(), BackendError> {
        let spec = spec.clone();
        Ok(self.call(move |it| it.start(&spec)).await?)
    }

    async fn stop(&self, name: &str, mode: StopMode) -> Result<(), BackendError> {
        let name = name.to_owned();
        Ok(self.call(move |it| it.stop(&name, mode)).await?)
    }
}
