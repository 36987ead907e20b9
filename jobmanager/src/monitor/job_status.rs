//! What users see of a job: the log's record, the leader's picture and the task managers' words, put together.

use std::collections::BTreeMap;

use weir_access::Principal;
use weir_application::health::wording::with_application;
use weir_common::config::Role;
use weir_common::ids::SubtaskId;
use weir_proto::v1;

use crate::checkpoint::retention;
use crate::job::Jobs;
use crate::job::execution::subtask_info;
use crate::job::failure::last_failure;
use crate::job::status::JobStatus;
use crate::monitor::diagnosis::{
    Diagnosis, findings, loading_tables, skewed_subtasks, take_row_problems, waiting_for_input,
};
use crate::raft::meta::vertices;
use crate::raft::meta::view::has_ended;

/// One line of a list.
pub fn summary(record: &v1::JobRecord, status: Option<&JobStatus>) -> v1::JobSummary {
    let waiting = status.map(|status| status.waiting.clone());
    let parallelisms = vertices::parallelisms(record);
    v1::JobSummary {
        job_id: record.job_id.clone(),
        name: record.name.clone(),
        state: record.state,
        attempt: record.attempt,
        submitted_ms: record.submitted_ms,
        ended_ms: record.ended_ms,
        restarts: record.restarts,
        application: record.application.clone(),
        parallelism: parallelisms.iter().copied().max().unwrap_or(0),
        subtask_counts: Some(subtask_counts(record, status, parallelisms.iter().sum())),
        error: match waiting {
            Some(waiting) if !waiting.is_empty() => waiting,
            _ => record.error.clone(),
        },
    }
}

fn subtask_counts(
    record: &v1::JobRecord,
    status: Option<&JobStatus>,
    total: u32,
) -> v1::SubtaskCounts {
    let mut counts = v1::SubtaskCounts {
        total,
        ..Default::default()
    };
    match record.state() {
        v1::JobState::Finished => counts.finished = total,
        v1::JobState::Canceled => counts.canceled = total,
        v1::JobState::Failed => counts.failed = total,
        _ => {
            for state in status.iter().flat_map(|it| it.subtasks.values()) {
                match state {
                    v1::SubtaskState::Unspecified => {}
                    v1::SubtaskState::Deploying => counts.deploying += 1,
                    v1::SubtaskState::Running | v1::SubtaskState::EndOfData => counts.running += 1,
                    v1::SubtaskState::Finished => counts.finished += 1,
                    v1::SubtaskState::Failed => counts.failed += 1,
                    v1::SubtaskState::Canceled => counts.canceled += 1,
                }
            }
        }
    }
    counts
}

/// `details` for a caller with access to the job. Only those who could deploy a query of its tables see their rows.
pub fn shown_to(caller: &Principal, mut details: v1::GetJobResponse) -> v1::GetJobResponse {
    if !caller.has_role(Role::Operator) {
        for problem in &mut details.row_problems {
            problem.example = None;
        }
    }
    details
}

/// Everything about a job. Pass it through [`shown_to`] before it leaves the process.
pub fn details(jobs: &Jobs, record: &v1::JobRecord) -> v1::GetJobResponse {
    let mut status = jobs.get(&record.job_id).map(|job| job.status());
    // For an application, the provisioner's reason is the next step of its health.
    if let Some(status) = status
        .as_mut()
        .filter(|it| it.accepts.is_none() && !it.waiting.is_empty())
        && record.application.is_empty()
        && let Some(reason) = if jobs.cluster.has_provisioner() {
            crate::cluster::provisioning::explain(&jobs.cluster, &record.job_id)
        } else {
            crate::cluster::provisioning::explain_memory(&jobs.cluster, &record.job_id)
        }
    {
        status.waiting = reason;
    }
    let subtasks = match (&status, &record.graph) {
        (Some(status), Some(graph)) => subtasks(jobs, graph, &record.job_id, status),
        _ => record.subtasks.clone(),
    };
    let (activity, diagnosis) = diagnose(jobs, record, status.as_ref());
    let (state_times, batch, failed_in_row) = jobs.history.read(record, |it| {
        (
            it.state_times.clone(),
            it.is_batch,
            it.checkpoints.failed_in_row,
        )
    });
    let job = Some(summary(record, status.as_ref()));
    let status = status.unwrap_or_default();
    let mut details = v1::GetJobResponse {
        job,
        now_ms: jobs.env.clock.now_ms(),
        waiting: status.waiting,
        failure: last_failure(record),
        activity,
        bottleneck: diagnosis.bottleneck,
        watermarks: diagnosis.watermarks,
        pending_checkpoint: diagnosis.checkpoint,
        checkpoints: checkpoints(jobs, record),
        subtasks,
        failed_checkpoints: status.failed_checkpoints,
        last_checkpoint_failure: status.last_checkpoint_failure,
        vertices: vertices::of(record),
        restored_from: restored_from(record).to_owned(),
        fallbacks: record.fallbacks,
        last_fallback: record.last_fallback.clone(),
        state_times,
        batch,
        ..Default::default()
    };
    add_cause(jobs, record, &mut details);
    details.skewed_subtasks = skewed_subtasks(&details);
    details.row_problems = take_row_problems(&mut details, record.graph.as_ref());
    for problem in &mut details.row_problems {
        problem.next_step = with_application(&problem.next_step, &record.application);
    }
    details.findings = findings(&details, failed_in_row);
    if let Some(graph) = &record.graph {
        let has_option = |connector: &str| jobs.env.connectors.reports_quiet_splits(connector);
        let waiting = waiting_for_input(&details, graph, has_option);
        let loading = loading_tables(&details, graph);
        details.findings.extend(loading.into_iter().chain(waiting));
    }
    details
}

