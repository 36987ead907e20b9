//! The checks of a deployment with a backfill, and the progress of its replay.

use std::collections::BTreeSet;

use tonic::Status;
use weir_application::reconcile::{RecordExt as _, Refusal, VersionExt as _};
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use super::refused;
use crate::application::planning::compatibility::is_latest;
use crate::application::{RequestError, backfill, refusal_status, storage};
use crate::cluster::leadership::Leadership;
use crate::raft::meta::version::CLUSTER_VERSION_3;

/// The text of the remedy.
pub const RUN_BACKFILL: &str = "run `weir app deploy --backfill`";

/// A backfill that can begin.
pub struct Approved {
    pub options: v1::Backfill,
    pub plan: v1::BackfillPlan,
    pub verdict: v1::EditVerdict,
    pub warnings: Vec<String>,
}

fn invalid(reason: &str) -> Status {
    refused(Refusal::Invalid(format!("backfill: {reason}")))
}

pub fn check_request(request: &v1::DeployApplicationRequest, now_ms: i64) -> Result<(), Status> {
    let Some(options) = &request.backfill else {
        return Ok(());
    };
    let chooses_state = request
        .restore
        .as_ref()
        .is_some_and(|restore| !is_latest(restore));
    match options.from_ms {
        _ if request.defer_checks => Err(invalid("cannot be combined with defer_checks")),
        _ if chooses_state && !options.only_if_needed => Err(invalid(
            "rebuilds the state, so it cannot start from other state",
        )),
        Some(_) if !options.allow_inexact => Err(invalid("from_ms requires allow_inexact")),
        Some(from_ms) if !(0..=now_ms).contains(&from_ms) => {
            Err(invalid("the start time must be between 1970 and now"))
        }
        _ => Ok(()),
    }
}

pub async fn approve(
    leader: &Leadership,
    record: &v1::ApplicationRecord,
    graph: &v1::JobGraph,
    request: &v1::DeployApplicationRequest,
) -> Result<Approved, Status> {
    let supported = leader.raft.view().read().require_version(CLUSTER_VERSION_3);
    supported.map_err(RequestError::from)?;
    let state = record.state();
    if request.no_start && !(state.job_active && state.desired_state() == v1::DesiredState::Running)
    {
        return Err(invalid("starts the application, so it cannot stay stopped"));
    }
    if record.target_version() != record.current_version() {
        return Err(refused(Refusal::Busy(record.name.clone())));
    }
    let version = backfill::previous_version(record).map_err(refusal_status)?;
    let previous = storage::load_plan(&leader.s3, record, version).await?;
    let options = request.backfill.unwrap_or_default();
    let mut earlier = Vec::new();
    for other in &record.versions {
        if other.number != version.number && other.is_planned() && record.was_deployed(other.number)
        {
            earlier.push(storage::load_plan(&leader.s3, record, other).await?);
        }
    }
    let backfill = backfill::plan(leader, record, (&previous, graph), &earlier, options);
    let backfill = backfill.map_err(|problem| {
        refusal_status(problem.wrapped(|reason| format!("nothing was changed: {reason}")))
    })?;
    Ok(Approved {
        options,
        plan: backfill.summary(),
        verdict: backfill.verdict(),
        warnings: backfill.warnings().collect(),
    })
}

/// `None` unless the job is a running replay.
pub fn progress(job: &v1::JobRecord, details: &v1::GetJobResponse) -> Option<String> {
    let graph = job
        .graph
        .as_ref()
        .filter(|_| job.state() == v1::JobState::Running)?;
    let replay = graph.replay.as_ref()?;
    let reads = |vertex: &&v1::Vertex| {
        let head = vertex.chain.first();
        head.is_some_and(|head| matches!(head.kind, Some(Kind::Source(_))))
    };
    let sources: BTreeSet<u32> = graph
        .vertices
        .iter()
        .filter(reads)
        .map(|vertex| vertex.id)
        .collect();
    let is_source = |subtask: Option<v1::SubtaskId>| {
        subtask.is_some_and(|subtask| sources.contains(&subtask.vertex))
    };
    let statuses = details
        .subtasks
        .iter()
        .filter_map(|subtask| subtask.status)
        .filter(|status| is_source(status.subtask));
    let read: u64 = statuses
        .clone()
        .filter_map(|status| status.metrics)
        .map(|metrics| metrics.records_in)
        .sum();
    let round = replay.round;
    if statuses
        .into_iter()
        .all(|status| status.state() >= v1::SubtaskState::EndOfData)
    {
        return Some(if replay.is_last {
            "writing to the sinks".to_owned()
        } else {
            format!("round {round} has read its input")
        });
    }
    let activity = details
        .activity
        .iter()
        .filter(|activity| is_source(activity.subtask));
    let left: u64 = activity
        .clone()
        .filter_map(|activity| activity.pending_records)
        .sum();
    let rate: f64 = activity
        .clone()
        .map(|activity| activity.records_in_per_second)
        .sum();
    let rest = match activity.filter_map(|activity| activity.behind_ms).max() {
        _ if left > 0 && rate >= 1.0 => {
            format!(", {left} left (about {:.0} s)", left as f64 / rate)
        }
        _ if left > 0 => format!(", {left} left"),
        Some(behind_ms) => format!(", {} s behind", behind_ms / 1000),
        None => String::new(),
    };
    Some(format!("round {round}: {read} records read{rest}"))
}
