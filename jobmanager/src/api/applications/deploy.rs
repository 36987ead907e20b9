//! DeployApplication and RescaleApplication. Unless a request defers its checks, everything that
//! can be refused is refused before the Raft log.

use tonic::Status;
use weir_application::reconcile::{
    Command, Deploy, RecordExt, Refusal, check_no_backfill, check_version_annotations,
};
use weir_application::spec::{self, SpecExt};
use weir_common::problem::{Action, ErrorCode};
use weir_common::settings::PARALLELISM;
use weir_proto::v1;
use weir_proto::v1::application_operation::Kind;
use weir_proto::v1::deploy_application_response::Change;

use super::backfill::RUN_BACKFILL;
use super::preconditions::check_preconditions;
use super::resume::check_isolation;
use super::{Call, backfill, connections, other_writers, refused, snapshots, start_positions};
use crate::application::planning::candidate::{Latest, Planned, invalid};
use crate::application::planning::compatibility::{State, effects, is_latest, with_settings};
use crate::application::planning::kept_plan::{Verdict, affects_planning};
use crate::application::planning::settings::Plan;
use crate::application::planning::site::{Site, as_bad_code};
use crate::application::planning::source::Source;
use crate::application::{self, Artifacts, refusal_status, with_reason};
use crate::backup::namesakes;
use crate::job::profile::Profile;
use crate::job::visibility::check_application;
use crate::raft::meta::version::CLUSTER_VERSION_3;

/// A deployment that has passed all checks that are not deferred.
struct Checked {
    version: v1::ApplicationVersion,
    artifacts: Artifacts,
    restore: v1::Restore,
    change: Change,
    /// The version whose job can keep running, or 0.
    same_plan_as: u64,
    effects: Vec<v1::StateEffect>,
    verdict: Option<v1::EditVerdict>,
    backfill: Option<(v1::Backfill, v1::BackfillPlan)>,
    connections: Vec<v1::TableConnection>,
    warnings: Vec<String>,
}

impl Checked {
    fn set_plan(&mut self, planned: Planned, latest: Option<&Latest<'_>>) {
        let (summary, artifacts) = planned.into_parts(latest);
        summary.apply_to(&mut self.version);
        self.same_plan_as = summary.same_plan_as;
        self.artifacts = artifacts;
    }
}

pub async fn deploy(
    call: &Call,
    spec: v1::ApplicationSpec,
    mut request: v1::DeployApplicationRequest,
) -> Result<v1::DeployApplicationResponse, Status> {
    let leader = &call.leader;
    spec::validate(&spec).map_err(invalid)?;
    backfill::check_request(&request, leader.clock.now_ms())?;
    if request.require_connections && request.defer_checks {
        let message = "require_connections: cannot be combined with defer_checks";
        return Err(refused(Refusal::Invalid(message.to_owned())));
    }
    let record = leader.raft.view().read().application(&spec.name);
    let site = Site {
        leader,
        profile: select_profile(call, record.as_deref(), &spec, &request.owner)?,
        record: record.as_deref(),
        uploads: call.uploads(),
        reruns_main: false,
    };
    let record = site.record;
    let known = record.filter(|_| !request.dry_run);
    let known = known.and_then(|it| Some((it, it.operation_of_request(&call.request_id)?)));
    if let Some((record, operation)) = known {
        let source = Source::of_request(&site, &spec, &mut request).await?;
        return repeated(record, operation, &spec, &source.sha256());
    }
    let mut warning = check_preconditions(call, record, &request)?;
    if record.is_none() {
        warning = namesakes::check(leader, &spec.name, &request).await?;
    }
    let mut source = Source::of_request(&site, &spec, &mut request).await?;
    if !request.defer_checks {
        source.inspect_python(&site, &spec).await?;
    }
    let mut checked = unchecked(call, record, spec, &source, &mut request).await?;
    checked.warnings.extend(warning);
    if request.defer_checks {
        carry_plan_over(&site, &mut source, &mut checked, request.code_from_version).await?;
    } else {
        check(call, &site, &mut source, &mut checked, &request).await?;
    }
    checked.version.code = Some(source.code).filter(|code| code.file.is_some());
    checked.artifacts.merge(source.artifacts);
    // A rolling upgrade must not block deployments.
    if leader.raft.view().read().cluster_version() < CLUSTER_VERSION_3 {
        checked.version.author_prefixes.clear();
    }
    let creator = Some(request.owner.clone())
        .filter(|owner| record.is_none() && !request.dry_run && !owner.is_empty());
    let response = submit(call, record, checked, request).await?;
    if let Some(controller) = creator
        && let Err(status) = namesakes::retire(leader, &call.name, &controller).await
    {
        tracing::warn!(application = %call.name, "failed to mark its predecessor's state as replaced: {}", status.message());
    }
    Ok(response)
}

