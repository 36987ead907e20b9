//! The local files behind a program's artifacts.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, ensure};
use sha2::{Digest, Sha256};
use tempfile::TempDir;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use weir_client::Client;
use weir_common::private_files;
use weir_common::problem::Problem;
use weir_proto::v1::{self, upload_artifact_request::Part};

const CHUNK_BYTES: usize = 1 << 20;

/// Artifacts without content, and their files, by hash.
#[derive(Debug, Clone, Default)]
pub struct Files {
    by_hash: BTreeMap<String, (v1::Artifact, PathBuf)>,
    temporary: Vec<Arc<TempDir>>,
}

impl Files {
    /// Hashes a file, unless it is known already. Blocks.
    pub fn add(&mut self, path: impl AsRef<Path>) -> anyhow::Result<v1::Artifact> {
        let path = path.as_ref();
        if let Some(known) = self.find(path) {
            return Ok(known);
        }
        let artifact = describe(path)?;
        self.insert(&artifact, path)?;
        Ok(artifact)
    }

    /// Adds a temporary file, which exists as long as this value or a clone of it.
    pub fn add_content(&mut self, name: &str, content: &[u8]) -> anyhow::Result<v1::Artifact> {
        let directory = temporary_directory("weir-")?;
        let path = directory.path().join(name);
        write(&path, content)?;
        self.temporary.push(Arc::new(directory));
        self.add(path)
    }

    /// Records the file of an artifact whose hash is known.
    pub fn insert(&mut self, artifact: &v1::Artifact, path: &Path) -> anyhow::Result<()> {
        let entry = (artifact.clone(), std::path::absolute(path)?);
        self.by_hash.insert(artifact.sha256.clone(), entry);
        Ok(())
    }

    pub fn find(&self, path: &Path) -> Option<v1::Artifact> {
        let path = std::path::absolute(path).ok()?;
        let found = self.by_hash.values().find(|(_, known)| *known == path);
        found.map(|(artifact, _)| artifact.clone())
    }

    pub fn artifact(&self, sha256: &str) -> anyhow::Result<v1::Artifact> {
        Ok(self.entry(sha256)?.0.clone())
    }

    /// An absolute path.
    pub fn path(&self, artifact: &v1::Artifact) -> anyhow::Result<&Path> {
        Ok(&self.entry(&artifact.sha256)?.1)
    }

    pub fn paths(&self, artifacts: &[v1::Artifact]) -> anyhow::Result<Vec<PathBuf>> {
        let path = |artifact| Ok(self.path(artifact)?.to_owned());
        artifacts.iter().map(path).collect()
    }

    fn entry(&self, sha256: &str) -> anyhow::Result<&(v1::Artifact, PathBuf)> {
        let entry = self.by_hash.get(sha256);
        entry.with_context(|| format!("there is no file for the artifact {sha256}"))
    }

    /// Makes an artifact appear in a job's artifact location without copying it.
    pub fn link(&self, artifact: &v1::Artifact, location: &Path) -> anyhow::Result<()> {
        let directory = location.join(&artifact.sha256);
        std::fs::create_dir_all(&directory)?;
        match std::os::unix::fs::symlink(self.path(artifact)?, directory.join(&artifact.name)) {
            Err(error) if error.kind() != std::io::ErrorKind::AlreadyExists => Err(error)
                .with_context(|| format!("cannot create a link in {}", directory.display())),
            _ => Ok(()),
        }
    }
}

/// Only this user can read it.
pub fn temporary_directory(prefix: &str) -> anyhow::Result<TempDir> {
    let created = private_files::temporary().prefix(prefix).tempdir();
    created.context("cannot create a temporary directory")
}

/// Also creates the file's directory.
pub fn write(path: &Path, content: impl AsRef<[u8]>) -> anyhow::Result<()> {
    let created = path.parent().map_or(Ok(()), std::fs::create_dir_all);
    let written = created.and_then(|()| std::fs::write(path, content));
    written.with_context(|| format!("cannot write {}", path.display()))
}

/// The artifact of a file, without its content. Blocks.
pub fn describe(path: &Path) -> anyhow::Result<v1::Artifact> {
    let hash = || {
        ensure!(path.metadata()?.is_file(), "it is not a regular file");
        let (mut file, mut hasher, mut size) = (File::open(path)?, Sha256::new(), 0);
        let mut buffer = vec![0; CHUNK_BYTES];
        loop {
            match file.read(&mut buffer)? {
                0 => return Ok((hex::encode(hasher.finalize()), size)),
                read => {
                    hasher.update(&buffer[..read]);
                    size += read as u64;
                }
            }
        }
    };
    let (sha256, size_bytes) = hash().with_context(|| format!("cannot read {}", path.display()))?;
    let name = path.file_name().unwrap_or_default();
    Ok(v1::Artifact {
        name: name.to_string_lossy().into_owned(),
        sha256,
        size_bytes,
        ..Default::default()
    })
}

/// Streams an artifact to the cluster, which keeps it for the next submission.
pub async fn upload(client: &Client, files: &Files, artifact: &v1::Artifact) -> anyhow::Result<()> {
    let path = files.path(artifact)?;
    let uploaded = client.repeating(|| async {
        let (parts, stream) = mpsc::channel(2);
        let (path, artifact) = (path.to_owned(), artifact.clone());
        let reader = tokio::task::spawn_blocking(move || send_parts(&path, artifact, &parts));
        let stream = ReceiverStream::new(stream);
        let answer = client.programs().upload_artifact(stream).await;
        // The cluster would report a read error only as an incomplete upload.
        if answer.is_err()
            && reader.is_finished()
            && let Ok(Err(error)) = reader.await
        {
            return Err(tonic::Status::data_loss(error.to_string()));
        }
        answer.map(drop)
    });
    let uploaded = uploaded.await.map_err(Problem::from);
    uploaded.with_context(|| format!("cannot upload {}", path.display()))
}

fn send_parts(
    path: &Path,
    artifact: v1::Artifact,
    parts: &mpsc::Sender<v1::UploadArtifactRequest>,
) -> std::io::Result<()> {
    let file = File::open(path)?;
    let mut part = Part::Artifact(artifact);
    let send = |part| parts.blocking_send(v1::UploadArtifactRequest { part: Some(part) });
    while send(part).is_ok() {
        let mut chunk = Vec::with_capacity(CHUNK_BYTES);
        if (&file).take(CHUNK_BYTES as u64).read_to_end(&mut chunk)? == 0 {
            break;
        }
        part = Part::Chunk(chunk);
    }
    Ok(())
}
