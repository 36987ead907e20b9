//! What a job asks for that takes time: entries of the log, the object store, calls to task managers. Each comes back as an input.

use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use weir_common::metric_names;
use weir_job::rescale::Rescale;
use weir_proto::v1::meta_command::Command;
use weir_proto::v1::{self, HandoverStep};
use weir_snapshot::recovery::Verify;

use super::action::{Action, Choice, Input};
use super::deployment::predecessors;
use super::io::Attempt;
use super::placement::Placement;
use super::{Context, slots_of, snapshots};
use crate::checkpoint::takeover::announcements;
use crate::checkpoint::{storage, unrecorded};
use crate::cluster::members::{Members, Wanted};
use crate::cluster::scheduler::place::Shortage;
use crate::job::Jobs;
use crate::raft::ProposeError;
use crate::raft::meta::view::{has_ended, newest_checkpoint_id};
use crate::raft::rebuild::SKIPPED_CHECKPOINTS;
use crate::storage::backup::guard::{self, Check};

/// Why the driver stops its state machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Interruption {
    /// The job or the term has ended.
    End,
    /// The outcome of a proposal is unknown, so the job must be read from the log again.
    Reload,
}

pub(super) type Outgoing = Result<Option<Input>, Interruption>;

type Call = BoxFuture<'static, Outgoing>;

/// `None` for what takes no time. `base`: the job's checkpoint folder.
pub(super) fn of(jobs: Arc<Jobs>, context: &Context, base: &str, action: Action) -> Option<Call> {
    let (job_id, number) = (context.job_id.clone(), context.attempt);
    let mut attempt = Attempt {
        jobs: Arc::clone(&jobs),
        fence: jobs.fence(&job_id, number),
        slots: Arc::clone(&context.slots),
        graph: Arc::clone(&context.graph),
        descriptions: Arc::clone(&context.descriptions),
        is_transactional: context.is_transactional,
        base: base.to_owned(),
    };
    Some(match action {
        Action::ChooseRestore(verify) => choose_restore(jobs, job_id, attempt.base, verify).boxed(),
        Action::StartAttempt {
            attempt,
            slots,
            choice,
            rescale,
        } => {
            let rescale = rescale.unwrap_or(Rescale::whole(0));
            let start = v1::StartAttemptCommand {
                job_id,
                attempt,
                slots,
                newest_checkpoint_id: choice.newest_checkpoint_id,
                restored_checkpoint_id: choice.restore.checkpoint_id,
                parallelism: rescale.parallelism,
                vertices: rescale.vertices,
                fallback: choice.restore.fallback.clone(),
            };
            start_attempt(jobs, start, choice).boxed()
        }
        Action::Record(state, command) => record(jobs, job_id, number, state, *command).boxed(),
        Action::Deploy(restore) => deploy(context, attempt, restore.from),
        Action::HandOver(step) => {
            if let (Some(former), HandoverStep::Switch | HandoverStep::Release) =
                (&context.former, step)
            {
                attempt.slots = Arc::clone(&former.slots);
            }
            Box::pin(async move {
                let result = attempt.hand_over(step).await.map_err(reason);
                Ok(Some(Input::HandedOver(number, step, result)))
            })
        }
        Action::TearDown => tear_down(context, attempt),
        Action::Prepare(rescale) => {
            let mut graph = v1::JobGraph::clone(&context.graph);
            rescale.apply(&mut graph);
            let places = successors(&jobs.cluster.members(), context, Some(&rescale));
            Box::pin(async move {
                if let Ok(places) = places {
                    attempt.slots = Arc::new(Placement::new(places));
                    attempt.fetch_state(graph).await;
                }
                Ok(Some(Input::Prepared(number)))
            })
        }
        Action::Finish => {
            let flushes = context.capabilities().commits_at_end_of_input
                || !context.has_checkpoint_directory();
            let keeps_copies = context.has_successor;
            Box::pin(async move {
                let subtasks = attempt.finish(flushes, keeps_copies).await.map_err(reason);
                Ok(Some(Input::Finished(number, subtasks)))
            })
        }
        Action::Checkpoint(request) => Box::pin(async move {
            let event = snapshots::carry_out(&attempt, request).await?;
            Ok(event.map(|event| Input::Checkpoint(number, event)))
        }),
        Action::AllocateSlots(_)
        | Action::AllocateSuccessors(_)
        | Action::ReleaseSlots
        | Action::ReleaseFormerSlots
        | Action::Suspect(..)
        | Action::Answer(_)
        | Action::Clean
        | Action::Reload
        | Action::Done => return None,
    })
}

