//! An application's code before it is planned: from a request, from S3 or from a stored version.

use bytes::Bytes;
use prost::Message;
use tonic::Status;
use weir_application::reconcile::{RecordExt as _, Refusal, VersionExt as _};
use weir_application::spec::program_kind;
use weir_common::limits::SQL_SCRIPT_BYTES;
use weir_common::text;
use weir_proto::v1;
use weir_proto::v1::program::Kind;
use weir_snapshot::Store;

use super::jars;
use super::python::{self, Known};
use super::site::Site;
use super::transfer::{self, Object, file_name, invalid};
use crate::application::Artifacts;
use crate::application::refused;
use crate::application::storage::{self, StorageError, StoredFiles};
use crate::cluster::leadership::Leadership;

/// Jar files are zip archives too.
const ZIP_SIGNATURE: &[u8] = b"PK\x03\x04";

#[derive(Default)]
pub struct Source {
    /// Has no file if there is no code.
    pub code: v1::ApplicationCode,
    /// UTF-8 with LF line ends. `None` for an archive.
    pub script: Option<String>,
    pub python: v1::PythonBundle,
    /// Empty until the script has been planned natively.
    pub java: v1::JavaBundle,
    /// The script is that of a hosted version which is planned again, and `code.jars` has all of its jars.
    pub is_hosted: bool,
    /// What a version needs in order to be planned again.
    pub artifacts: Artifacts,
}

impl Source {
    /// Takes the code out of the request.
    pub async fn of_request(
        site: &Site<'_>,
        spec: &v1::ApplicationSpec,
        request: &mut v1::DeployApplicationRequest,
    ) -> Result<Self, Status> {
        let content = Bytes::from(std::mem::take(&mut request.code));
        let (program, mut python) = (request.program.take(), request.python.take());
        let chosen = Some(request.code_kind()).filter(|it| *it != Kind::Unspecified);
        if request.code_from_version != 0 {
            if !content.is_empty() || program.is_some() || python.is_some() {
                return Err(invalid(
                    "'code_from_version' cannot be combined with 'code', 'program' or 'python'",
                ));
            }
            let (record, version) = site.version(request.code_from_version)?;
            let stored = Self::of_version(site.leader, record, version).await?;
            let stored = stored.with_kind(chosen)?;
            return stored
                .with_python_sources(site, spec, Known::OfSameScript)
                .await;
        }
        if python
            .as_ref()
            .is_some_and(|bundle| bundle.sources.is_some())
        {
            return Err(invalid("only the job manager sets 'python.sources'"));
        }
        let is_described = python
            .as_ref()
            .is_some_and(|bundle| *bundle != v1::PythonBundle::default());
        if request.python_from_version != 0 {
            if python.is_some() {
                return Err(invalid(
                    "set either 'python' or 'python_from_version', not both",
                ));
            }
            let (record, version) = site.version(request.python_from_version)?;
            python =
                Some(load_bundle(site.leader, record, version, version.python_sha256()).await?);
        }
        let mut source = match (program, chosen.or(program_kind(&spec.code))) {
            (Some(_), _) if !content.is_empty() => {
                return Err(invalid("set either 'code' or 'program', not both"));
            }
            (Some(program), _) => Self::of_uploads(site, program).await?,
            _ if request.defer_checks && content.is_empty() && spec.code.is_empty() => {
                Self::default()
            }
            (None, None | Some(Kind::Sql)) => {
                let content = read_script(site, spec, content).await?;
                Self::of_script(file_name(&spec.code), content)?
            }
            (None, Some(kind)) => Self::of_archive(site, spec, kind, content).await?,
        };
        if source.script.is_none() {
            return Ok(source);
        }
        source.set_python(python.unwrap_or_default());
        if request.python_from_version != 0 && source.code.jars.is_empty() {
            source
                .inherit_jars(site, spec, request.python_from_version)
                .await?;
        }
        if is_described {
            return Ok(source);
        }
        source
            .with_python_sources(site, spec, Known::OfOtherScript)
            .await
    }

    /// Takes those of a version's uploaded jars that the script names.
    async fn inherit_jars(
        &mut self,
        site: &Site<'_>,
        spec: &v1::ApplicationSpec,
        number: u64,
    ) -> Result<(), Status> {
        let (record, version) = site.version(number)?;
        let earlier = version.code.as_ref().filter(|code| !code.jars.is_empty());
        let (Some(script), Some(earlier)) = (&self.script, earlier) else {
            return Ok(());
        };
        let named = jars::named(site, spec, script).await?;
        let mut matched = jars::by_path(&named, &earlier.jars);
        self.code.jars = named
            .iter()
            .filter_map(|jar| matched.remove(&jar.path))
            .collect();
        self.artifacts.stored =
            StoredFiles::new(&record.directory_of(version), self.code.jars.iter());
        Ok(())
    }

