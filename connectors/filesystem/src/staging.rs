//! Creates part files, and makes complete ones durable in the background: as a hidden local file or an incomplete S3 upload.

use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use tempfile::{NamedTempFile, TempPath};
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use weir_common::clock::Clock;
use weir_connectors_api::SinkContext;
use weir_connectors_formats::spill_directory::SpillFiles;
use weir_dataflow::{Error, Result};
use weir_snapshot::Store;

use super::compression::Compression;
use super::external;
use super::part::{Committable, PartName, Stage, Upload, in_folder};

/// Files that one subtask syncs or uploads at a time.
const PARALLEL_FILES: usize = 16;
/// The most memory that one upload takes, and that all of them may take together.
const UPLOAD_BYTES: u64 = 32 << 20;
const ALL_UPLOADS_BYTES: u64 = 4 * UPLOAD_BYTES;

/// A part file that is being written. Dropping it removes the file.
pub(super) struct Draft {
    pub name: PartName,
    pub file: DraftFile,
}

pub(super) enum DraftFile {
    /// In its local directory, under a hidden name.
    Hidden(NamedTempFile),
    /// For an upload. It has no name, so a killed process leaves nothing behind.
    Unlinked(File),
}

impl DraftFile {
    fn unlinked() -> io::Result<Self> {
        tempfile::tempfile().map(Self::Unlinked)
    }

    pub(super) fn as_file(&self) -> &File {
        match self {
            Self::Hidden(file) => file.as_file(),
            Self::Unlinked(file) => file,
        }
    }

    /// Valid until the file is dropped.
    fn path(&self) -> PathBuf {
        match self {
            Self::Hidden(file) => file.path().to_owned(),
            Self::Unlinked(file) => weir_common::platform::path_of_open_file(file),
        }
    }
}

pub(super) struct Staging {
    store: Store,
    runtime: Handle,
    compression: Option<Compression>,
    latest: PartName,
    clock: Clock,
    max_upload_bytes: u64,
    spills: SpillFiles,
    /// With the memory that each takes, oldest first.
    running: VecDeque<(JoinHandle<Result<Committable>>, u64)>,
    /// The files that are durable.
    pub staged: Vec<Committable>,
}

impl Staging {
    pub(super) fn new(
        store: Store,
        compression: Option<Compression>,
        buffer_bytes: u64,
        context: &SinkContext,
    ) -> Self {
        Self {
            store,
            runtime: context.runtime.clone(),
            compression,
            latest: PartName::first(&context.info),
            clock: context.clock.clone(),
            max_upload_bytes: buffer_bytes.clamp(UPLOAD_BYTES, ALL_UPLOADS_BYTES),
            spills: SpillFiles::default(),
            running: VecDeque::new(),
            staged: Vec::new(),
        }
    }

    pub(super) fn url_of(&self, folder: &str) -> String {
        self.store.url_of(folder)
    }

    /// A local file that outlives a crash is removed by the next attempt, which recognizes its name.
    pub(super) fn create(&mut self, folder: &str) -> Result<Draft> {
        let name = self.latest.advance(self.clock.now_ms());
        let Some(root) = self.store.local_folder() else {
            let file = DraftFile::unlinked()
                .map_err(|error| Error::io("cannot create a temporary file", error))?;
            return Ok(Draft { name, file });
        };
        let (folder, hidden) = (root.join(folder), name.hidden(Stage::InProgress));
        let create = || {
            std::fs::create_dir_all(&folder)?;
            let mut builder = tempfile::Builder::new();
            let builder = builder.prefix(&hidden).rand_bytes(0);
            builder.make_in(&folder, |path| File::create(path))
        };
        // Another writer's cleanup can remove the directory while it is still empty.
        let created = create().or_else(|error| match error.kind() {
            io::ErrorKind::NotFound => create(),
            _ => Err(error),
        });
        let file = created.map_err(|error| {
            let path = folder.join(&hidden);
            Error::io(format!("cannot create {}", path.display()), error)
        })?;
        let file = DraftFile::Hidden(file);
        Ok(Draft { name, file })
    }

