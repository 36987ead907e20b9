//! DeployApplication. Everything that can be refused is refused before the Raft log.

use tonic::Status;
use weir_application::reconcile::{Command, Deploy, RecordExt, Refusal};
use weir_application::spec::{self, SpecExt};
use weir_proto::v1;
use weir_proto::v1::application_operation::Kind;
use weir_proto::v1::deploy_application_response::Change;

use super::compatibility::{State, effects, is_latest, with_settings};
use super::planning::{Candidate, invalid};
use super::resume::check_isolation;
use super::settings::Plan;
use super::{Call, code};
use crate::applications::{self, Artifacts, RequestError, storage};
use crate::leadership::Leadership;

const OWNER_BYTES_MAX: usize = 1024;

/// How a deployment relates to the application's latest version.
struct Comparison {
    change: Change,
    /// The version whose job can keep running, or 0.
    same_plan_as: u64,
}

/// A deployment that has passed all checks.
struct Checked {
    plan: Plan,
    files: Vec<bytes::Bytes>,
    restore: v1::Restore,
    comparison: Comparison,
    effects: Vec<v1::StateEffect>,
}

pub async fn deploy(
    call: &Call,
    spec: v1::ApplicationSpec,
    mut request: v1::DeployApplicationRequest,
) -> Result<v1::DeployApplicationResponse, Status> {
    let leader = &call.leader;
    spec::validate(&spec).map_err(invalid)?;
    let script = code::read(&leader.s3, &spec.code, std::mem::take(&mut request.code)).await?;
    let record = leader.raft.view().read().application(&spec.name);
    let record = record.as_deref();
    if let Some(record) = record.filter(|_| !request.dry_run)
        && let Some(operation) = record.operation_of_request(&call.request_id)
    {
        return repeated(record, operation, &spec, &script);
    }
    let warning = check_preconditions(call, record, &request)?;
    let restore = request.restore.unwrap_or_default();
    let python = request.python.unwrap_or_default();
    let checked = check(leader, record, &spec, &script, &python, restore).await?;
    let is_new = checked.comparison.change != Change::None;
    let restarts = !is_latest(&checked.restore) && record.is_some_and(|it| it.state().job_active);
    let change = if restarts {
        Change::Update
    } else {
        checked.comparison.change
    };
    let mut response = v1::DeployApplicationResponse {
        change: change.into(),
        version: expected_number(record, is_new),
        operation: None,
        effects: checked.effects,
        warnings: warning.into_iter().chain(checked.plan.warnings).collect(),
    };
    if request.dry_run {
        return Ok(response);
    }
    let deploy = Deploy {
        version: is_new.then(|| v1::ApplicationVersion {
            spec: Some(spec),
            parallelism: checked.plan.parallelism,
            ..Default::default()
        }),
        same_plan_as: checked.comparison.same_plan_as,
        restore: checked.restore,
        no_start: request.no_start,
        expected_version: request.expected_version,
        owner: request.owner,
    };
    let artifacts = is_new.then(|| Artifacts {
        code: script.into(),
        plan: checked.plan.graph,
        files: checked.files,
    });
    let request = call.request(Command::Deploy(Box::new(deploy)));
    response.operation = applications::deploy(leader, &call.name, request, artifacts).await?;
    // A concurrent deployment may have taken the expected number.
    if let Some(operation) = &response.operation
        && is_new
        && operation.to_version > 0
    {
        response.version = operation.to_version;
    }
    Ok(response)
}

/// Plans the script, and compares the plan with the application's state and latest version.
async fn check(
    leader: &Leadership,
    record: Option<&v1::ApplicationRecord>,
    spec: &v1::ApplicationSpec,
    script: &str,
    python: &v1::PythonBundle,
    restore: v1::Restore,
) -> Result<Checked, Status> {
    check_isolation(leader, spec)?;
    let mut state = State::find(leader, record, &restore).await?;
    let candidate = Candidate {
        leader,
        spec,
        script,
        python,
        key_groups: state.as_ref().map(State::key_groups),
    };
    let (plan, files) = candidate.plan().await?;
    let restore = with_settings(restore, &plan.graph);
    let comparison = compare(&candidate, &plan, record).await?;
    if let Some(state) = &mut state {
        state.may_drop &= comparison.change == Change::None;
        check_state(state, &plan, &restore)?;
    }
    let mut effects = effects(&plan.graph, state.as_ref())?;
    if restore.kind() == v1::restore::Kind::None {
        // Starting without state must also work if the state is unreadable.
        let latest = State::find(leader, record, &v1::Restore::default()).await;
        effects.extend(latest.iter().flatten().flat_map(State::discarded));
    }
    Ok(Checked {
        plan,
        files,
        restore,
        comparison,
        effects,
    })
}

