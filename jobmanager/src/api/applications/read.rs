//! The answers to calls that change nothing.

use tonic::Status;
use weir_access::Principal;
use weir_application::health::wording::with_application;
use weir_application::reconcile::{RecordExt, Refusal};
use weir_common::config::Role;
use weir_common::job_logs::OUTPUT_LEVEL;
use weir_common::problem::{Action, ErrorCode, Problem};
use weir_common::{row_values, text};
use weir_planning::changes::{self, Mask};
use weir_planning::storage::load_file;
use weir_planning::{code_kind, describe_code};
use weir_proto::v1;
use weir_proto::v1::application_operation::Status as OperationStatus;
use weir_proto::v1::pending_checkpoint::Phase;

use super::refused;
use crate::api::errors::planning_status;
use crate::api::visibility::check_application;
use crate::leadership::Layers;
use crate::monitor::applications::{Cursor, read_log, summarize};
use crate::monitor::job_status;
use crate::storage::files::StorageError;

pub fn list(
    leader: &Layers,
    caller: &Principal,
    with_target_versions: bool,
) -> v1::ListApplicationsResponse {
    let records: Vec<_> = leader.term.view().applications().cloned().collect();
    let visible = records
        .iter()
        .filter(|record| check_application(caller, record).is_ok());
    let targets = visible.clone().filter(|_| with_target_versions);
    let targets = targets.filter_map(|it| {
        Some((
            it.name.clone(),
            shown_to(leader, caller, it.target_version()?),
        ))
    });
    v1::ListApplicationsResponse {
        applications: visible.map(|record| summary(leader, record)).collect(),
        target_versions: targets.collect(),
    }
}

fn summary(leader: &Layers, record: &v1::ApplicationRecord) -> v1::ApplicationSummary {
    let (state, version) = (record.state(), record.current_version());
    let spec = version.and_then(|it| it.spec.as_ref());
    v1::ApplicationSummary {
        target_version: record.target_version().map_or(0, |it| it.number),
        profile: state.profile.clone(),
        tags: state.tags.clone(),
        annotations: state.annotations.clone(),
        restore: state.requested_restore.clone(),
        description: spec.map(|it| it.description.clone()).unwrap_or_default(),
        code_kind: version.map(code_kind).unwrap_or_default().into(),
        ..summarize(&leader.monitor, record)
    }
}

pub fn details(
    leader: &Layers,
    record: &v1::ApplicationRecord,
    caller: &Principal,
) -> v1::GetApplicationResponse {
    let job = leader.term.view().job(&record.state().job_id);
    let ready = record.snapshots.iter();
    let ready = ready.filter(|it| it.status() == v1::application_snapshot::Status::Ready);
    let operation = record.active_operation().or(record.operations.last());
    let report = leader.applications.autoscaling.report(&record.name);
    v1::GetApplicationResponse {
        application: Some(summary(leader, record)),
        version: record
            .current_version()
            .map(|it| shown_to(leader, caller, it)),
        operation: operation.cloned(),
        job: job.map(|job| job_status::shown_to(caller, job_status::details(&leader.jobs, &job))),
        latest_snapshot: ready.max_by_key(|it| it.created_ms).cloned(),
        autoscaling: report.map(|it| it.decision).unwrap_or_default(),
        progress: record
            .active_operation()
            .map_or_default(|_| progress(leader, record)),
        uncommitted_tables: record.uncommitted_tables().to_vec(),
        replication_slots: Vec::new(),
        now_ms: leader.env.clock.now_ms(),
        target_version: record
            .target_version()
            .map(|it| shown_to(leader, caller, it)),
    }
}

pub async fn code(
    leader: &Layers,
    record: &v1::ApplicationRecord,
    number: u64,
    caller: &Principal,
) -> Result<v1::GetCodeResponse, Status> {
    let number = if number == 0 {
        record.state().version
    } else {
        number
    };
    let version = record.version(number);
    let version = version.ok_or_else(|| refused(Refusal::no_version(&record.name, number)))?;
    let directory = record.directory_of(version);
    let code = describe_code(&leader.env.s3, &directory, version)
        .await
        .map_err(planning_status)?
        .unwrap_or_default();
    let mut response = v1::GetCodeResponse {
        kind: code.kind,
        has_python: !code.python_sha256.is_empty(),
        ..Default::default()
    };
    if let Some(file) = code
        .file
        .as_ref()
        .filter(|_| code.kind() == v1::program::Kind::Sql)
    {
        let content = load_file(&leader.env.s3, &directory, &file.sha256)
            .await
            .map_err(StorageError::from)?;
        response.sql = match String::from_utf8(content.to_vec()) {
            Ok(script) => script,
            Err(_) => text::decode(&content).map_err(|it| Status::data_loss(it.to_string()))?,
        };
    }
    if !caller.has_role(Role::Operator) {
        let redacted = weir_sql::redact_script(&response.sql, leader.env.connectors);
        response.masked = redacted != response.sql;
        response.sql = redacted;
    }
    Ok(response)
}

