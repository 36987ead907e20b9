//! An application's code before it is planned: from a request, from S3 or from a stored version.

pub(crate) mod jars;
mod python;

use bytes::Bytes;
use prost::Message;
use weir_application::reconcile::{RecordExt as _, VersionExt as _};
use weir_application::spec::program_kind;
use weir_common::limits::SQL_SCRIPT_BYTES;
use weir_common::text;
use weir_job::artifacts::sha256;
use weir_proto::v1;
use weir_proto::v1::program::Kind;

use crate::context::{Candidate, Download, RecordingPlanner};
use crate::error::{Error, Result};
use crate::files::{self, Artifacts, StoredFiles, file_name};
use crate::storage::{Storage, load_file};
use crate::upgrade::describe_code;
use python::BundleOrigin::{OtherScript, SameScript};

/// Jar files are zip archives too.
const ZIP_SIGNATURE: &[u8] = b"PK\x03\x04";

#[derive(Default)]
pub struct Source {
    /// Has no file if there is no code.
    pub(crate) code: v1::ApplicationCode,
    /// UTF-8 with LF line ends. `None` for an archive.
    pub(crate) script: Option<String>,
    pub(crate) python: v1::PythonBundle,
    /// Empty until the script has been planned natively.
    pub(crate) java: v1::JavaBundle,
    /// The script is that of a hosted version which is planned again, and `code.jars` has all of its jars.
    pub(crate) is_hosted: bool,
    /// What a version needs in order to be planned again.
    pub(crate) artifacts: Artifacts,
}

impl Source {
    /// Takes the code out of the request.
    pub async fn of_request(
        candidate: Candidate<'_>,
        request: &mut v1::DeployApplicationRequest,
    ) -> Result<Self> {
        let Candidate { context, spec, .. } = candidate;
        let content = Bytes::from(std::mem::take(&mut request.code));
        let (program, mut python) = (request.program.take(), request.python.take());
        let chosen = Some(request.code_kind()).filter(|kind| *kind != Kind::Unspecified);
        if request.code_from_version != 0 {
            if !content.is_empty() || program.is_some() || python.is_some() {
                return Err(Error::of_code(
                    "'code_from_version' cannot be combined with 'code', 'program' or 'python'",
                ));
            }
            let (record, version) = context.version(&spec.name, request.code_from_version)?;
            let stored = Self::of_version(context.storage, record, version).await?;
            let mut stored = stored.with_kind(chosen)?;
            stored.fetch_python(candidate, SameScript).await?;
            return Ok(stored);
        }
        let given = python.as_ref();
        if given.is_some_and(|bundle| bundle.sources.is_some()) {
            return Err(Error::of_code("only the job manager sets 'python.sources'"));
        }
        let is_described = given.is_some_and(|bundle| *bundle != v1::PythonBundle::default());
        let inherited = request.python_from_version;
        if inherited != 0 {
            if python.is_some() {
                return Err(Error::of_code(
                    "set either 'python' or 'python_from_version', not both",
                ));
            }
            let (record, version) = context.version(&spec.name, inherited)?;
            python =
                Some(load_bundle(context.storage, record, version, version.python_sha256()).await?);
        }
        let mut source = match (program, chosen.or(program_kind(&spec.code))) {
            (Some(_), _) if !content.is_empty() => {
                return Err(Error::of_code("set either 'code' or 'program', not both"));
            }
            (Some(program), _) => Self::of_uploads(candidate, program).await?,
            _ if request.defer_checks && content.is_empty() && spec.code.is_empty() => {
                Self::default()
            }
            (None, None | Some(Kind::Sql)) => Self::of_script(
                file_name(&spec.code),
                read_script(candidate, content).await?,
            )?,
            (None, Some(kind)) => Self::of_archive(candidate, kind, content).await?,
        };
        if source.script.is_none() {
            return Ok(source);
        }
        source.set_python(python.unwrap_or_default());
        if inherited != 0 && source.code.jars.is_empty() {
            source.inherit_jars(candidate, inherited).await?;
        }
        if !is_described {
            source.fetch_python(candidate, OtherScript).await?;
        }
        Ok(source)
    }

