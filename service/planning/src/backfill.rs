//! The checks of a deployment with a backfill, and the graphs of its replay.

use std::cmp::Reverse;
use std::time::Duration;

use prost::Message as _;
use weir_application::reconcile::{self, RecordExt as _, Refusal, Round};
use weir_common::ids::is_replay;
use weir_common::limits::CONTROL_MESSAGE_BYTES;
use weir_common::problem::{ACCEPT_INEXACT, Action, ErrorCode, Problem, Remedy};
use weir_connectors_api::history;
use weir_edits::backfill::{Backfill, BackfillError, Request};
use weir_edits::ledger::History;
use weir_edits::skips;
use weir_job::Job;
use weir_job::rescale::Rescale;
use weir_proto::v1;

use crate::context::{Candidate, Cluster, Context};
use crate::error::{Error, Result};
use crate::ledger;
use crate::state::{State, is_latest};

/// A deployment also has the restored positions, which are as large as those in the graph.
const GRAPH_BYTES_MAX: usize = CONTROL_MESSAGE_BYTES / 4;
/// For a checkpoint, the start of a task manager and the first records.
const INPUT_TIMEOUT: Duration = Duration::from_secs(30);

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
    let chooses_state = !request.restore.as_ref().is_none_or(is_latest);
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
    latest: &State,
    options: v1::Backfill,
    no_start: bool,
) -> Result<Approved> {
    let state = record.state();
    if no_start && !(state.job_active && state.desired_state() == v1::DesiredState::Running) {
        return Err(invalid(
            "starts the application, so it cannot stay stopped; start it first, or let the deployment start it",
        ));
    }
    if record.target_version() != record.current_version() {
        return Err(Refusal::Busy(record.name.clone()).into());
    }
    let version = previous_version(record).map_err(Error::Rejected)?;
    let previous = context.load_plan(record, version).await?;
    let past = (&latest.history, latest.manifest());
    let backfill = plan(context, record, (&previous, graph), past, options).map_err(unchanged)?;
    Ok(Approved {
        options,
        plan: backfill.summary(),
        verdict: backfill.verdict(),
        warnings: backfill.warnings().collect(),
    })
}

fn unchanged(problem: Problem) -> Error {
    Error::Rejected(problem.wrapped(|reason| format!("nothing was changed: {reason}")))
}

/// Plans the first round of an approved backfill, and lets its sources look for their input.
pub(crate) async fn check_input(
    candidate: Candidate<'_>,
    record: &v1::ApplicationRecord,
    new: &v1::JobGraph,
    approved: &mut Approved,
) -> Result<()> {
    let (context, inspector) = (candidate.context, candidate.inspector);
    let version = previous_version(record).map_err(Error::Rejected)?;
    let plans = (context.load_plan(record, version).await?, new.clone());
    let round = Round {
        operation: 0,
        version: 0,
        parallelism: new.widest_parallelism().unwrap_or(1),
        options: approved.options,
        number: 1,
        is_last: false,
    };
    let checking = async {
        let manifest = inspector.newest_checkpoint(record).await?;
        let mut graph = graph(context, record, plans, &manifest, &round).await?;
        if round.options.allow_inexact {
            crate::sample::add_record_times(&mut graph, context.connectors)?;
        }
        inspector.check_replay(graph).await
    };
    let reason = match tokio::time::timeout(INPUT_TIMEOUT, checking).await {
        Ok(Ok(clauses)) => {
            (approved.verdict.summary).extend(clauses.iter().map(|clause| format!("; {clause}")));
            return Ok(());
        }
        Ok(Err(Error::Rejected(problem))) => return Err(unchanged(problem)),
        Ok(Err(error)) => error.to_string(),
        Err(_) => "it took too long".to_owned(),
    };
    if reason.contains(ACCEPT_INEXACT) {
        let problem = Problem::new(ErrorCode::InexactBackfill, reason);
        let remedy = Action::AcceptInexact.worded(ACCEPT_INEXACT);
        return Err(unchanged(problem.marking(remedy)));
    }
    if reason.contains(history::REFUSAL) {
        let problem = Problem::new(ErrorCode::FailedPrecondition, reason);
        return Err(unchanged(problem));
    }
    let warning = format!(
        "the input of the backfill was not checked, so the replay may still refuse it: {reason}"
    );
    approved.warnings.push(warning);
    Ok(())
}

/// The graph of a round that reads up to a checkpoint of the previous version.
pub async fn graph(
    context: Context<'_>,
    record: &v1::ApplicationRecord,
    (mut previous, mut new): (v1::JobGraph, v1::JobGraph),
    manifest: &v1::Manifest,
    round: &Round,
) -> Result<v1::JobGraph> {
    let (history, connectors) = (ledger::history(context).await?, context.connectors);
    // Its key groups and sinks do not limit the replay, whose graph is validated as a whole.
    let version = previous_version(record).map_err(Error::Rejected)?;
    if round.parallelism != version.parallelism {
        Rescale::whole(round.parallelism).apply(&mut previous);
    }
    // The previous version must produce what the sinks have, whatever has been skipped since.
    let skipped = (&history.ledger.skipped[..], &history.skipped[..]);
    let lacking = skips::lacking(skipped, (&previous, Some(manifest)), connectors);
    skips::apply(&lacking, &mut previous, connectors);
    skips::apply(&history.skipped, &mut new, connectors);
    let past = (&history, Some(manifest));
    let backfill =
        plan(context, record, (&previous, &new), past, round.options).map_err(Error::Rejected)?;
    let refused = |error: BackfillError| Error::Rejected(error.into());
    let ledger = v1::Ledger {
        backfilled_ms: context.cluster.now_ms(),
        ..backfill.ledger(round.version, manifest).map_err(refused)?
    };
    let graph = (backfill.graph(round.number, round.is_last, manifest, ledger)).map_err(refused)?;
    let failure = |message| Error::rejected(ErrorCode::OperationFailed, message);
    let job = Job::try_from(graph)
        .map_err(|reason| failure(format!("cannot replay both versions in one job: {reason}")))?;
    if job.graph().encoded_len() > GRAPH_BYTES_MAX {
        let limit_mib = GRAPH_BYTES_MAX >> 20;
        return Err(failure(format!(
            "the source positions, such as the names of the files read, exceed {limit_mib} MiB"
        )));
    }
    Ok(job.into_graph())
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
    let number = number.filter(|_| state.pending_restore.as_ref().is_none_or(is_latest));
    let version = number.and_then(|number| record.version(number));
    version.ok_or_else(lacks_plan)
}

pub(crate) fn lacks_plan() -> Problem {
    let message = "a backfill needs the plan that has written the application's state; start the application first";
    Problem::new(ErrorCode::WrongStatus, message)
}

/// Checks a backfill from one plan of the application to another.
fn plan<'a>(
    context: Context<'_>,
    record: &v1::ApplicationRecord,
    (previous, new): (&'a v1::JobGraph, &'a v1::JobGraph),
    (history, manifest): (&'a History, Option<&v1::Manifest>),
    options: v1::Backfill,
) -> std::result::Result<Backfill<'a>, Problem> {
    let state = record.state();
    // A cut-over has waited for the job to recover.
    let first = state.queue.first();
    let is_cut_over = first.is_some_and(|first| first.backfill.is_some() && first.restarts_job);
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
        was_drained: manifest.is_some_and(|manifest| manifest.drained),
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