    pub async fn of_version(
        leader: &Leadership,
        record: &v1::ApplicationRecord,
        version: &v1::ApplicationVersion,
    ) -> Result<Self, Status> {
        let directory = record.directory_of(version);
        let Some(code) = describe(leader, &directory, version).await? else {
            return Ok(Self::default());
        };
        let mut source = Self::of_stored(leader, code, &directory).await?;
        source.set_python(load_bundle(leader, record, version, version.python_sha256()).await?);
        let java: v1::JavaBundle =
            load_bundle(leader, record, version, version.java_sha256()).await?;
        let jars = StoredFiles::new(&directory, java.jars.values());
        source.set_java(java, jars);
        Ok(source)
    }

    /// Reads the code if it is a script.
    async fn of_stored(
        leader: &Leadership,
        code: v1::ApplicationCode,
        directory: &str,
    ) -> Result<Self, Status> {
        let Some(file) = code.file.as_ref().filter(|_| code.kind() == Kind::Sql) else {
            return Ok(Self::of_files(code, directory));
        };
        check_script_size(file.size_bytes)?;
        let content = storage::load_file(&leader.s3, directory, &file.sha256).await?;
        let mut source = Self::of_script(&file.name, content)?;
        source.artifacts.stored = StoredFiles::new(directory, code.jars.iter());
        source.code.jars = code.jars;
        Ok(source)
    }

    fn of_script(name: &str, content: Bytes) -> Result<Self, Status> {
        if content.starts_with(ZIP_SIGNATURE) {
            return Err(invalid(
                "the file is a jar or zip archive, so its name must end with .jar or .zip",
            ));
        }
        check_script_size(content.len() as u64)?;
        let mut source = Self {
            code: v1::ApplicationCode {
                kind: Kind::Sql.into(),
                file: Some(transfer::describe(name, &content)),
                md5: transfer::md5_of(&content),
                ..Default::default()
            },
            script: Some(text::decode(&content).map_err(invalid)?),
            ..Default::default()
        };
        source.artifacts.files.push(content);
        Ok(source)
    }

    fn set_python(&mut self, python: v1::PythonBundle) {
        replace_bundle(&mut self.artifacts, &mut self.code.python_sha256, &python);
        self.python = python;
    }

    pub fn set_java(&mut self, java: v1::JavaBundle, jars: StoredFiles) {
        replace_bundle(&mut self.artifacts, &mut self.code.java_sha256, &java);
        self.artifacts.stored.merge(jars);
        self.java = java;
    }

    async fn with_python_sources(
        mut self,
        site: &Site<'_>,
        spec: &v1::ApplicationSpec,
        known: Known,
    ) -> Result<Self, Status> {
        if let Some(script) = &self.script
            && let Some(bundle) = python::fetch(site, spec, script, &self.python, known).await?
        {
            self.set_python(bundle);
        }
        Ok(self)
    }

    /// Has a task manager describe the script's Python functions, unless they are described already.
    pub async fn inspect_python(
        &mut self,
        site: &Site<'_>,
        spec: &v1::ApplicationSpec,
    ) -> Result<(), Status> {
        if let Some(script) = &self.script
            && let Some(bundle) = python::inspect(site, spec, script, self).await?
        {
            self.set_python(bundle);
        }
        Ok(())
    }

    async fn of_archive(
        site: &Site<'_>,
        spec: &v1::ApplicationSpec,
        kind: Kind,
        content: Bytes,
    ) -> Result<Self, Status> {
        let (mut file, md5) = if content.is_empty() {
            let object =
                Object::open(site.leader, &site.profile, &spec.code, &spec.code_version).await?;
            object.upload(site.uploads()?).await?
        } else {
            let md5 = transfer::md5_of(&content);
            let name = named_as(file_name(&spec.code), kind);
            (transfer::keep(site.uploads()?, &name, content).await?, md5)
        };
        file.name = named_as(&file.name, kind);
        let code = v1::ApplicationCode {
            kind: kind.into(),
            file: Some(file),
            md5,
            ..Default::default()
        };
        Ok(Self::of_files(code, site.uploads()?.url()))
    }

