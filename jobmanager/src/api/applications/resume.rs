//! StartApplication and RollbackApplication, which run a stored version.

use std::collections::BTreeSet;

use tonic::Status;
use weir_application::reconcile::{
    Command, RecordExt, VersionExt as _, check_no_backfill, check_owned, rollback_default,
    stored_plan_refusal, undo_choice_of_state,
};
use weir_application::spec::SpecExt;
use weir_common::problem::{Action, ErrorCode, Problem};
use weir_proto::v1;

use super::backfill::RUN_BACKFILL;
use super::{Call, refused, snapshots};
use crate::application::planning::compatibility::{Incompatible, State, effects, with_settings};
use crate::application::{inherit_allowances, refusal_status, storage};
use crate::cluster::leadership::Leadership;
use crate::cluster::members::Tenant;
use crate::cluster::provisioning;
use crate::job::profile::Profile;

pub async fn start(
    call: &Call,
    request: v1::StartApplicationRequest,
) -> Result<Option<v1::ApplicationOperation>, Status> {
    let record = call.find()?;
    if call.is_retry(&record)? {
        return call.send(Command::Start(v1::Restore::default())).await;
    }
    check_owned(&record).map_err(refused)?;
    let mut restore =
        snapshots::resolve(call, record.target_profile(true), request.restore).await?;
    let state = record.state();
    let runs = state.job_active && state.desired_state() == v1::DesiredState::Running;
    if let Some(version) = record
        .target_version()
        .filter(|it| it.is_planned() && !runs)
    {
        let graph = runnable_plan(&call.leader, &record, version, &restore).await?;
        restore = with_settings(restore, &graph);
        if !request.defer_checks
            && let Some(state) = State::find(&call.leader, Some(&record), &restore).await?
        {
            state.check(&graph, &restore).map_err(|reasons| {
                let (number, origin) = (version.number, &state.origin);
                refusal_status(reasons.explain("start").wrapped(|reasons| {
                    format!("version {number} cannot start from {origin}:\n{reasons}")
                }))
            })?;
        }
    }
    call.send(Command::Start(restore)).await
}

pub async fn rollback(
    call: &Call,
    request: &v1::RollbackApplicationRequest,
) -> Result<v1::RollbackApplicationResponse, Status> {
    let record = call.find()?;
    let (mut to_version, mut restore) = (request.to_version, v1::Restore::default());
    let mut response = v1::RollbackApplicationResponse::default();
    if !call.is_retry(&record)? {
        check_owned(&record).map_err(refused)?;
        check_no_backfill(&record).map_err(refused)?;
        let version = rollback_target(&record, request)?;
        Profile::of_version(&call.leader, version)?.check_caller(&call.caller)?;
        to_version = version.number;
        // Otherwise the operation plans the version and checks the state.
        if version.is_planned() {
            (restore, response) = check_rollback(call, &record, version, request).await?;
        }
    }
    restore.stored_plan = request.stored_plan;
    if request.dry_run {
        response.operation = Some(v1::ApplicationOperation {
            kind: v1::application_operation::Kind::Rollback.into(),
            from_version: record.target_version().map_or(0, |it| it.number),
            to_version,
            ..Default::default()
        });
    } else {
        let command = Command::Rollback {
            to_version,
            restore,
            always_new_version: request.always_new_version,
        };
        response.operation = call.send(command).await?;
    }
    Ok(response)
}

