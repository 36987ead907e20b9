//! What the coordinator asks for: entries of the log, calls to task managers, manifests.

use weir_common::metric_names;
use weir_job::Capabilities;
use weir_proto::v1;
use weir_proto::v1::meta_command::Command;

use super::calls::{Interruption, answered, reason};
use super::io::Attempt;
use crate::checkpoint::coordinator::{Event, Request};
use crate::checkpoint::storage;
use crate::job::Jobs;
use crate::raft::meta::Outcome;
use crate::storage::backup::guard;

/// Does one thing and gives what came of it.
pub(super) async fn carry_out(
    attempt: &Attempt,
    request: Request,
) -> Result<Option<Event>, Interruption> {
    let (jobs, fence, graph) = (&attempt.jobs, &attempt.fence, &*attempt.graph);
    match request {
        Request::Allocate => {
            if let Err(error) = guard::before_checkpoint(&jobs.storage, &fence.job_id, graph).await
            {
                return Ok(Some(Event::Allocated(Err(error.to_string()))));
            }
            let begin = v1::BeginCheckpointCommand {
                job_id: fence.job_id.clone(),
                attempt: fence.attempt,
            };
            let proposed_ms = jobs.term.monotonic_ms();
            let result = jobs.term.propose(Command::BeginCheckpoint(begin)).await;
            let now_ms = jobs.term.monotonic_ms();
            jobs.pacing.lock().observe(now_ms, now_ms - proposed_ms);
            let id = answered(result)?
                .map_err(reason)
                .and_then(|outcome| match outcome {
                    Outcome::CheckpointId(id) => Ok(id),
                    other => Err(format!("expected a checkpoint ID, got {other:?}")),
                });
            Ok(Some(Event::Allocated(id)))
        }
        Request::Trigger {
            id,
            kind,
            savepoint_base,
            stop_sources,
            drain,
            unaligned_after_ms,
            begins_journals,
            defers_errors,
        } => {
            let trigger = v1::TriggerCheckpointRequest {
                fence: Some(fence.clone()),
                checkpoint_id: id,
                kind: kind.into(),
                timestamp_ms: jobs.env.clock.now_ms(),
                savepoint_base,
                stop_sources,
                drain,
                unaligned_after_ms,
                begins_journals: begins_journals && Capabilities::of(graph).live_rescale,
                audit: None,
                defers_errors,
            };
            Ok(send_trigger(attempt, &trigger).await)
        }
        Request::Audit { id, findings } => {
            let trigger = v1::TriggerCheckpointRequest {
                fence: Some(fence.clone()),
                checkpoint_id: id,
                timestamp_ms: jobs.env.clock.now_ms(),
                audit: Some(v1::Audit { findings }),
                ..Default::default()
            };
            Ok(send_trigger(attempt, &trigger).await)
        }
        Request::Publish {
            id,
            kind,
            savepoint_base,
            drained,
            operators,
        } => {
            // Without descriptions a snapshot can be restored, but not read.
            let (descriptions, stored_graph) = attempt.descriptions.get_or_init(|| {
                let connectors = jobs.env.connectors;
                let described = weir_edits::describe(graph, connectors).unwrap_or_else(|error| {
                    tracing::warn!(job = %fence.job_id, checkpoint = id, "failed to describe the state schema: {error}");
                    Vec::new()
                });
                (described, weir_edits::stored_graph(graph, connectors))
            });
            let commit_status = match attempt.is_transactional {
                true => v1::CommitStatus::Unconfirmed,
                false => v1::CommitStatus::Unspecified,
            };
            let manifest = v1::Manifest {
                commit_status: commit_status.into(),
                descriptions: descriptions.clone(),
                graph: stored_graph.clone(),
                checkpoint_id: id,
                kind: kind.into(),
                drained,
                operators,
                ..manifest_of(jobs, fence, graph)
            };
            let place = storage::place_of(&attempt.base, &savepoint_base, id);
            let result = storage::publish_manifest(&jobs.env.s3, &place, &manifest)
                .await
                .map_err(reason);
            Ok(Some(Event::Published { id, result }))
        }
        Request::Record(mut info) => {
            let id = info.checkpoint_id;
            info.completed_ms = jobs.env.clock.now_ms();
            let result = jobs.complete_checkpoint(fence, &info, &attempt.base).await;
            if result.is_ok() {
                report(&fence.job_id, fence.attempt, &info);
                jobs.history
                    .update(&fence.job_id, |history| history.checkpoints.complete(&info));
            }
            let result = answered(result)?.map_err(reason);
            Ok(Some(Event::Recorded { id, result }))
        }
        Request::Unchanged(mut info) => {
            let id = info.checkpoint_id;
            info.completed_ms = jobs.env.clock.now_ms();
            jobs.cleanup.skip(&fence.job_id, id);
            measure(&fence.job_id, &info);
            jobs.history
                .update(&fence.job_id, |history| history.checkpoints.complete(&info));
            Ok(Some(Event::Recorded { id, result: Ok(()) }))
        }
        Request::Notify {
            id,
            completed: true,
        } => {
            let result = attempt.commit(id).await.map_err(reason);
            Ok(Some(Event::Committed { id, result }))
        }
        Request::Notify { id, .. } => {
            if was_triggered(jobs, &fence.job_id, id) {
                let job = fence.job_id.clone();
                metrics::counter!(metric_names::CHECKPOINTS_FAILED, "job" => job).increment(1);
                tracing::info!(job = %fence.job_id, attempt = fence.attempt, checkpoint = id, "checkpoint aborted");
            }
            // A subtask that misses this aborts the checkpoint at the next barrier.
            let _ = attempt.notify(id, false).await;
            Ok(None)
        }
        Request::Answer(..)
        | Request::Settled(_)
        | Request::NotMoved(_)
        | Request::FailOver(..) => Ok(None),
    }
}

