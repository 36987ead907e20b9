//! The commit marker: the durable record that all sinks have committed a snapshot's output.
//!
//! It is stored next to the manifest, so it moves with a savepoint and outlives the job and the
//! cluster. With it, a restore skips the commit, whose files or transactions may be long gone.

use bytes::Bytes;
use weir_proto::v1::{self, CommitStatus};

use crate::{Result, SnapshotError, Store, paths};

/// Content of the marker. It names the snapshot, so that a marker left behind by another snapshot
/// in the same directory does not count.
pub fn marker(job_id: &str, checkpoint_id: u64) -> Bytes {
    format!("{job_id} {checkpoint_id}\n").into()
}

/// The commit status of a snapshot, given the content of the marker next to its manifest.
pub fn status(manifest: &v1::Manifest, found: Option<&Bytes>) -> CommitStatus {
    match found == Some(&marker(&manifest.job_id, manifest.checkpoint_id)) {
        true => CommitStatus::Confirmed,
        false => manifest.commit_status(),
    }
}

/// Reads the commit status of the snapshot whose manifest is at `manifest_path`.
pub async fn read_status(
    store: &Store,
    manifest_path: &str,
    manifest: &v1::Manifest,
) -> Result<CommitStatus> {
    if manifest.commit_status() != CommitStatus::Unconfirmed {
        return Ok(manifest.commit_status());
    }
    match store.get(&paths::commit_marker(manifest_path)).await {
        Ok(found) => Ok(status(manifest, Some(&found))),
        Err(SnapshotError::NotFound { .. }) => Ok(status(manifest, None)),
        Err(error) => Err(error),
    }
}

/// Writes the marker into the directory that contains a snapshot's manifest.
///
/// A new leader confirms the latest snapshot again. If that is a savepoint, its owner may have
/// moved it, so a savepoint's directory is only written to while it has a manifest and no marker.
pub async fn confirm(directory: &Store, job_id: &str, snapshot: &v1::CheckpointInfo) -> Result<()> {
    if snapshot.savepoint
        && (!directory.exists(paths::METADATA).await? || directory.exists(paths::COMMITTED).await?)
    {
        return Ok(());
    }
    let content = marker(job_id, snapshot.checkpoint_id);
    directory.put(paths::COMMITTED, content).await.map(drop)
}

#[cfg(test)]
mod tests {
    use weir_common::config::S3Config;

    use super::*;
    use crate::publish;

    fn manifest(checkpoint_id: u64, status: CommitStatus) -> v1::Manifest {
        v1::Manifest {
            job_id: "job".to_owned(),
            checkpoint_id,
            commit_status: status.into(),
            ..Default::default()
        }
    }

    fn savepoint(checkpoint_id: u64) -> v1::CheckpointInfo {
        v1::CheckpointInfo {
            checkpoint_id,
            savepoint: true,
            ..Default::default()
        }
    }

    #[tokio::test]
    async fn a_marker_confirms_only_the_snapshot_that_it_names() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(&dir.path().to_string_lossy(), &S3Config::default()).unwrap();
        let read = async |manifest: v1::Manifest| {
            let status = read_status(&store, paths::METADATA, &manifest).await;
            status.unwrap()
        };
        let own = manifest(4, CommitStatus::Unconfirmed);
        publish(&store, paths::METADATA, &own).await.unwrap();
        assert_eq!(read(own.clone()).await, CommitStatus::Unconfirmed);
        confirm(&store, "job", &savepoint(4)).await.unwrap();
        assert_eq!(read(own).await, CommitStatus::Confirmed);
        for status in [CommitStatus::Unconfirmed, CommitStatus::Unspecified] {
            assert_eq!(read(manifest(5, status)).await, status);
        }
    }

    #[tokio::test]
    async fn the_directory_of_a_moved_savepoint_is_not_recreated() {
        let dir = tempfile::tempdir().unwrap();
        let moved = dir.path().join("savepoint");
        let store = Store::open(&moved.to_string_lossy(), &S3Config::default()).unwrap();
        confirm(&store, "job", &savepoint(4)).await.unwrap();
        assert!(!moved.exists());
    }
}
