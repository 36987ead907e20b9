//! Snapshots on the object store, as the leader needs them: publish, choose what to restore, and check a savepoint.

use weir_common::config::S3Config;
use weir_common::ids::{CheckpointId, JobId};
use weir_connectors_api::ConnectorRegistry;
use weir_edits::fit;
use weir_proto::v1;
use weir_snapshot::recovery::{Candidate, Verify, examine};
use weir_snapshot::{Publication, SnapshotError, Store, locate, paths, publish};

use super::fall_back::{FallBack, Next};

/// Folder in whose terms a snapshot's files are named, and its manifest in it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Place {
    /// URL.
    pub base: String,
    /// Relative to it.
    pub manifest: String,
    /// URL of the folder with the manifest.
    pub folder: String,
}

/// URL of a job's checkpoint folder; empty if it has none.
pub fn base_of(directory: &str, job_id: &JobId) -> String {
    if directory.is_empty() {
        return String::new();
    }
    paths::checkpoint_base(directory, job_id)
}

/// Where a snapshot belongs.
pub fn place_of(checkpoint_base: &str, savepoint_base: &str, id: u64) -> Place {
    if savepoint_base.is_empty() {
        let folder = paths::checkpoint_folder(CheckpointId(id));
        return Place {
            base: checkpoint_base.to_owned(),
            manifest: paths::checkpoint_manifest(CheckpointId(id)),
            folder: format!("{}/{folder}", checkpoint_base.trim_end_matches('/')),
        };
    }
    Place {
        base: savepoint_base.to_owned(),
        manifest: paths::METADATA.to_owned(),
        folder: savepoint_base.to_owned(),
    }
}

/// Adds up what the operators have in a snapshot. Only the sizes are set.
pub fn totals(operators: &[v1::OperatorSnapshot]) -> v1::CheckpointInfo {
    let mut totals = v1::CheckpointInfo::default();
    for operator in operators {
        if let Some(keyed) = &operator.keyed {
            totals.state_bytes += keyed.files.iter().map(|file| file.size_bytes).sum::<u64>();
            totals.uploaded_bytes += keyed.uploaded_bytes;
        }
        let items = operator.states.iter().flat_map(|state| &state.items);
        totals.state_bytes += items.map(|item| item.len() as u64).sum::<u64>();
        if let Some(file) = &operator.hosted_state {
            totals.state_bytes += file.size_bytes;
            if !file.path.is_empty() {
                totals.uploaded_bytes += file.size_bytes;
            }
        }
        let content = operator.in_flight.as_ref().and_then(|i| i.content.as_ref());
        let in_flight = match content {
            Some(v1::in_flight::Content::File(file)) => {
                totals.uploaded_bytes += file.size_bytes;
                file.size_bytes
            }
            Some(v1::in_flight::Content::Inlined(bytes)) => bytes.len() as u64,
            None => 0,
        };
        totals.state_bytes += in_flight;
        totals.in_flight_bytes += in_flight;
    }
    totals
}

#[derive(Debug, thiserror::Error)]
pub enum PublishError {
    #[error("{url} was written by another leader or attempt (attempt {attempt}, term {term})")]
    Taken {
        url: String,
        attempt: u64,
        term: u64,
    },
    #[error("{url} was written by another leader or attempt (unreadable)")]
    TakenUnreadable { url: String },
    #[error(transparent)]
    Store(#[from] SnapshotError),
}

/// Writes the manifest that completes a snapshot, and returns the snapshot's directory.
pub async fn publish_manifest(
    s3: &S3Config,
    place: &Place,
    manifest: &v1::Manifest,
) -> Result<String, PublishError> {
    let store = Store::open(&place.base, s3)?;
    let url = store.url_of(&place.manifest);
    match publish(&store, &place.manifest, manifest).await? {
        Publication::Ours => Ok(place.folder.clone()),
        Publication::Other(Some(other)) => Err(PublishError::Taken {
            url,
            attempt: other.attempt,
            term: other.leader_term,
        }),
        Publication::Other(None) => Err(PublishError::TakenUnreadable { url }),
    }
}

/// What an attempt starts from.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Restore {
    /// 0: from the submission's snapshot, or empty.
    pub checkpoint_id: u64,
    /// Absent: empty.
    pub from: Option<v1::RestoreFrom>,
    /// Which newer restore points were skipped, and why. Empty if none were.
    pub fallback: String,
}

