//! Copies a version's files to where the task managers of its profile can read them. The originals stay out of their reach.

use weir_application::reconcile::{RecordExt as _, layout};
use weir_job::artifacts;
use weir_planning::files::StoredFiles;
use weir_proto::v1;
use weir_snapshot::{Listed, Store};

use crate::leadership::Leadership;
use crate::storage::files::{StorageError, copy_files};

/// A copy is written again after this time, and can be deleted after twice this time. A deposed
/// leader thus cannot delete one that a job has just been given.
const FRESH_MS: i64 = 30 * 60_000;

/// Returns the directory in which the job finds its files.
pub(super) async fn provide(
    leader: &Leadership,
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
    let store = Store::open(&url, &leader.s3)?;
    let mut copies = store.list("").await?;
    let age_ms = |copy: &Listed| leader.clock.now_ms() - copy.modified_ms;
    let missing = needed.iter().filter(|file| {
        !copies
            .iter()
            .any(|copy| copy.path == file.sha256 && age_ms(copy) < FRESH_MS)
    });
    let missing = StoredFiles::new(&record.directory_of(version), missing);
    copy_files(&leader.s3, &missing, &url).await?;
    let has_backfill = state
        .queue
        .iter()
        .any(|progress| progress.backfill.is_some());
    if !state.job_active && !has_backfill {
        copies.retain(|copy| {
            age_ms(copy) > 2 * FRESH_MS && needed.iter().all(|file| file.sha256 != copy.path)
        });
        let unused = Vec::from_iter(copies.into_iter().map(|copy| copy.path));
        store.delete(&unused).await?;
    }
    Ok(url)
}
