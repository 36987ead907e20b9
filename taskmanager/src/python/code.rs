//! Local copies of a job's Python files and requirements.

mod cache;
mod tool;

use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use sha2::{Digest as _, Sha256};
use weir_dataflow::{Error, Result};
use weir_proto::v1;
use weir_snapshot::{SnapshotError, Store};

use super::interpreter::Interpreter;
use crate::deploy::open::Site;
use cache::Cache;

const ARCHIVES: [&str; 3] = ["zip", "whl", "egg"];
const UNPACK_TIMEOUT: Duration = Duration::from_secs(120);
const INSTALL_TIMEOUT: Duration = Duration::from_secs(600);

/// Where a worker imports from.
#[derive(Debug, Default)]
pub struct LocalCode {
    /// Entries for the module search path, in order.
    pub paths: Vec<PathBuf>,
    /// The directory with the installed requirements.
    pub requirements: Option<PathBuf>,
}

/// Makes the job's code available on this machine. Blocks.
pub fn localize(
    site: &Site,
    environment: &v1::PythonEnvironment,
    interpreter: &Interpreter,
) -> Result<LocalCode> {
    let cache = Cache::for_region(&site.folder);
    let mut local = LocalCode::default();
    for file in &environment.files {
        let key = key([file.name.as_str(), file.sha256.as_str()]);
        let build =
            |scratch: &Path, target: &Path| unpack(site, file, interpreter, scratch, target);
        local.paths.push(cache.get(&key, build)?);
    }
    if !environment.requirements.is_empty() {
        let version = tool::version(interpreter)?;
        let executable = interpreter.executable.to_string_lossy();
        let packages = environment.packages.iter();
        let packages = packages.flat_map(|it| [it.name.as_str(), it.sha256.as_str()]);
        let parts = [
            &*executable,
            version.as_str(),
            environment.requirements.as_str(),
        ];
        let key = key(parts.into_iter().chain(packages));
        let build = |scratch: &Path, target: &Path| {
            install(site, environment, interpreter, scratch, target)
        };
        local.requirements = Some(cache.get(&key, build)?);
    }
    Ok(local)
}

/// The content of a pickled function. Blocks.
pub fn pickle(site: &Site, artifact: &v1::Artifact) -> Result<Vec<u8>> {
    Ok(read(site, artifact)?.into())
}

fn key<'a>(parts: impl IntoIterator<Item = &'a str>) -> String {
    let mut hash = Sha256::new();
    for part in parts {
        hash.update(part);
        hash.update([0u8]);
    }
    hex::encode(hash.finalize())
}

fn unpack(
    site: &Site,
    file: &v1::Artifact,
    interpreter: &Interpreter,
    scratch: &Path,
    target: &Path,
) -> Result<()> {
    let extension = Path::new(&file.name).extension().unwrap_or_default();
    if !ARCHIVES.iter().any(|it| extension.eq_ignore_ascii_case(it)) {
        return write(&target.join(&file.name), &read(site, file)?);
    }
    let archive = scratch.join(&file.name);
    write(&archive, &read(site, file)?)?;
    let unpacked = tool::run(interpreter, "unpack", &archive, target, UNPACK_TIMEOUT)?;
    unpacked.map_err(Error::Config)
}

fn install(
    site: &Site,
    environment: &v1::PythonEnvironment,
    interpreter: &Interpreter,
    scratch: &Path,
    target: &Path,
) -> Result<()> {
    for package in &environment.packages {
        write(&scratch.join(&package.name), &read(site, package)?)?;
    }
    let requirements = scratch.join("requirements.txt");
    write(&requirements, environment.requirements.as_bytes())?;
    tracing::info!(job = %site.job, "installing Python requirements");
    let installed = tool::run(
        interpreter,
        "install",
        &requirements,
        target,
        INSTALL_TIMEOUT,
    )?;
    // A job that has run before has valid requirements, so the package index may be down.
    installed.map_err(|message| match site.attempt.0 > 1 {
        true => Error::External {
            system: "pip",
            message,
        },
        false => Error::Config(message),
    })
}

fn write(path: &Path, content: &[u8]) -> Result<()> {
    std::fs::write(path, content)
        .map_err(|error| Error::io(format!("cannot write {}", path.display()), error))
}

/// The verified content of an artifact.
fn read(site: &Site, artifact: &v1::Artifact) -> Result<Bytes> {
    let name = &artifact.name;
    let location = site.graph.python.as_ref().map_or("", |it| &it.location);
    let content = if location.is_empty() {
        Bytes::from(artifact.content.clone())
    } else {
        let found = site
            .runtime
            .block_on(download(site, location, &artifact.sha256));
        let found = found.map_err(|error| Error::External {
            system: "artifact storage",
            message: format!("cannot read Python artifact '{name}': {error}"),
        })?;
        found.ok_or_else(|| {
            Error::Config(format!(
                "Python artifact '{name}' is not in {location}; all task managers must have \
                 access to 'applications.storage'"
            ))
        })?
    };
    if hex::encode(Sha256::digest(&content)) != artifact.sha256 {
        return Err(Error::Config(format!(
            "Python artifact '{name}' in {location} is corrupt: its content does not match its \
             SHA-256, {}",
            artifact.sha256
        )));
    }
    Ok(content)
}

/// Takes the newest copy. An application's job can outlive the version that it was started from.
async fn download(
    site: &Site,
    location: &str,
    sha256: &str,
) -> std::result::Result<Option<Bytes>, SnapshotError> {
    let store = Store::open(location, &site.s3)?;
    let objects = store.list("").await?.into_iter();
    let copies = objects.filter(|it| it.path.rsplit('/').next() == Some(sha256));
    match copies.max_by_key(|it| it.modified_ms) {
        Some(copy) => store.get(&copy.path).await.map(Some),
        None => Ok(None),
    }
}