/// The driver checks these again atomically. Here they fail early, and in a dry run too. Returns a
/// warning, if there is one.
fn check_preconditions(
    call: &Call,
    record: Option<&v1::ApplicationRecord>,
    request: &v1::DeployApplicationRequest,
) -> Result<Option<String>, Status> {
    let name = &call.name;
    if request.owner.len() > OWNER_BYTES_MAX {
        return Err(Status::invalid_argument(format!(
            "owner: must not be longer than {OWNER_BYTES_MAX} bytes"
        )));
    }
    let current = record
        .and_then(RecordExt::target_version)
        .map_or(0, |it| it.number);
    let expected = request.expected_version;
    if expected != 0 && expected != current {
        return Err(Status::aborted(format!(
            "expected_version: the version of application '{name}' is {current}, not {expected}"
        )));
    }
    let Some(record) = record else {
        storage::root(&call.leader)?;
        return Ok(None);
    };
    if record.status() == v1::ApplicationStatus::Deleting {
        return Err(RequestError::from(Refusal::Deleting(name.clone())).into());
    }
    match (record.state().owner.as_str(), request.owner.as_str()) {
        (owner, requester) if owner == requester => Ok(None),
        (owner, "") => Ok(Some(format!(
            "the application is managed by {owner}; the next change there overrides this deployment"
        ))),
        (_, requester) => Err(Status::already_exists(format!(
            "application '{name}' already exists and is not managed by {requester}; choose another \
             name, or delete it"
        ))),
    }
}

fn check_state(state: &State, plan: &Plan, restore: &v1::Restore) -> Result<(), Status> {
    state.check(&plan.graph, restore).map_err(|incompatible| {
        Status::failed_precondition(format!(
            "the new version cannot start from {}, so nothing was changed:\n{}",
            state.origin,
            incompatible.explain("deploy")
        ))
    })
}

async fn compare(
    candidate: &Candidate<'_>,
    plan: &Plan,
    record: Option<&v1::ApplicationRecord>,
) -> Result<Comparison, Status> {
    let replaced = |change| Comparison {
        change,
        same_plan_as: 0,
    };
    let Some((record, latest)) = record.and_then(|it| Some((it, it.target_version()?))) else {
        return Ok(replaced(Change::Create));
    };
    let stored = match storage::load_plan(&candidate.leader.s3, record, latest).await {
        Ok(stored) => stored,
        Err(error) if error.is_transient() => return Err(error.into()),
        // A new version replaces a plan that is lost or corrupt.
        Err(_) => return Ok(replaced(Change::Update)),
    };
    let keeps_job = candidate.differs_only_in_parallelism(plan, &stored, latest.parallelism);
    if !keeps_job.await {
        return Ok(replaced(Change::Update));
    }
    let leaves_autoscaling = candidate.spec.autoscaling_policy().is_none()
        && (latest.spec.as_ref()).is_some_and(|it| it.autoscaling_policy().is_some())
        && record.state().parallelism != plan.parallelism;
    let change = if plan.parallelism != latest.parallelism || leaves_autoscaling {
        Change::Rescale
    } else if has_content(latest, candidate.spec, candidate.script) {
        Change::None
    } else {
        Change::Policy
    };
    Ok(Comparison {
        change,
        same_plan_as: latest.number,
    })
}

/// The path that the code came from makes no difference.
fn has_content(version: &v1::ApplicationVersion, spec: &v1::ApplicationSpec, script: &str) -> bool {
    let without_path = |spec: &v1::ApplicationSpec| v1::ApplicationSpec {
        code: String::new(),
        ..spec.clone()
    };
    version.spec.as_ref().map(without_path) == Some(without_path(spec))
        && version.code_sha256 == storage::sha256(script.as_bytes())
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
    script: &str,
) -> Result<v1::DeployApplicationResponse, Status> {
    let version = record.version(operation.to_version);
    let is_same = version.is_none_or(|it| has_content(it, spec, script));
    let keeps_plan = (record.version(operation.from_version).zip(version))
        .is_some_and(|(from, to)| from.number != to.number && from.plan_sha256 == to.plan_sha256);
    let change = match operation.kind() {
        Kind::Create if is_same => Change::Create,
        Kind::Update if is_same && keeps_plan => Change::Policy,
        Kind::Update if is_same => Change::Update,
        Kind::Rescale if is_same => Change::Rescale,
        Kind::Start if is_same => Change::None,
        _ => {
            return Err(Status::already_exists(format!(
                "request ID '{}' was already used for a different request, which began operation \
                 {}; use a new request ID",
                operation.request_id, operation.id
            )));
        }
    };
    Ok(v1::DeployApplicationResponse {
        change: change.into(),
        version: operation.to_version,
        operation: Some(operation.clone()),
        ..Default::default()
    })
}
