//! The object store of applications: its location, and the code and plans in it.
//!
//! See [`weir_application::reconcile::layout`] for the directories.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;
use tonic::Status;
use weir_application::reconcile::RecordExt as _;
use weir_common::config::{Config, S3Config};
use weir_common::settings::CHECKPOINT_DIRECTORY;
use weir_job::artifacts::sha256;
use weir_proto::v1;
use weir_snapshot::{SnapshotError, Store};

use crate::cluster::leadership::Leadership;

/// Shorter than the time for which clients wait for a deployment.
pub(super) const WRITE_TIMEOUT: Duration = Duration::from_secs(15);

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
                !error.is_damage() && !matches!(error, SnapshotError::Url { .. })
            }
        }
    }
}

impl From<StorageError> for Status {
    fn from(error: StorageError) -> Self {
        // Clients retry UNAVAILABLE, which would hide a directory that is not writable.
        let is_local = matches!(
            error,
            StorageError::NotWritable(SnapshotError::Local { .. } | SnapshotError::NoSpace { .. })
        );
        match error.is_transient() && !is_local {
            true => Self::unavailable(error.to_string()),
            false => Self::failed_precondition(error.to_string()),
        }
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
pub fn root(leader: &Leadership) -> Result<String, StorageError> {
    let config = &leader.config;
    let location = match configured_root(config) {
        Some(location) => location,
        None if is_one_machine(leader) => {
            let directory = config.jobmanager.data_dir.join("applications");
            directory.to_string_lossy().into_owned()
        }
        None => return Err(StorageError::NotConfigured),
    };
    let store = Store::open(&location, &leader.s3).map_err(StorageError::NotWritable)?;
    Ok(store.url().trim_end_matches('/').to_owned())
}

fn is_one_machine(leader: &Leadership) -> bool {
    fn host(address: &str) -> &str {
        address.rsplit_once(':').map_or(address, |(host, _)| host)
    }
    let own = host(&leader.raft.own().address);
    let is_here = |address: &str| {
        let is_loopback = address
            .parse::<SocketAddr>()
            .is_ok_and(|it| it.ip().is_loopback());
        is_loopback || host(address) == "localhost" || host(address) == own
    };
    if leader.raft.members().len() > 1 {
        return false;
    }
    let members = leader.members.lock();
    let addresses: Vec<&str> = members.iter().map(|(_, it)| it.address.as_str()).collect();
    match addresses.is_empty() {
        // Task managers that come later may be anywhere, unless they cannot reach this process.
        true => leader.config.jobmanager.bind.ip().is_loopback(),
        false => addresses.into_iter().all(is_here),
    }
}

/// Files that directories have under their hashes.
#[derive(Debug, Clone, Default)]
pub struct StoredFiles {
    directory_by_hash: BTreeMap<String, String>,
}

impl StoredFiles {
    pub fn new<'a>(directory: &str, files: impl Iterator<Item = &'a v1::Artifact>) -> Self {
        let entries = files.map(|file| (file.sha256.clone(), directory.to_owned()));
        Self {
            directory_by_hash: entries.collect(),
        }
    }

    pub fn add(&mut self, directory: &str, file: &v1::Artifact) {
        self.directory_by_hash
            .insert(file.sha256.clone(), directory.to_owned());
    }

    pub fn merge(&mut self, other: Self) {
        self.directory_by_hash.extend(other.directory_by_hash);
    }

    pub fn directory_of(&self, file: &v1::Artifact) -> Option<&str> {
        self.directory_by_hash.get(&file.sha256).map(String::as_str)
    }

    pub async fn copy_to(&self, s3: &S3Config, url: &str) -> Result<(), StorageError> {
        for (hash, directory) in &self.directory_by_hash {
            if directory != url {
                let (source, target) = (Store::open(directory, s3)?, Store::open(url, s3)?);
                let copied = source.copy_to(hash, &target).await;
                copied.map_err(StorageError::NotWritable)?;
            }
        }
        Ok(())
    }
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

/// The graph as it was planned, before the parallelism and the directories are applied.
pub async fn load_plan(
    s3: &S3Config,
    record: &v1::ApplicationRecord,
    version: &v1::ApplicationVersion,
) -> Result<v1::JobGraph, StorageError> {
    let store = Store::open(&record.directory_of(version), s3)?;
    let content = load(&store, &version.plan_sha256).await?;
    let graph = v1::JobGraph::decode(content).map_err(|error| SnapshotError::Damaged {
        url: store.url_of(&version.plan_sha256),
        reason: error.to_string(),
    });
    Ok(graph?)
}

/// A file of a version, verified against its hash.
pub async fn load_file(s3: &S3Config, directory: &str, hash: &str) -> Result<Bytes, StorageError> {
    Ok(load(&Store::open(directory, s3)?, hash).await?)
}

async fn load(store: &Store, hash: &str) -> Result<Bytes, SnapshotError> {
    let content = store.get(hash).await?;
    match sha256(&content) == hash {
        true => Ok(content),
        false => Err(SnapshotError::Damaged {
            url: store.url_of(hash),
            reason: "its content does not match its SHA-256".to_owned(),
        }),
    }
}

/// Deletes a directory with all its content. An absent one is no error.
pub async fn remove(s3: &S3Config, url: &str) -> Result<(), StorageError> {
    let store = Store::open(url, s3)?;
    if let Some(folder) = store.local_folder() {
        return match tokio::fs::remove_dir_all(folder).await {
            Err(source) if source.kind() != std::io::ErrorKind::NotFound => {
                let context = format!("cannot delete {}", folder.display());
                Err(SnapshotError::Local { context, source }.into())
            }
            _ => Ok(()),
        };
    }
    let listed = store.list("").await?;
    let paths: Vec<String> = listed.into_iter().map(|object| object.path).collect();
    Ok(store.delete(&paths).await?)
}
