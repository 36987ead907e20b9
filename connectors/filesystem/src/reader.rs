//! Lists and reads the files of a table, on the I/O thread. Local files go through std, which reads them in large pieces.

use std::fs::File;
use std::io::{ErrorKind, Read, Seek, SeekFrom, Write};
use std::ops::Range;

use futures::StreamExt;
use futures::stream::{self, BoxStream};
use tokio::runtime::Handle;
use weir_common::local_paths::{LocalPaths, PathError};
use weir_connectors_api::options::quoted;
use weir_dataflow::{Error, Result};
use weir_snapshot::{Listed, SnapshotError, Store};

use super::compression::{self, Compression};
use super::{external, overwrite};

const PIECE_BYTES: usize = 1 << 20;
/// What is decompressed between two checks whether anybody still waits for the result.
const STEP_BYTES: u64 = 64 << 20;

/// Where the files are.
pub(super) struct Files {
    store: Store,
    /// Set if the path is that of one file of `store`.
    only: Option<String>,
    /// What S3 said about the path as an object, if it is taken for a folder.
    object: Object,
    runtime: Handle,
}

enum Object {
    Absent,
    /// An empty file, or the marker by which some tools create a folder.
    Empty,
    /// A policy for `folder/*` does not cover `folder` itself.
    Denied(String),
}

impl Files {
    /// Asks whether the path of `whole` is a file or a folder.
    pub(super) fn open(whole: Store, runtime: Handle) -> Result<Self> {
        // The store's URL is absolute, however the path is written.
        let (parent, name) = whole.url().rsplit_once('/').unwrap_or_default();
        let parent_store = || whole.open_other(parent).map_err(external);
        let (is_file, object) = match whole.local_folder() {
            Some(path) => (path.is_file(), Object::Absent),
            // The URL is that of a bucket.
            None if parent.ends_with('/') => (false, Object::Absent),
            None => match runtime.block_on(parent_store()?.head(name)) {
                Ok(None) => (false, Object::Absent),
                Ok(Some(found)) if found.size_bytes == 0 => (false, Object::Empty),
                Ok(Some(_)) => (true, Object::Absent),
                Err(error @ SnapshotError::Denied { .. }) => {
                    (false, Object::Denied(error.to_string()))
                }
                Err(error) => return Err(external(error)),
            },
        };
        let only = is_file.then(|| name.to_owned());
        let store = match is_file {
            true => parent_store()?,
            false => whole.clone(),
        };
        Ok(Self {
            store,
            only,
            object,
            runtime,
        })
    }

    /// All files that belong to the table, in order of path.
    pub(super) fn list(&self) -> Result<Vec<Listed>> {
        let listed = self.runtime.block_on(async {
            if let Some(name) = &self.only {
                return Ok(self.store.head(name).await?.into_iter().collect());
            }
            let all = self.store.list("").await?;
            let mut files = overwrite::without_uncommitted(&self.store, all).await?;
            // An empty object has no rows in any format, and may be a folder marker.
            let is_local = self.store.local_folder().is_some();
            files.retain(|file| !is_hidden(&file.path) && (is_local || file.size_bytes > 0));
            Ok(files)
        });
        listed.map_err(external)
    }

    /// The files of a table that is read once: there must be a folder, or objects below the prefix.
    pub(super) fn list_existing(&self) -> Result<Vec<Listed>> {
        let files = self.list()?;
        if files.is_empty() {
            self.check_exists()?;
        }
        Ok(files)
    }

    /// Fails unless the path is a file or a folder. Does not list the files.
    pub(super) fn check_exists(&self) -> Result<()> {
        self.absence()?.map_or(Ok(()), Err)
    }

    /// The error of [`Self::check_exists`], if the store has answered that there is no such path.
    pub(super) fn absence(&self) -> Result<Option<Error>> {
        if self.only.is_some() || matches!(self.object, Object::Empty) {
            return Ok(None);
        }
        let exists = self.runtime.block_on(self.store.folder_exists());
        let message = match (exists.map_err(external)?, &self.object) {
            (true, _) => return Ok(None),
            (false, Object::Denied(reason)) => {
                format!("no such directory: {}, and {reason}", self.store.url())
            }
            (false, _) => format!("no such file or directory: {}", self.store.url()),
        };
        Ok(Some(Error::External {
            system: "filesystem",
            message,
        }))
    }