    /// An empty file that holds no descriptor, and therefore needs a name.
    pub(super) fn create_spill_file(&mut self, folder: &str) -> Result<TempPath> {
        if let DraftFile::Hidden(file) = self.create(folder)?.file {
            return Ok(file.into_temp_path());
        }
        self.spills.create()
    }

    /// Starts to make a complete file durable. Waits while too many are under way.
    pub(super) fn stage(&mut self, folder: &str, draft: Draft) -> Result<()> {
        let Draft { name, file } = draft;
        let mut visible = in_folder(folder, &name.visible());
        if let Some(compression) = self.compression {
            visible = format!("{visible}.{}", compression.extension());
        }
        let mut committable = Committable {
            folder: self.store.url().to_owned(),
            pending: String::new(),
            visible,
            upload: None,
        };
        let is_local = self.store.local_folder().is_some();
        let memory = match file.as_file().metadata() {
            _ if is_local => 0,
            Ok(metadata) => metadata.len().min(UPLOAD_BYTES),
            Err(_) => UPLOAD_BYTES,
        };
        while self.running.len() >= PARALLEL_FILES || self.memory() + memory > self.max_upload_bytes
        {
            self.wait_for_oldest()?;
        }
        let task = if let DraftFile::Hidden(file) = file {
            let hidden = name.hidden(Stage::Pending);
            committable.pending = in_folder(folder, &hidden);
            let keep = move || keep_as(file, &hidden).map(|()| committable);
            self.runtime.spawn_blocking(keep)
        } else {
            let store = self.store.clone();
            self.runtime.spawn(async move {
                let uploaded = store.stage(&committable.visible, &file.path()).await;
                let uploaded = uploaded.map_err(external)?;
                let (id, parts) = (uploaded.upload, uploaded.parts);
                committable.upload = Some(Upload { id, parts });
                Ok(committable)
            })
        };
        self.running.push_back((task, memory));
        Ok(())
    }

    fn memory(&self) -> u64 {
        self.running.iter().map(|(_, memory)| memory).sum()
    }

    fn wait_for_oldest(&mut self) -> Result<()> {
        if let Some((task, _)) = self.running.pop_front() {
            let failed = |error| Error::Internal(format!("failed to close a part file: {error}"));
            self.staged
                .push(self.runtime.block_on(task).map_err(failed)??);
        }
        Ok(())
    }

    /// Adds the files that are durable by now to `staged`, so that an error does not wait for the barrier.
    pub(super) fn poll(&mut self) -> Result<()> {
        while self.running.front().is_some_and(|it| it.0.is_finished()) {
            self.wait_for_oldest()?;
        }
        Ok(())
    }

    /// Waits for all files and adds them to `staged`.
    pub(super) fn finish(&mut self) -> Result<()> {
        while !self.running.is_empty() {
            self.wait_for_oldest()?;
        }
        Ok(())
    }
}

impl Drop for Staging {
    /// Waits, so that no file appears after the leftovers of the attempt are removed.
    fn drop(&mut self) {
        self.running.iter().for_each(|(task, _)| task.abort());
        for (task, _) in self.running.drain(..) {
            let _ = self.runtime.block_on(task);
        }
    }
}

/// Syncs a file and renames it within its directory.
fn keep_as(file: NamedTempFile, name: &str) -> Result<()> {
    let to = file.path().with_file_name(name);
    let context = format!("cannot close {}", file.path().display());
    let synced = file.as_file().sync_all();
    synced
        .and_then(|()| Ok(file.persist(&to)?))
        .and_then(|_| sync_parent(&to))
        .map_err(|error| Error::io(context, error))
}

/// Makes a rename durable.
pub(super) fn sync_parent(path: &Path) -> io::Result<()> {
    match path.parent() {
        Some(folder) => File::open(folder)?.sync_all(),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::os::unix::fs::MetadataExt;

    use super::*;

    #[test]
    fn a_draft_for_upload_is_readable_but_in_no_directory() {
        let draft = DraftFile::unlinked().unwrap();
        draft.as_file().write_all(b"rows").unwrap();
        assert_eq!(draft.as_file().metadata().unwrap().nlink(), 0);
        assert_eq!(std::fs::read(draft.path()).unwrap(), b"rows");
    }
}
