//! Deployments and dry runs. Unless a request defers its checks, everything that can be refused is refused here.

mod change;
mod request;

use std::sync::Arc;

use weir_application::reconcile::{
    Deploy, RecordExt as _, check_no_backfill, check_version_annotations,
};
use weir_application::spec::SpecExt as _;
use weir_proto::v1;
use weir_proto::v1::deploy_application_response::Change;

use crate::context::Candidate;
use crate::error::{Error, Result};
use crate::files::Artifacts;
use crate::plan::kept::{self, StoredPlan, affects_planning};
use crate::plan::{Start, plan};
use crate::source::Source;
use crate::state::{self, State, effects, is_latest, with_settings};
use crate::version::{Planned, Previous};
use crate::{backfill, connections, warnings};
pub use request::{check_preconditions, check_request, has_drifted, rescale_request};

/// Who deploys.
#[derive(Default)]
pub struct Author {
    /// The prefixes of the applications that the author may access. `None` if there is no limit.
    pub application_prefixes: Option<Vec<String>>,
    /// The jobs of others that the author may be told about.
    pub visible_jobs: Vec<Arc<v1::JobRecord>>,
}

/// A deployment that has passed its checks. A dry run needs only the response.
pub struct Deployment {
    /// Without its operation, and with the number that the version is expected to get.
    pub response: v1::DeployApplicationResponse,
    pub command: Deploy,
    /// Those of the new version, if there is one.
    pub artifacts: Option<Artifacts>,
}

/// Checks a deployment that has passed [`check_request`] and [`check_preconditions`]. Its `restore` must be resolved.
pub async fn deploy(
    candidate: Candidate<'_>,
    mut request: v1::DeployApplicationRequest,
    author: &Author,
) -> Result<Deployment> {
    let mut source = Source::of_request(candidate, &mut request).await?;
    if !request.defer_checks {
        source.inspect_python(candidate).await?;
    }
    let mut draft = Draft::new(candidate, &source, request, author)?;
    if draft.request.defer_checks {
        draft.carry_plan_over(&mut source).await?;
    } else {
        draft.check(&mut source, author).await?;
    }
    Ok(draft.finish(source))
}

/// The response to a request whose ID has begun `operation`. Effects and warnings are not stored, so it has none.
pub async fn repeat(
    candidate: Candidate<'_>,
    operation: &v1::ApplicationOperation,
    mut request: v1::DeployApplicationRequest,
) -> Result<v1::DeployApplicationResponse> {
    let record = candidate.context.record(&candidate.spec.name)?;
    let source = Source::of_request(candidate, &mut request).await?;
    Ok(v1::DeployApplicationResponse {
        change: change::of_operation(record, operation, candidate.spec, &source.sha256())?.into(),
        version: operation.to_version,
        operation: Some(operation.clone()),
        ..Default::default()
    })
}

/// A deployment while it is checked.
struct Draft<'a> {
    candidate: Candidate<'a>,
    /// Without its code and `restore`.
    request: v1::DeployApplicationRequest,
    version: v1::ApplicationVersion,
    artifacts: Artifacts,
    restore: v1::Restore,
    change: Change,
    /// The version whose job can keep running.
    same_plan_as: Option<u64>,
    backfill: Option<v1::Backfill>,
    response: v1::DeployApplicationResponse,
}

impl<'a> Draft<'a> {
    /// Has the version as the request states it, without its plan and `code`.
    fn new(
        candidate: Candidate<'a>,
        source: &Source,
        mut request: v1::DeployApplicationRequest,
        author: &Author,
    ) -> Result<Self> {
        let Candidate { context, spec, .. } = candidate;
        context.cluster.check_isolation(spec)?;
        let target = context.target_version();
        let given = request
            .annotations
            .take()
            .map(|annotations| annotations.values);
        let annotations = given
            .or_else(|| Some(target?.annotations.clone()))
            .unwrap_or_default();
        check_version_annotations(&annotations)?;
        // Another user's rescale does not lift the limit.
        let reused = context
            .record
            .and_then(|record| record.version(request.code_from_version));
        let author_prefixes = author
            .application_prefixes
            .clone()
            .or_else(|| Some(reused?.author_prefixes.clone()));
        Ok(Self {
            candidate,
            version: v1::ApplicationVersion {
                author_prefixes: author_prefixes.unwrap_or_default(),
                parallelism: spec.initial_parallelism().unwrap_or(1),
                spec: Some(spec.clone()),
                code_sha256: source.sha256(),
                annotations,
                ..Default::default()
            },
            artifacts: Artifacts::default(),
            restore: request.restore.take().unwrap_or_default(),
            change: if target.is_some() {
                Change::Update
            } else {
                Change::Create
            },
            same_plan_as: None,
            backfill: None,
            response: v1::DeployApplicationResponse::default(),
            request,
        })
    }

