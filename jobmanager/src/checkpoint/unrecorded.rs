//! Finds committed checkpoints that a job's record lacks, as after a lost log entry or backup, or in a copy of a running application.

use weir_common::config::S3Config;
use weir_proto::v1;
use weir_snapshot::recovery::{self, Verify};
use weir_snapshot::{SnapshotError, Store};

use super::storage::{base_of, place_of, totals};
use crate::raft::meta::view::newest_checkpoint_id;

/// The newest intact one. Starting from the recorded checkpoint instead would repeat output.
pub async fn find(
    s3: &S3Config,
    job: &v1::JobRecord,
) -> Result<Option<v1::CheckpointInfo>, SnapshotError> {
    let job_id = job.job_id.parse().ok();
    let base = job_id.map_or_else(String::new, |id| base_of(&job.checkpoint_directory, &id));
    if base.is_empty() {
        return Ok(None);
    }
    let store = Store::open(&base, s3)?;
    let mut candidates = recovery::candidates(&store).await?;
    candidates.retain(|candidate| candidate.checkpoint.0 > newest_checkpoint_id(job));
    for candidate in candidates {
        match recovery::examine(&store, &candidate, Verify::Sizes).await {
            Ok(manifest) if manifest.commit_status() == v1::CommitStatus::Confirmed => {
                let checkpoint_id = candidate.checkpoint.0;
                return Ok(Some(v1::CheckpointInfo {
                    checkpoint_id,
                    path: place_of(&base, "", checkpoint_id).folder,
                    completed_ms: manifest.created_ms,
                    state_bytes: totals(&manifest.operators).state_bytes,
                    ..Default::default()
                }));
            }
            Err(error) if !error.is_damage() => return Err(error),
            _ => {}
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use weir_common::ids::CheckpointId;
    use weir_snapshot::{commit, paths, publish};

    use super::*;

    #[tokio::test]
    async fn only_a_newer_checkpoint_that_is_committed_and_intact_is_found() {
        let (dir, s3) = (tempfile::tempdir().unwrap(), S3Config::default());
        let mut job = v1::JobRecord {
            job_id: "a".repeat(32),
            checkpoint_directory: dir.path().to_str().unwrap().to_owned(),
            ..Default::default()
        };
        assert_eq!(find(&s3, &job).await.unwrap(), None);

        let base = format!("{}/{}", job.checkpoint_directory, job.job_id);
        let store = Store::open(&base, &s3).unwrap();
        for checkpoint_id in 1..=4 {
            let manifest = v1::Manifest {
                job_id: job.job_id.clone(),
                checkpoint_id,
                commit_status: v1::CommitStatus::Unconfirmed.into(),
                ..Default::default()
            };
            let path = paths::checkpoint_manifest(CheckpointId(checkpoint_id));
            publish(&store, &path, &manifest).await.unwrap();
            if checkpoint_id < 4 {
                let marker = commit::marker(&job.job_id, checkpoint_id);
                store
                    .put(&paths::commit_marker(&path), marker)
                    .await
                    .unwrap();
            }
        }
        store.put("chk-3/_metadata", "cut".into()).await.unwrap();

        let found = find(&s3, &job).await.unwrap().unwrap();
        assert_eq!(found.path, format!("{base}/chk-2"));
        job.checkpoints.push(found);
        assert_eq!(find(&s3, &job).await.unwrap(), None);
    }
}
