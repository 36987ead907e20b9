//! The second phase: a pending part file gets its visible name. And what earlier attempts left behind is removed.

use std::path::Path;

use bytes::Bytes;
use tokio::runtime::Handle;
use weir_common::config::S3Config;
use weir_dataflow::{Committer, Error, Leftovers, Result};
use weir_snapshot::{SnapshotError, Staged, Store};

use super::external;
use super::part::{Committable, PartName, Prepared};
use super::partition_commit::{PartitionCommit, SuccessFile};
use super::sink::sync_parent;
use crate::context::SinkContext;

/// Of one subtask.
pub(super) struct FileCommitter {
    store: Store,
    s3: S3Config,
    runtime: Handle,
    /// The first part of this attempt: what other subtasks and attempts are told apart by.
    own: PartName,
    parallelism: u32,
    partitions: Option<PartitionCommit>,
}

impl FileCommitter {
    pub(super) fn new(
        store: Store,
        success_file: Option<SuccessFile>,
        context: &SinkContext,
    ) -> Self {
        let own = PartName::first(&context.info);
        let partitions = success_file.map(|success_file| PartitionCommit {
            store: store.clone(),
            runtime: context.runtime.clone(),
            clock: context.clock.clone(),
            sink: own.sink,
            success_file,
        });
        Self {
            store,
            s3: context.s3.clone(),
            runtime: context.runtime.clone(),
            own,
            parallelism: context.info.parallelism.max(1),
            partitions,
        }
    }

    fn publish(&self, committable: &Committable) -> Result<()> {
        // A savepoint may name another folder than the table does now.
        let store = if committable.folder == self.store.url() {
            self.store.clone()
        } else {
            Store::open(&committable.folder, &self.s3).map_err(external)?
        };
        if let Some(folder) = store.local_folder() {
            return match publish_local(folder, committable)? {
                true => Ok(()),
                // Published before the restart, and taken away since by whoever reads the folder. Flink goes on, too.
                false if !self.is_of_this_attempt(committable) => {
                    let file = store.url_of(&committable.visible);
                    tracing::warn!(%file, "part file of the restored snapshot not found; it was \
                        either committed and then moved, or lost");
                    Ok(())
                }
                false => Err(lost(&store.url_of(&committable.visible))),
            };
        }
        self.runtime.block_on(async {
            let published = match &committable.upload {
                Some(upload) => {
                    let staged = Staged {
                        path: committable.visible.clone(),
                        upload: upload.id.clone(),
                        parts: upload.parts.clone(),
                    };
                    store.publish(&staged).await
                }
                None => publish_object(&store, committable).await,
            };
            published.map_err(|error| match error {
                SnapshotError::NotFound { .. } => lost(&store.url_of(&committable.visible)),
                error => external(error),
            })
        })
    }

    fn is_of_this_attempt(&self, committable: &Committable) -> bool {
        let path = committable.visible.as_str();
        let name = path.rsplit('/').next().unwrap_or(path);
        PartName::parse_visible(name)
            .is_some_and(|part| (part.sink, part.attempt) == (self.own.sink, self.own.attempt))
    }

    /// Removes hidden files and uploads, as far as they fall to this subtask.
    fn sweep(&self, of: Leftovers) -> Result<()> {
        let is_leftover = |part: PartName| {
            part.sink == self.own.sink
                && of.are_of(part.attempt, self.own.attempt)
                && part.subtask % self.parallelism == self.own.subtask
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
            for upload in self.store.unfinished().await? {
                let name = upload.path.rsplit('/').next().unwrap_or(&upload.path);
                if PartName::parse_visible(name).is_some_and(&is_leftover) {
                    self.store
                        .abort_staged(&upload.path, &upload.upload)
                        .await?;
                }
            }
            Ok::<_, SnapshotError>(())
        });
        if let Err(error) = swept {
            tracing::warn!(%error, "failed to abort incomplete multipart uploads; they still use \
                storage in the bucket");
        }
        Ok(())
    }
}

fn lost(url: &str) -> Error {
    Error::External {
        system: "filesystem",
        message: format!(
            "failed to commit part file {url}: its pending file or upload no longer exists"
        ),
    }
}

/// False if there is neither the pending file nor the visible one.
fn publish_local(folder: &Path, committable: &Committable) -> Result<bool> {
    let (from, to) = (
        folder.join(&committable.pending),
        folder.join(&committable.visible),
    );
    let failed = |error| Error::io(format!("failed to commit {}", to.display()), error);
    match std::fs::rename(&from, &to) {
        Ok(()) => sync_parent(&to).map_err(failed).map(|()| true),
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(failed(error)),
        Err(_) => Ok(to.is_file()),
    }
}

/// Savepoints of Weir before it had uploads name hidden objects.
async fn publish_object(
    store: &Store,
    committable: &Committable,
) -> std::result::Result<(), SnapshotError> {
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
        if entry.file_type()?.is_dir() {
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

impl Committer for FileCommitter {
    fn commit(&self, committables: &[Bytes]) -> Result<()> {
        let (mut files, mut reached) = (Vec::new(), Vec::new());
        for committable in committables {
            match Prepared::decode(committable)? {
                Prepared::File(file) => files.push(file),
                Prepared::Reached(how_far) => reached.push(how_far),
            }
        }
        for file in &files {
            self.publish(file)?;
        }
        match &self.partitions {
            Some(partitions) => partitions.published(&files, &reached),
            None => Ok(()),
        }
    }

    /// The files alone: how far event time has come is counted among the subtasks of one parallelism.
    fn take_over(&self, _: &[Bytes], prepared: &[Bytes]) -> Result<Vec<Bytes>> {
        let mut files = Vec::new();
        for committable in prepared {
            if let Prepared::File(_) = Prepared::decode(committable)? {
                files.push(committable.clone());
            }
        }
        Ok(files)
    }

    /// All that a snapshot names is committed by now: what else is pending belongs to checkpoints that never completed.
    fn abort_leftovers(&self, of: Leftovers) -> Result<()> {
        self.sweep(of)
    }
}
