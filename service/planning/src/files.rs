//! The files of a version, which are named by their SHA-256.

use std::collections::BTreeMap;

use bytes::Bytes;
use md5::{Digest as _, Md5};
use weir_job::artifacts::sha256;
use weir_proto::v1;

const S3_SCHEMES: [&str; 3] = ["s3://", "s3a://", "s3p://"];

/// Files that are already in some directories.
#[derive(Debug, Clone, Default)]
pub struct StoredFiles {
    directory_by_hash: BTreeMap<String, String>,
}

impl StoredFiles {
    pub fn new<'a>(directory: &str, files: impl Iterator<Item = &'a v1::Artifact>) -> Self {
        let entries = files.map(|file| (file.sha256.clone(), directory.to_owned()));
        Self {
            directory_by_hash: entries.collect(),
        }
    }

    pub fn add(&mut self, directory: &str, file: &v1::Artifact) {
        self.directory_by_hash
            .insert(file.sha256.clone(), directory.to_owned());
    }

    pub fn merge(&mut self, other: Self) {
        self.directory_by_hash.extend(other.directory_by_hash);
    }

    pub fn directory_of(&self, file: &v1::Artifact) -> Option<&str> {
        self.directory_by_hash.get(&file.sha256).map(String::as_str)
    }

    /// The hash and the directory of each file.
    pub fn iter(&self) -> impl Iterator<Item = (&String, &String)> {
        self.directory_by_hash.iter()
    }
}

/// What a version's directory must get: its code, its plan and the artifacts that the plan refers to.
#[derive(Debug, Default)]
pub struct Artifacts {
    pub files: Vec<Bytes>,
    pub stored: StoredFiles,
}

impl Artifacts {
    pub fn merge(&mut self, other: Self) {
        self.files.extend(other.files);
        self.stored.merge(other.stored);
    }
}

/// An artifact without its content.
pub fn describe(name: &str, content: &[u8]) -> v1::Artifact {
    v1::Artifact {
        name: name.to_owned(),
        sha256: sha256(content),
        size_bytes: content.len() as u64,
        content: Vec::new(),
    }
}

pub(crate) fn md5(content: &[u8]) -> String {
    hex::encode(Md5::digest(content))
}

/// The bucket and the key, if it is a URL of S3.
pub fn s3_path(url: &str) -> Option<&str> {
    S3_SCHEMES
        .iter()
        .find_map(|scheme| url.strip_prefix(scheme))
}

pub fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}
