//! A table's files, through Weir's own S3 client or on a local disk.
//!
//! Locations come from the catalog and from metadata files, so each one is checked against the job's path limits when it is used.

use std::io::Write;
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use iceberg::io::{
    FileMetadata, FileRead, FileWrite, InputFile, OutputFile, Storage, StorageConfig,
    StorageFactory,
};
use parking_lot::Mutex;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use weir_common::config::S3Config;
use weir_common::local_paths::LocalPaths;
use weir_connectors_support::aws::Credentials;
use weir_dataflow::{Error, Result};
use weir_snapshot::{S3Access, SnapshotError, Store};

use crate::catalog::error::{carry, unsupported};
use crate::options::{IcebergOptions, LOCATIONS, is_location};

/// Access to the files of one table. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct Files(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    cluster: S3Config,
    access: S3Access,
    has_own_keys: bool,
    paths: LocalPaths,
    /// The next store reuses its connections and credentials.
    latest: Mutex<Option<Store>>,
}

impl Files {
    /// The table's options take precedence over the cluster's configuration. Does no I/O.
    pub(crate) fn new(options: &IcebergOptions, cluster: &S3Config, paths: &LocalPaths) -> Self {
        let s3 = options.s3.clone();
        Self(Arc::new(Shared {
            cluster: cluster.clone(),
            has_own_keys: matches!(s3.credentials, Credentials::Basic { .. }),
            access: S3Access {
                region: s3.region,
                endpoint: s3.endpoint,
                credentials: s3.credentials.for_s3("the table's options"),
                encryption: options.encryption.clone(),
            },
            paths: paths.clone(),
            latest: Mutex::default(),
        }))
    }

    /// The catalog's endpoint is not used, and another server may have a bucket of the same name.
    pub(crate) fn check_server(&self, of_catalog: &StorageConfig) -> Result<()> {
        let named = S3Access {
            endpoint: of_catalog.get("s3.endpoint").cloned(),
            ..S3Access::default()
        };
        match named.other_endpoint(&self.0.cluster) {
            Some(endpoint) if self.0.access.endpoint.is_none() => Err(Error::Config(format!(
                "the catalog keeps this table on the S3 server {endpoint}; set the option 's3.endpoint' to that server's address"
            ))),
            _ => Ok(()),
        }
    }

    /// Opens a folder if the job may use it.
    pub(crate) fn folder(&self, url: &str) -> Result<Store> {
        let store = self.open(url)?;
        self.check(&store, "")?;
        Ok(store)
    }

    /// The folder and the name of a file, if the job may use it.
    pub(crate) fn file<'a>(&self, url: &'a str) -> Result<(Store, &'a str)> {
        let (folder, name) = url.rsplit_once('/').unwrap_or((url, ""));
        let store = self.open(folder)?;
        self.check(&store, name)?;
        Ok((store, name))
    }

    /// Passes a part of a file to `out`.
    pub(crate) async fn copy(
        &self,
        url: &str,
        range: Range<u64>,
        mut out: impl Write,
    ) -> Result<()> {
        let (store, name) = self.file(url)?;
        let pieces = store.read_from(name, range.start).await;
        let mut pieces = pieces.map_err(store_error)?;
        let mut left = range.end.saturating_sub(range.start) as usize;
        while left > 0 {
            let Some(piece) = pieces.next().await else {
                return Err(Error::Config(format!(
                    "file {url} is shorter than its manifest says"
                )));
            };
            let piece = piece.map_err(store_error)?;
            let piece = &piece[..left.min(piece.len())];
            out.write_all(piece)
                .map_err(|error| Error::io("cannot write a temporary file", error))?;
            left -= piece.len();
        }
        Ok(())
    }

    fn open(&self, url: &str) -> Result<Store> {
        let shared = &self.0;
        if !is_location(url) {
            return Err(Error::Config(format!(
                "the location '{url}' is not supported: expected {LOCATIONS}"
            )));
        }
        if let Some(endpoint) = shared.access.other_endpoint(&shared.cluster)
            && !shared.has_own_keys
        {
            let checked = shared.paths.check_s3_endpoint(&endpoint);
            checked.map_err(|error| Error::Config(format!("option 's3.endpoint': {error}")))?;
        }
        let mut latest = shared.latest.lock();
        let store = match &*latest {
            Some(latest) => latest.open_other(url),
            None => Store::open_with(url, &shared.cluster, &shared.access),
        };
        Ok(latest.insert(store.map_err(store_error)?).clone())
    }

    fn check(&self, store: &Store, name: &str) -> Result<()> {
        let checked = match store.local_folder() {
            Some(folder) => self.0.paths.check(&folder.join(name)),
            None => self.0.paths.check_s3(&store.url_of(name)),
        };
        checked.map_err(|error| Error::Config(error.to_string()))
    }
}

pub(crate) fn store_error(error: SnapshotError) -> Error {
    let message = error.to_string();
    match error {
        SnapshotError::Url { .. } | SnapshotError::Denied { .. } => Error::Config(message),
        _ => crate::external(message),
    }
}

fn failed(error: SnapshotError) -> iceberg::Error {
    carry(store_error(error))
}

/// Iceberg's traits require serialization, for engines that send tables to their workers.
const BOUND: &str = "storage access cannot leave its process";

impl Serialize for Files {
    fn serialize<S: Serializer>(&self, _: S) -> Result<S::Ok, S::Error> {
        Err(serde::ser::Error::custom(BOUND))
    }
}

impl<'de> Deserialize<'de> for Files {
    fn deserialize<D: Deserializer<'de>>(_: D) -> Result<Self, D::Error> {
        Err(serde::de::Error::custom(BOUND))
    }
}