    /// Skips Weir's own files, so that a directory above a data directory can be read.
    ///
    /// # Errors
    /// For a symbolic link that leaves the allowed directories.
    pub(super) fn permitted(&self, listed: Vec<Listed>, paths: &LocalPaths) -> Result<Vec<Listed>> {
        if listed.is_empty() {
            return Ok(listed);
        }
        let mut checker = paths.checker();
        let permit =
            |file: Listed| match crate::location::check_file(&mut checker, &self.store, &file.path)
            {
                Ok(()) => Some(Ok(file)),
                Err(error @ PathError::Protected { .. }) => {
                    tracing::debug!("skipping a file: {error}");
                    None
                }
                Err(error) => Some(Err(Error::Config(format!(
                    "connector 'filesystem': {error}"
                )))),
            };
        listed.into_iter().filter_map(permit).collect()
    }

    pub(super) fn url_of(&self, path: &str) -> String {
        self.store.url_of(path)
    }

    /// The whole file, with random access; an object of S3 is copied into a temporary file. That ends early, with an error, when `is_closed` says
    /// that nobody waits for it: the slot waits until the thread has ended.
    fn whole(&self, path: &str, is_closed: &dyn Fn() -> bool) -> Result<File> {
        if let Some(folder) = self.store.local_folder() {
            let file = folder.join(path);
            return File::open(&file)
                .map_err(|error| Error::io(format!("cannot read {}", file.display()), error));
        }
        let failed = |error| Error::io("cannot write a temporary file", error);
        let mut copy = tempfile::tempfile().map_err(failed)?;
        let stream = self.runtime.block_on(self.store.read_from(path, 0));
        let mut stream = stream.map_err(external)?;
        while let Some(piece) = self.runtime.block_on(stream.next()) {
            if is_closed() {
                return Err(closed());
            }
            copy.write_all(&piece.map_err(external)?).map_err(failed)?;
        }
        copy.rewind().map_err(failed)?;
        Ok(copy)
    }

    /// An Avro or Parquet file, decompressed if it is compressed as a whole. `is_closed` as for [`Self::whole`].
    pub(super) fn container(&self, path: &str, is_closed: &dyn Fn() -> bool) -> Result<File> {
        let mut file = self.whole(path, is_closed)?;
        let Some(compression) = Compression::of_path(path) else {
            return Ok(file);
        };
        let context = format!("cannot read {}", self.url_of(path));
        let failed = |error| failed(&context, error);
        let mut magic = Vec::new();
        let read = Read::take(&mut file, 4).read_to_end(&mut magic);
        read.and_then(|_| file.rewind()).map_err(failed)?;
        // A name such as `data.parquet.gzip` often describes the compression of the blocks.
        if magic == b"PAR1" || magic == b"Obj\x01" {
            return Ok(file);
        }
        let mut content = compression.decoder(file).map_err(failed)?;
        let mut copy = tempfile::tempfile().map_err(failed)?;
        copy_some(&mut content, u64::MAX, &mut copy, &context, is_closed)?;
        copy.rewind().map_err(failed)?;
        Ok(copy)
    }

    /// Opens a text file at its start, decompressed if its name says so. `is_closed` as for [`Self::whole`].
    pub(super) fn read(&self, listed: &Listed, is_closed: &dyn Fn() -> bool) -> Result<Pieces> {
        let path = listed.path.as_str();
        if compression::is_unsupported(path) {
            return Err(Error::Config(format!(
                "connector 'filesystem': the compression format of {} is not supported yet; \
                 supported extensions: {}",
                self.url_of(path),
                quoted(compression::EXTENSIONS.iter().map(|(name, _)| *name))
            )));
        }
        let Some(compression) = Compression::of_path(path) else {
            return self.read_plain(listed, 0);
        };
        let context = format!("cannot read {}", self.url_of(path));
        let text = compression.decoder(self.whole(path, is_closed)?);
        let text = text.map_err(|error| failed(&context, error))?;
        Ok(Pieces::Local(text, context, vec![0; PIECE_BYTES]))
    }

