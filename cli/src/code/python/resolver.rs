//! Describes functions and packs files on demand, for a session that plans on the client.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::Path;

use parking_lot::Mutex;
use weir_proto::v1;
use weir_sql::SqlError;
use weir_sql::python::{PythonResolver, PythonSettings};

use super::Packer;

/// Bounds the search for changed files. No more can be packed.
const FILES_MAX: usize = 20_000;

#[derive(Debug)]
pub struct Resolver {
    packer: Packer,
    known: Mutex<Known>,
}

/// What Python has answered for one state of the settings and files.
#[derive(Debug, Default)]
struct Known {
    fingerprint: u64,
    functions: HashMap<String, v1::PythonFunction>,
}

impl Resolver {
    pub fn new(packer: Packer) -> Self {
        Self {
            packer,
            known: Mutex::default(),
        }
    }

    fn pack(
        &self,
        import_paths: &[String],
        settings: &PythonSettings,
    ) -> weir_sql::Result<v1::PythonBundle> {
        let bundle = self.packer.pack(import_paths, settings);
        bundle.map_err(|error| SqlError::new(format!("{error:#}")))
    }

    /// Changes when the user edits a file between two statements.
    fn fingerprint(&self, settings: &PythonSettings) -> u64 {
        let mut hasher = DefaultHasher::new();
        settings.hash(&mut hasher);
        let roots = settings.files.iter().chain(&settings.requirements);
        let mut pending: Vec<_> = roots.map(|path| self.packer.find(path)).collect();
        let archives = settings.named_archives();
        pending.extend(archives.map(|(path, _)| self.packer.find(path)));
        for _ in 0..FILES_MAX {
            let Some(path) = pending.pop() else { break };
            let Ok(metadata) = path.metadata() else {
                continue;
            };
            if metadata.is_dir() {
                let entries = path.read_dir().into_iter().flatten().flatten();
                pending.extend(entries.map(|it| it.path()).filter(|it| is_packed(it)));
            } else {
                (path, metadata.len(), metadata.modified().ok()).hash(&mut hasher);
            }
        }
        hasher.finish()
    }
}

fn is_packed(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    !name.starts_with('.') && name != "__pycache__"
}

impl PythonResolver for Resolver {
    fn describe(
        &self,
        import_path: &str,
        settings: &PythonSettings,
    ) -> weir_sql::Result<v1::PythonFunction> {
        let fingerprint = self.fingerprint(settings);
        let mut known = self.known.lock();
        if known.fingerprint != fingerprint {
            known.fingerprint = fingerprint;
            known.functions.clear();
        }
        if let Some(function) = known.functions.get(import_path) {
            return Ok(function.clone());
        }
        let bundle = self.pack(&[import_path.to_owned()], settings)?;
        let function = bundle.describe(import_path, settings)?;
        let functions = &mut known.functions;
        functions.insert(import_path.to_owned(), function.clone());
        Ok(function)
    }

    fn environment(
        &self,
        _: &[&v1::PythonFunction],
        settings: &PythonSettings,
    ) -> weir_sql::Result<v1::PythonEnvironment> {
        if settings.files.is_empty()
            && settings.archives.is_empty()
            && settings.requirements.is_none()
        {
            return Ok(v1::PythonEnvironment::default());
        }
        Ok(self.pack(&[], settings)?.environment.unwrap_or_default())
    }
}
