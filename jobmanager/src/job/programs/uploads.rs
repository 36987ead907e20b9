//! Files that wait for a submission or a deployment, in `STORAGE/uploads/CALLER/SHA256`.
//!
//! A job or a version gets its own copy, so uploads can be deleted by age alone.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, StreamExt as _, stream};
use sha2::{Digest as _, Sha256};
use weir_access::Principal;
use weir_common::problem::{ErrorCode, Problem};
use weir_job::validate;
use weir_proto::v1;
use weir_snapshot::{SnapshotError, Store};

use crate::job::profile::Profile;
use crate::storage::files::{self, StorageError};
use crate::storage::{Candidate, Storage};

/// No application's directory has this name, because those end with an ID.
const DIRECTORY: &str = weir_common::storage_layout::UPLOADS;
const FILE_BYTES_MAX: u64 = 2 << 30;
const LIFETIME: Duration = Duration::from_secs(3600);
const SWEEP_INTERVAL: Duration = Duration::from_secs(600);

/// The uploads of one caller. Others cannot name them, even if they know a hash.
#[derive(Clone)]
pub struct Uploads(Store);

/// Lets errors of the source and of the store pass through [`Store::put_stream`].
struct Failure(Problem);

impl From<SnapshotError> for Failure {
    fn from(error: SnapshotError) -> Self {
        Self(StorageError::NotWritable(error).into())
    }
}

impl Uploads {
    pub fn of(storage: &Storage, caller: &Principal) -> Result<Self, StorageError> {
        let caller = &weir_job::artifacts::sha256(caller.name.as_bytes())[..32];
        Ok(Self(directory(storage, "")?.child(caller)?))
    }

    /// Uses the directory of a version, for a program that is planned after its deployment.
    pub fn in_version(storage: &Storage, url: &str) -> Result<Self, StorageError> {
        Ok(Self(Store::open(url, &storage.env.s3)?))
    }

    /// A directory that the profile's task managers can access: a new one, or this one without a profile.
    pub fn for_task_managers(&self, profile: &Profile) -> Result<Self, StorageError> {
        if profile.name.is_empty() {
            return Ok(Self(self.0.clone()));
        }
        let url = format!(
            "{}/{DIRECTORY}/{}",
            profile.storage()?,
            uuid::Uuid::new_v4()
        );
        Ok(Self(self.0.open_other(&url)?))
    }

    pub fn url(&self) -> &str {
        self.0.url()
    }

    pub fn check_size(name: &str, size_bytes: u64) -> Result<(), Problem> {
        (size_bytes <= FILE_BYTES_MAX).ok_or_else(|| {
            invalid(format!(
                "'{name}' is too large: {size_bytes} bytes, and the limit is {FILE_BYTES_MAX}"
            ))
        })
    }

    /// Stores the file if it has the artifact's size and hash, and otherwise nothing.
    pub async fn receive(
        &self,
        artifact: &v1::Artifact,
        chunks: impl Stream<Item = Result<Bytes, Problem>> + Unpin,
    ) -> Result<(), Problem> {
        validate::artifacts([artifact].into_iter()).map_err(invalid)?;
        Self::check_size(&artifact.name, artifact.size_bytes)?;
        let start = (chunks, Sha256::new(), 0_u64);
        let verified = stream::try_unfold(start, |(mut chunks, mut hash, size)| async move {
            let Some(chunk) = chunks.next().await.transpose().map_err(Failure)? else {
                let is_intact =
                    size == artifact.size_bytes && hex::encode(hash.finalize()) == artifact.sha256;
                return if is_intact {
                    Ok(None)
                } else {
                    Err(mismatch(artifact))
                };
            };
            let size = size + chunk.len() as u64;
            if size > artifact.size_bytes {
                return Err(mismatch(artifact));
            }
            hash.update(&chunk);
            Ok(Some((chunk, (chunks, hash, size))))
        });
        let stored = self.0.put_stream(&artifact.sha256, verified).await;
        stored.map_err(|Failure(problem)| problem)
    }

