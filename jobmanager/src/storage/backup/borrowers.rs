//! Finds the applications of other clusters that can start from this cluster's state. Only their backups know them.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use weir_application::reconcile::{RecordExt as _, layout};
use weir_proto::v1;
use weir_snapshot::SnapshotError;

use super::content::BackupExt as _;
use super::journal::Journal;
use super::scan::{Found, Scan, Unreadable, scan};
use super::selection;
use crate::leadership::Leadership;
use crate::raft::meta::references::Reference;

/// How long a request waits for the storage to write or to find a reference.
pub const TIMEOUT: Duration = Duration::from_secs(3);

/// Lets deletions that wait together share one scan of the storage.
#[derive(Default)]
pub(super) struct Neighbors {
    scans_begun: AtomicU64,
    latest: tokio::sync::Mutex<Survey>,
}

#[derive(Default)]
struct Survey {
    number: u64,
    root: String,
    applications: Vec<Neighbor>,
}

struct Neighbor {
    record: v1::ApplicationRecord,
    owner: String,
}

/// The references into `path`, which is in the application directory `directory`, from the same storage.
pub async fn references(
    leader: &Leadership,
    directory: &str,
    path: &str,
) -> Result<Vec<Reference>, SnapshotError> {
    if layout::contains(&layout::versions(directory), path) {
        return Ok(Vec::new());
    }
    let (neighbors, root) = (&leader.backups.neighbors, layout::root(directory));
    // A scan that began before this call can lack a reference.
    let outdated = neighbors.scans_begun.load(Ordering::SeqCst);
    let mut survey = neighbors.latest.lock().await;
    if survey.number <= outdated || survey.root != root {
        *survey = Survey {
            number: neighbors.scans_begun.fetch_add(1, Ordering::SeqCst) + 1,
            root: root.to_owned(),
            applications: read_neighbors(leader, root).await?,
        };
    }
    let mut references = Vec::new();
    for Neighbor { record, owner } in &survey.applications {
        if record.state().directory != directory {
            references.extend(Reference::of(record, path).map(|reference| Reference {
                user: format!("{} of {owner}", reference.user),
                ..reference
            }));
        }
    }
    Ok(references)
}

async fn read_neighbors(leader: &Leadership, root: &str) -> Result<Vec<Neighbor>, SnapshotError> {
    let is_foreign = |directory: &str| {
        layout::is_application_directory(directory) && !leader.backups.holds(directory)
    };
    let Scan {
        mut found,
        unreadable,
    } = scan(root, is_foreign, &leader.s3).await?;
    for Unreadable { directory, error } in unreadable {
        let intact = if error.is_damage() {
            Journal::open(&directory, &leader.s3)?
                .newest_intact()
                .await?
        } else {
            None
        };
        match intact {
            Some(backup) => found.push(Found { directory, backup }),
            None => tracing::warn!("cannot check which state {directory} starts from: {error}"),
        }
    }
    let state = leader.raft.view().read();
    let neighbor = |found: &Found| {
        let record = found.relocated()?.record?;
        (!record.is_remainder() && selection::is_recoverable(&state, found)).then(|| Neighbor {
            record,
            owner: found.backup.describe_owner(&state.cluster.owner_id),
        })
    };
    Ok(found.iter().filter_map(neighbor).collect())
}