/// Chooses the state to start from.
async fn check_rollback(
    call: &Call,
    record: &v1::ApplicationRecord,
    version: &v1::ApplicationVersion,
    request: &v1::RollbackApplicationRequest,
) -> Result<(v1::Restore, v1::RollbackApplicationResponse), Status> {
    let leader = &call.leader;
    let mut record = record.clone();
    undo_choice_of_state(record.state.get_or_insert_default());
    let record = &record;
    let mut restore = v1::Restore::default();
    if record.state().resume.is_some() {
        restore.set_kind(v1::restore::Kind::Latest);
    }
    let graph = runnable_plan(leader, record, version, &restore).await?;
    restore = with_settings(restore, &graph);
    let mut state = State::find(leader, Some(record), &restore).await?;
    let mut response = v1::RollbackApplicationResponse::default();
    let misfit = state
        .as_ref()
        .and_then(|state| state.check(&graph, &restore).err());
    let fits = misfit.is_none();
    let target = record.target_version();
    let is_return = target.is_some_and(|target| target.number != version.number)
        && record
            .versions
            .iter()
            .any(|later| later.number > version.number)
        && record.may_have_run(version.number);
    let mut missing = Vec::new();
    if let Some(state) = state.as_ref().filter(|_| is_return) {
        missing = state.missing(&graph);
        // An operator that is empty under the current version too, such as a source without state, loses nothing.
        if let Some(current) = record
            .current_version()
            .filter(|current| current.is_planned() && graph.has_hosted_vertices())
        {
            let stateless = state.missing(&storage::load_plan(&leader.s3, record, current).await?);
            missing.retain(|line| !stateless.contains(line));
        }
    }
    // A queued operation will run the target version first, whose checkpoints lack what that version has dropped.
    let will_run = record.state().desired_state() == v1::DesiredState::Running
        && !record.state().queue.is_empty();
    if is_return
        && will_run
        && missing.is_empty()
        && let Some(target) = target.filter(|target| target.is_planned())
    {
        let plan = storage::load_plan(&leader.s3, record, target).await?;
        let coming = State::of_job(&plan, target.number, leader.connectors)?;
        let stateless = coming.missing(&plan);
        missing = coming.missing(&graph);
        missing.retain(|line| !stateless.contains(line));
    }
    let gaps = (!missing.is_empty()).then(|| {
        Incompatible(Problem::new(
            ErrorCode::IncompatibleState,
            missing.join("\n"),
        ))
    });
    if let Some(misfit) = misfit.or(gaps) {
        match Rewind::to(record, version, &graph, leader.clock.now_ms()) {
            Some(rewind) if request.allow_repeated_output && !rewind.precedes_backfill => {
                restore.set_kind(v1::restore::Kind::Snapshot);
                restore.source = rewind.snapshot;
                // Fails here, and not after the job has stopped, if the snapshot is unreadable.
                state = State::find(leader, Some(record), &restore).await?;
                response
                    .warnings
                    .push(format!("the rollback {}", rewind.consequence));
            }
            None if request.allow_repeated_output && fits => {
                // A sink without its state would count its files from 0 again.
                if request.stored_plan {
                    return Err(refused(stored_plan_refusal()));
                }
                response.warnings = missing;
            }
            rewind => return Err(refusal(version.number, &graph, misfit.reasons(), rewind)),
        }
    }
    if record.state().resume.is_none() && record.state().pending_restore.is_some() {
        let origin = state.as_ref().map_or("empty state", |state| &state.origin);
        response.warnings.push(format!("the application has no state of its own, so it still starts from {origin}, as an earlier request has chosen"));
    }
    response.effects = effects(&graph, state.as_ref())?;
    response.verdict = state.and_then(|state| state.check(&graph, &restore).ok()?);
    Ok((restore, response))
}

/// Fails if the cluster cannot give the spec the task managers that it asks for.
pub fn check_isolation(leader: &Leadership, spec: &v1::ApplicationSpec) -> Result<(), Status> {
    if !spec.is_dedicated() {
        return Ok(());
    }
    let tenant = Tenant {
        owner: &spec.name,
        profile: leader.config.profiles.effective(&spec.profile),
        is_dedicated: true,
    };
    provisioning::check_dedicated(leader, tenant)
        .map_err(|error| Status::failed_precondition(format!("isolation: {error}")))
}

/// The cluster's configuration may have changed since the version was planned.
async fn runnable_plan(
    leader: &Leadership,
    record: &v1::ApplicationRecord,
    version: &v1::ApplicationVersion,
    restore: &v1::Restore,
) -> Result<v1::JobGraph, Status> {
    if let Some(spec) = &version.spec {
        check_isolation(leader, spec)?;
    }
    let mut graph = storage::load_plan(&leader.s3, record, version).await?;
    inherit_allowances(leader, record, version.number, restore, &mut graph).await?;
    Profile::of_version(leader, version)?
        .check_graph(&graph)
        .await?;
    Ok(graph)
}