/// Returns an event only if a task manager has not taken the trigger.
async fn send_trigger(attempt: &Attempt, trigger: &v1::TriggerCheckpointRequest) -> Option<Event> {
    let error = attempt.trigger(trigger).await.err()?;
    attempt.suspect(&error.unreached);
    Some(Event::Declined {
        id: trigger.checkpoint_id,
        subtask: None,
        reason: error.reason,
    })
}

/// A new leader also aborts the last ID of its predecessor, which may have completed without a log entry.
fn was_triggered(jobs: &Jobs, job_id: &str, id: u64) -> bool {
    let job = jobs.term.view().job(job_id);
    job.is_some_and(|job| {
        id <= jobs
            .history
            .read(&job, |history| history.checkpoints.newest_id())
    })
}

/// What a manifest says about its job.
fn manifest_of(jobs: &Jobs, fence: &v1::Fence, graph: &v1::JobGraph) -> v1::Manifest {
    v1::Manifest {
        cluster_id: fence.cluster_id.clone(),
        job_id: fence.job_id.clone(),
        job_name: graph.name.clone(),
        attempt: fence.attempt,
        leader_term: fence.leader_term,
        created_ms: jobs.env.clock.now_ms(),
        max_parallelism: graph.max_parallelism,
        query_time_ms: (jobs.query_time_ms(&fence.job_id, graph))
            .filter(|_| weir_upgrade::records_query_time(graph)),
        flink_version: (graph.hosted.as_ref()).map_or_default(|it| it.flink_version.clone()),
        ..Default::default()
    }
}

fn measure(job_id: &str, info: &v1::CheckpointInfo) {
    let job = || job_id.to_owned();
    metrics::counter!(metric_names::CHECKPOINTS_COMPLETED, "job" => job()).increment(1);
    metrics::histogram!(metric_names::CHECKPOINT_DURATION, "job" => job())
        .record(info.duration_ms as f64 / 1000.0);
    metrics::gauge!(metric_names::CHECKPOINT_SIZE, "job" => job()).set(info.state_bytes as f64);
    metrics::gauge!(metric_names::CHECKPOINT_UPLOADED, "job" => job())
        .set(info.uploaded_bytes as f64);
    metrics::gauge!(metric_names::CHECKPOINT_IN_FLIGHT, "job" => job())
        .set(info.in_flight_bytes as f64);
}

fn report(job_id: &str, attempt: u64, info: &v1::CheckpointInfo) {
    measure(job_id, info);
    macro_rules! log {
        ($target:expr, $message:literal) => {
            tracing::info!(
                target: $target,
                job = %job_id, attempt, checkpoint = info.checkpoint_id, path = %info.path,
                duration_ms = info.duration_ms, state_bytes = info.state_bytes, uploaded_bytes = info.uploaded_bytes,
                in_flight_bytes = info.in_flight_bytes,
                $message
            )
        };
    }
    if info.savepoint {
        log!(module_path!(), "savepoint is complete");
    } else {
        log!(weir_common::job_logs::ROUTINE, "checkpoint is complete");
    }
}
