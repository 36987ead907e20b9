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
use super::commit::Commit;
use super::deployment::predecessors;
use super::io::Attempt;
use super::placement::Placement;
use super::prepare::prepare;
use super::{Context, io, slots_of, snapshots};
use crate::checkpoint::takeover::announcements;
use crate::checkpoint::{storage, unrecorded};
use crate::cluster::members::{Members, Wanted};
use crate::cluster::scheduler::place::Shortage;
use crate::leadership::Leadership;
use crate::raft::ProposeError;
use crate::raft::meta::version::CLUSTER_VERSION_2;
use crate::raft::meta::view::newest_checkpoint_id;
use crate::raft::rebuild::SKIPPED_CHECKPOINTS;
use crate::storage::backup::guard::{self, Check};

/// Why an input does not come.
pub(super) enum Gone {
    /// Another leads.
    Deposed,
    /// Only the log knows what became of it.
    Reload,
}

pub(super) type Outgoing = Result<Option<Input>, Gone>;

type Call = BoxFuture<'static, Outgoing>;

/// `None` for what takes no time. `base`: the job's checkpoint folder.
pub(super) fn of(
    leader: Arc<Leadership>,
    context: &Context,
    base: String,
    action: Action,
) -> Option<Call> {
    let (job_id, number) = (context.job_id.clone(), context.attempt);
    let attempt = Attempt {
        fence: leader.fence(&job_id, number),
        slots: Arc::clone(&context.slots),
        profile: context.graph.profile.clone(),
    };
    Some(match action {
        Action::ChooseRestore(verify) => choose_restore(leader, job_id, base, verify).boxed(),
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
                fallback: match leader.raft.view().read().cluster_version() >= CLUSTER_VERSION_2 {
                    true => choice.restore.fallback.clone(),
                    false => String::new(),
                },
            };
            start_attempt(leader, start, choice).boxed()
        }
        Action::Record(state, command) => record(leader, job_id, number, state, *command).boxed(),
        Action::Deploy(restore) => deploy(leader, context, attempt, restore.from, base),
        Action::HandOver(step) => hand_over(leader, context, attempt, step),
        Action::TearDown => tear_down(leader, context, attempt),
        Action::Prepare(rescale) => {
            let mut graph = v1::JobGraph::clone(&context.graph);
            rescale.apply(&mut graph);
            let places = successors(&leader.members.lock(), context, Some(&rescale));
            Box::pin(async move {
                prepare(&leader, attempt.fence, graph, places, &base).await;
                Ok(Some(Input::Prepared(number)))
            })
        }
        Action::Finish => finish(leader, context, attempt),
        Action::Checkpoint(request) => {
            let (graph, commits) = (Arc::clone(&context.graph), context.is_transactional);
            let descriptions = Arc::clone(&context.descriptions);
            Box::pin(async move {
                let event = snapshots::carry_out(
                    leader,
                    attempt,
                    graph,
                    descriptions,
                    base,
                    commits,
                    request,
                );
                Ok(event.await?.map(|event| Input::Checkpoint(number, event)))
            })
        }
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
pub(super) fn answered<T>(result: Result<T, ProposeError>) -> Result<Result<T, String>, Gone> {
    match result {
        Ok(value) => Ok(Ok(value)),
        Err(ProposeError::Refused(refusal)) => Ok(Err(refusal.0)),
        Err(ProposeError::NotLeader) => Err(Gone::Deposed),
        // Never said of a command about a job.
        Err(ProposeError::Membership(refusal)) => Ok(Err(refusal.to_string())),
        Err(ProposeError::Unknown(why)) => {
            tracing::warn!("the outcome of a Raft proposal is unknown, reloading the job: {why}");
            Err(Gone::Reload)
        }
    }
}

async fn choose_restore(
    leader: Arc<Leadership>,
    job_id: String,
    base: String,
    verify: Verify,
) -> Outgoing {
    let Some(mut job) = leader.raft.view().read().job(&job_id) else {
        return Err(Gone::Reload);
    };
    if let Err(error) = guard::secure_job(&leader, &job_id, Check::Always).await {
        return Ok(Some(Input::RestoreChosen(Err((error.to_string(), true)))));
    }
    if may_lack_checkpoint(&leader, &job) {
        match unrecorded::find(&leader.s3, &job).await {
            Ok(None) => {}
            Ok(checkpoint) => {
                let complete = Command::CompleteCheckpoint(v1::CompleteCheckpointCommand {
                    job_id: job_id.clone(),
                    attempt: job.attempt,
                    checkpoint,
                });
                // If it is refused, the log has it by now or the job is ending.
                let _ = answered(leader.propose(complete).await)?;
                job = leader.raft.view().read().job(&job_id).ok_or(Gone::Reload)?;
            }
            Err(error) => return Ok(Some(Input::RestoreChosen(Err((error.to_string(), true))))),
        }
    }
    let newest_checkpoint_id = newest_checkpoint_id(&job);
    let chosen = storage::choose_restore(&leader.s3, leader.connectors, &job, &base, verify).await;
    Ok(Some(Input::RestoreChosen(chosen.map(|restore| Choice {
        restore,
        newest_checkpoint_id,
        announcements: announcements(&job),
    }))))
}

/// A rebuilt quorum can lack the last entries of the log, and skips checkpoint IDs. The backup of an application reveals that, but
/// a plain job has none.
fn may_lack_checkpoint(leader: &Leadership, job: &v1::JobRecord) -> bool {
    let commits = |graph| weir_sql::guarantee::commits_output(graph, leader.connectors);
    job.application.is_empty()
        && job.next_checkpoint_id > newest_checkpoint_id(job) + SKIPPED_CHECKPOINTS
        && job.graph.as_ref().is_some_and(commits)
}

async fn start_attempt(
    leader: Arc<Leadership>,
    start: v1::StartAttemptCommand,
    choice: Choice,
) -> Outgoing {
    let (job_id, attempt, slots) = (start.job_id.clone(), start.attempt, start.slots.len());
    let result = leader.propose(Command::StartAttempt(start)).await;
    let result = answered(result)?.map(drop);
    if result.is_ok() {
        remember_start(&leader, &job_id, &choice.restore);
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
    Ok(Some(Input::AttemptStarted(result)))
}

fn remember_start(leader: &Leadership, job_id: &str, restore: &storage::Restore) {
    let Some(job) = leader.raft.view().read().job(job_id) else {
        return;
    };
    let now_ms = leader.clock.now_ms();
    leader.history.update(job_id, |history| {
        history.enter(v1::JobState::Scheduling, now_ms);
        history.checkpoints.restore(restore, &job, now_ms);
    });
}

async fn record(
    leader: Arc<Leadership>,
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
    let result = answered(leader.propose(command).await)?.map(drop);
    if result.is_ok() {
        let (now_ms, is_fatal) = (leader.clock.now_ms(), state == v1::JobState::Failed);
        leader.history.update(&job_id, |history| {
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
    Ok(Some(Input::Recorded(state, result)))
}

fn deploy(
    leader: Arc<Leadership>,
    context: &Context,
    attempt: Attempt,
    restore: Option<v1::RestoreFrom>,
    checkpoint_base: String,
) -> Call {
    // What runs on writes files in the name of an older attempt.
    if context.kept.is_empty() {
        leader.sweep(&context.job_id, &checkpoint_base);
    }
    let common = v1::DeployRequest {
        fence: Some(attempt.fence.clone()),
        graph: Some(v1::JobGraph::clone(&context.graph)),
        restore,
        checkpoint_base,
        kept_vertices: context.kept.vertices(),
        predecessors: context
            .former
            .as_ref()
            .map(|former| predecessors(former, &context.graph, &context.slots)),
        ..Default::default()
    };
    Box::pin(async move {
        let deployed = io::deploy(&leader.task_managers, &attempt, common).await;
        let result = deployed.map_err(|error| {
            leader.not_reached(&error.unreached);
            if error.passing {
                leader.suspect(&attempt.fence.job_id, &error.failed, 1);
            }
            (error.reason, error.passing)
        });
        Ok(Some(Input::Deployed(attempt.fence.attempt, result)))
    })
}

fn hand_over(
    leader: Arc<Leadership>,
    context: &Context,
    mut on: Attempt,
    step: HandoverStep,
) -> Call {
    if let (Some(former), HandoverStep::Switch | HandoverStep::Release) = (&context.former, step) {
        on.slots = Arc::clone(&former.slots);
    }
    Box::pin(async move {
        let (job, attempt) = (&on.fence.job_id, on.fence.attempt);
        tracing::info!(%job, "handover to attempt {attempt}: {step:?}");
        let result = io::hand_over(&leader.task_managers, &on, step).await;
        Ok(Some(Input::HandedOver(attempt, step, result)))
    })
}

fn finish(leader: Arc<Leadership>, context: &Context, attempt: Attempt) -> Call {
    let (is_hosted, keeps_copies) = (context.graph.has_hosted_vertices(), context.has_successor);
    let flushes =
        context.capabilities().commits_at_end_of_input || !context.has_checkpoint_directory();
    Box::pin(async move {
        if flushes
            && let Err(error) =
                guard::before_commit(&leader, &attempt.fence.job_id, Check::Always).await
        {
            return Ok(Some(Input::Finished(
                attempt.fence.attempt,
                Err(error.to_string()),
            )));
        }
        let finished = io::finish(&leader.task_managers, &attempt, flushes, keeps_copies).await;
        let subtasks = finished.map(|answer| {
            if is_hosted {
                (leader.program_results).insert(&attempt.fence.job_id, answer.accumulators);
            }
            answer.subtasks
        });
        Ok(Some(Input::Finished(attempt.fence.attempt, subtasks)))
    })
}

fn tear_down(leader: Arc<Leadership>, context: &Context, mut attempt: Attempt) -> Call {
    if let Some(former) = &context.former {
        let both = context.slots.iter().chain(former.slots.iter());
        attempt.slots = Arc::new(Placement::new(both.cloned().collect()));
    }
    let (kept, is_hosted) = (context.kept.vertices(), context.graph.has_hosted_vertices());
    let last = leader.last_snapshot_of_ended(&context.job_id);
    let retention = context.graph.checkpoint.as_ref().map(|it| it.retention());
    let is_retained = retention == Some(v1::CheckpointRetention::OnCancellation);
    let retained = last.filter(|id| *id > 0 && is_retained && context.is_transactional);
    let commit = retained.map(|id| (id, Commit::new(attempt.clone(), &context.graph, true)));
    Box::pin(async move {
        let may_settle =
            last.is_some() && super::commit::may_settle(&leader, &attempt.fence.job_id).await;
        let last = last.filter(|_| may_settle);
        if let Some((id, commit)) = commit.filter(|_| may_settle) {
            commit.before_cancel(&leader, id).await;
        }
        let lives = |id: &str| leader.members.lock().knows(id);
        let pool = &leader.task_managers;
        let unreached = io::tear_down(pool, &attempt, &kept, last, is_hosted, lives).await;
        leader.not_reached(&unreached);
        Ok(Some(Input::TornDown(attempt.fence.attempt)))
    })
}