    /// Skips the bytes `skipped` of an open text file, which has been read up to their start.
    pub(super) fn advance(
        &self,
        listed: &Listed,
        mut pieces: Pieces,
        skipped: Range<u64>,
        is_closed: &dyn Fn() -> bool,
    ) -> Result<Pieces> {
        let is_compressed = Compression::of_path(&listed.path).is_some();
        let (Pieces::Local(text, context, _), true) = (&mut pieces, is_compressed) else {
            return self.read_plain(listed, skipped.end);
        };
        let count = skipped.end - skipped.start;
        copy_some(text, count, &mut std::io::sink(), context, is_closed)?;
        Ok(pieces)
    }

    fn read_plain(&self, listed: &Listed, offset: u64) -> Result<Pieces> {
        let path = listed.path.as_str();
        let Some(folder) = self.store.local_folder() else {
            // S3 refuses to read from the end on, where a snapshot may have been cut.
            let rest = match offset < listed.size_bytes {
                true => self.runtime.block_on(self.store.read_from(path, offset)),
                false => Ok(stream::empty().boxed()),
            };
            let rest = rest.map_err(external)?;
            return Ok(Pieces::Remote(rest, self.runtime.clone()));
        };
        let file = folder.join(path);
        let context = || format!("cannot read {}", file.display());
        let mut opened = File::open(&file).map_err(|error| Error::io(context(), error))?;
        opened
            .seek(SeekFrom::Start(offset))
            .map_err(|error| Error::io(context(), error))?;
        Ok(Pieces::Local(
            Box::new(opened),
            context(),
            vec![0; PIECE_BYTES],
        ))
    }
}

/// Copies `count` bytes, or fewer if `from` ends.
fn copy_some(
    from: &mut impl Read,
    mut count: u64,
    to: &mut impl Write,
    context: &str,
    is_closed: &dyn Fn() -> bool,
) -> Result<()> {
    while count > 0 {
        if is_closed() {
            return Err(closed());
        }
        let mut step = from.by_ref().take(count.min(STEP_BYTES));
        match std::io::copy(&mut step, to).map_err(|error| failed(context, error))? {
            0 => break,
            copied => count -= copied,
        }
    }
    Ok(())
}

/// A file's bytes in pieces.
pub(super) enum Pieces {
    /// File, context of its errors, buffer.
    Local(Box<dyn Read>, String, Vec<u8>),
    Remote(
        BoxStream<'static, weir_snapshot::Result<bytes::Bytes>>,
        Handle,
    ),
}

impl Pieces {
    /// Hands the next piece to `take`; false at the end of the file.
    pub(super) fn next(&mut self, take: impl FnOnce(&[u8])) -> Result<bool> {
        match self {
            Self::Local(file, context, buffer) => {
                let read = loop {
                    match file.read(buffer) {
                        Err(error) if error.kind() == ErrorKind::Interrupted => {}
                        other => {
                            break other.map_err(|error| failed(context, error))?;
                        }
                    }
                };
                take(&buffer[..read]);
                Ok(read > 0)
            }
            Self::Remote(stream, runtime) => match runtime.block_on(stream.next()) {
                Some(piece) => {
                    take(&piece.map_err(external)?);
                    Ok(true)
                }
                None => Ok(false),
            },
        }
    }
}

/// Nobody gets to see it.
fn closed() -> Error {
    Error::Internal("the reader was closed".to_owned())
}

/// The same file fails again if it is at fault, as a compressed one may be.
fn failed(context: &str, error: std::io::Error) -> Error {
    match error.kind() {
        ErrorKind::InvalidData | ErrorKind::InvalidInput | ErrorKind::UnexpectedEof => {
            Error::Data(format!("{context}: {error}"))
        }
        _ => Error::io(context, error),
    }
}

/// Files and folders whose name begins with a dot or an underscore are not data, as in Flink.
pub(super) fn is_hidden(path: &str) -> bool {
    path.split('/').any(|part| part.starts_with(['.', '_']))
}
