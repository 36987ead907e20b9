//! Part files that are complete but not visible: publishes them, and removes those that nobody will publish.

use std::collections::BTreeMap;
use std::path::Path;

use futures::{StreamExt, TryStreamExt, stream};
use tokio::runtime::Handle;
use weir_connectors_api::SinkContext;
use weir_dataflow::{Error, Leftovers, Result};
use weir_snapshot::{SnapshotError, Staged, Store};

use super::external;
use super::part::{Committable, PartName};
use super::staging::sync_parent;

/// Calls to the store that one subtask makes at a time.
pub(super) const PARALLEL_CALLS: usize = 16;

/// Of one subtask.
pub(super) struct PendingFiles {
    pub store: Store,
    pub runtime: Handle,
    /// The first part of this attempt: what other subtasks and attempts are told apart by.
    pub own: PartName,
    pub parallelism: u32,
    /// The files are a changelog, so those of a directory appear in the order in which they were written.
    pub is_ordered: bool,
}

impl PendingFiles {
    pub(super) fn new(store: Store, context: &SinkContext) -> Self {
        Self {
            store,
            runtime: context.runtime.clone(),
            own: PartName::first(&context.info),
            parallelism: context.info.parallelism.max(1),
            is_ordered: false,
        }
    }

    /// Whether this subtask looks after a part that any subtask of any parallelism wrote.
    pub(super) fn is_assigned(&self, part: &PartName) -> bool {
        part.subtask % self.parallelism == self.own.subtask
    }

    /// Makes part files visible. Returns the URLs of those that are neither pending nor visible.
    pub(super) fn publish(&self, files: &[Committable]) -> Result<Vec<String>> {
        // A savepoint may name another folder than the table does now.
        let mut by_folder: BTreeMap<&str, Vec<&Committable>> = BTreeMap::new();
        for file in files {
            by_folder.entry(&file.folder).or_default().push(file);
        }
        let mut missing = Vec::new();
        for (folder, files) in by_folder {
            let store = match folder == self.store.url() {
                true => self.store.clone(),
                false => self.store.open_other(folder).map_err(external)?,
            };
            let sequences = stream::iter(self.sequences(files));
            let publish_in_turn = |files: Vec<_>| {
                let outcomes = stream::iter(files).then(|file| publish(&store, file));
                outcomes.try_collect::<Vec<_>>()
            };
            let published = sequences.map(publish_in_turn);
            // Every call runs to its end: an abandoned rename could race with the next attempt.
            let published = published.buffer_unordered(PARALLEL_CALLS);
            for outcome in self.runtime.block_on(published.collect::<Vec<_>>()) {
                missing.extend(outcome?.into_iter().flatten());
            }
        }
        missing.sort();
        Ok(missing)
    }

    /// Divides files into sequences that are independent of each other.
    fn sequences<'a>(&self, mut files: Vec<&'a Committable>) -> Vec<Vec<&'a Committable>> {
        if !self.is_ordered {
            return files.into_iter().map(|file| vec![file]).collect();
        }
        let place = |file: &'a Committable| Path::new(&file.visible).parent();
        files.sort_by_cached_key(|file| {
            let part = PartName::of_path(&file.visible);
            (place(file), part.map(|part| (part.attempt, part.number)))
        });
        let sequences = files.chunk_by(|left, right| place(left) == place(right));
        sequences.map(<[_]>::to_vec).collect()
    }

    /// Removes the hidden files and uploads that are assigned to this subtask, except those that `is_needed` accepts.
    pub(super) fn sweep(&self, of: Leftovers, is_needed: impl Fn(&PartName) -> bool) -> Result<()> {
        let is_leftover = |part: PartName| {
            part.sink == self.own.sink
                && of.are_of(part.attempt, self.own.attempt)
                && self.is_assigned(&part)
                && !is_needed(&part)
        };
        if let Some(folder) = self.store.local_folder() {
            let is_leftover = |name: &str| {
                PartName::parse_hidden(name).is_some_and(|(part, _)| is_leftover(part))
            };
            return sweep_local(folder, &is_leftover)
                .map_err(|error| Error::io(format!("cannot clean {}", folder.display()), error));
        }
        // Nobody sees them, and a bucket may forbid to list or abort them: no reason not to start.
        let swept = self.runtime.block_on(async {
            let mut uploads = self.store.unfinished().await?;
            uploads.retain(|upload| PartName::of_path(&upload.path).is_some_and(&is_leftover));
            let aborts = stream::iter(&uploads);
            let aborts = aborts.map(|it| self.store.abort_staged(&it.path, &it.upload));
            let aborts = aborts.buffer_unordered(PARALLEL_CALLS);
            aborts.try_collect::<()>().await
        });
        if let Err(error) = swept {
            tracing::warn!(%error, "failed to abort incomplete multipart uploads; they still use \
                storage in the bucket");
        }
        Ok(())
    }
}

/// The error for a file that [`PendingFiles::publish`] misses.
pub(super) fn lost(url: &str) -> Error {
    Error::external(
        "filesystem",
        format!("failed to commit part file {url}: its pending file or upload no longer exists"),
    )
}

/// Returns the file's URL if it is missing.
async fn publish(store: &Store, file: &Committable) -> Result<Option<String>> {
    let found = match store.local_folder() {
        Some(folder) => {
            let (from, to) = (folder.join(&file.pending), folder.join(&file.visible));
            let renamed = tokio::task::spawn_blocking(move || publish_local(&from, &to)).await;
            renamed.map_err(|error| Error::Internal(format!("failed to commit: {error}")))??
        }
        None => match publish_remote(store, file).await {
            Ok(()) => true,
            Err(SnapshotError::NotFound { .. }) => false,
            Err(error) => return Err(external(error)),
        },
    };
    Ok((!found).then(|| store.url_of(&file.visible)))
}

/// False if there is neither the pending file nor the visible one.
fn publish_local(from: &Path, to: &Path) -> Result<bool> {
    let failed = |error| Error::io(format!("failed to commit {}", to.display()), error);
    match std::fs::rename(from, to) {
        Ok(()) => sync_parent(to).map_err(failed).map(|()| true),
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(failed(error)),
        Err(_) => Ok(to.is_file()),
    }
}

async fn publish_remote(store: &Store, committable: &Committable) -> weir_snapshot::Result<()> {
    let Some(upload) = &committable.upload else {
        return publish_object(store, committable).await;
    };
    let staged = Staged {
        path: committable.visible.clone(),
        upload: upload.id.clone(),
        parts: upload.parts.clone(),
    };
    store.publish(&staged).await
}

/// Savepoints of Weir before it had uploads name hidden objects.
async fn publish_object(store: &Store, committable: &Committable) -> Result<(), SnapshotError> {
    match store.copy(&committable.pending, &committable.visible).await {
        Ok(()) => {
            let staged = std::slice::from_ref(&committable.pending);
            store.delete(staged).await
        }
        // Committed before, or by another subtask just now.
        Err(SnapshotError::NotFound { .. }) if store.exists(&committable.visible).await? => Ok(()),
        Err(error) => Err(error),
    }
}

fn sweep_local(folder: &Path, is_leftover: &impl Fn(&str) -> bool) -> std::io::Result<()> {
    let entries = match std::fs::read_dir(folder) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
        entries => entries?,
    };
    for entry in entries {
        let entry = entry?;
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            sweep_local(&entry.path(), is_leftover)?;
            continue;
        }
        if !is_leftover(&entry.file_name().to_string_lossy()) {
            continue;
        }
        match std::fs::remove_file(entry.path()) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    Ok(())
}