    /// Takes those of a version's uploaded jars that the script names.
    async fn inherit_jars(&mut self, candidate: Candidate<'_>, number: u64) -> Result<()> {
        let (record, version) = candidate.context.version(&candidate.spec.name, number)?;
        let earlier = version.code.as_ref().filter(|code| !code.jars.is_empty());
        let (Some(script), Some(earlier)) = (&self.script, earlier) else {
            return Ok(());
        };
        let named = jars::named(candidate, script).await?;
        let mut matched = jars::by_path(&named, &earlier.jars);
        let jars = named.iter().filter_map(|jar| matched.remove(&jar.path));
        self.code.jars = jars.collect();
        self.artifacts.stored =
            StoredFiles::new(&record.directory_of(version), self.code.jars.iter());
        Ok(())
    }

    pub(crate) async fn of_version(
        storage: &dyn Storage,
        record: &v1::ApplicationRecord,
        version: &v1::ApplicationVersion,
    ) -> Result<Self> {
        let directory = record.directory_of(version);
        let Some(code) = describe_code(storage, &directory, version).await? else {
            return Ok(Self::default());
        };
        let mut source = Self::of_stored(storage, code, &directory).await?;
        source.set_python(load_bundle(storage, record, version, version.python_sha256()).await?);
        let java: v1::JavaBundle =
            load_bundle(storage, record, version, version.java_sha256()).await?;
        let jars = StoredFiles::new(&directory, java.jars.values());
        source.set_java(java, jars);
        Ok(source)
    }

    /// Reads the code if it is a script.
    async fn of_stored(
        storage: &dyn Storage,
        code: v1::ApplicationCode,
        directory: &str,
    ) -> Result<Self> {
        let Some(file) = code.file.as_ref().filter(|_| code.kind() == Kind::Sql) else {
            return Ok(Self::of_files(code, directory));
        };
        check_script_size(file.size_bytes)?;
        let content = load_file(storage, directory, &file.sha256).await?;
        let mut source = Self::of_script(&file.name, content)?;
        source.artifacts.stored = StoredFiles::new(directory, code.jars.iter());
        source.code.jars = code.jars;
        Ok(source)
    }

    fn of_script(name: &str, content: Bytes) -> Result<Self> {
        if content.starts_with(ZIP_SIGNATURE) {
            return Err(Error::of_code(
                "the file is a jar or zip archive, so its name must end with .jar or .zip",
            ));
        }
        check_script_size(content.len() as u64)?;
        let mut source = Self {
            code: v1::ApplicationCode {
                kind: Kind::Sql.into(),
                file: Some(files::describe(name, &content)),
                md5: files::md5(&content),
                ..Default::default()
            },
            script: Some(text::decode(&content).map_err(Error::of_code)?),
            ..Default::default()
        };
        source.artifacts.files.push(content);
        Ok(source)
    }

    fn set_python(&mut self, python: v1::PythonBundle) {
        replace_bundle(&mut self.artifacts, &mut self.code.python_sha256, &python);
        self.python = python;
    }

    pub(crate) fn set_java(&mut self, java: v1::JavaBundle, jars: StoredFiles) {
        replace_bundle(&mut self.artifacts, &mut self.code.java_sha256, &java);
        self.artifacts.stored.merge(jars);
        self.java = java;
    }