#[typetag::serde]
impl StorageFactory for Files {
    /// Does not apply the catalog's storage settings, so that it cannot direct the job's credentials to another endpoint.
    fn build(&self, config: &StorageConfig) -> iceberg::Result<Arc<dyn Storage>> {
        self.check_server(config).map_err(carry)?;
        Ok(Arc::new(self.clone()))
    }
}

/// Holds whole files in memory, which suits metadata. Data files go to a [`Store`] directly.
#[async_trait]
#[typetag::serde]
impl Storage for Files {
    async fn exists(&self, url: &str) -> iceberg::Result<bool> {
        let (store, name) = self.file(url).map_err(carry)?;
        store.exists(name).await.map_err(failed)
    }

    async fn metadata(&self, _: &str) -> iceberg::Result<FileMetadata> {
        unsupported("reading a file in parts")
    }

    async fn read(&self, url: &str) -> iceberg::Result<Bytes> {
        let (store, name) = self.file(url).map_err(carry)?;
        store.get(name).await.map_err(failed)
    }

    async fn reader(&self, _: &str) -> iceberg::Result<Box<dyn FileRead>> {
        unsupported("reading a file in parts")
    }

    async fn write(&self, url: &str, content: Bytes) -> iceberg::Result<()> {
        let (store, name) = self.file(url).map_err(carry)?;
        store.put(name, content).await.map(drop).map_err(failed)
    }

    async fn writer(&self, url: &str) -> iceberg::Result<Box<dyn FileWrite>> {
        Ok(Box::new(Upload {
            files: self.clone(),
            url: url.to_owned(),
            content: Vec::new(),
        }))
    }

    async fn delete(&self, url: &str) -> iceberg::Result<()> {
        let (store, name) = self.file(url).map_err(carry)?;
        store.delete(&[name.to_owned()]).await.map_err(failed)
    }

    async fn delete_prefix(&self, _: &str) -> iceberg::Result<()> {
        unsupported("deleting a directory")
    }

    async fn delete_stream(&self, _: BoxStream<'static, String>) -> iceberg::Result<()> {
        unsupported("dropping a table")
    }

    fn new_input(&self, url: &str) -> iceberg::Result<InputFile> {
        Ok(InputFile::new(Arc::new(self.clone()), url.to_owned()))
    }

    fn new_output(&self, url: &str) -> iceberg::Result<OutputFile> {
        Ok(OutputFile::new(Arc::new(self.clone()), url.to_owned()))
    }
}

struct Upload {
    files: Files,
    url: String,
    content: Vec<u8>,
}

#[async_trait]
impl FileWrite for Upload {
    async fn write(&mut self, piece: Bytes) -> iceberg::Result<()> {
        self.content.extend_from_slice(&piece);
        Ok(())
    }

    async fn close(&mut self) -> iceberg::Result<FileMetadata> {
        let content = Bytes::from(std::mem::take(&mut self.content));
        let size = content.len() as u64;
        Storage::write(&self.files, &self.url, content).await?;
        Ok(FileMetadata { size })
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use weir_common::config::Config;

    use super::*;
    use crate::options::tests::read;

    fn limited_to(directory: &Path, pairs: &[(&str, &str)]) -> Files {
        let mut config = Config::default();
        config.local_paths.allowed = Some(vec![directory.to_owned()]);
        config.applications.storage = Some("s3://weir/applications".to_owned());
        Files::new(
            &read(pairs).unwrap(),
            &S3Config::default(),
            &LocalPaths::new(&config),
        )
    }

    #[tokio::test]
    async fn a_file_appears_when_it_is_closed() {
        let directory = tempfile::tempdir().unwrap();
        let files = limited_to(directory.path(), &[]);
        let url = format!("file:{}/metadata/a.avro", directory.path().display());
        let mut writer = files.writer(&url).await.unwrap();
        writer.write("ab".into()).await.unwrap();
        writer.write("cd".into()).await.unwrap();
        assert!(!files.exists(&url).await.unwrap());
        assert_eq!(writer.close().await.unwrap().size, 4);
        assert_eq!(Storage::read(&files, &url).await.unwrap(), "abcd");
    }

    #[test]
    fn a_catalog_does_not_choose_the_s3_server() {
        let config = StorageConfig::new().with_prop("s3.endpoint", "http://127.0.0.1:2");
        let lake = Path::new("/lake");
        assert!(limited_to(lake, &[]).build(&config).is_err());
        let files = limited_to(lake, &[("s3.endpoint", "http://127.0.0.1:1")]);
        assert!(files.build(&config).is_ok());
    }

    #[test]
    fn locations_of_a_catalog_are_subject_to_the_path_limits() {
        let directory = tempfile::tempdir().unwrap();
        let lake = directory.path().join("lake");
        std::fs::create_dir(&lake).unwrap();
        std::os::unix::fs::symlink(directory.path(), lake.join("link")).unwrap();
        let files = limited_to(&lake, &[("s3.endpoint", "http://127.0.0.1:1")]);
        let inside = |path: &str| format!("file://{}/{path}", lake.display());
        assert!(files.file(&inside("t/a")).is_ok());
        assert!(files.file("s3://lake/t/a").is_ok());
        for url in [
            inside("../a").as_str(),
            inside("link/a").as_str(),
            "s3://weir/applications/_profiles/shop/a",
            "gs://lake/a",
            "lake/a",
        ] {
            assert!(files.file(url).unwrap_err().is_fatal(), "{url}");
            assert!(files.folder(url).is_err(), "{url}");
        }
        let files = limited_to(&lake, &[("s3.endpoint", "http://127.0.0.1:1/weir")]);
        assert!(files.file("s3://applications/a").is_err());
    }
}