impl Restore {
    /// Whether the attempt should take a checkpoint at once. An empty start has not fixed the source
    /// positions, a savepoint belongs to the user, and an unconfirmed commit can only be repeated
    /// while the sinks' files and transactions exist.
    pub fn needs_checkpoint(&self) -> bool {
        let manifest = self.from.as_ref().and_then(|from| from.manifest.as_ref());
        self.checkpoint_id == 0
            || manifest.is_some_and(|manifest| {
                manifest.kind() == v1::SnapshotKind::Savepoint
                    || manifest.commit_status() == v1::CommitStatus::Unconfirmed
            })
    }
}

/// Chooses the newest restore point of a job that is whole. Damaged ones are skipped if the job allows it; if all are, that is an
/// error: a job never starts empty when it once had state. `Err((reason, passing))`: whether another try may help.
pub async fn choose_restore(
    s3: &S3Config,
    connectors: ConnectorRegistry,
    job: &v1::JobRecord,
    checkpoint_base: &str,
    verify: Verify,
) -> Result<Restore, (String, bool)> {
    let mut search = FallBack::of(job);
    let submitted = loop {
        let checkpoint = match search.next() {
            Next::LookAt(checkpoint) => checkpoint,
            Next::Submitted(path) => break path,
            Next::Empty => return Ok(Restore::default()),
            Next::Refuse(reason) => return Err((reason, false)),
        };
        let savepoint_base = if checkpoint.savepoint {
            checkpoint.path.as_str()
        } else {
            ""
        };
        let place = place_of(checkpoint_base, savepoint_base, checkpoint.checkpoint_id);
        match open(s3, &place, &job.job_id, checkpoint.checkpoint_id, verify).await {
            Ok(from) => {
                return Ok(Restore {
                    checkpoint_id: checkpoint.checkpoint_id,
                    from: Some(from),
                    fallback: search
                        .accept(checkpoint, connectors)
                        .map_err(|why| (why, false))?,
                });
            }
            Err(error) if error.is_damage() => {
                tracing::warn!(
                    job = %job.job_id, checkpoint = checkpoint.checkpoint_id, path = %checkpoint.path,
                    "the checkpoint is unusable: {error}"
                );
                search.damaged(error.to_string());
            }
            Err(error) => return Err((error.to_string(), true)),
        }
    };
    let refused =
        |reason: &dyn std::fmt::Display| format!("cannot start from {submitted}: {reason}");
    let mut from = open_savepoint(s3, submitted, verify)
        .await
        .map_err(|error| (refused(&error), !error.is_damage()))?;
    let graph = job.graph.clone().unwrap_or_default();
    let manifest = from.manifest.take().unwrap_or_default();
    let fitted = fit(&graph, manifest, job.allow_non_restored_state, connectors);
    from.manifest = Some(fitted.map_err(|refusal| (refused(&refusal), false))?);
    Ok(Restore {
        checkpoint_id: 0,
        from: Some(from),
        fallback: String::new(),
    })
}

async fn open(
    s3: &S3Config,
    place: &Place,
    job_id: &str,
    checkpoint_id: u64,
    verify: Verify,
) -> Result<v1::RestoreFrom, SnapshotError> {
    let store = Store::open(&place.base, s3)?;
    let candidate = Candidate {
        checkpoint: CheckpointId(checkpoint_id),
        manifest_path: place.manifest.clone(),
    };
    let manifest = examine(&store, &candidate, verify).await?;
    // A user may have put another snapshot at the path of a savepoint.
    if (manifest.job_id.as_str(), manifest.checkpoint_id) != (job_id, checkpoint_id) {
        return Err(SnapshotError::Damaged {
            url: store.url_of(&place.manifest),
            reason: format!(
                "it was replaced by snapshot {} of job {}",
                manifest.checkpoint_id, manifest.job_id
            ),
        });
    }
    Ok(v1::RestoreFrom {
        base: store.url().to_owned(),
        manifest: Some(manifest),
    })
}

