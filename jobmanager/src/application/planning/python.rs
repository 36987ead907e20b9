//! The Python functions of a script that came without their description.
//!
//! Their files are copied from S3 by the call that names them, like any other code. The inspection
//! is a separate step, because it needs a task manager and a request can defer it.

use std::collections::BTreeSet;

use tonic::Status;
use weir_proto::v1;
use weir_sql::python::{ScriptNeeds, script_needs};

use super::candidate::{Candidate, properties};
use super::site::{Site, as_bad_code};
use super::source::Source;
use super::transfer::{self, Object, file_name, invalid};
use crate::job::planning::plan_in_background;
use crate::job::programs;

/// As for a client's files: one message carries them all.
const BYTES_MAX: u64 = 48 << 20;
const OBJECTS_MAX: usize = 100;

/// Where the bundle that a deployment already has comes from. It may be empty.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Known {
    OfSameScript,
    OfOtherScript,
}

/// The bundle that replaces `bundle`, with only its sources. `None` if `bundle` stays.
pub async fn fetch(
    site: &Site<'_>,
    spec: &v1::ApplicationSpec,
    script: &str,
    bundle: &v1::PythonBundle,
    known: Known,
) -> Result<Option<v1::PythonBundle>, Status> {
    let needs = needs(site, spec, script).await?;
    let urls: BTreeSet<&str> = needs.settings.paths().collect();
    // Local paths are the client's. The planner refuses a call that the client has not described.
    let is_local = !urls.is_empty() && !needs.settings.is_in_s3();
    if needs.import_paths.is_empty() || is_local {
        return Ok(bundle.sources.is_some().then(v1::PythonBundle::default));
    }
    let mut sources = sources_of(&needs);
    let stays = match &bundle.sources {
        Some(earlier) => known == Known::OfSameScript && without_objects(earlier) == sources,
        // A notebook's functions come from no file that the script names.
        None => !bundle.functions.is_empty() && (urls.is_empty() || known == Known::OfSameScript),
    };
    if stays {
        return Ok(None);
    }
    if urls.len() > OBJECTS_MAX {
        return Err(invalid(format!(
            "the 'python.*' settings name more than {OBJECTS_MAX} objects; put the files in a zip"
        )));
    }
    let mut room = BYTES_MAX;
    for url in urls {
        let object = read(site, url, room).await?;
        room = room.saturating_sub(object.size_bytes);
        sources.objects.insert(url.to_owned(), object);
    }
    Ok(Some(v1::PythonBundle {
        sources: Some(sources),
        ..Default::default()
    }))
}

/// The complete bundle. `None` if the source's is enough to plan the script.
pub async fn inspect(
    site: &Site<'_>,
    spec: &v1::ApplicationSpec,
    script: &str,
    source: &Source,
) -> Result<Option<v1::PythonBundle>, Status> {
    let bundle = &source.python;
    let Some(sources) = bundle
        .sources
        .as_ref()
        .filter(|_| bundle.functions.is_empty())
    else {
        return Ok(None);
    };
    let empty = v1::PythonBundle::default();
    let java = site.java(spec, source).await?;
    let without_functions = Candidate {
        leader: site.leader,
        spec,
        script,
        python: &empty,
        java: &java,
        key_groups: None,
    };
    // A script that calls none of its functions runs on task managers without Python.
    if without_functions.plan_at(spec.parallelism).await.is_ok() {
        return Ok(None);
    }
    let inspected = programs::inspect(site.planner(spec)?, sources.clone()).await;
    Ok(Some(v1::PythonBundle {
        sources: Some(without_objects(sources)),
        ..inspected.map_err(as_bad_code)?
    }))
}

/// Empty for a script with a mistake, which the planner reports when the version is checked.
async fn needs(
    site: &Site<'_>,
    spec: &v1::ApplicationSpec,
    script: &str,
) -> Result<ScriptNeeds, Status> {
    if !script.to_ascii_uppercase().contains("PYTHON") {
        return Ok(ScriptNeeds::default());
    }
    let mut defaults = site.defaults(spec);
    defaults.options.retain(|key, _| key.starts_with("python."));
    let (script, properties) = (script.to_owned(), properties(spec));
    plan_in_background(site.leader, &site.profile.grant(), move |_| {
        Ok(script_needs(&script, defaults, Some(&properties)).unwrap_or_default())
    })
    .await
}

fn sources_of(needs: &ScriptNeeds) -> v1::PythonSources {
    let ScriptNeeds {
        import_paths,
        settings,
    } = needs.clone();
    v1::PythonSources {
        import_paths,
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

async fn read(site: &Site<'_>, url: &str, room: u64) -> Result<v1::Artifact, Status> {
    let object = Object::open(site.leader, &site.profile, url, "").await?;
    if object.size_bytes > room {
        return Err(invalid(format!(
            "with {url}, the Python files and packages take more than {} MiB; install large \
             packages from an index, and read large data from shared storage",
            BYTES_MAX >> 20
        )));
    }
    let content = object.content().await?;
    Ok(v1::Artifact {
        content: content.to_vec(),
        ..transfer::describe(file_name(url), &content)
    })
}