    async fn of_uploads(site: &Site<'_>, given: v1::Program) -> Result<Self, Status> {
        let (kind, mut jars) = (given.kind(), given.jars);
        let Some(mut file) = given.code.filter(|_| kind != Kind::Unspecified) else {
            return Err(invalid("a program needs its 'code' and its 'kind'"));
        };
        let artifacts = std::iter::once(&mut file).chain(&mut jars).collect();
        site.uploads()?.take_all(artifacts).await?;
        let code = v1::ApplicationCode {
            kind: kind.into(),
            file: Some(file),
            jars,
            ..Default::default()
        };
        Self::of_stored(site.leader, code, site.uploads()?.url()).await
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
    fn with_kind(mut self, kind: Option<Kind>) -> Result<Self, Status> {
        let current = self.code.kind();
        let Some((kind, file)) = kind
            .filter(|it| *it != current)
            .zip(self.code.file.as_mut())
        else {
            return Ok(self);
        };
        if kind == Kind::Sql || current == Kind::Sql {
            return Err(invalid(
                "the stored code cannot change between a SQL script and an archive; send new code",
            ));
        }
        file.name = named_as(&file.name, kind);
        self.code.set_kind(kind);
        Ok(self)
    }

    /// See `ApplicationVersion.code_sha256`. A script's line ends make no difference.
    pub fn sha256(&self) -> String {
        match &self.script {
            Some(script) => weir_job::artifacts::sha256(script.as_bytes()),
            None => self.code.file.iter().map(|it| it.sha256.as_str()).collect(),
        }
    }

    pub fn require_code(&self, application: &str) -> Result<(), Status> {
        match self.code.file {
            Some(_) => Ok(()),
            None => Err(refused(Refusal::NoCode(application.to_owned()))),
        }
    }
}

/// The kind of a version's code. Unspecified if it has none.
pub fn kind_of(version: &v1::ApplicationVersion) -> Kind {
    match &version.code {
        Some(code) => code.kind(),
        None if !version.has_code() => Kind::Unspecified,
        None => {
            let by_name = version.spec.as_ref().and_then(|it| program_kind(&it.code));
            by_name.unwrap_or(Kind::Sql)
        }
    }
}

/// Also describes the code of a version that was stored without `code`.
pub async fn describe(
    leader: &Leadership,
    directory: &str,
    version: &v1::ApplicationVersion,
) -> Result<Option<v1::ApplicationCode>, StorageError> {
    if version.code.is_some() || !version.has_code() {
        return Ok(version.code.clone());
    }
    let store = Store::open(directory, &leader.s3)?;
    let listed = store.head(&version.code_sha256).await?;
    let path = version.spec.as_ref().map_or("", |it| &it.code);
    Ok(Some(v1::ApplicationCode {
        kind: kind_of(version).into(),
        file: Some(v1::Artifact {
            name: file_name(path).to_owned(),
            sha256: version.code_sha256.clone(),
            size_bytes: listed.map_or(0, |it| it.size_bytes),
            content: Vec::new(),
        }),
        ..Default::default()
    }))
}

/// An empty bundle has no file and an empty hash.
fn replace_bundle(artifacts: &mut Artifacts, hash: &mut String, bundle: &impl Message) {
    let replaced = std::mem::take(hash);
    artifacts
        .files
        .retain(|file| replaced.is_empty() || weir_job::artifacts::sha256(file) != replaced);
    let content = Bytes::from(bundle.encode_to_vec());
    if !content.is_empty() {
        *hash = weir_job::artifacts::sha256(&content);
        artifacts.files.push(content);
    }
}

async fn load_bundle<Bundle: Message + Default>(
    leader: &Leadership,
    record: &v1::ApplicationRecord,
    version: &v1::ApplicationVersion,
    hash: &str,
) -> Result<Bundle, Status> {
    if hash.is_empty() {
        return Ok(Bundle::default());
    }
    let content = storage::load_file(&leader.s3, &record.directory_of(version), hash).await?;
    Bundle::decode(content).map_err(|error| {
        let number = version.number;
        Status::data_loss(format!(
            "the bundle {hash} of version {number} is corrupt: {error}"
        ))
    })
}

async fn read_script(
    site: &Site<'_>,
    spec: &v1::ApplicationSpec,
    content: Bytes,
) -> Result<Bytes, Status> {
    if !content.is_empty() {
        return Ok(content);
    }
    let object = Object::open(site.leader, &site.profile, &spec.code, &spec.code_version).await?;
    check_script_size(object.size_bytes)?;
    object.content().await
}

fn check_script_size(bytes: u64) -> Result<(), Status> {
    match bytes <= SQL_SCRIPT_BYTES as u64 {
        true => Ok(()),
        false => Err(invalid(format!(
            "the script is too large: {bytes} bytes, and the limit is {SQL_SCRIPT_BYTES}"
        ))),
    }
}

/// Task managers recognize an archive by its extension, which an S3 key need not have.
fn named_as(name: &str, kind: Kind) -> String {
    match kind {
        _ if program_kind(name) == Some(kind) => name.to_owned(),
        Kind::Python => "application.zip".to_owned(),
        _ => "application.jar".to_owned(),
    }
}