    /// Plans the code, and compares the plan with the application's state and its target version.
    async fn check(&mut self, source: &mut Source, author: &Author) -> Result<()> {
        let (candidate, context) = (self.candidate, self.candidate.context);
        let mut state = State::find(context, &self.restore).await?;
        let previous = Previous::load(context, context.target_version()).await?;
        let stored = match previous
            .as_ref()
            .filter(|previous| previous.version.number == self.request.code_from_version)
        {
            Some(previous) => kept::decide(candidate, source, state.as_ref(), previous).await?,
            None => StoredPlan::Current,
        };
        if let StoredPlan::Outdated { warning } = &stored {
            self.response.warnings.push(warning.clone());
        }
        // A restore or rescale is often urgent, and a connection check can wait for a task manager.
        let checks_connections = self.request.require_connections
            || (self.request.dry_run && !matches!(stored, StoredPlan::Kept(_)));
        let mut planned = match stored {
            StoredPlan::Kept(planned) => *planned,
            _ => {
                plan(
                    candidate,
                    source,
                    previous.as_ref(),
                    self.start(state.as_ref()),
                )
                .await?
            }
        };
        self.response.warnings.append(&mut planned.warnings);
        let graph = planned.graph();
        context
            .cluster
            .check_graph(&self.version, graph)
            .await
            .map_err(Error::caused_by_code)?;
        self.restore = with_settings(self.restore.clone(), graph);
        self.change = match change::classify(candidate, &self.version, &planned) {
            Change::None if self.request.always_new_version => Change::Policy,
            change => change,
        };
        if let Some(state) = &mut state {
            state.may_drop &= self.change == Change::None;
            self.check_edit(state, graph).await?;
        }
        self.describe_effects(graph, state.as_ref(), previous.as_ref())
            .await?;
        if checks_connections {
            let results =
                connections::check(candidate, &planned.job, self.request.require_connections)
                    .await?;
            self.response
                .warnings
                .extend(connections::failures(&results));
            self.response.warnings.extend(connections::skipped(graph));
            self.response.connections = results;
        }
        self.response.warnings.extend(warnings::other_writers(
            graph,
            &author.visible_jobs,
            context.connectors,
        ));
        self.set_plan(planned);
        Ok(())
    }

    /// Decides whether the plan takes over the state or rebuilds it, and gives the verdict.
    async fn check_edit(&mut self, state: &State, graph: &v1::JobGraph) -> Result<()> {
        let (context, requested) = (self.candidate.context, self.request.backfill);
        if let Some(record) = context.record
            && let Err(refusal) = check_no_backfill(record)
        {
            // Deploying the same definition again follows the backfill in progress.
            let is_same = requested.is_none()
                || record
                    .state()
                    .queue
                    .iter()
                    .any(|progress| progress.backfill == requested);
            return if self.change == Change::None && is_same {
                Ok(())
            } else {
                Err(refusal.into())
            };
        }
        let verdict = state::check(graph, state, &self.restore);
        let is_exact = |verdict: &v1::EditVerdict| verdict.kind() == v1::edit_verdict::Kind::Exact;
        let is_needed = self.change == Change::Update
            && !verdict
                .as_ref()
                .is_ok_and(|verdict| verdict.as_ref().is_none_or(is_exact));
        let replayable = context.record.filter(|_| is_latest(&self.restore));
        if let Some((record, options)) =
            replayable.zip(requested.filter(|options| is_needed || !options.only_if_needed))
        {
            if record.state().profile != self.candidate.profile() {
                return Err(backfill::invalid(
                    "cannot be combined with a change of the profile; deploy one after the other",
                ));
            }
            match backfill::approve(context, record, graph, options, self.request.no_start).await {
                Ok(approved) => {
                    self.response.warnings.extend(approved.warnings);
                    self.response.verdict = Some(approved.verdict);
                    self.response.backfill = Some(approved.plan);
                    self.backfill = Some(approved.options);
                    return Ok(());
                }
                // A job with a TTL, for example, could otherwise never change it.
                Err(Error::Rejected(_))
                    if options.only_if_needed
                        && verdict.is_ok()
                        && state.differs_only_in_parameters(graph) => {}
                Err(error) => return Err(error),
            }
        }
        self.response.verdict = verdict.map_err(|reasons| {
            let (origin, remedy) = (&state.origin, backfill::remedy());
            let mut problem = reasons.explain("deploy").wrapped(|reasons| {
                format!(
                    "the new version cannot start from {origin}, so nothing was changed:\n{reasons}"
                )
            });
            if replayable.is_some() && state.allows_backfill(graph) {
                problem = problem.wrapped(|text| format!("{text}\nfor exact results, {remedy}"));
            }
            Error::Rejected(problem.marking(remedy))
        })?;
        Ok(())
    }

