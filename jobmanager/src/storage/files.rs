//! The object store of applications: its location, and the code and plans in it.
//!
//! See [`weir_application::reconcile::layout`] for the directories.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use weir_common::config::{Config, S3Config};
use weir_common::problem::{ErrorCode, Problem};
use weir_common::settings::CHECKPOINT_DIRECTORY;
use weir_job::artifacts::sha256;
use weir_planning::files::{Artifacts, StoredFiles};
use weir_snapshot::{SnapshotError, Store};

use crate::storage::Storage;

/// Shorter than the time for which clients wait for a deployment.
pub const WRITE_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    #[error(
        "applications and Flink programs need storage that all job managers and task managers share: set \
         'applications.storage' in the job managers' configuration to an s3:// URL or a shared \
         directory"
    )]
    NotConfigured,
    #[error("cannot write to the applications' storage ('applications.storage'): {0}")]
    NotWritable(SnapshotError),
    #[error(transparent)]
    Store(#[from] SnapshotError),
}

impl StorageError {
    /// Whether another try may succeed without a change of the configuration or the files.
    pub fn is_transient(&self) -> bool {
        match self {
            Self::NotConfigured => false,
            Self::NotWritable(error) | Self::Store(error) => {
                weir_planning::storage::is_transient(error)
            }
        }
    }
}

impl From<StorageError> for Problem {
    fn from(error: StorageError) -> Self {
        // Clients retry an outage, which would hide a directory that is not writable.
        let is_local = matches!(
            error,
            StorageError::NotWritable(SnapshotError::Local { .. } | SnapshotError::NoSpace { .. })
        );
        let code = if error.is_transient() && !is_local {
            ErrorCode::Unavailable
        } else {
            ErrorCode::FailedPrecondition
        };
        Self::new(code, error.to_string())
    }
}

/// The storage that the configuration names.
pub fn configured_root(config: &Config) -> Option<String> {
    let checkpoints = CHECKPOINT_DIRECTORY.text(&config.job_defaults);
    let beside = checkpoints
        .filter(|directory| !directory.is_empty())
        .map(|directory| format!("{}/applications", directory.trim_end_matches('/')));
    config.applications.storage.clone().or(beside)
}

/// The URL under which new applications get their directories.
pub fn root(storage: &Storage) -> Result<String, StorageError> {
    let config = &storage.env.config;
    let location = match configured_root(config) {
        Some(location) => location,
        None if is_one_machine(storage) => {
            let directory = config.jobmanager.data_dir.join("applications");
            directory.to_string_lossy().into_owned()
        }
        None => return Err(StorageError::NotConfigured),
    };
    let store = Store::open(&location, &storage.env.s3).map_err(StorageError::NotWritable)?;
    Ok(store.url().trim_end_matches('/').to_owned())
}

/// Where the registered task managers are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Locality {
    NoTaskManager,
    Local,
    Remote,
}

impl Locality {
    pub(super) fn of<'a>(own_address: &str, addresses: impl Iterator<Item = &'a str>) -> Self {
        fn host(address: &str) -> &str {
            address.rsplit_once(':').map_or(address, |(host, _)| host)
        }
        let is_local = |address: &str| {
            let parsed = address.parse::<SocketAddr>();
            parsed.is_ok_and(|socket| socket.ip().is_loopback())
                || ["localhost", host(own_address)].contains(&host(address))
        };
        let mut addresses = addresses.peekable();
        if addresses.peek().is_none() {
            Self::NoTaskManager
        } else if addresses.all(is_local) {
            Self::Local
        } else {
            Self::Remote
        }
    }
}

fn is_one_machine(storage: &Storage) -> bool {
    let locality = *storage.task_managers.lock();
    storage.term.raft.members().len() <= 1
        && match locality {
            // Task managers that come later may be anywhere, unless they cannot reach this process.
            Locality::NoTaskManager => storage.env.config.jobmanager.bind.ip().is_loopback(),
            Locality::Local => true,
            Locality::Remote => false,
        }
}

/// Gives a version's directory its files.
pub async fn store_artifacts(
    s3: &S3Config,
    artifacts: &Artifacts,
    url: &str,
) -> Result<(), StorageError> {
    store_files(s3, url, &artifacts.files).await?;
    copy_files(s3, &artifacts.stored, url).await
}

pub async fn copy_files(s3: &S3Config, files: &StoredFiles, url: &str) -> Result<(), StorageError> {
    for (hash, directory) in files.iter().filter(|(_, directory)| *directory != url) {
        let (source, target) = (Store::open(directory, s3)?, Store::open(url, s3)?);
        let copied = source.copy_to(hash, &target).await;
        copied.map_err(StorageError::NotWritable)?;
    }
    Ok(())
}

/// Stores files in a directory under their hashes.
pub async fn store_files(s3: &S3Config, url: &str, files: &[Bytes]) -> Result<(), StorageError> {
    let write = async {
        let store = Store::open(url, s3)?;
        for content in files {
            store.put(&sha256(content), content.clone()).await?;
        }
        Ok(())
    };
    let written = tokio::time::timeout(WRITE_TIMEOUT, write).await;
    let timed_out = || SnapshotError::Timeout {
        action: "write",
        url: url.to_owned(),
        seconds: WRITE_TIMEOUT.as_secs(),
    };
    let written = written.unwrap_or_else(|_| Err(timed_out()));
    written.map_err(StorageError::NotWritable)
}
