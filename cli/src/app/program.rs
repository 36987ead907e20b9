//! Application code that is a Flink program or a script with jars on this machine: finds its files and uploads them.

use std::path::Path;

use indicatif::HumanBytes;
use weir_application::spec::program_kind;
use weir_common::problem::Problem;
use weir_proto::v1;

use super::api::Api;
use super::definition::Definition;
use super::progress::Progress;
use crate::args::ProgramArgs;
use crate::code::files;
use crate::code::program::{self, LocalProgram};
use crate::develop::sql::hosted::{Script, Venue};

/// `None` for a native script without local jars, and for code that the job manager reads from S3.
pub async fn find(
    api: &Api,
    definition: &Definition,
    spec: &v1::ApplicationSpec,
) -> anyhow::Result<Option<LocalProgram>> {
    if program_kind(&spec.code).is_none() {
        return of_script(Venue::Cluster(&api.cluster), definition, spec).await;
    }
    let load = |path: &Path| program::load(&ProgramArgs::default(), path);
    let loaded = definition.local_code().as_deref().map(load).transpose();
    loaded.map_err(|error| {
        let error = weir_planning::Error::of_code(format!("{error:#}"));
        definition.explain(Problem::from(error).into())
    })
}

/// `None` if the job manager needs only the script's text.
pub async fn of_script(
    venue: Venue<'_>,
    definition: &Definition,
    spec: &v1::ApplicationSpec,
) -> anyhow::Result<Option<LocalProgram>> {
    let script = definition.as_script(spec, spec.settings.clone())?;
    let program = with_jars(venue, &script).await;
    program.map_err(|error| definition.explain(error))
}

/// The job manager decides whether the script is native, so this needs no JVM.
async fn with_jars(venue: Venue<'_>, script: &Script) -> anyhow::Result<Option<LocalProgram>> {
    let own = script.jars();
    if own.is_empty() {
        let hosted = script.hosted(venue, None).await?;
        return Ok(hosted.map(|hosted| hosted.program));
    }
    // If it is hosted after all, it needs the jars of built-in connectors too.
    let mut jars = match script.detect(Venue::ClusterWithHostedState, None).await {
        Ok(Some(hosted)) => hosted.jars,
        _ => own.clone(),
    };
    let needs_java = !matches!(script.detect(venue, None).await, Ok(None));
    jars.retain(|jar| {
        let is_required = needs_java && own.contains(jar);
        !jar.path.starts_with("s3://") && (is_required || script.locate(jar).is_ok())
    });
    let program = (!jars.is_empty()).then(|| script.program(&jars));
    program.transpose()
}

/// Returns `DeployApplicationRequest.program`.
pub async fn upload(api: &Api, local: LocalProgram) -> anyhow::Result<v1::Program> {
    let LocalProgram { program, files } = local;
    for artifact in program.code.iter().chain(&program.jars) {
        let (name, size) = (&artifact.name, HumanBytes(artifact.size_bytes));
        let _progress = Progress::of_step(&format!("Uploading {name} ({size})."));
        files::upload(&api.cluster.client, &files, artifact).await?;
    }
    Ok(v1::Program {
        code: program.code,
        kind: program.kind,
        jars: program.jars,
        ..Default::default()
    })
}
