//! Turns an application's code into what a planner takes: a native script, or a Flink program.

use tonic::Status;
use weir_common::problem::{Action, ErrorCode, Problem};
use weir_proto::v1;
use weir_sql::java::{HostedScript, PLANNER, needs_flink};

use super::candidate::{Latest, properties};
use super::compatibility::State;
use super::jars;
use super::site::Site;
use super::source::Source;
use super::transfer::{self, invalid};
use crate::application::refusal_status;
use crate::job::programs::Java;

pub enum Code {
    /// For Weir's planner: UTF-8 with LF line ends.
    Script(String),
    /// Has only `code`, `kind` and `jars`. The files are among the site's uploads.
    Program(Box<v1::Program>),
}

/// Also returns a warning, if there is one.
pub async fn resolve(
    site: &Site<'_>,
    spec: &v1::ApplicationSpec,
    source: &Source,
    java: &Java<'_>,
    state: Option<&State>,
    stays_hosted: bool,
) -> Result<(Code, Option<String>), Status> {
    let (kind, mut jars) = (source.code.kind(), source.code.jars.clone());
    let mut warning = None;
    let code = match &source.script {
        None => source.code.file.clone().unwrap_or_default(),
        Some(script) => {
            if !source.is_hosted {
                let hosted =
                    hosting(site, spec, &source.python, java, script, stays_hosted).await?;
                if let Some(mut hosted) = hosted {
                    check_state(&hosted, state)?;
                    if stays_hosted && state.is_none() {
                        "the same script did so in the previous deployment"
                            .clone_into(&mut hosted.reason);
                    }
                    jars = complete_jars(site, &hosted, jars, state).await?;
                    warning = Some(hosted.warning());
                } else if !has_own_class_path(site, spec, source, script).await? {
                    return Ok((Code::Script(script.clone()), None));
                }
            }
            transfer::keep(site.uploads()?, "script.sql", script.clone().into()).await?
        }
    };
    let stored = &source.artifacts.stored;
    stored
        .copy_to(&site.leader.s3, site.uploads()?.url())
        .await?;
    let program = v1::Program {
        code: Some(code),
        kind: kind.into(),
        jars,
        ..Default::default()
    };
    Ok((Code::Program(Box::new(program)), warning))
}

/// Whether a script with jars is hosted even if it could run natively. Without state, this keeps a repeated deployment a no-op.
pub fn stays_hosted(
    spec: &v1::ApplicationSpec,
    source: &Source,
    (restore, state): (&v1::Restore, Option<&State>),
    latest: Option<&Latest<'_>>,
) -> bool {
    if let Some(state) = state {
        return state.is_hosted();
    }
    restore.kind() != v1::restore::Kind::None
        && latest.is_some_and(|latest| {
            latest.plan.hosted.is_some()
                && latest.version.code_sha256 == source.sha256()
                && latest
                    .version
                    .spec
                    .as_ref()
                    .is_some_and(|old| old.settings.get(PLANNER) == spec.settings.get(PLANNER))
        })
}

/// `None` if Weir's planner handles the script.
pub async fn hosting(
    site: &Site<'_>,
    spec: &v1::ApplicationSpec,
    python: &v1::PythonBundle,
    java: &Java<'_>,
    script: &str,
    has_hosted_state: bool,
) -> Result<Option<HostedScript>, Status> {
    let (script, defaults, properties) = (script.to_owned(), site.defaults(spec), properties(spec));
    let python = python.clone();
    java.plan(&site.profile.grant(), move |mut environment| {
        environment.python = python;
        environment.has_hosted_state = has_hosted_state;
        needs_flink(&script, &defaults, Some(&properties), &environment)
    })
    .await
}

/// Whether a client has sent jars although the script names none that a native job would load.
async fn has_own_class_path(
    site: &Site<'_>,
    spec: &v1::ApplicationSpec,
    source: &Source,
    script: &str,
) -> Result<bool, Status> {
    let was_native = !source.code.java_sha256.is_empty();
    Ok(!was_native
        && !source.code.jars.is_empty()
        && jars::named(site, spec, script).await?.is_empty())
}

/// The later check of the state refuses this too, but cannot say why the script is hosted.
fn check_state(script: &HostedScript, state: Option<&State>) -> Result<(), Status> {
    let Some(state) = state.filter(|state| !state.is_hosted()) else {
        return Ok(());
    };
    let message = format!(
        "{} was written by Weir's native SQL operators, and Flink's cannot read it, but {}",
        state.origin,
        script.warning()
    );
    let remedy =
        Action::SkipState.worded("to start without any state, run `weir app deploy --no-state`");
    Err(refusal_status(
        Problem::new(ErrorCode::IncompatibleState, message).with_remedy(remedy),
    ))
}

/// Adds the jars in S3 to those that were sent, each after the jar that the script names before it.
async fn complete_jars(
    site: &Site<'_>,
    script: &HostedScript,
    mut jars: Vec<v1::Artifact>,
    state: Option<&State>,
) -> Result<Vec<v1::Artifact>, Status> {
    let sent = jars::by_path(&script.jars, &jars);
    let has_uploads = !jars.is_empty();
    let mut next = 0;
    for jar in &script.jars {
        if transfer::s3_path(&jar.path).is_some() {
            let object = transfer::Object::open(site.leader, &site.profile, &jar.path, "").await?;
            jars.insert(next, object.upload(site.uploads()?).await?.0);
            next += 1;
            continue;
        }
        let upload = sent.get(&jar.path);
        if let Some(index) = jars.iter().position(|artifact| Some(artifact) == upload) {
            next = next.max(index + 1);
        }
        // A client does not know the jars of the cluster's `job_defaults`.
        let is_required = jar.line.is_some() || !has_uploads;
        if is_required && upload.is_none() {
            return Err(missing_jar(&jar.path, state));
        }
    }
    Ok(jars)
}

fn missing_jar(path: &str, state: Option<&State>) -> Status {
    let reason = format!("the script needs the jar '{path}', which was not sent with it");
    let remedy = "name the jar by an s3:// URL, or deploy a local script with `weir app deploy`";
    let Some(state) = state.filter(|state| state.is_hosted()) else {
        return invalid(format!("{reason}; {remedy}"));
    };
    // The client could not know this, and sends the jars in response.
    let message = format!(
        "only Flink's operators can read {}, so {reason}",
        state.origin
    );
    let problem = Problem::new(ErrorCode::InvalidCode, message);
    refusal_status(problem.with_remedy(Action::HostScript.worded(remedy)))
}

#[cfg(test)]
mod tests {
    use v1::restore::Kind;

    use super::*;

    #[test]
    fn without_state_only_an_unchanged_script_stays_hosted() {
        let source = |script: &str| Source {
            script: Some(script.to_owned()),
            ..Default::default()
        };
        let (spec, record) = (
            v1::ApplicationSpec::default(),
            v1::ApplicationRecord::default(),
        );
        let version = v1::ApplicationVersion {
            spec: Some(spec.clone()),
            code_sha256: source("old").sha256(),
            ..Default::default()
        };
        let plan = v1::JobGraph {
            hosted: Some(Default::default()),
            ..Default::default()
        };
        let latest = Latest {
            record: &record,
            version: &version,
            plan,
        };
        let stays = |script: &str, kind: Kind| {
            let restore = v1::Restore {
                kind: kind.into(),
                ..Default::default()
            };
            stays_hosted(&spec, &source(script), (&restore, None), Some(&latest))
        };
        assert!(stays("old", Kind::Latest));
        assert!(!stays("old", Kind::None));
        assert!(!stays("new", Kind::Latest));
    }
}
