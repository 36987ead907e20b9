//! Finds the applications of other clusters that can start from this cluster's state. Only their backups know them.

use std::time::Duration;

use weir_application::reconcile::{RecordExt as _, layout};
use weir_snapshot::SnapshotError;

use super::content::BackupExt as _;
use super::scan::scan;
use super::selection;
use crate::cluster::leadership::Leadership;
use crate::raft::meta::references::Reference;

/// How long a request waits for the storage to write or to find a reference.
pub const TIMEOUT: Duration = Duration::from_secs(3);

/// The references into `path`, which is in the application directory `directory`, from the same storage.
pub async fn references(
    leader: &Leadership,
    directory: &str,
    path: &str,
) -> Result<Vec<Reference>, SnapshotError> {
    if layout::contains(&layout::versions(directory), path) {
        return Ok(Vec::new());
    }
    let is_foreign = |other: &str| {
        other != directory
            && layout::is_application_directory(other)
            && !leader.backups.holds(other)
    };
    let scan = scan(layout::root(directory), is_foreign, &leader.s3).await?;
    for error in &scan.damaged {
        tracing::warn!("cannot check whether another application starts from {path}: {error}");
    }
    let state = leader.raft.view().read();
    let mut references = Vec::new();
    for found in scan
        .found
        .iter()
        .filter(|found| selection::is_recoverable(&state, found))
    {
        if let Some(record) = found
            .backup
            .record()
            .filter(|record| !record.is_remainder())
        {
            let owner = found.backup.describe_owner(&state.cluster.owner_id);
            references.extend(Reference::of(record, path).map(|reference| Reference {
                user: format!("{} of {owner}", reference.user),
                ..reference
            }));
        }
    }
    Ok(references)
}
