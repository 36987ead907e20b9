//! The checks of a deployment with a backfill.

use std::cmp::Reverse;

use weir_application::reconcile::{self, RecordExt as _, Refusal};
use weir_common::ids::is_replay;
use weir_common::problem::{Action, ErrorCode, Problem, Remedy};
use weir_edits::backfill::{Backfill, Request};
use weir_edits::ledger::History;
use weir_proto::v1;

use crate::context::{Cluster, Context};
use crate::error::{Error, Result};
use crate::state::is_latest;

/// A backfill that can begin.
pub(crate) struct Approved {
    pub options: v1::Backfill,
    pub plan: v1::BackfillPlan,
    pub verdict: v1::EditVerdict,
    pub warnings: Vec<String>,
}

pub(crate) fn remedy() -> Remedy {
    Action::Backfill.worded("run `weir app deploy --backfill`")
}

pub(crate) fn invalid(reason: &str) -> Error {
    Error::invalid_request(format!("backfill: {reason}"))
}

pub(crate) fn check_request(request: &v1::DeployApplicationRequest, now_ms: i64) -> Result<()> {
    let Some(options) = &request.backfill else {
        return Ok(());
    };
    let chooses_state = request
        .restore
        .as_ref()
        .is_some_and(|restore| !is_latest(restore));
    if request.defer_checks {
        return Err(invalid("cannot be combined with defer_checks"));
    }
    if chooses_state && !options.only_if_needed {
        return Err(invalid(
            "rebuilds the state, so it cannot start from other state",
        ));
    }
    check_start(options, now_ms)
}

pub(crate) fn check_start(options: &v1::Backfill, now_ms: i64) -> Result<()> {
    match options.from_ms {
        Some(_) if !options.allow_inexact => Err(invalid("from_ms requires allow_inexact")),
        Some(from_ms) if !(0..=now_ms).contains(&from_ms) => {
            Err(invalid("the start time must be between 1970 and now"))
        }
        _ => Ok(()),
    }
}

pub(crate) async fn approve(
    context: Context<'_>,
    record: &v1::ApplicationRecord,
    graph: &v1::JobGraph,
    history: &History,
    options: v1::Backfill,
    no_start: bool,
) -> Result<Approved> {
    let state = record.state();
    if no_start && !(state.job_active && state.desired_state() == v1::DesiredState::Running) {
        return Err(invalid("starts the application, so it cannot stay stopped"));
    }
    if record.target_version() != record.current_version() {
        return Err(Refusal::Busy(record.name.clone()).into());
    }
    let version = previous_version(record).map_err(Error::Rejected)?;
    let previous = context.load_plan(record, version).await?;
    let backfill =
        plan(context, record, (&previous, graph), history, options).map_err(|problem| {
            Error::Rejected(problem.wrapped(|reason| format!("nothing was changed: {reason}")))
        })?;
    Ok(Approved {
        options,
        plan: backfill.summary(),
        verdict: backfill.verdict(),
        warnings: backfill.warnings().collect(),
    })
}

/// A replay runs in the profile that has the state.
pub(crate) fn check_profile(record: &v1::ApplicationRecord, profile: &str) -> Result<()> {
    if record.state().profile == profile {
        return Ok(());
    }
    Err(invalid(
        "cannot be combined with a change of the profile; deploy one after the other",
    ))
}

/// The version that has written the latest state, and with it the sinks.
pub fn previous_version(
    record: &v1::ApplicationRecord,
) -> std::result::Result<&v1::ApplicationVersion, Problem> {
    let state = record.state();
    let resume = state.resume.as_ref().filter(|_| !state.job_active);
    if resume.is_some_and(|point| point.event_time_reset.is_some()) {
        let message =
            "a backfill would discard the pending reset of event time; start the application first";
        return Err(Problem::new(ErrorCode::WrongStatus, message));
    }
    let number = if state.job_active {
        Some(state.version)
    } else {
        state.resume.as_ref().map(|point| point.version)
    };
    let is_replaced = state
        .pending_restore
        .as_ref()
        .is_some_and(|restore| !is_latest(restore));
    let version = number
        .filter(|_| !is_replaced)
        .and_then(|number| record.version(number));
    version.ok_or_else(|| {
        let message = "a backfill needs the plan that has written the application's state; start the application first";
        Problem::new(ErrorCode::WrongStatus, message)
    })
}

/// Checks a backfill from one plan of the application to another.
pub fn plan<'a>(
    context: Context<'_>,
    record: &v1::ApplicationRecord,
    (previous, new): (&'a v1::JobGraph, &'a v1::JobGraph),
    history: &'a History,
    options: v1::Backfill,
) -> std::result::Result<Backfill<'a>, Problem> {
    let state = record.state();
    // A cut-over has waited for the job to recover.
    let is_cut_over = state
        .queue
        .first()
        .is_some_and(|progress| progress.backfill.is_some() && progress.restarts_job);
    let is_interrupted = if is_cut_over || state.ending() == v1::application_state::Ending::Finished
    {
        let job = context.cluster.job(&state.job_id);
        job.is_none_or(|job| job.state() != v1::JobState::Finished)
    } else {
        was_interrupted(context.cluster, record, previous)
    };
    Ok(Backfill::plan(Request {
        previous,
        new,
        history,
        options,
        contents: state.sink_contents(),
        was_interrupted: !state.job_active && is_interrupted,
        connectors: context.connectors,
    })?)
}

/// Whether the sinks may have rows that are later than the application's state.
pub fn was_interrupted(
    cluster: &dyn Cluster,
    record: &v1::ApplicationRecord,
    graph: &v1::JobGraph,
) -> bool {
    let jobs = cluster.jobs();
    let own = jobs.iter().filter(|job| {
        job.application == record.name
            && job.submitted_ms >= record.state().created_ms
            && job.end_number > 0
    });
    let writers = own.filter(|job| {
        !is_replay(&job.application, &job.name) || job.state() == v1::JobState::Finished
    });
    let mut ended: Vec<&v1::JobRecord> = writers.map(AsRef::as_ref).collect();
    ended.sort_by_key(|job| Reverse(job.end_number));
    reconcile::was_interrupted(ended, graph)
}