/// The provisioner learns why a task manager has failed only after the job has recorded the loss.
fn add_cause(jobs: &Jobs, record: &v1::JobRecord, details: &mut v1::GetJobResponse) {
    let members = jobs.cluster.members();
    let Some(cause) = members.cause_of_loss(&record.job_id, &record.error) else {
        return;
    };
    let summary = details.job.as_mut().map(|summary| &mut summary.error);
    let failure = details.failure.as_mut().map(|failure| &mut failure.message);
    for text in summary
        .filter(|error| **error == record.error)
        .into_iter()
        .chain(failure)
    {
        *text = format!("{text}: {cause}");
    }
}

/// The restore points. The newest has the ID and the time of the latest checkpoint that has found its state unchanged.
pub fn checkpoints(jobs: &Jobs, record: &v1::JobRecord) -> Vec<v1::CheckpointInfo> {
    let mut offered = retention::offered(record);
    if let Some(newest) = offered.last_mut().filter(|_| !has_ended(record.state())) {
        jobs.history
            .read(record, |history| history.checkpoints.renew(newest));
    }
    offered
}

/// The snapshot that the job was submitted with. For a job submitted at cluster version 1, the
/// path of a claimed snapshot is only known until that is deleted.
pub fn restored_from(record: &v1::JobRecord) -> &str {
    let paths = [
        &record.restored_from,
        &record.from_savepoint,
        &record.subsumed_savepoint,
    ];
    let path = paths.into_iter().find(|path| !path.is_empty());
    path.map_or("", String::as_str)
}

/// The recent activity of a job's subtasks, in their order, and what follows from it.
pub fn diagnose(
    jobs: &Jobs,
    record: &v1::JobRecord,
    status: Option<&JobStatus>,
) -> (Vec<v1::SubtaskActivity>, Diagnosis) {
    let (Some(status), Some(graph)) = (status, &record.graph) else {
        return Default::default();
    };
    let mut activity: Vec<_> = {
        let members = jobs.cluster.members();
        let own = members.running(&record.job_id, status.attempt);
        own.flat_map(|it| it.activity.iter().cloned()).collect()
    };
    activity.sort_by_key(|it| it.subtask.map(SubtaskId::from));
    let now_ms = jobs.term.monotonic_ms();
    let diagnosis = Diagnosis::new(graph, &activity, status.checkpoint, now_ms);
    (activity, diagnosis)
}

fn subtasks(
    jobs: &Jobs,
    graph: &v1::JobGraph,
    job_id: &str,
    status: &JobStatus,
) -> Vec<v1::SubtaskInfo> {
    let metrics: BTreeMap<SubtaskId, _> = (jobs.cluster.members().running(job_id, status.attempt))
        .flat_map(|running| &running.subtasks)
        .filter_map(|said| Some((said.subtask?.into(), said.metrics)))
        .collect();
    let info = |(&subtask, &state): (&SubtaskId, &v1::SubtaskState)| {
        let own = v1::SubtaskStatus {
            subtask: Some(subtask.into()),
            state: state.into(),
            metrics: metrics.get(&subtask).copied().flatten(),
        };
        subtask_info(graph, &status.slots, subtask, own)
    };
    status.subtasks.iter().map(info).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_operators_and_admins_see_example_rows() {
        let problem = v1::RowProblem {
            example: Some(v1::RowExample::default()),
            ..Default::default()
        };
        let job = v1::GetJobResponse {
            row_problems: vec![problem],
            ..Default::default()
        };
        let sees = |role| {
            shown_to(&Principal::new("caller", role), job.clone()).row_problems[0]
                .example
                .is_some()
        };
        let roles = [Role::Viewer, Role::Member, Role::Operator, Role::Admin];
        assert_eq!(roles.map(sees), [false, false, true, true]);
    }
}
