//! A store in a folder of this machine. Runs the blocking calls of [`crate::local`] off the runtime's threads and within time limits.

use std::fs;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use object_store::local::LocalFileSystem;
use object_store::path::Path as Key;
use object_store::{GetOptions, GetRange, ObjectMeta, ObjectStore, ObjectStoreExt};

use super::{Answer, Created, FileInfo, Level, Listed, bad_url, checked, local_error};
use crate::limit::{limited, within};
use crate::local::{self, Mode};
use crate::{Result, SnapshotError};

/// One whole file from or to a local folder.
const FILE_TIMEOUT: Duration = Duration::from_secs(600);

#[derive(Clone)]
pub(super) struct Folder {
    path: Arc<Path>,
    root: Key,
    objects: Arc<LocalFileSystem>,
}

impl Folder {
    /// `path` is absolute and has no `.` or `..`; `url` is for the error.
    pub fn new(path: PathBuf, url: &str) -> Result<Self> {
        Ok(Self {
            root: Key::from_absolute_path(&path)
                .map_err(|error| bad_url(url, error.to_string()))?,
            path: path.into(),
            objects: Arc::new(LocalFileSystem::new()),
        })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn child(&self, path: &str) -> Result<Self> {
        Ok(Self {
            root: self.key(path)?,
            path: self.file(path)?.into(),
            objects: Arc::clone(&self.objects),
        })
    }

    /// Writes what `open` gives, over an existing file.
    pub async fn replace<R: Read>(
        &self,
        path: &str,
        open: impl FnOnce() -> io::Result<R> + Send + 'static,
    ) -> Result<FileInfo> {
        let written = self.write(path, Mode::Replace, open).await?;
        written.map_err(|error| SnapshotError::io("write", &self.url_of(path), error))
    }

    /// Like [`Self::replace`], but the time limit is up to `from`.
    pub async fn replace_from(
        &self,
        path: &str,
        mut from: impl Read + Send + 'static,
    ) -> Result<()> {
        let to = self.file(path)?;
        let written = blocking(move || local::write(&to, &mut from, Mode::Replace)).await;
        written.map_err(|error| SnapshotError::io("write", &self.url_of(path), error))?;
        Ok(())
    }

    pub async fn create_new(&self, path: &str, content: Bytes) -> Result<Created> {
        let open = move || Ok(io::Cursor::new(content));
        match self.write(path, Mode::CreateNew, open).await? {
            Ok(_) => Ok(Created::Created),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                Ok(Created::AlreadyExists)
            }
            Err(error) => Err(SnapshotError::io("write", &self.url_of(path), error)),
        }
    }

    async fn write<R: Read>(
        &self,
        path: &str,
        mode: Mode,
        open: impl FnOnce() -> io::Result<R> + Send + 'static,
    ) -> Result<io::Result<FileInfo>> {
        let to = self.file(path)?;
        let write = blocking(move || {
            let (size_bytes, checksum) = local::write(&to, &mut open()?, mode)?;
            Ok(FileInfo {
                size_bytes,
                checksum,
            })
        });
        within(FILE_TIMEOUT, "write", &self.url_of(path), write).await
    }

    /// Makes `path` a hard link to `from`; `None` if that is not possible.
    pub async fn link(&self, path: &str, from: &Path) -> Result<Option<FileInfo>> {
        let (source, to, url) = (from.to_owned(), self.file(path)?, self.url_of(path));
        let link = blocking(move || local::link(&source, &to));
        within(FILE_TIMEOUT, "write", &url, link)
            .await?
            .map_err(|error| SnapshotError::io("write", &url, error))
    }

    pub async fn copy(&self, from: &str, to: &str) -> Result<()> {
        let (source, target) = (self.key(from)?, self.key(to)?);
        self.call("copy", from, self.objects.copy(&source, &target))
            .await
    }

    pub async fn get(&self, path: &str) -> Result<Bytes> {
        let key = self.key(path)?;
        let call = async { self.objects.get(&key).await?.bytes().await };
        self.call("read", path, call).await
    }

    /// The content from `offset` on. With a `version`, any other version is an error.
    pub async fn read(&self, path: &str, offset: u64, version: Option<String>) -> Result<Answer> {
        let (key, url) = (self.key(path)?, self.url_of(path));
        let options = GetOptions {
            range: (offset > 0).then_some(GetRange::Offset(offset)),
            if_match: version,
            ..GetOptions::default()
        };
        let found = self
            .call("read", path, self.objects.get_opts(&key, options))
            .await?;
        let failed = move |error| SnapshotError::local_store("read", &url, &error);
        Ok(Answer {
            next: found.range.start,
            end: found.range.end,
            version: found.meta.e_tag.clone(),
            pieces: found.into_stream().map_err(failed).boxed(),
        })
    }