/// The slots that the attempt would get which takes over from the current one.
pub(super) fn successors(
    members: &Members,
    context: &Context,
    rescale: Option<&Rescale>,
) -> Result<Vec<v1::SlotPlace>, Shortage> {
    let wanted = rescale.map_or(context.slots_wanted(), |rescale| {
        let mut graph = v1::JobGraph::clone(&context.graph);
        rescale.apply(&mut graph);
        Wanted::exactly(slots_of(&graph))
    });
    let by_index = rescale.is_some_and(|rescale| rescale.spares_some(&context.graph));
    members.successors(context.applicant(), wanted, &context.slots, by_index)
}

/// A refusal is an answer; everything else means that this leader knows no more.
pub(super) fn answered<T>(
    result: Result<T, ProposeError>,
) -> Result<Result<T, ProposeError>, Interruption> {
    match result {
        Ok(_) | Err(ProposeError::Refused(_) | ProposeError::Membership(_)) => Ok(result),
        Err(ProposeError::NotLeader) => Err(Interruption::End),
        Err(ProposeError::Unknown(why)) => {
            tracing::warn!("the outcome of a Raft proposal is unknown, reloading the job: {why}");
            Err(Interruption::Reload)
        }
    }
}

/// The state machines never branch on the cause of a failure. They only record it and show it to users.
pub(super) fn reason(error: impl std::error::Error) -> String {
    error.to_string()
}

async fn choose_restore(jobs: Arc<Jobs>, job_id: String, base: String, verify: Verify) -> Outgoing {
    let Some(mut job) = jobs.term.view().job(&job_id) else {
        return Err(Interruption::Reload);
    };
    if let Err(error) = guard::secure_job(&jobs.storage, &job_id, Check::Always).await {
        return Ok(Some(Input::RestoreChosen(Err((error.to_string(), true)))));
    }
    if may_lack_checkpoint(&jobs, &job) {
        let found = unrecorded::find(&jobs.env.s3, &job, &[]).await;
        match found.map(|found| found.completed) {
            Ok(None) => {}
            Ok(checkpoint) => {
                let complete = Command::CompleteCheckpoint(v1::CompleteCheckpointCommand {
                    job_id: job_id.clone(),
                    attempt: job.attempt,
                    checkpoint,
                });
                // If it is refused, the log has it by now or the job is ending.
                let _ = answered(jobs.term.propose(complete).await)?;
                job = jobs.term.view().job(&job_id).ok_or(Interruption::Reload)?;
            }
            Err(error) => return Ok(Some(Input::RestoreChosen(Err((error.to_string(), true))))),
        }
    }
    let newest_checkpoint_id = newest_checkpoint_id(&job);
    let chosen =
        storage::choose_restore(&jobs.env.s3, jobs.env.connectors, &job, &base, verify).await;
    Ok(Some(Input::RestoreChosen(chosen.map(|restore| Choice {
        restore,
        newest_checkpoint_id,
        announcements: announcements(&job),
    }))))
}

/// A rebuilt quorum can lack the last entries of the log, and skips checkpoint IDs. The backup of an application reveals that, but
/// a plain job has none. A long idle period leaves such a gap too, which only costs a listing.
fn may_lack_checkpoint(jobs: &Jobs, job: &v1::JobRecord) -> bool {
    let commits = |graph| weir_sql::guarantee::commits_output(graph, jobs.env.connectors);
    job.application.is_empty()
        && job.next_checkpoint_id > newest_checkpoint_id(job) + SKIPPED_CHECKPOINTS
        && job.graph.as_ref().is_some_and(commits)
}