pub fn history(
    leader: &Layers,
    record: &v1::ApplicationRecord,
    compare_with: u64,
    caller: &Principal,
) -> v1::GetHistoryResponse {
    let previous = std::iter::once(None).chain(record.versions.iter().map(Some));
    let versions = record
        .versions
        .iter()
        .zip(previous)
        .map(|(version, previous)| {
            let changes = record.version(compare_with).or(previous).map(|other| {
                let mut pair = [other, version];
                pair.sort_by_key(|version| version.number);
                changes::between(pair[0], pair[1], mask(leader, caller))
            });
            v1::ApplicationVersion {
                changes: changes.unwrap_or_default(),
                ..shown_to(leader, caller, version)
            }
        });
    v1::GetHistoryResponse {
        versions: versions.collect(),
        operations: record.operations.clone(),
        current_version: record.state().version,
    }
}

fn mask(leader: &Layers, caller: &Principal) -> Mask {
    Mask {
        connectors: leader.env.connectors,
        is_for_viewer: !caller.has_role(Role::Operator),
    }
}

/// An operator gets the spec as it is, in order to deploy it again.
fn shown_to(
    leader: &Layers,
    caller: &Principal,
    version: &v1::ApplicationVersion,
) -> v1::ApplicationVersion {
    let mask = Some(mask(leader, caller)).filter(|mask| mask.is_for_viewer);
    let name_of = |entry: &v1::CatalogEntry| v1::CatalogEntry {
        name: entry.name.clone(),
        ..Default::default()
    };
    let shared = version.shared.as_ref().map(|shared| v1::SharedDefinitions {
        entries: shared.entries.iter().map(name_of).collect(),
    });
    v1::ApplicationVersion {
        shared,
        ..mask.map_or_else(|| version.clone(), |mask| mask.applied(version))
    }
}

/// Also returns whether the operation has advanced beyond what the caller knows.
pub fn operation(
    leader: &Layers,
    record: &v1::ApplicationRecord,
    request: &v1::GetOperationRequest,
) -> Result<(v1::GetOperationResponse, bool), Status> {
    let operation = record.operation(request.id).ok_or_else(|| {
        let (name, id) = (&record.name, request.id);
        let history = Action::ListOperations.worded(format!("`weir app history {name}`"));
        let message = format!(
            "application '{name}' has no operation {id}; {history} shows those that are kept"
        );
        Problem::new(ErrorCode::NotFound, message).marking(history)
    })?;
    let has_ended = operation.status() != OperationStatus::InProgress;
    let progress = match record.active_operation() {
        Some(active) if active.id == operation.id => progress(leader, record),
        Some(active) if !has_ended => format!("waiting for operation {}", active.id),
        _ => String::new(),
    };
    let response = v1::GetOperationResponse {
        operation: Some(operation.clone()),
        progress,
    };
    let has_new_steps = operation.steps.len() > request.known_steps as usize;
    Ok((response, has_ended || has_new_steps))
}

fn progress(leader: &Layers, record: &v1::ApplicationRecord) -> String {
    let waiting = leader.applications.waiting_for(&record.name);
    let state = record.state();
    let job = leader.term.view().job(&state.job_id);
    let is_stopping = state
        .queue
        .first()
        .is_some_and(|first| first.step() == v1::operation_progress::Step::CutOver);
    let replay = crate::application::backfill::replay_job(&leader.applications, record)
        .filter(|_| !is_stopping);
    let job = replay.or(job.filter(|_| state.job_active));
    let Some(job) = job.filter(|_| waiting.is_empty()) else {
        return waiting;
    };
    let details = job_status::details(&leader.jobs, &job);
    if !details.waiting.is_empty() {
        return crate::cluster::provisioning::explain(&leader.cluster, &job.job_id)
            .unwrap_or(details.waiting);
    }
    if let Some(progress) = super::backfill::progress(&job, &details) {
        return progress;
    }
    if let Some(pending) = &details.pending_checkpoint {
        return match pending.phase() {
            Phase::Committing => "waiting for the sinks to commit".to_owned(),
            _ => format!(
                "{} of {} subtasks have acknowledged",
                pending.acknowledged_subtasks, pending.total_subtasks
            ),
        };
    }
    let states = details.subtasks.iter().filter_map(|it| it.status);
    let deploying = states.filter(|it| it.state() == v1::SubtaskState::Deploying);
    match (deploying.count(), details.failure) {
        (0, Some(failure)) if job.state() == v1::JobState::Restarting => {
            format!("restarting after a failure: {}", failure.message)
        }
        (0, _) => String::new(),
        (count, _) => format!(
            "{count} of {} subtasks are starting",
            details.subtasks.len()
        ),
    }
}

pub fn logs(
    leader: &Layers,
    record: &v1::ApplicationRecord,
    request: &v1::ReadLogsRequest,
) -> Result<v1::ReadLogsResponse, Status> {
    let cursor = (!request.cursor.is_empty()).then(|| request.cursor.parse::<Cursor>());
    let cursor = cursor.transpose();
    let cursor = cursor.map_err(|error| Status::invalid_argument(error.to_string()))?;
    let (mut lines, next) = read_log(&leader.monitor, record, cursor);
    if cursor.is_none() && request.tail > 0 {
        lines.drain(..lines.len().saturating_sub(request.tail as usize));
    }
    for line in &mut lines {
        line.message = if line.level == OUTPUT_LEVEL {
            row_values::conceal("printed output", &line.message)
        } else {
            // A task manager does not know the application's name.
            with_application(&line.message, &record.name)
        };
    }
    Ok(v1::ReadLogsResponse {
        lines,
        cursor: next.to_string(),
    })
}