    /// Copies a file to what `create` gives, in larger pieces than [`Self::read`].
    pub async fn read_into<W: Write>(
        &self,
        path: &str,
        create: impl FnOnce() -> io::Result<W> + Send + 'static,
    ) -> Result<FileInfo> {
        let (from, url) = (self.file(path)?, self.url_of(path));
        let copy = blocking(move || {
            let opened = fs::File::open(from).map_err(|e| SnapshotError::io("read", &url, e));
            Ok(opened.and_then(|mut file| {
                let copied = create().and_then(|mut to| local::copy(&mut file, &mut to));
                let (size_bytes, checksum) =
                    copied.map_err(|error| local_error(format!("cannot copy {url}"), error))?;
                Ok(FileInfo {
                    size_bytes,
                    checksum,
                })
            }))
        });
        let url = self.url_of(path);
        within(FILE_TIMEOUT, "read", &url, copy)
            .await?
            .map_err(|error| SnapshotError::io("read", &url, error))?
    }

    pub async fn head(&self, path: &str) -> Result<Option<Listed>> {
        let key = self.key(path)?;
        match self.call("read", path, self.objects.head(&key)).await {
            Ok(meta) => Ok(Some(listed(path.to_owned(), &meta))),
            Err(SnapshotError::NotFound { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    pub async fn list(&self, folder: &str) -> Result<Vec<Listed>> {
        let prefix = self.prefix(folder)?;
        let mut objects = self.objects.list(Some(&prefix));
        let mut files = Vec::new();
        while let Some(meta) = self.call("list", folder, objects.try_next()).await? {
            files.extend(
                self.relative(&meta.location)
                    .map(|path| listed(path, &meta)),
            );
        }
        Ok(files)
    }

    pub async fn list_level(&self, folder: &str) -> Result<Level> {
        let prefix = self.prefix(folder)?;
        let list = self.objects.list_with_delimiter(Some(&prefix));
        let found = self.call("list", folder, list).await?;
        let file = |meta: &ObjectMeta| Some(listed(self.relative(&meta.location)?, meta));
        let subfolder = |key: &Key| Some(self.relative(key)? + "/");
        Ok(Level {
            files: found.objects.iter().filter_map(file).collect(),
            folders: found.common_prefixes.iter().filter_map(subfolder).collect(),
        })
    }

    pub async fn exists(&self) -> Result<bool> {
        let (path, url) = (Arc::clone(&self.path), self.url_of(""));
        limited("read", &url, blocking(move || Ok(path.is_dir())))
            .await?
            .map_err(|error| SnapshotError::io("read", &url, error))
    }

    pub async fn delete(&self, path: &str) -> Result<()> {
        let (root, file, url) = (Arc::clone(&self.path), self.file(path)?, self.url_of(path));
        limited(
            "delete",
            &url,
            blocking(move || local::delete(&root, &file)),
        )
        .await?
        .map_err(|error| SnapshotError::io("delete", &url, error))
    }

    pub async fn sweep_unfinished(&self, age: Duration) -> Result<usize> {
        let root = Arc::clone(&self.path);
        blocking(move || local::sweep_staged(&root, age))
            .await
            .map_err(|error| SnapshotError::io("sweep", &self.url_of(""), error))
    }

    async fn call<T>(
        &self,
        action: &'static str,
        path: &str,
        call: impl Future<Output = object_store::Result<T>>,
    ) -> Result<T> {
        let url = self.url_of(path);
        limited(action, &url, call)
            .await?
            .map_err(|error| SnapshotError::local_store(action, &url, &error))
    }

    pub fn url_of(&self, path: &str) -> String {
        super::joined(&format!("file://{}", self.path.display()), path)
    }

    pub fn file(&self, path: &str) -> Result<PathBuf> {
        Ok(self
            .path
            .join(checked(path, || self.url_of(path))?.as_ref()))
    }

    fn key(&self, path: &str) -> Result<Key> {
        let key = checked(path, || self.url_of(path))?;
        Ok(self.root.parts().chain(key.parts()).collect())
    }

    fn prefix(&self, folder: &str) -> Result<Key> {
        match folder.is_empty() {
            true => Ok(self.root.clone()),
            false => self.key(folder),
        }
    }

    fn relative(&self, key: &Key) -> Option<String> {
        let parts: Vec<_> = key.prefix_match(&self.root)?.collect();
        let parts: Vec<&str> = parts.iter().map(AsRef::as_ref).collect();
        Some(parts.join("/"))
    }
}

fn listed(path: String, meta: &ObjectMeta) -> Listed {
    Listed {
        path,
        size_bytes: meta.size,
        modified_ms: meta.last_modified.timestamp_millis(),
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    match tokio::task::spawn_blocking(work).await {
        Ok(outcome) => outcome,
        Err(error) => Err(io::Error::other(error)),
    }
}