    /// Afterwards all artifacts are here, and none has content.
    pub async fn take_all(&self, artifacts: Vec<&mut v1::Artifact>) -> Result<(), Problem> {
        for artifact in artifacts {
            self.take(artifact).await?;
        }
        Ok(())
    }

    /// Moves the artifact's content here if it has any, and otherwise checks that it was uploaded.
    async fn take(&self, artifact: &mut v1::Artifact) -> Result<(), Problem> {
        let content = Bytes::from(std::mem::take(&mut artifact.content));
        if !content.is_empty() || artifact.size_bytes == 0 {
            return self.receive(artifact, stream::iter([Ok(content)])).await;
        }
        validate::artifacts([&*artifact].into_iter()).map_err(invalid)?;
        match self
            .0
            .head(&artifact.sha256)
            .await
            .map_err(StorageError::from)?
        {
            Some(file) if file.size_bytes == artifact.size_bytes => Ok(()),
            Some(_) => Err(mismatch(artifact).0),
            None => Err(Problem::new(
                ErrorCode::FailedPrecondition,
                format!(
                    "artifact '{}' has no content and was not uploaded in the last {} minutes; upload \
                 it with UploadArtifact, as the same user",
                    artifact.name,
                    LIFETIME.as_secs() / 60
                ),
            )),
        }
    }
}

fn invalid(reason: String) -> Problem {
    Problem::new(ErrorCode::Invalid, reason)
}

fn mismatch(artifact: &v1::Artifact) -> Failure {
    Failure(invalid(format!(
        "the content of artifact '{}' does not match its size and SHA-256",
        artifact.name
    )))
}

fn directory(storage: &Storage, profile: &str) -> Result<Store, StorageError> {
    let root = weir_common::storage_layout::of_profile(&files::root(storage)?, profile);
    Ok(Store::open(&root, &storage.env.s3)?.child(DIRECTORY)?)
}

/// Runs until the leadership ends.
pub async fn delete_expired(storage: Arc<Storage>) {
    loop {
        tokio::time::sleep(SWEEP_INTERVAL).await;
        let profiles = storage.env.config.profiles.0.keys().map(String::as_str);
        for profile in Vec::from_iter(profiles.chain([""])) {
            let Ok(directory) = directory(&storage, profile) else {
                continue;
            };
            let expired = Candidate::ExpiredFiles {
                path: directory.url().to_owned(),
                lifetime: LIFETIME,
                now_ms: storage.env.clock.now_ms(),
                needed: Vec::new(),
            };
            storage.collect(&expired).await.ok();
        }
    }
}

#[cfg(test)]
mod tests {
    use weir_common::config::S3Config;

    use super::*;

    #[tokio::test]
    async fn only_intact_uploads_are_stored() {
        let directory = tempfile::tempdir().unwrap();
        let store = Store::open(&directory.path().to_string_lossy(), &S3Config::default()).unwrap();
        let uploads = Uploads(store.clone());
        let artifact = v1::Artifact {
            name: "app.jar".to_owned(),
            sha256: weir_job::artifacts::sha256(b"code"),
            size_bytes: 4,
            content: Vec::new(),
        };
        let send = |chunks: [&'static str; 2]| {
            uploads.receive(&artifact, stream::iter(chunks.map(Bytes::from)).map(Ok))
        };
        let is_there = async || uploads.take(&mut artifact.clone()).await.is_ok();
        for chunks in [["co", "pe"], ["co", "d"], ["code", "s"]] {
            let refusal = send(chunks).await.unwrap_err();
            assert!(refusal.message.contains("'app.jar' does not match"));
            assert_eq!(store.list("").await.unwrap(), []);
        }
        assert!(!is_there().await);
        send(["co", "de"]).await.unwrap();
        assert!(is_there().await);
    }
}