    /// A planner that knows the source's jars, and the answers that are stored with it.
    pub(crate) async fn planner<'a>(
        &self,
        candidate: Candidate<'a>,
    ) -> Result<Box<dyn RecordingPlanner + 'a>> {
        let (mut bundle, stored) = (self.java.clone(), self.artifacts.stored.clone());
        bundle.flink_version = candidate.spec.flink_version.clone();
        if let Some(script) = self.script.as_ref().filter(|_| !self.code.jars.is_empty()) {
            let named = jars::named(candidate, script).await;
            let named = named.map_err(Error::caused_by_code)?;
            bundle.jars.extend(jars::by_path(&named, &self.code.jars));
        }
        Ok(candidate.inspector.planner(bundle, stored))
    }

    async fn of_archive(candidate: Candidate<'_>, kind: Kind, content: Bytes) -> Result<Self> {
        let Candidate { spec, uploads, .. } = candidate;
        let (mut file, md5) = if content.is_empty() {
            uploads.add_object(&spec.code, &spec.code_version).await?
        } else {
            let name = named_as(file_name(&spec.code), kind);
            let file = upload(candidate, &name, &content).await?;
            (file, files::md5(&content))
        };
        file.name = named_as(&file.name, kind);
        let code = v1::ApplicationCode {
            kind: kind.into(),
            file: Some(file),
            md5,
            ..Default::default()
        };
        Ok(Self::of_files(code, uploads.directory()?))
    }

    async fn of_uploads(candidate: Candidate<'_>, given: v1::Program) -> Result<Self> {
        let (kind, mut jars) = (given.kind(), given.jars);
        let Some(mut file) = given.code.filter(|_| kind != Kind::Unspecified) else {
            return Err(Error::of_code("a program needs its 'code' and its 'kind'"));
        };
        let files = std::iter::once(&mut file).chain(&mut jars);
        candidate.uploads.add(files.collect()).await?;
        let code = v1::ApplicationCode {
            kind: kind.into(),
            file: Some(file),
            jars,
            ..Default::default()
        };
        let directory = candidate.uploads.directory()?;
        Self::of_stored(candidate.context.storage, code, directory).await
    }

    fn of_files(code: v1::ApplicationCode, directory: &str) -> Self {
        let stored = StoredFiles::new(directory, code.file.iter().chain(&code.jars));
        let files = Vec::new();
        Self {
            code,
            artifacts: Artifacts { files, stored },
            ..Default::default()
        }
    }

    /// An archive can be run as a jar or as a Python program.
    fn with_kind(mut self, kind: Option<Kind>) -> Result<Self> {
        let current = self.code.kind();
        let changed = kind.filter(|kind| *kind != current);
        let Some((kind, file)) = changed.zip(self.code.file.as_mut()) else {
            return Ok(self);
        };
        if kind == Kind::Sql || current == Kind::Sql {
            return Err(Error::of_code(
                "the stored code cannot change between a SQL script and an archive; send new code",
            ));
        }
        file.name = named_as(&file.name, kind);
        self.code.set_kind(kind);
        Ok(self)
    }

    /// See `ApplicationVersion.code_sha256`. A script's line ends make no difference.
    pub(crate) fn sha256(&self) -> String {
        match &self.script {
            Some(script) => sha256(script.as_bytes()),
            None => self
                .code
                .file
                .as_ref()
                .map_or_default(|file| file.sha256.clone()),
        }
    }
}

/// Adds content to the uploads.
pub(crate) async fn upload(
    candidate: Candidate<'_>,
    name: &str,
    content: &[u8],
) -> Result<v1::Artifact> {
    let mut artifact = v1::Artifact {
        content: content.to_vec(),
        ..files::describe(name, content)
    };
    candidate.uploads.add(vec![&mut artifact]).await?;
    Ok(artifact)
}

/// An empty bundle has no file and an empty hash.
fn replace_bundle(artifacts: &mut Artifacts, hash: &mut String, bundle: &impl Message) {
    let replaced = std::mem::take(hash);
    artifacts
        .files
        .retain(|file| replaced.is_empty() || sha256(file) != replaced);
    let content = Bytes::from(bundle.encode_to_vec());
    if !content.is_empty() {
        *hash = sha256(&content);
        artifacts.files.push(content);
    }
}

async fn load_bundle<Bundle: Message + Default>(
    storage: &dyn Storage,
    record: &v1::ApplicationRecord,
    version: &v1::ApplicationVersion,
    hash: &str,
) -> Result<Bundle> {
    if hash.is_empty() {
        return Ok(Bundle::default());
    }
    let content = load_file(storage, &record.directory_of(version), hash).await?;
    Bundle::decode(content).map_err(|source| Error::CorruptBundle {
        version: version.number,
        sha256: hash.to_owned(),
        source,
    })
}

async fn read_script(candidate: Candidate<'_>, content: Bytes) -> Result<Bytes> {
    if !content.is_empty() {
        return Ok(content);
    }
    let Candidate { spec, uploads, .. } = candidate;
    let download = uploads.download(&spec.code, &spec.code_version, SQL_SCRIPT_BYTES as u64);
    match download.await? {
        Download::Content(content) => Ok(content),
        Download::TooLarge { bytes } => Err(too_large(bytes)),
    }
}

fn check_script_size(bytes: u64) -> Result<()> {
    if bytes > SQL_SCRIPT_BYTES as u64 {
        return Err(too_large(bytes));
    }
    Ok(())
}

fn too_large(bytes: u64) -> Error {
    Error::of_code(format!(
        "the script is too large: {bytes} bytes, and the limit is {SQL_SCRIPT_BYTES}"
    ))
}

/// Task managers recognize an archive by its extension, which an S3 key need not have.
fn named_as(name: &str, kind: Kind) -> String {
    match kind {
        _ if program_kind(name) == Some(kind) => name.to_owned(),
        Kind::Python => "application.zip".to_owned(),
        _ => "application.jar".to_owned(),
    }
}