fn select_profile<'a>(
    call: &'a Call,
    record: Option<&v1::ApplicationRecord>,
    spec: &v1::ApplicationSpec,
    owner: &str,
) -> Result<Profile<'a>, Status> {
    record.map_or(Ok(()), |record| check_application(&call.caller, record))?;
    let profile = Profile::named(&call.leader, &spec.profile)?;
    profile.check_caller(&call.caller)?;
    // The operator acts for all namespaces.
    let resource = owner.strip_prefix("kubernetes/");
    if let Some((namespace, _)) = resource.and_then(|resource| resource.split_once('/')) {
        profile.check_namespace(namespace)?;
        // It also needs the profile that has the state, if that is still defined.
        if let Some(Ok(former)) =
            record.map(|record| Profile::recorded(&call.leader, &record.state().profile))
        {
            former.check_namespace(namespace)?;
        }
    }
    Ok(profile)
}

/// The version as the request states it, without its plan and `code`, which planning completes.
async fn unchecked(
    call: &Call,
    record: Option<&v1::ApplicationRecord>,
    spec: v1::ApplicationSpec,
    source: &Source,
    request: &mut v1::DeployApplicationRequest,
) -> Result<Checked, Status> {
    check_isolation(&call.leader, &spec)?;
    let latest = record.and_then(RecordExt::target_version);
    let inherited = || latest.map(|it| it.annotations.clone()).unwrap_or_default();
    let annotations = request
        .annotations
        .take()
        .map_or_else(inherited, |it| it.values);
    check_version_annotations(&annotations).map_err(refused)?;
    let restore = snapshots::resolve(call, &spec.profile, request.restore.take()).await?;
    // Another user's rescale does not lift the limit.
    let reused = record.and_then(|record| record.version(request.code_from_version));
    let author_prefixes = call
        .caller
        .applications
        .clone()
        .or_else(|| Some(reused?.author_prefixes.clone()));
    Ok(Checked {
        version: v1::ApplicationVersion {
            author_prefixes: author_prefixes.unwrap_or_default(),
            parallelism: spec.initial_parallelism().unwrap_or(1),
            spec: Some(spec),
            code_sha256: source.sha256(),
            annotations,
            ..Default::default()
        },
        artifacts: Artifacts::default(),
        restore,
        change: latest.map_or(Change::Create, |_| Change::Update),
        same_plan_as: 0,
        effects: Vec::new(),
        verdict: None,
        backfill: None,
        connections: Vec::new(),
        warnings: Vec::new(),
    })
}