/// Opens what a user named, and verifies its files.
pub async fn open_savepoint(
    s3: &S3Config,
    path: &str,
    verify: Verify,
) -> Result<v1::RestoreFrom, SnapshotError> {
    let located = locate(path, s3).await?;
    let manifest = examine(&located.base, &located.candidate, verify).await?;
    Ok(v1::RestoreFrom {
        base: located.base.url().to_owned(),
        manifest: Some(manifest),
    })
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use bytes::Bytes;

    use super::*;
    use crate::testing::CONNECTORS;

    const SHARED: &str = "shared/1-1-u-1.sst";

    /// Two checkpoints of a job: each has a file of its own, and both the same table file.
    struct Folder {
        dir: tempfile::TempDir,
        job: v1::JobRecord,
    }

    impl Folder {
        async fn new() -> Self {
            let dir = tempfile::tempdir().unwrap();
            let store = Store::open(&dir.path().to_string_lossy(), &S3Config::default()).unwrap();
            let mut job = v1::JobRecord::default();
            let shared = file(&store, SHARED).await;
            for checkpoint_id in [1, 2] {
                let own = file(&store, &own(checkpoint_id)).await;
                let manifest = v1::Manifest {
                    checkpoint_id,
                    operators: vec![v1::OperatorSnapshot {
                        keyed: Some(v1::KeyedState {
                            files: vec![shared.clone(), own],
                            ..v1::KeyedState::default()
                        }),
                        ..v1::OperatorSnapshot::default()
                    }],
                    ..v1::Manifest::default()
                };
                let path = paths::checkpoint_manifest(CheckpointId(checkpoint_id));
                publish(&store, &path, &manifest).await.unwrap();
                job.checkpoints.push(v1::CheckpointInfo {
                    checkpoint_id,
                    ..v1::CheckpointInfo::default()
                });
            }
            Self { dir, job }
        }

        async fn chosen(&self) -> Result<u64, (String, bool)> {
            let base = self.dir.path().to_string_lossy();
            let s3 = S3Config::default();
            let restore =
                choose_restore(&s3, CONNECTORS, &self.job, &base, Verify::Checksums).await?;
            assert!(restore.from.is_some());
            Ok(restore.checkpoint_id)
        }

        fn path(&self, name: &str) -> PathBuf {
            self.dir.path().join(name)
        }
    }

    fn own(checkpoint: u64) -> String {
        format!("chk-{checkpoint}/1-u-MANIFEST-1")
    }

    async fn file(store: &Store, path: &str) -> v1::FileRef {
        let content = Bytes::from(format!("content of {path}"));
        let info = store.put(path, content).await.unwrap();
        v1::FileRef {
            path: path.to_owned(),
            size_bytes: info.size_bytes,
            checksum: info.checksum,
            local_name: path.to_owned(),
            ..v1::FileRef::default()
        }
    }

    /// Each way in which a file may be damaged: with a byte flipped, cut, gone.
    fn damages(whole: &[u8]) -> [Option<Vec<u8>>; 3] {
        let mut flipped = whole.to_vec();
        flipped[whole.len() / 2] ^= 1;
        [Some(flipped), Some(whole[..whole.len() - 1].to_vec()), None]
    }

    fn damage(path: &std::path::Path, content: Option<Vec<u8>>) {
        match content {
            Some(bytes) => std::fs::write(path, bytes).unwrap(),
            None => std::fs::remove_file(path).unwrap(),
        }
    }

    #[tokio::test]
    async fn damage_of_the_newest_leads_to_the_older_one() {
        for name in [own(2), "chk-2/_metadata".to_owned()] {
            let folder = Folder::new().await;
            assert_eq!(folder.chosen().await, Ok(2));
            let path = folder.path(&name);
            let whole = std::fs::read(&path).unwrap();
            for content in damages(&whole) {
                damage(&path, content);
                assert_eq!(folder.chosen().await, Ok(1), "{name}");
            }
            std::fs::write(&path, &whole).unwrap();
            assert_eq!(folder.chosen().await, Ok(2));
        }
    }

    #[tokio::test]
    async fn damage_of_what_all_share_ends_the_job_with_the_reason_and_never_starts_it_empty() {
        let folder = Folder::new().await;
        let path = folder.path(SHARED);
        let whole = std::fs::read(&path).unwrap();
        let words = ["its checksum is", "it has 28 bytes", "does not exist"];
        for (content, words) in damages(&whole).into_iter().zip(words) {
            damage(&path, content);
            let (reason, passing) = folder.chosen().await.unwrap_err();
            assert!(!passing, "another try can't help");
            assert!(reason.starts_with("none of the 2 retained"), "{reason}");
            assert_eq!(reason.matches(SHARED).count(), 2, "{reason}");
            assert_eq!(reason.matches(words).count(), 2, "{reason}");
        }
    }
}
