//! Python code on its way to a cluster: describes functions and packs files, by running Python here.

mod resolver;
mod tool;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::Context;
use serde_json::{Value, json};
use weir_common::config::Config;
use weir_connectors::CONNECTORS;
use weir_proto::v1::{self, python_function::Code};
use weir_sql::python::{PythonSettings, parse_description, script_needs};
use weir_sql::{Properties, SessionDefaults};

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
}

impl Packer {
    /// Paths are relative to the first of `files` beside which they exist, or to the working directory.
    pub fn new<'a>(config: &Config, files: impl IntoIterator<Item = &'a Path>) -> Self {
        let parents = files.into_iter().filter_map(Path::parent);
        let directories = parents.chain([Path::new("")]).map(Path::to_owned);
        Self {
            tool: Tool::new(config),
            directories: directories.collect(),
            notebook: Value::Null,
        }
    }

    pub fn with_notebook(self, notebook: Value) -> Self {
        Self { notebook, ..self }
    }

    /// What a job manager needs to plan and run the script. `None` if it creates no function.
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
            connectors: CONNECTORS,
            default_parallelism: 0,
            options,
        };
        let needs = script_needs(script, defaults, properties)?;
        if needs.import_paths.is_empty() {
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
        let output = tempfile::tempdir().context("cannot create a temporary directory")?;
        let find = |path: &String| self.find(path).to_string_lossy().into_owned();
        let request = json!({
            "command": "pack",
            "output": output.path().to_string_lossy(),
            "files": settings.files.iter().map(find).collect::<Vec<_>>(),
            "archives": Vec::from_iter(archives(settings).map(|(path, name)| (find(&path), name))),
            "requirements": settings.requirements.as_ref().map(find),
            "requirements_cache": settings.requirements_cache.as_ref().map(find),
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
        })
    }

    fn find(&self, path: &str) -> PathBuf {
        if path.contains("://") && !path.starts_with("file://") {
            return path.into();
        }
        let path = path.strip_prefix("file://").unwrap_or(path);
        let candidates = || self.directories.iter().map(|it| it.join(path));
        let found = candidates().find(|it| it.exists());
        found.or_else(|| candidates().next()).unwrap_or_default()
    }
}

/// The path of each of 'python.archives', and the name of its directory or an empty string.
fn archives(settings: &PythonSettings) -> impl Iterator<Item = (String, &str)> {
    settings.archives.iter().map(|entry| {
        let (path, name) = entry.split_once('#').unwrap_or((entry, ""));
        (path.to_owned(), name)
    })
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
