//! Copies a version's files to where the task managers of its profile can read them. The originals stay out of their reach.

use std::time::Duration;

use weir_application::reconcile::{RecordExt as _, layout};
use weir_job::artifacts;
use weir_planning::files::StoredFiles;
use weir_proto::v1;
use weir_snapshot::{Listed, Store};

use crate::application::Applications;
use crate::storage::Candidate;
use crate::storage::files::{StorageError, copy_files};

/// A copy is written again after this time, and can be deleted after twice this time. A deposed
/// leader thus cannot delete one that a job has just been given.
const FRESH_MS: i64 = 30 * 60_000;

/// Returns the directory in which the job finds its files.
pub(super) async fn provide(
    applications: &Applications,
    record: &v1::ApplicationRecord,
    version: &v1::ApplicationVersion,
    graph: &mut v1::JobGraph,
) -> Result<String, StorageError> {
    let state = record.state();
    if graph.profile.is_empty() {
        return Ok(layout::versions(&state.directory));
    }
    let url = layout::code(&layout::home(&state.directory, &graph.profile));
    let needed = artifacts::needed(graph);
    if needed.is_empty() {
        return Ok(url);
    }
    let store = Store::open(&url, &applications.env.s3)?;
    let copies = store.list("").await?;
    let age_ms = |copy: &Listed| applications.env.clock.now_ms() - copy.modified_ms;
    let missing = needed.iter().filter(|file| {
        !copies
            .iter()
            .any(|copy| copy.path == file.sha256 && age_ms(copy) < FRESH_MS)
    });
    let missing = StoredFiles::new(&record.directory_of(version), missing);
    copy_files(&applications.env.s3, &missing, &url).await?;
    let has_backfill = state
        .queue
        .iter()
        .any(|progress| progress.backfill.is_some());
    if !state.job_active && !has_backfill {
        let unused = Candidate::ExpiredFiles {
            path: url.clone(),
            lifetime: Duration::from_millis(2 * FRESH_MS.unsigned_abs()),
            now_ms: applications.env.clock.now_ms(),
            needed: Vec::from_iter(needed.iter().map(|file| file.sha256.clone())),
        };
        // Awaited, because the next job may write one of these files again.
        applications.storage.collect(&unused).await.ok();
    }
    Ok(url)
}
