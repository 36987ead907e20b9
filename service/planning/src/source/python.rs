//! The Python functions of a script that came without their description.
//!
//! Their files are copied from S3 by the call that names them, like any other code. The inspection
//! is a separate step, because it needs a task manager and a request can defer it.

use std::collections::BTreeSet;

use weir_proto::v1;
use weir_sql::{ScriptNeeds, script_needs};

use super::Source;
use crate::context::{Candidate, Download};
use crate::error::{Error, Result};
use crate::files::{describe, file_name};
use crate::script::{Script, properties, settings_of, unchecked_defaults};

/// As for a client's files: one message carries them all.
const BYTES_MAX: u64 = 48 << 20;
const OBJECTS_MAX: usize = 100;

/// Which script the bundle that a deployment already has was made for. It may be empty.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum BundleOrigin {
    SameScript,
    OtherScript,
}

impl Source {
    /// Replaces the bundle by one that has only its sources, unless it still suits the script.
    pub(super) async fn fetch_python(
        &mut self,
        candidate: Candidate<'_>,
        origin: BundleOrigin,
    ) -> Result<()> {
        let Some(script) = &self.script else {
            return Ok(());
        };
        let needs = needs(candidate, script).await?;
        let urls: BTreeSet<&str> = needs.settings.paths().collect();
        // Local paths are the client's. The planner refuses a call that the client has not described.
        let is_local = !urls.is_empty() && !needs.settings.is_in_s3();
        if needs.import_paths.is_empty() || is_local {
            if self.python.sources.is_some() {
                self.set_python(v1::PythonBundle::default());
            }
            return Ok(());
        }
        let mut sources = sources_of(&needs);
        let is_same_script = origin == BundleOrigin::SameScript;
        let stays = match &self.python.sources {
            Some(earlier) => is_same_script && without_objects(earlier) == sources,
            // A notebook's functions come from no file that the script names.
            None => !self.python.functions.is_empty() && (urls.is_empty() || is_same_script),
        };
        if stays {
            return Ok(());
        }
        if urls.len() > OBJECTS_MAX {
            return Err(Error::of_code(format!(
                "the 'python.*' settings name more than {OBJECTS_MAX} objects; put the files in a zip"
            )));
        }
        let mut room = BYTES_MAX;
        for url in urls {
            let object = read(candidate, url, room).await?;
            room = room.saturating_sub(object.size_bytes);
            sources.objects.insert(url.to_owned(), object);
        }
        self.set_python(v1::PythonBundle {
            sources: Some(sources),
            ..Default::default()
        });
        Ok(())
    }

    /// Has the script's Python functions described, unless they are described already.
    pub async fn inspect_python(&mut self, candidate: Candidate<'_>) -> Result<()> {
        let undescribed = self
            .python
            .sources
            .as_ref()
            .filter(|_| self.python.functions.is_empty());
        let (Some(text), Some(sources)) = (&self.script, undescribed) else {
            return Ok(());
        };
        let planner = self.planner(candidate).await?;
        let without_functions = Script {
            text,
            python: &v1::PythonBundle::default(),
            planner: &*planner,
            settings: settings_of(candidate, None),
        };
        // A script that calls none of its functions runs on task managers without Python.
        if without_functions.plan().await.is_ok() {
            return Ok(());
        }
        let inspected = candidate.inspector.inspect_python(sources.clone()).await;
        self.set_python(v1::PythonBundle {
            sources: Some(without_objects(sources)),
            ..inspected.map_err(Error::caused_by_code)?
        });
        Ok(())
    }
}

/// Empty for a script with a mistake, which the planner reports when the version is checked.
async fn needs(candidate: Candidate<'_>, script: &str) -> Result<ScriptNeeds> {
    if !script.to_ascii_uppercase().contains("PYTHON") {
        return Ok(ScriptNeeds::default());
    }
    let mut defaults = unchecked_defaults(settings_of(candidate, None));
    defaults.options.retain(|key, _| key.starts_with("python."));
    let (script, properties) = (script.to_owned(), properties(candidate.spec));
    candidate
        .examine(move || Ok(script_needs(&script, defaults, Some(&properties)).unwrap_or_default()))
        .await
}

fn sources_of(needs: &ScriptNeeds) -> v1::PythonSources {
    let settings = needs.settings.clone();
    v1::PythonSources {
        import_paths: needs.import_paths.clone(),
        files: settings.files,
        archives: settings.archives,
        requirements: settings.requirements,
        requirements_cache: settings.requirements_cache,
        executable: settings.executable,
        ..Default::default()
    }
}

fn without_objects(sources: &v1::PythonSources) -> v1::PythonSources {
    let mut sources = sources.clone();
    sources.objects.clear();
    sources
}

async fn read(candidate: Candidate<'_>, url: &str, room: u64) -> Result<v1::Artifact> {
    let Download::Content(content) = candidate.uploads.download(url, "", room).await? else {
        return Err(Error::of_code(format!(
            "with {url}, the Python files and packages take more than {} MiB; install large \
             packages from an index, and read large data from shared storage",
            BYTES_MAX >> 20
        )));
    };
    Ok(v1::Artifact {
        content: content.to_vec(),
        ..describe(file_name(url), &content)
    })
}
