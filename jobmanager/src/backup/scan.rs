//! Reads the newest backups of many directories.

use futures::{StreamExt as _, stream};
use weir_common::config::S3Config;
use weir_proto::v1;
use weir_snapshot::{SnapshotError, Store};

use super::journal::{Entry, Journal};
use super::tombstone;

const PARALLEL_READS: usize = 16;

/// The newest backup of a directory.
#[derive(Debug, Clone)]
pub struct Found {
    pub directory: String,
    pub backup: v1::Backup,
}

#[derive(Default)]
pub struct Scan {
    pub found: Vec<Found>,
    pub damaged: Vec<SnapshotError>,
}

/// Reads the directories in `parent` whose URLs are wanted.
pub async fn scan(
    parent: &str,
    is_wanted: impl Fn(&str) -> bool,
    s3: &S3Config,
) -> Result<Scan, SnapshotError> {
    let names = Store::open(parent, s3)?.list_level("").await?.folders;
    let read = |directory: String| async move {
        let Some(Entry { backup, .. }) = Journal::open(&directory, s3)?.newest(None).await? else {
            return Ok(None);
        };
        let is_deleted = tombstone::overriding(&backup, &directory, s3)
            .await?
            .is_some();
        Ok((!is_deleted).then_some(Found { directory, backup }))
    };
    let reads: Vec<_> = names
        .into_iter()
        .map(|name| format!("{parent}/{}", name.trim_end_matches('/')))
        .filter(|directory| is_wanted(directory))
        .map(read)
        .collect();
    let mut results = stream::iter(reads).buffered(PARALLEL_READS);
    let mut scan = Scan::default();
    while let Some(result) = results.next().await {
        match result {
            Ok(found) => scan.found.extend(found),
            Err(error @ SnapshotError::Damaged { .. }) => scan.damaged.push(error),
            // Weir has not created a directory with such a name.
            Err(SnapshotError::Url { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(scan)
}
