//! The second phase of INSERT OVERWRITE.
//!
//! No file becomes visible before all subtasks have all their rows. Until then, every snapshot holds a [`Share`] per subtask with all its files.
//! When a snapshot in which all shares are complete is committed, [`replacement`] exchanges the old files for the new ones.

mod replacement;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use weir_connectors_api::SinkContext;
use weir_dataflow::{Committer, Error, Leftovers, Result};
use weir_proto::v1::CommitStatus;
use weir_snapshot::Store;

use self::replacement::Replacement;
pub(super) use self::replacement::without_uncommitted;
use super::part::{Committable, PartName, Prepared};
use super::partition::Partitioner;
use super::pending::PendingFiles;

/// What one subtask has written up to a barrier.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Share {
    /// The sink, as in the names of part files.
    overwrite: u64,
    checkpoint: u64,
    subtask: u32,
    parallelism: u32,
    progress: Progress,
    files: Vec<Committable>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Progress {
    Writing,
    /// The subtask has all its rows.
    Complete,
    /// An earlier attempt or job has replaced the table's files.
    Replaced,
}

/// The committer of one subtask.
pub(super) struct Overwrite {
    replacement: Replacement,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The files of earlier attempts that this subtask carries on.
    adopted: Vec<Committable>,
    /// Files in a completed snapshot. They are not leftovers, although they are not published.
    needed: BTreeSet<PartName>,
    /// The sink that had finished the job's work before this attempt began.
    replaced_by: Option<u64>,
    /// The subtask has shown itself to the others, and has yet to look for them.
    has_joined: bool,
}

impl Overwrite {
    pub(super) fn new(
        store: Store,
        partitioner: Partitioner,
        named_folder: Option<String>,
        success_file: Option<String>,
        context: &SinkContext,
    ) -> Self {
        let replacement = Replacement {
            pending: PendingFiles::new(store, context),
            partitioner,
            named_folder,
            success_file,
            local_paths: context.access.local_paths.clone(),
        };
        let state = Mutex::default();
        Self { replacement, state }
    }

    fn pending(&self) -> &PendingFiles {
        &self.replacement.pending
    }

    /// Whether the result was committed before this attempt began. Its rows must then be dropped: a query that reads the table that it
    /// overwrites now sees its own output.
    pub(super) fn is_superfluous(&self) -> bool {
        self.state.lock().replaced_by.is_some()
    }

    /// `files` are all that this attempt of the subtask has written.
    pub(super) fn share(
        &self,
        checkpoint: u64,
        files: Vec<Committable>,
        has_all_rows: bool,
    ) -> Share {
        let (state, own) = (self.state.lock(), &self.pending().own);
        Share {
            overwrite: state.replaced_by.unwrap_or(own.sink),
            checkpoint,
            subtask: own.subtask,
            parallelism: self.pending().parallelism,
            progress: match (state.replaced_by, has_all_rows) {
                (Some(_), _) => Progress::Replaced,
                (None, true) => Progress::Complete,
                (None, false) => Progress::Writing,
            },
            files: [state.adopted.clone(), files].concat(),
        }
    }

    fn decode(&self, committables: &[Bytes]) -> Result<Vec<Share>> {
        let url = self.pending().store.url();
        let share = |bytes: &Bytes| match Prepared::decode(bytes)? {
            Prepared::Share(share) if share.files.iter().all(|it| it.folder == url) => Ok(share),
            _ => Err(Error::Restore(format!(
                "the snapshot is not that of an INSERT OVERWRITE of {url}; restore it with the \
                 original statement, or run the job without a snapshot"
            ))),
        };
        committables.iter().map(share).collect()
    }

    fn join(&self) -> Result<()> {
        let has_joined = self.replacement.join()?;
        self.state.lock().has_joined = has_joined;
        Ok(())
    }

    /// Continues the work of other subtasks, which have written `shares`.
    fn adopt(&self, shares: &[Share]) {
        let mut state = self.state.lock();
        let replaced = shares.iter().find(|it| it.progress == Progress::Replaced);
        state.replaced_by = replaced.map(|share| share.overwrite);
        let files = files_of(shares);
        state.needed.extend(files.iter().filter_map(name_of));
        let is_own = |file: &Committable| {
            name_of(file).is_some_and(|part| self.pending().is_assigned(&part))
        };
        state.adopted = files.into_iter().filter(is_own).collect();
    }
}

fn name_of(file: &Committable) -> Option<PartName> {
    PartName::of_path(&file.visible)
}

/// A snapshot can hold several shares of a subtask, of which the later ones repeat the files of the earlier ones.
fn files_of(shares: &[Share]) -> Vec<Committable> {
    let files = shares.iter().flat_map(|share| &share.files);
    let distinct: BTreeMap<&str, &Committable> = files.map(|it| (&*it.visible, it)).collect();
    distinct.into_values().cloned().collect()
}

/// The sink that wrote the shares, if all its subtasks had all their rows.
fn completed_by(shares: &[Share]) -> Option<u64> {
    let newest = shares.iter().max_by_key(|share| share.checkpoint)?;
    let complete = shares
        .iter()
        .filter(|it| it.checkpoint == newest.checkpoint && it.progress == Progress::Complete);
    let subtasks: BTreeSet<u32> = complete.map(|share| share.subtask).collect();
    (subtasks.len() == newest.parallelism as usize).then_some(newest.overwrite)
}

impl Committer for Overwrite {
    fn commit(&self, committables: &[Bytes]) -> Result<()> {
        for share in self.decode(committables)? {
            let names = share.files.iter().filter_map(name_of);
            self.state.lock().needed.extend(names);
            if share.progress == Progress::Complete {
                if self.state.lock().has_joined {
                    self.replacement.check_members()?;
                    self.state.lock().has_joined = false;
                }
                self.replacement.contribute(&share)?;
            }
        }
        Ok(())
    }

    fn restore(&self, committables: &[Bytes], status: CommitStatus) -> Result<()> {
        let shares = self.decode(committables)?;
        let Some(sink) = completed_by(&shares) else {
            self.adopt(&shares);
            return Ok(());
        };
        if status != CommitStatus::Confirmed {
            self.replacement.complete(sink, files_of(&shares))?;
        }
        self.state.lock().replaced_by = Some(sink);
        Ok(())
    }

    /// The files travel in the shares of this subtask, so there is nothing to commit separately.
    fn take_over(&self, all: &[Bytes], _: &[Bytes]) -> Result<Vec<Bytes>> {
        self.adopt(&self.decode(all)?);
        self.join()?;
        Ok(Vec::new())
    }

    fn abort_leftovers(&self, of: Leftovers) -> Result<()> {
        let own = self.pending().own.sink;
        let replaced_by = self.state.lock().replaced_by;
        match of {
            // The job may have gone back to a snapshot that precedes the replacement.
            Leftovers::EarlierAttempts => {
                if replaced_by.is_none() && self.replacement.resume(own)? {
                    let mut state = self.state.lock();
                    state.adopted.clear();
                    state.replaced_by = Some(own);
                }
                self.join()?;
            }
            Leftovers::AllAttempts => {
                if self.state.lock().has_joined {
                    self.replacement.leave()?;
                }
                self.replacement.clean_up(replaced_by.unwrap_or(own))?;
            }
        }
        let needed = self.state.lock().needed.clone();
        self.pending().sweep(of, |part| needed.contains(part))
    }
}