/// Plans the code, and compares the plan with the application's state and latest version.
async fn check(
    call: &Call,
    site: &Site<'_>,
    source: &mut Source,
    checked: &mut Checked,
    request: &v1::DeployApplicationRequest,
) -> Result<(), Status> {
    let (leader, record) = (site.leader, site.record);
    let spec = checked.version.spec.clone().unwrap_or_default();
    let mut state = State::find(leader, record, &checked.restore).await?;
    let latest = Latest::load(leader, record, record.and_then(RecordExt::target_version)).await?;
    let start = (&checked.restore, state.as_ref());
    let verdict = match &latest {
        Some(it) if it.version.number == request.code_from_version => {
            site.keep_plan(&spec, source, state.as_ref(), it).await?
        }
        _ => Verdict::Current,
    };
    if let Verdict::Outdated(warning) = &verdict {
        checked.warnings.push(warning.clone());
    }
    // A restore or rescale is often urgent, and a connection check can wait for a task manager.
    let keeps_plan = matches!(verdict, Verdict::Kept(_));
    let mut planned = match verdict {
        Verdict::Kept(planned) => *planned,
        _ => site.plan(&spec, source, start, latest.as_ref()).await?,
    };
    checked.warnings.append(&mut planned.plan.warnings);
    let plan = &planned.plan;
    let profile = Profile::of_version(leader, &checked.version)?;
    profile
        .check_graph(&plan.graph)
        .await
        .map_err(as_bad_code)?;
    checked.restore = with_settings(checked.restore.clone(), &plan.graph);
    checked.change = match compare(record, &checked.version, &planned) {
        _ if record.is_some_and(|record| {
            record.target_profile(!leader.config.profiles.is_empty()) != profile.name
        }) =>
        {
            Change::Update
        }
        Change::None if request.always_new_version => Change::Policy,
        change => change,
    };
    if let Some(state) = &mut state {
        state.may_drop &= checked.change == Change::None;
        check_edit(site, state, plan, checked, request).await?;
    }
    checked.effects = effects(
        &plan.graph,
        state.as_ref().filter(|_| checked.backfill.is_none()),
    )?;
    if let Some(latest) = &latest {
        let ignored = start_positions::warnings(&latest.plan, &plan.graph, &checked.effects);
        checked.warnings.extend(ignored);
    }
    if checked.restore.kind() == v1::restore::Kind::None {
        // Starting without state must also work if the state is unreadable.
        let latest = State::find(leader, record, &v1::Restore::default()).await;
        let discarded = latest.iter().flatten().flat_map(State::discarded);
        checked.effects.extend(discarded);
    }
    if (request.dry_run && !keeps_plan) || request.require_connections {
        let planner = site.task_managers(&spec);
        let results = connections::check(planner, &plan.graph, request.require_connections).await?;
        checked.warnings.extend(connections::failures(&results));
        checked.warnings.extend(connections::skipped(&plan.graph));
        checked.connections = results;
    }
    // A controller sees all profiles, but shows the warnings to one team.
    let only_profile = (!request.owner.is_empty()).then_some(&*site.profile.name);
    let writers = other_writers::warnings(call, &plan.graph, only_profile);
    checked.warnings.extend(writers);
    checked.set_plan(planned, latest.as_ref());
    Ok(())
}

/// Gives a deferred version the latest version's plan, if it sends no code and does not affect
/// planning. Otherwise it would get the shared catalog as it is at its first start.
async fn carry_plan_over(
    site: &Site<'_>,
    source: &mut Source,
    checked: &mut Checked,
    code_from_version: u64,
) -> Result<(), Status> {
    let (leader, record) = (site.leader, site.record);
    let spec = checked.version.spec.clone().unwrap_or_default();
    let base = record.and_then(RecordExt::target_version).filter(|it| {
        let is_native = source.script.is_some() && it.flink_version.is_empty();
        it.number == code_from_version && is_native && !affects_planning(it, &spec)
    });
    let Some(latest) = Latest::load(leader, record, base).await? else {
        return Ok(());
    };
    // The operation that runs the version reports problems with the state.
    let state = State::find(leader, record, &checked.restore).await;
    let state = state.ok().flatten();
    let verdict = site
        .keep_plan(&spec, source, state.as_ref(), &latest)
        .await?;
    let planned = match verdict {
        Verdict::Kept(planned) => Some(*planned),
        Verdict::Current => {
            let start = (&checked.restore, state.as_ref());
            site.plan(&spec, source, start, Some(&latest)).await.ok()
        }
        Verdict::Outdated(_) => None,
    };
    if let Some(planned) = planned {
        checked.restore = with_settings(checked.restore.clone(), &planned.plan.graph);
        checked.set_plan(planned, Some(&latest));
    }
    Ok(())
}

