//! Plans a version's code, in a deployment or when the version first runs.

use std::sync::Arc;

use tonic::Status;
use weir_application::reconcile::{PlannedVersion, RecordExt as _, Refusal, VersionExt as _};
use weir_application::spec::SpecExt as _;
use weir_common::problem::ErrorCode;
use weir_proto::v1;
use weir_sql::SessionDefaults;

use super::candidate::{Candidate, Latest, Planned};
use super::code::{self, Code};
use super::compatibility::{State, is_latest};
use super::jars;
use super::kept_plan::{self, Verdict};
use super::program::ProgramCandidate;
use super::source::Source;
use crate::application::{refusal_status, refused, with_reason};
use crate::cluster::leadership::Leadership;
use crate::cluster::members::Tenant;
use crate::job::profile::Profile;
use crate::job::programs::{Java, Planner, Requester, Uploads};

/// Where a version is planned.
pub struct Site<'a> {
    pub leader: &'a Arc<Leadership>,
    pub profile: Profile<'a>,
    /// `None` for a new application.
    pub record: Option<&'a v1::ApplicationRecord>,
    /// Holds jars and the files of a Flink program during planning. Other code does not need it.
    pub uploads: Result<Uploads, Status>,
    /// A Flink program's main() runs even if its inputs are those of the latest version.
    pub reruns_main: bool,
}

impl<'a> Site<'a> {
    pub fn uploads(&self) -> Result<&Uploads, Status> {
        self.uploads.as_ref().map_err(Status::clone)
    }

    /// Chooses the task managers for all user code that planning runs.
    pub fn planner<'s>(&'s self, spec: &'s v1::ApplicationSpec) -> Result<Planner<'s>, Status> {
        self.profile.check_user_code()?;
        Ok(self.task_managers(spec))
    }

    /// Those that would run the application's job.
    pub fn task_managers<'s>(&'s self, spec: &'s v1::ApplicationSpec) -> Planner<'s> {
        let is_isolated = self.record.is_some_and(|record| record.state().dedicated);
        Planner {
            leader: self.leader,
            tenant: Tenant {
                owner: &spec.name,
                profile: &self.profile.name,
                is_dedicated: spec.is_dedicated() || is_isolated,
            },
        }
    }

    /// For examining a script. Its plan gets the settings of [`Candidate::settings`].
    pub fn defaults(&self, spec: &v1::ApplicationSpec) -> SessionDefaults {
        let mut options = self.leader.config.job_defaults.clone();
        options.extend(spec.settings.clone());
        SessionDefaults {
            connectors: self.leader.connectors,
            default_parallelism: 0,
            options,
        }
    }

    /// Knows the source's jars, and the answers that are stored with it.
    pub async fn java<'s>(
        &'s self,
        spec: &'s v1::ApplicationSpec,
        source: &Source,
    ) -> Result<Java<'s>, Status> {
        let mut bundle = source.java.clone();
        bundle.flink_version.clone_from(&spec.flink_version);
        if let Some(script) = &source.script
            && !source.code.jars.is_empty()
        {
            let named = jars::named(self, spec, script).await.map_err(as_bad_code)?;
            bundle.jars.extend(jars::by_path(&named, &source.code.jars));
        }
        let requester = Requester::Application {
            tenant: self.task_managers(spec).tenant,
            uploads: &self.uploads,
        };
        Ok(Java::new(
            self.leader,
            requester,
            bundle,
            source.artifacts.stored.clone(),
        ))
    }

    pub fn version(
        &self,
        number: u64,
    ) -> Result<(&'a v1::ApplicationRecord, &'a v1::ApplicationVersion), Status> {
        let found = self.record.and_then(|it| Some((it, it.version(number)?)));
        found.ok_or_else(|| refused(Refusal::NoVersion(number)))
    }

    /// For a deployment that reuses the code of `latest`. A Flink program has its own rule.
    pub async fn keep_plan(
        &self,
        spec: &v1::ApplicationSpec,
        source: &Source,
        state: Option<&State>,
        latest: &Latest<'_>,
    ) -> Result<Verdict, Status> {
        let (Some(script), None) = (&source.script, &latest.plan.hosted) else {
            return Ok(Verdict::Current);
        };
        let java = self.java(spec, source).await?;
        let candidate = Candidate {
            leader: self.leader,
            spec,
            script,
            python: &source.python,
            java: &java,
            key_groups: state.and_then(State::key_groups),
        };
        kept_plan::decide(&candidate, latest).await
    }

    /// Refuses code that Weir's planner does not handle.
    pub async fn plan_for_tests(
        &self,
        spec: &v1::ApplicationSpec,
        source: &Source,
    ) -> Result<v1::JobGraph, Status> {
        let script = source.script.as_deref().unwrap_or_default();
        let java = self.java(spec, source).await?;
        let hosted = code::hosting(self, spec, &source.python, &java, script, false).await?;
        if let Some(hosted) = hosted {
            return Err(Status::invalid_argument(format!(
                "tests of SQL that needs Flink's planner are not supported, because its tables cannot be replaced: {}",
                hosted.reason
            )));
        }
        let candidate = Candidate {
            leader: self.leader,
            spec,
            script,
            python: &source.python,
            java: &java,
            key_groups: None,
        };
        let graph = candidate.plan_for_tests().await?;
        self.profile.check_graph(&graph).await?;
        Ok(graph)
    }

    /// Plans the code for the given state, and compares the plan with that of `latest`. The source gets its Java bundle.
    pub async fn plan(
        &self,
        spec: &v1::ApplicationSpec,
        source: &mut Source,
        (restore, state): (&v1::Restore, Option<&State>),
        latest: Option<&Latest<'_>>,
    ) -> Result<Planned, Status> {
        source.require_code(&spec.name)?;
        let java = self.java(spec, source).await?;
        let stays_hosted = code::stays_hosted(spec, source, (restore, state), latest);
        let (code, warning) = code::resolve(self, spec, source, &java, state, stays_hosted)
            .await
            .map_err(as_bad_code)?;
        let planned = match &code {
            Code::Script(script) => {
                let candidate = Candidate {
                    leader: self.leader,
                    spec,
                    script,
                    python: &source.python,
                    java: &java,
                    key_groups: state.and_then(State::key_groups),
                };
                candidate.plan(latest).await
            }
            Code::Program(code) => {
                let candidate = ProgramCandidate {
                    site: self,
                    spec,
                    code,
                    restore,
                    state,
                };
                candidate.plan(latest).await
            }
        };
        let mut planned = planned.map_err(as_bad_code)?;
        planned.plan.warnings.splice(..0, warning);
        let (bundle, jars) = match code {
            Code::Script(_) => java.into_bundle(),
            Code::Program(_) => Default::default(),
        };
        source.set_java(bundle, jars);
        Ok(planned)
    }
}