    async fn describe_effects(
        &mut self,
        graph: &v1::JobGraph,
        state: Option<&State>,
        previous: Option<&Previous<'_>>,
    ) -> Result<()> {
        let (context, response) = (self.candidate.context, &mut self.response);
        response.effects = effects(
            graph,
            state.filter(|_| self.backfill.is_none()),
            context.connectors,
        )?;
        if let Some(previous) = previous {
            response.warnings.extend(warnings::ignored_start_positions(
                &previous.plan,
                graph,
                &response.effects,
                context.connectors,
            ));
        }
        if self.restore.kind() == v1::restore::Kind::None {
            // Starting without state must also work if the state is unreadable.
            let own = State::find(context, &v1::Restore::default()).await;
            response
                .effects
                .extend(own.iter().flatten().flat_map(State::discarded));
        }
        Ok(())
    }

    /// Gives a deferred version the target version's plan, if it sends no code and does not affect
    /// planning. Otherwise it would get the shared catalog as it is at its first start.
    async fn carry_plan_over(&mut self, source: &mut Source) -> Result<()> {
        let (candidate, context) = (self.candidate, self.candidate.context);
        let base = context.target_version().filter(|target| {
            let is_native = source.script.is_some() && target.flink_version.is_empty();
            target.number == self.request.code_from_version
                && is_native
                && !affects_planning(target, candidate.spec)
        });
        let Some(previous) = Previous::load(context, base).await? else {
            return Ok(());
        };
        // The operation that runs the version reports problems with the state.
        let state = State::find(context, &self.restore).await.ok().flatten();
        let planned = match kept::decide(candidate, source, state.as_ref(), &previous).await? {
            StoredPlan::Kept(planned) => Some(*planned),
            StoredPlan::Current => plan(
                candidate,
                source,
                Some(&previous),
                self.start(state.as_ref()),
            )
            .await
            .ok(),
            StoredPlan::Outdated { .. } => None,
        };
        if let Some(planned) = planned {
            self.restore = with_settings(self.restore.clone(), planned.graph());
            self.set_plan(planned);
        }
        Ok(())
    }

    fn start<'s>(&'s self, state: Option<&'s State>) -> Start<'s> {
        Start {
            restore: &self.restore,
            state,
            reruns_main: false,
        }
    }

    fn set_plan(&mut self, planned: Planned) {
        self.same_plan_as = planned.same_plan_as;
        let (summary, artifacts) = planned.into_parts();
        summary.apply_to(&mut self.version);
        self.artifacts = artifacts;
    }

    fn finish(mut self, source: Source) -> Deployment {
        let context = self.candidate.context;
        self.version.code = Some(source.code).filter(|code| code.file.is_some());
        self.artifacts.merge(source.artifacts);
        // A rolling upgrade must not block deployments.
        if context.cluster.require_version_3().is_err() {
            self.version.author_prefixes.clear();
        }
        let is_new = self.change != Change::None;
        let is_active = context
            .record
            .is_some_and(|record| record.state().job_active);
        let restarts = self.backfill.is_some() || (is_active && !is_latest(&self.restore));
        let change = if restarts {
            Change::Update
        } else {
            self.change
        };
        self.response.set_change(change);
        self.response
            .verdict
            .take_if(|_| !matches!(change, Change::Update | Change::Create));
        self.response.version = if is_new {
            context
                .record
                .map_or(0, |record| record.state().last_version)
                + 1
        } else {
            context.target_version().map_or(0, |target| target.number)
        };
        let request = self.request;
        Deployment {
            response: self.response,
            command: Deploy {
                version: is_new.then_some(self.version),
                same_plan_as: self.same_plan_as.unwrap_or(0),
                restore: self.restore,
                no_start: request.no_start,
                expected_version: request.expected_version,
                owner: request.owner,
                create_only: request.create_only,
                always_new_version: request.always_new_version,
                tags: request.tags,
                backfill: self.backfill,
            },
            artifacts: is_new.then_some(self.artifacts),
        }
    }
}