async fn submit(
    call: &Call,
    record: Option<&v1::ApplicationRecord>,
    checked: Checked,
    request: v1::DeployApplicationRequest,
) -> Result<v1::DeployApplicationResponse, Status> {
    let is_new = checked.change != Change::None;
    let restarts = !is_latest(&checked.restore) && record.is_some_and(|it| it.state().job_active);
    let (backfill, backfill_plan) = checked.backfill.unzip();
    let restarts = restarts || backfill.is_some();
    let mut response = v1::DeployApplicationResponse {
        change: if restarts {
            Change::Update
        } else {
            checked.change
        }
        .into(),
        version: expected_number(record, is_new),
        operation: None,
        effects: checked.effects,
        verdict: checked
            .verdict
            .filter(|_| restarts || matches!(checked.change, Change::Update | Change::Create)),
        warnings: checked.warnings,
        backfill: backfill_plan,
        connections: checked.connections,
    };
    if request.dry_run {
        return Ok(response);
    }
    let deploy = Deploy {
        version: is_new.then_some(checked.version),
        same_plan_as: checked.same_plan_as,
        restore: checked.restore,
        no_start: request.no_start,
        expected_version: request.expected_version,
        owner: request.owner,
        create_only: request.create_only,
        always_new_version: request.always_new_version,
        tags: request.tags,
        backfill,
    };
    let (request, artifacts) = (
        call.request(Command::Deploy(Box::new(deploy))),
        is_new.then_some(checked.artifacts),
    );
    let accepted = application::submit(
        &call.leader,
        &call.name,
        request,
        artifacts,
        Some(&call.caller),
    )
    .await?;
    response.operation = accepted.operation;
    // A concurrent deployment may have taken the expected number.
    if let Some(operation) = &response.operation
        && is_new
        && operation.to_version > 0
    {
        response.version = operation.to_version;
    }
    Ok(response)
}

pub async fn rescale(
    call: &Call,
    parallelism: u32,
) -> Result<v1::RescaleApplicationResponse, Status> {
    if parallelism == 0 {
        let message = "parallelism: must be at least 1";
        return Err(refused(Refusal::Invalid(message.to_owned())));
    }
    let record = call.find()?;
    let latest = record.target_version().cloned().unwrap_or_default();
    let mut spec = latest.spec.unwrap_or_default();
    spec.parallelism = parallelism;
    spec.settings.remove(PARALLELISM.key);
    let request = v1::DeployApplicationRequest {
        no_start: true,
        expected_version: latest.number,
        code_from_version: latest.number,
        defer_checks: latest.plan_sha256.is_empty(),
        ..Default::default()
    };
    let mut deployed = deploy(call, spec, request).await?;
    let is_switching = record
        .state()
        .queue
        .iter()
        .any(|progress| progress.version != 0 && !progress.background);
    if deployed.change() == Change::None
        && !is_switching
        && record.state().parallelism != parallelism
    {
        deployed.operation = call.send(Command::SetParallelism(parallelism)).await?;
    }
    Ok(v1::RescaleApplicationResponse {
        version: deployed.version,
        operation: deployed.operation,
        warnings: deployed.warnings,
    })
}

/// Decides whether the plan takes over the state or rebuilds it, and gives the verdict.
async fn check_edit(
    site: &Site<'_>,
    state: &State,
    plan: &Plan,
    checked: &mut Checked,
    request: &v1::DeployApplicationRequest,
) -> Result<(), Status> {
    if let Some(refusal) = site
        .record
        .and_then(|record| check_no_backfill(record).err())
    {
        // Deploying the same definition again follows the backfill in progress.
        let mut queue = site.record.iter().flat_map(|record| &record.state().queue);
        let is_same = request.backfill.is_none()
            || queue.any(|progress| progress.backfill == request.backfill);
        return if checked.change == Change::None && is_same {
            Ok(())
        } else {
            Err(refused(refusal))
        };
    }
    let verdict = state.check(&plan.graph, &checked.restore);
    let is_exact = |verdict: &v1::EditVerdict| verdict.kind() == v1::edit_verdict::Kind::Exact;
    let is_needed = checked.change == Change::Update
        && !verdict
            .as_ref()
            .is_ok_and(|verdict| verdict.as_ref().is_none_or(is_exact));
    let replayable = site.record.filter(|_| is_latest(&checked.restore));
    if let Some(record) = replayable
        && request
            .backfill
            .is_some_and(|options| is_needed || !options.only_if_needed)
    {
        if record.state().profile != site.profile.name {
            let message = "backfill: cannot be combined with a change of the profile; deploy one after the other";
            return Err(refused(Refusal::Invalid(message.to_owned())));
        }
        let approved = backfill::approve(site.leader, record, &plan.graph, request).await?;
        checked.warnings.extend(approved.warnings);
        checked.verdict = Some(approved.verdict);
        checked.backfill = Some((approved.options, approved.plan));
        return Ok(());
    }
    let can_backfill = state.allows_backfill(&plan.graph);
    checked.verdict = verdict.map_err(|reasons| {
        let (origin, remedy) = (&state.origin, Action::Backfill.worded(RUN_BACKFILL));
        let mut problem = reasons.explain("deploy").wrapped(|reasons| {
            format!(
                "the new version cannot start from {origin}, so nothing was changed:\n{reasons}"
            )
        });
        if replayable.is_some() && can_backfill {
            problem = problem.wrapped(|text| format!("{text}\nfor exact results, {remedy}"));
        }
        refusal_status(problem.marking(remedy))
    })?;
    Ok(())
}