fn rollback_target<'a>(
    record: &'a v1::ApplicationRecord,
    request: &v1::RollbackApplicationRequest,
) -> Result<&'a v1::ApplicationVersion, Status> {
    let name = &record.name;
    let number = match request.to_version {
        0 => rollback_default(record, request.always_new_version).unwrap_or(0),
        chosen => chosen,
    };
    if number == 0 {
        let message = format!("application '{name}' has no earlier version to roll back to");
        return Err(refusal_status(Problem::new(
            ErrorCode::NoPreviousVersion,
            message,
        )));
    }
    record.version(number).ok_or_else(|| {
        let history = Action::ListVersions.worded(format!("`weir app history {name}`"));
        let message = format!(
            "application '{name}' has no version {number}; {history} shows those that are kept"
        );
        refusal_status(Problem::new(ErrorCode::NoVersion, message).marking(history))
    })
}

/// A rollback to an earlier version's last snapshot.
struct Rewind {
    snapshot: String,
    /// Such as "starts from snapshot ..., so ...".
    consequence: String,
    /// The sinks no longer have the rows that the snapshot's state continues.
    precedes_backfill: bool,
}

impl Rewind {
    fn to(
        record: &v1::ApplicationRecord,
        version: &v1::ApplicationVersion,
        graph: &v1::JobGraph,
        now_ms: i64,
    ) -> Option<Self> {
        let is_ready = |it: &&v1::ApplicationSnapshot| {
            let writer = record
                .version(it.version)
                .map_or(it.version, |it| it.origin());
            writer == version.origin() && it.status() == v1::application_snapshot::Status::Ready
        };
        let snapshots = record.snapshots.iter().filter(is_ready);
        let snapshot = snapshots.max_by_key(|it| it.created_ms)?;
        let operators = graph.vertices.iter().flat_map(|vertex| &vertex.chain);
        let sinks: BTreeSet<_> = operators
            .filter_map(|operator| match &operator.kind {
                Some(v1::operator::Kind::Sink(sink)) => Some(sink.table.as_str()),
                Some(v1::operator::Kind::Hosted(it)) if it.sink && graph.hosted.is_some() => {
                    Some(operator.name.as_str())
                }
                _ => None,
            })
            .collect();
        let consequence = format!(
            "starts from snapshot '{}', so the output to '{}' for the input read in the last {} s \
             is written again",
            snapshot.name,
            Vec::from_iter(sinks).join("', '"),
            now_ms.saturating_sub(snapshot.created_ms).max(0) / 1000 + 1
        );
        Some(Self {
            snapshot: snapshot.name.clone(),
            consequence,
            precedes_backfill: record.operations.iter().any(|operation| {
                operation.backfill
                    && operation.status() == v1::application_operation::Status::Successful
                    && operation.ended_ms >= snapshot.created_ms
            }),
        })
    }
}

fn refusal(version: u64, graph: &v1::JobGraph, reasons: Problem, rewind: Option<Rewind>) -> Status {
    let rewinding = match rewind {
        Some(rewind) if rewind.precedes_backfill => format!(
            "a backfill has changed the sinks since snapshot '{}', so starting from it would leave wrong rows",
            rewind.snapshot
        ),
        Some(rewind) => format!(
            "with --allow-repeated-output, the rollback {}",
            rewind.consequence
        ),
        None => format!("no snapshot of version {version} is left"),
    };
    let remedy = Action::RedeployDroppingState
        .worded("deploy that version's code with `weir app deploy --allow-non-restored-state`");
    let mut problem = reasons.wrapped(|reasons| {
        format!(
            "version {version} cannot continue from the current state, so nothing was changed:\n\
             {reasons}\n{rewinding}\nto drop the state that does not fit instead, {remedy}"
        )
    });
    let backfill = Action::Backfill.worded(RUN_BACKFILL);
    if !graph.has_hosted_vertices() {
        problem = problem.wrapped(|text| {
            format!("{text}\nfor exact results, take that version's code and {backfill}")
        });
    }
    refusal_status(problem.marking(remedy).marking(backfill))
}
