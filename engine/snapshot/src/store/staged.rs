//! Objects of S3 that are stored now and show later: multipart uploads, completed when somebody says so, perhaps another process. Until
//! then S3 lists no such object. <https://docs.aws.amazon.com/AmazonS3/latest/userguide/mpuoverview.html>

use std::path::Path;

use weir_common::retry::Retry;

use super::files::Parts;
use super::{Place, Store};
use crate::s3::Upload;
use crate::{Result, SnapshotError};

/// Parts of one object that are on their way at a time.
const PARALLEL_PARTS: usize = 4;
/// Of the wait for another one who is publishing the same object.
const PUBLISH_RETRY: Retry = Retry::CALLS.max_retries(6);

/// An object that is stored whole and does not show yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Staged {
    /// Its path when it shows.
    pub path: String,
    /// S3's id of the upload.
    pub upload: String,
    /// S3's ids of the parts, in order.
    pub parts: Vec<String>,
}

/// An upload that nobody has completed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unfinished {
    /// Path of the object that it would become.
    pub path: String,
    /// S3's id of the upload.
    pub upload: String,
}

impl Store {
    /// Stores a file of this machine so that it can be shown at once by [`Self::publish`]. On S3 only: a local folder has renames.
    pub async fn stage(&self, path: &str, from: &Path) -> Result<Staged> {
        let object = self.new_object(path)?;
        let mut file = Parts::open(from).await?;
        let upload = Upload::begin(object).await?;
        let parts = file.upload(&upload, PARALLEL_PARTS).await?;
        Ok(Staged {
            path: path.to_owned(),
            upload: upload.keep(),
            parts,
        })
    }

    /// Shows a staged object under its path. Success also if it was published before, or is by another one just now.
    ///
    /// # Errors
    /// [`SnapshotError::NotFound`] if neither the upload nor the object is there.
    pub async fn publish(&self, staged: &Staged) -> Result<()> {
        let object = self.new_object(&staged.path)?;
        let complete = || async {
            match object
                .complete_upload("publish", &staged.upload, &staged.parts)
                .await
            {
                Err(error) if self.exists(&staged.path).await? => {
                    tracing::debug!(%error, "the upload was already completed");
                    Ok(())
                }
                result => result,
            }
        };
        let is_missing = |error: &SnapshotError| matches!(error, SnapshotError::NotFound { .. });
        PUBLISH_RETRY.run(complete, is_missing).await
    }

    /// Gives a staged object up; success also if there is none.
    pub async fn abort_staged(&self, path: &str, upload: &str) -> Result<()> {
        self.object(path)?.abort_upload(upload).await
    }

    /// All uploads below this folder that nobody has completed, those that are under way included; none of a local folder.
    pub async fn unfinished(&self) -> Result<Vec<Unfinished>> {
        match &self.place {
            Place::Local(_) | Place::Simulated(_) => Ok(Vec::new()),
            Place::S3(prefix) => prefix.unfinished().await,
        }
    }
}
