//! Python code on its way to a cluster: describes functions and packs files, by running Python here.

mod inspection;
mod program;
mod resolver;
mod tool;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::Context;
use serde_json::{Value, json};
use weir_common::config::Config;
use weir_connectors::CONNECTORS;
use weir_proto::v1::{self, python_function::Code};
use weir_sql::python::{PythonSettings, parse_description};
use weir_sql::script_needs;
use weir_sql::{Properties, SessionDefaults};

use crate::code::files::temporary_directory;

pub use inspection::inspect;
pub use resolver::Resolver;
pub use tool::{Tool, items, text};

/// Finds and packs the Python code of a script or a session.
#[derive(Debug, Clone)]
pub struct Packer {
    tool: Tool,
    /// Where relative paths are looked up, in order.
    directories: Vec<PathBuf>,
    /// The functions of a notebook, as the tool has extracted them. Otherwise null.
    notebook: Value,
    /// The local copy of each URL.
    downloads: BTreeMap<String, PathBuf>,
    /// Code in S3 is left to the cluster.
    skips_s3: bool,
}

impl Packer {
    /// Paths are relative to the first of `files` beside which they exist, or to the working directory.
    pub fn new(config: &Config, files: &[PathBuf]) -> Self {
        let parents = files.iter().filter_map(|file| file.parent());
        let directories = parents.chain([Path::new("")]).map(Path::to_owned);
        Self {
            tool: Tool::new(config),
            directories: directories.collect(),
            notebook: Value::Null,
            downloads: BTreeMap::new(),
            skips_s3: false,
        }
    }

    /// The cluster reads an application's code from S3, but cannot add a notebook's functions to it.
    pub fn for_application(mut self, notebook: Value) -> Self {
        self.skips_s3 = notebook.is_null();
        Self { notebook, ..self }
    }

    /// What a job manager needs to plan and run the script. `None` if it needs nothing.
    pub fn bundle(
        &self,
        script: &str,
        options: BTreeMap<String, String>,
        properties: Option<&Properties>,
    ) -> anyhow::Result<Option<v1::PythonBundle>> {
        // Other scripts are parsed only by the cluster, which may be of a newer release.
        if !script.to_ascii_uppercase().contains("PYTHON") {
            return Ok(None);
        }
        let defaults = SessionDefaults {
            options,
            ..SessionDefaults::new(CONNECTORS)
        };
        let needs = script_needs(script, defaults, properties)?;
        if needs.import_paths.is_empty() || (self.skips_s3 && needs.settings.is_in_s3()) {
            return Ok(None);
        }
        self.pack(&needs.import_paths, &needs.settings).map(Some)
    }

    /// The functions are imported from the packed files, so they see what a worker will see.
    fn pack(
        &self,
        import_paths: &[String],
        settings: &PythonSettings,
    ) -> anyhow::Result<v1::PythonBundle> {
        let output = temporary_directory("weir-")?;
        let find = |path: &str| self.find(path).to_string_lossy().into_owned();
        let request = json!({
            "command": "pack",
            "output": output.path().to_string_lossy(),
            "files": settings.files.iter().map(String::as_str).map(find).collect::<Vec<_>>(),
            "archives": Vec::from_iter(settings.named_archives().map(|(path, name)| (find(path), name))),
            "requirements": settings.requirements.as_deref().map(find),
            "requirements_cache": settings.requirements_cache.as_deref().map(find),
            "notebook": self.notebook,
            "import_paths": import_paths,
        });
        let tool = self.tool.preferring(settings.client_executable.as_deref());
        let answer = tool.call(&request)?;
        let artifacts = |key: &str| -> anyhow::Result<Vec<v1::Artifact>> {
            items(&answer[key]).iter().map(artifact).collect()
        };
        let functions = import_paths.iter();
        let functions = functions.map(|path| function(path, &answer["functions"][path.as_str()]));
        Ok(v1::PythonBundle {
            functions: functions.collect::<anyhow::Result<_>>()?,
            environment: Some(v1::PythonEnvironment {
                files: artifacts("files")?,
                packages: artifacts("packages")?,
                requirements: text(&answer["requirements"]),
                ..Default::default()
            }),
            sources: None,
        })
    }

    fn find(&self, path: &str) -> PathBuf {
        if let Some(copy) = self.downloads.get(path) {
            return copy.clone();
        }
        if path.contains("://") && !path.starts_with("file://") {
            return path.into();
        }
        let path = path.strip_prefix("file://").unwrap_or(path);
        let candidates = || self.directories.iter().map(|it| it.join(path));
        let found = candidates().find(|it| it.exists());
        found.or_else(|| candidates().next()).unwrap_or_default()
    }
}

fn artifact(packed: &Value) -> anyhow::Result<v1::Artifact> {
    let path = text(&packed["path"]);
    let content = std::fs::read(&path).with_context(|| format!("cannot read {path}"))?;
    Ok(v1::Artifact {
        name: text(&packed["name"]),
        sha256: text(&packed["sha256"]),
        size_bytes: content.len() as u64,
        content,
    })
}

fn function(import_path: &str, description: &Value) -> anyhow::Result<v1::PythonFunction> {
    let function = parse_description(description)
        .map_err(|error| anyhow::anyhow!("Python function '{import_path}': {error}"))?;
    Ok(v1::PythonFunction {
        code: Some(Code::ImportPath(import_path.to_owned())),
        ..function
    })
}
