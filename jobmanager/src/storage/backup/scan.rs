//! Reads the newest backups of many directories.

use futures::{StreamExt as _, stream};
use weir_application::reconcile::{self, RecordExt as _};
use weir_common::config::S3Config;
use weir_proto::v1;
use weir_snapshot::{SnapshotError, Store};

use super::content::BackupExt as _;
use super::journal::{Entry, Journal};
use super::tombstone;

const PARALLEL_READS: usize = 16;

/// The newest backup of a directory.
#[derive(Debug, Clone)]
pub struct Found {
    pub directory: String,
    pub backup: v1::Backup,
}

impl Found {
    /// Whether the directory is not the one that the backup was written to.
    pub fn is_copy(&self) -> bool {
        let record = self.backup.record();
        record.is_some_and(|record| record.state().directory != self.directory)
    }

    /// The application, with its locations in the storage in which it was found.
    pub fn relocated(&self) -> Option<v1::ApplicationBackup> {
        let mut application = self.backup.application()?.clone();
        if self.is_copy() {
            reconcile::relocate(&mut application, &self.directory);
        }
        Some(application)
    }
}

/// A directory whose newest backup is damaged, or that this cluster may not read.
pub struct Unreadable {
    pub directory: String,
    pub error: SnapshotError,
}

#[derive(Default)]
pub struct Scan {
    pub found: Vec<Found>,
    pub unreadable: Vec<Unreadable>,
}

/// Reads the directories in `parent` whose URLs are wanted.
pub async fn scan(
    parent: &str,
    is_wanted: impl Fn(&str) -> bool,
    s3: &S3Config,
) -> Result<Scan, SnapshotError> {
    let names = Store::open(parent, s3)?.list_level("").await?.folders;
    let reads: Vec<_> = names
        .into_iter()
        .map(|name| format!("{parent}/{}", name.trim_end_matches('/')))
        .filter(|directory| is_wanted(directory))
        .map(|directory| async move { (read(&directory, s3).await, directory) })
        .collect();
    let mut results = stream::iter(reads).buffered(PARALLEL_READS);
    let mut scan = Scan::default();
    while let Some((result, directory)) = results.next().await {
        match result {
            Ok(Some(backup)) => scan.found.push(Found { directory, backup }),
            // Weir has not created a directory with such a name.
            Ok(None) | Err(SnapshotError::Url { .. }) => {}
            Err(error @ (SnapshotError::Damaged { .. } | SnapshotError::Denied { .. })) => {
                scan.unreadable.push(Unreadable { directory, error });
            }
            Err(error) => return Err(error),
        }
    }
    Ok(scan)
}

async fn read(directory: &str, s3: &S3Config) -> Result<Option<v1::Backup>, SnapshotError> {
    let Some(Entry { backup, .. }) = Journal::open(directory, s3)?.newest(None).await? else {
        return Ok(None);
    };
    let deleter = tombstone::overriding(&backup, directory, s3).await?;
    Ok(deleter.is_none().then_some(backup))
}
