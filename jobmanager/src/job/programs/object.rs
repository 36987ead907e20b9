//! Reads code from S3.

use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _};
use md5::Md5;
use sha2::{Digest as _, Sha256};
use weir_common::problem::{ErrorCode, Problem};
use weir_planning::files::{file_name, s3_path};
use weir_proto::v1;
use weir_snapshot::{SnapshotError, Store};

use super::Uploads;
use crate::job::Jobs;
use crate::job::profile::Profile;
use crate::storage::files::StorageError;
use weir_planning::Error as PlanningError;

/// For a script, or an object's size.
const READ_TIMEOUT: Duration = Duration::from_secs(15);

/// An object of S3 that exists.
pub struct Object<'a> {
    url: &'a str,
    directory: Store,
    pub size_bytes: u64,
}

impl<'a> Object<'a> {
    /// An empty `version_id` means the latest version.
    pub async fn open(
        jobs: &Jobs,
        profile: &Profile<'_>,
        url: &'a str,
        version_id: &str,
    ) -> Result<Self, PlanningError> {
        let Some(path) = s3_path(url) else {
            return Err(PlanningError::of_code(
                "the code is empty; a client must send its content unless it is at an s3:// URL",
            ));
        };
        let allowed = profile.check_code_location(url);
        allowed.map_err(|problem| PlanningError::Failed(problem).caused_by_code())?;
        let parts = path.rsplit_once('/').filter(|(_, file)| !file.is_empty());
        let Some((directory, file)) = parts else {
            return Err(PlanningError::of_code(format!(
                "'{url}' names no object; expected s3://BUCKET/KEY"
            )));
        };
        let directory =
            Store::open(&format!("s3://{directory}"), &jobs.env.s3).map_err(unreadable)?;
        let directory = directory.at_version(version_id);
        let Some(object) = in_time(url, directory.head(file)).await? else {
            return Err(PlanningError::of_code(match version_id {
                "" => format!("{url} does not exist"),
                _ => format!("version '{version_id}' of {url} does not exist"),
            }));
        };
        Ok(Self {
            url,
            directory,
            size_bytes: object.size_bytes,
        })
    }

    pub async fn content(&self) -> Result<Bytes, PlanningError> {
        in_time(self.url, self.directory.get(file_name(self.url))).await
    }

    /// Also returns the MD5. Reads the object twice, because its SHA-256 becomes its name.
    pub async fn upload(&self, uploads: &Uploads) -> Result<(v1::Artifact, String), PlanningError> {
        Uploads::check_size(self.url, self.size_bytes)?;
        let name = file_name(self.url);
        let read = || self.directory.read_from(name, 0);
        let (mut sha256, mut md5) = (Sha256::new(), <Md5 as md5::Digest>::new());
        let mut chunks = read().await.map_err(unreadable)?;
        while let Some(chunk) = chunks.try_next().await.map_err(unreadable)? {
            sha256.update(&chunk);
            md5::Digest::update(&mut md5, &chunk);
        }
        let artifact = v1::Artifact {
            name: name.to_owned(),
            sha256: hex::encode(sha256.finalize()),
            size_bytes: self.size_bytes,
            content: Vec::new(),
        };
        let chunks = read().await.map_err(unreadable)?;
        let chunks = chunks.map_err(|error| unreadable(error).into()).boxed();
        uploads.receive(&artifact, chunks).await?;
        Ok((artifact, hex::encode(md5::Digest::finalize(md5))))
    }
}

async fn in_time<T>(
    url: &str,
    read: impl Future<Output = Result<T, SnapshotError>>,
) -> Result<T, PlanningError> {
    match tokio::time::timeout(READ_TIMEOUT, read).await {
        Ok(read) => read.map_err(unreadable),
        Err(_) => Err(failed(
            ErrorCode::Unavailable,
            format!(
                "code: cannot read {url}: timed out after {} s",
                READ_TIMEOUT.as_secs()
            ),
        )),
    }
}

fn unreadable(error: SnapshotError) -> PlanningError {
    match error {
        SnapshotError::Store { .. } | SnapshotError::Timeout { .. } => {
            failed(ErrorCode::Unavailable, format!("code: {error}"))
        }
        _ => PlanningError::of_code(error),
    }
}

pub fn failed(code: ErrorCode, message: impl Into<String>) -> PlanningError {
    PlanningError::Failed(Problem::new(code, message))
}

impl From<StorageError> for PlanningError {
    fn from(error: StorageError) -> Self {
        Self::Failed(error.into())
    }
}