async fn start_attempt(
    jobs: Arc<Jobs>,
    start: v1::StartAttemptCommand,
    choice: Choice,
) -> Outgoing {
    let (job_id, attempt, slots) = (start.job_id.clone(), start.attempt, start.slots.len());
    let result = jobs.term.propose(Command::StartAttempt(start)).await;
    let result = answered(result)?.map(drop);
    if result.is_ok() {
        let (job, now_ms) = (jobs.term.view().job(&job_id), jobs.env.clock.now_ms());
        jobs.history.update(&job_id, |history| {
            history.enter(v1::JobState::Scheduling, now_ms);
            history
                .checkpoints
                .restore(&choice.restore, &job.unwrap_or_default(), now_ms);
        });
        // From the start, so that a rate over the first failure can be computed.
        for name in [metric_names::JOB_RESTARTS, metric_names::CHECKPOINTS_FAILED] {
            metrics::counter!(name, "job" => job_id.clone()).increment(0);
        }
        let fallback = &choice.restore.fallback;
        metrics::counter!(metric_names::JOB_FALLBACKS, "job" => job_id.clone())
            .increment(u64::from(!fallback.is_empty()));
        if !fallback.is_empty() {
            tracing::warn!(job = %job_id, attempt, "the job {fallback}");
        }
        tracing::info!(
            job = %job_id, attempt, slots, checkpoint = choice.restore.checkpoint_id,
            "attempt starts{}", match &choice.restore.from {
                Some(from) => format!(" from {}", from.base),
                None => " empty".to_owned(),
            }
        );
    }
    Ok(Some(Input::AttemptStarted(result.map_err(reason))))
}

async fn record(
    jobs: Arc<Jobs>,
    job_id: String,
    attempt: u64,
    state: v1::JobState,
    command: Command,
) -> Outgoing {
    let (error, counts) = match &command {
        Command::SetJobState(command) => (command.error.clone(), command.restart),
        Command::EndJob(command) => (command.error.clone(), false),
        _ => (String::new(), false),
    };
    let result = answered(jobs.term.propose(command).await)?.map(drop);
    if result.is_ok() {
        let (now_ms, is_fatal) = (jobs.env.clock.now_ms(), state == v1::JobState::Failed);
        jobs.history.update(&job_id, |history| {
            history.enter(state, now_ms);
            if counts || is_fatal {
                history.failures.add(&error, attempt, is_fatal, now_ms);
            }
        });
        let name = crate::raft::meta::view::state_name(state);
        match state {
            v1::JobState::Restarting if counts => {
                metrics::counter!(metric_names::JOB_RESTARTS, "job" => job_id.clone()).increment(1);
                tracing::warn!(job = %job_id, "job is {name}: {error}");
            }
            v1::JobState::Failed => tracing::error!(job = %job_id, "job is {name}: {error}"),
            _ => tracing::info!(job = %job_id, "job is {name}"),
        }
    }
    Ok(Some(Input::Recorded(state, result.map_err(reason))))
}

fn deploy(context: &Context, attempt: Attempt, restore: Option<v1::RestoreFrom>) -> Call {
    let jobs = &attempt.jobs;
    // What runs on writes files in the name of an older attempt.
    if context.kept.is_empty() {
        jobs.sweep(&context.job_id, &attempt.base);
    }
    let common = v1::DeployRequest {
        fence: Some(attempt.fence.clone()),
        graph: Some(v1::JobGraph {
            query_time_ms: jobs.query_time_ms(&context.job_id, &context.graph),
            ..v1::JobGraph::clone(&context.graph)
        }),
        restore,
        checkpoint_base: attempt.base.clone(),
        kept_vertices: context.kept.vertices(),
        predecessors: context
            .former
            .as_ref()
            .map(|former| predecessors(former, &context.graph, &context.slots)),
        ..Default::default()
    };
    Box::pin(async move {
        let result = attempt.deploy(common).await;
        Ok(Some(Input::Deployed(attempt.fence.attempt, result)))
    })
}

fn tear_down(context: &Context, mut attempt: Attempt) -> Call {
    if let Some(former) = &context.former {
        let both = context.slots.iter().chain(former.slots.iter());
        attempt.slots = Arc::new(Placement::new(both.cloned().collect()));
    }
    let kept = context.kept.vertices();
    let mut last = last_snapshot_of_ended(&attempt.jobs, &context.job_id);
    Box::pin(async move {
        if let Some(id) = last
            && !attempt.settle(id).await
        {
            last = None;
        }
        attempt.tear_down(&kept, last).await;
        Ok(Some(Input::TornDown(attempt.fence.attempt)))
    })
}

/// The newest checkpoint or savepoint of a job that has no further attempt, or 0. `None` if the job continues.
fn last_snapshot_of_ended(jobs: &Jobs, job_id: &str) -> Option<u64> {
    let job = jobs.term.view().job(job_id)?;
    let is_ending = job.state() == v1::JobState::Cancelling || has_ended(job.state());
    let ids = job
        .checkpoints
        .iter()
        .map(|snapshot| snapshot.checkpoint_id);
    is_ending.then(|| ids.max().unwrap_or(0))
}
