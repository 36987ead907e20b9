//! Reads the files of versions and the manifests of snapshots.

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use prost::Message as _;
use weir_application::reconcile::RecordExt as _;
use weir_common::config::S3Config;
use weir_job::artifacts::sha256;
use weir_proto::v1;
use weir_snapshot::locate::manifest_with_status;
use weir_snapshot::{SnapshotError, Store};

/// Shorter than the time for which clients wait for a deployment.
const MANIFEST_TIMEOUT: Duration = Duration::from_secs(15);

type Result<T> = std::result::Result<T, SnapshotError>;

#[async_trait]
pub trait Storage: Sync {
    async fn read(&self, directory: &str, name: &str) -> Result<Bytes>;

    /// `None` if the file does not exist.
    async fn size(&self, directory: &str, name: &str) -> Result<Option<u64>>;

    /// Of the checkpoint or savepoint at a path, with the status of its commit.
    async fn manifest(&self, path: &str) -> Result<v1::Manifest>;
}

/// S3 and local directories.
#[async_trait]
impl Storage for S3Config {
    async fn read(&self, directory: &str, name: &str) -> Result<Bytes> {
        Store::open(directory, self)?.get(name).await
    }

    async fn size(&self, directory: &str, name: &str) -> Result<Option<u64>> {
        let listed = Store::open(directory, self)?.head(name).await?;
        Ok(listed.map(|file| file.size_bytes))
    }

    async fn manifest(&self, path: &str) -> Result<v1::Manifest> {
        let read = tokio::time::timeout(MANIFEST_TIMEOUT, manifest_with_status(path, self)).await;
        let timed_out = |_| SnapshotError::Timeout {
            action: "read",
            url: path.to_owned(),
            seconds: MANIFEST_TIMEOUT.as_secs(),
        };
        read.map_err(timed_out)?
    }
}

/// A file of a version, verified against its hash.
pub async fn load_file(storage: &dyn Storage, directory: &str, hash: &str) -> Result<Bytes> {
    let content = storage.read(directory, hash).await?;
    if sha256(&content) != hash {
        let reason = "its content does not match its SHA-256".to_owned();
        return Err(damaged(directory, hash, reason));
    }
    Ok(content)
}

pub(crate) struct StoredGraph {
    /// Upgraded.
    pub graph: v1::JobGraph,
    /// As stored. Their hash names the plan.
    pub bytes: Bytes,
}

/// The graph as it was planned, before the parallelism and the directories are applied.
pub async fn load_plan(
    storage: &dyn Storage,
    record: &v1::ApplicationRecord,
    version: &v1::ApplicationVersion,
) -> Result<v1::JobGraph> {
    load_graph(storage, &record.directory_of(version), &version.plan_sha256).await
}

/// `None` if the plan is lost or corrupt.
pub(crate) async fn find_plan(
    storage: &dyn Storage,
    record: &v1::ApplicationRecord,
    version: &v1::ApplicationVersion,
) -> Result<Option<StoredGraph>> {
    match load_stored(storage, &record.directory_of(version), &version.plan_sha256).await {
        Ok(stored) => Ok(Some(stored)),
        Err(error) if is_transient(&error) => Err(error),
        Err(_) => Ok(None),
    }
}

pub(crate) async fn load_graph(
    storage: &dyn Storage,
    directory: &str,
    hash: &str,
) -> Result<v1::JobGraph> {
    Ok(load_stored(storage, directory, hash).await?.graph)
}

async fn load_stored(storage: &dyn Storage, directory: &str, hash: &str) -> Result<StoredGraph> {
    let bytes = load_file(storage, directory, hash).await?;
    let mut graph = v1::JobGraph::decode(&bytes[..])
        .map_err(|error| damaged(directory, hash, error.to_string()))?;
    weir_upgrade::graph(&mut graph);
    Ok(StoredGraph { graph, bytes })
}

/// Whether another try may succeed without a change of the configuration or the files.
pub fn is_transient(error: &SnapshotError) -> bool {
    !error.is_damage() && !matches!(error, SnapshotError::Url { .. })
}

fn damaged(directory: &str, hash: &str, reason: String) -> SnapshotError {
    SnapshotError::Damaged {
        url: format!("{directory}/{hash}"),
        reason,
    }
}