fn compare(
    record: Option<&v1::ApplicationRecord>,
    new: &v1::ApplicationVersion,
    planned: &Planned,
) -> Change {
    let Some((record, latest)) = record.and_then(|it| Some((it, it.target_version()?))) else {
        return Change::Create;
    };
    let Some(spec) = new.spec.as_ref().filter(|_| planned.keeps_job) else {
        return Change::Update;
    };
    let parallelism = planned.plan.parallelism;
    let leaves_autoscaling = spec.autoscaling_policy().is_none()
        && (latest.spec.as_ref()).is_some_and(|it| it.autoscaling_policy().is_some())
        && record.state().parallelism != parallelism;
    if parallelism != latest.parallelism || leaves_autoscaling {
        Change::Rescale
    } else if has_content(latest, spec, &new.code_sha256) && latest.annotations == new.annotations {
        Change::None
    } else {
        Change::Policy
    }
}

/// The path that the code came from makes no difference.
fn has_content(
    version: &v1::ApplicationVersion,
    spec: &v1::ApplicationSpec,
    code_sha256: &str,
) -> bool {
    let without_path = |spec: &v1::ApplicationSpec| v1::ApplicationSpec {
        code: String::new(),
        code_version: String::new(),
        ..spec.clone()
    };
    version.spec.as_ref().map(without_path) == Some(without_path(spec))
        && version.code_sha256 == code_sha256
}

fn expected_number(record: Option<&v1::ApplicationRecord>, is_new: bool) -> u64 {
    match is_new {
        true => record.map_or(0, |it| it.state().last_version) + 1,
        false => (record.and_then(RecordExt::target_version)).map_or(0, |it| it.number),
    }
}

/// The answer to a retry. Effects and warnings are not stored, so it has none.
fn repeated(
    record: &v1::ApplicationRecord,
    operation: &v1::ApplicationOperation,
    spec: &v1::ApplicationSpec,
    code_sha256: &str,
) -> Result<v1::DeployApplicationResponse, Status> {
    let version = record.version(operation.to_version);
    let is_same = version.is_none_or(|it| has_content(it, spec, code_sha256));
    let keeps_plan = (record.version(operation.from_version).zip(version))
        .is_some_and(|(from, to)| from.number != to.number && from.plan_sha256 == to.plan_sha256);
    let change = match operation.kind() {
        Kind::Create if is_same => Change::Create,
        Kind::Update if is_same && keeps_plan && !operation.backfill => Change::Policy,
        Kind::Update if is_same => Change::Update,
        Kind::Rescale if is_same => Change::Rescale,
        Kind::Start if is_same => Change::None,
        _ => {
            let status = Status::already_exists(format!(
                "request ID '{}' was already used for a different request, which began operation \
                 {}; use a new request ID",
                operation.request_id, operation.id
            ));
            return Err(with_reason(status, ErrorCode::RequestIdReused));
        }
    };
    Ok(v1::DeployApplicationResponse {
        change: change.into(),
        version: operation.to_version,
        operation: Some(operation.clone()),
        ..Default::default()
    })
}