pub fn as_bad_code(status: Status) -> Status {
    match status.code() {
        tonic::Code::InvalidArgument => with_reason(status, ErrorCode::InvalidCode),
        _ => status,
    }
}

/// Plans a version that was stored without a plan, or a Flink program again. Safe to repeat: files are named by their hashes.
pub async fn plan_stored(
    leader: &Arc<Leadership>,
    name: &str,
    number: u64,
    restore: &v1::Restore,
) -> Result<PlannedVersion, Status> {
    let record = leader.raft.view().read().application(name);
    let record = record.as_deref();
    let found = record.and_then(|it| Some((it, it.version(number)?)));
    let (stored, version) = found.ok_or_else(|| refused(Refusal::NoVersion(number)))?;
    let directory = stored.directory_of(version);
    let is_start = !stored.state().job_active || !is_latest(restore);
    let site = Site {
        leader,
        profile: Profile::of_version(leader, version)?,
        record,
        uploads: Ok(Uploads::in_version(leader, &directory)?),
        reruns_main: version.is_planned() || (is_start && !restore.stored_plan),
    };
    let mut source = Source::of_version(leader, stored, version).await?;
    let state = State::find(leader, record, restore).await?;
    let own = Some(version).filter(|version| version.is_planned());
    let current = Latest::load(leader, record, own.or(stored.current_version())).await?;
    // The jars that a script names on S3 are part of its version, and may have changed there.
    if let Some(job) = current
        .as_ref()
        .filter(|_| own.is_some())
        .and_then(|own| own.plan.hosted.as_ref())
        && source.script.is_some()
    {
        if source.code.jars.len() < job.jars.len() {
            source.code.jars.clone_from(&job.jars);
        }
        source.is_hosted = true;
    }
    let spec = version.spec.clone().unwrap_or_default();
    source.inspect_python(&site, &spec).await?;
    let start = (restore, state.as_ref());
    let planned = site
        .plan(&spec, &mut source, start, current.as_ref())
        .await?;
    site.profile
        .check_graph(&planned.plan.graph)
        .await
        .map_err(as_bad_code)?;
    // The stored plan is replaced only by one that can start.
    if let Some(state) = state.as_ref().filter(|_| version.is_planned()) {
        let fit = state.check(&planned.plan.graph, restore);
        fit.map_err(|misfit| {
            refusal_status(misfit.reasons().wrapped(|reasons| {
                let origin = &state.origin;
                format!("main() now builds a job that cannot start from {origin}:\n{reasons}")
            }))
        })?;
    }
    for warning in &planned.plan.warnings {
        tracing::warn!(application = name, "version {number}: {warning}");
    }
    let (mut summary, mut artifacts) = planned.into_parts(current.as_ref());
    if source.code.python_sha256 != version.python_sha256()
        || source.code.java_sha256 != version.java_sha256()
    {
        summary.python_sha256 = Some(source.code.python_sha256);
        summary.java_sha256 = Some(source.code.java_sha256);
        artifacts.merge(source.artifacts);
    }
    artifacts.store(leader, &directory).await?;
    Ok(summary)
}
