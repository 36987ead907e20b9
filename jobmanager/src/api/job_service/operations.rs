//! Savepoints, stops and checkpoints whose outcome a caller can ask for again by their ID.

use std::sync::Arc;
use std::time::Duration;

use tonic::{Code, Status};
use weir_proto::v1;
use weir_proto::v1::checkpoint_stats::Status as CheckpointStatus;
use weir_proto::v1::job_operation::{Kind, Status as OperationStatus};

use super::lookup::{active, check_plain, ended, record, running, savepoint_folder};
use crate::checkpoint::coordinator::Settings;
use crate::job::JobHandle;
use crate::job::action::Stop;
use crate::job::history::operations::Operations;
use crate::leadership::Layers;
use crate::raft::meta::view::{has_ended, state_name};

const MAX_TRIGGER_ID_CHARS: usize = 128;
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const LOG_POLLS: u32 = 100;

/// Checks the request and starts its operation, unless the trigger ID is known.
pub async fn trigger(
    leader: &Arc<Layers>,
    job: Arc<v1::JobRecord>,
    request: v1::TriggerJobOperationRequest,
) -> Result<v1::JobOperation, Status> {
    let operation = new_operation(&request)?;
    let command: fn(&str) -> String = match operation.kind() {
        Kind::Stop => |name| format!("`weir app stop {name}`"),
        _ => |name| format!("`weir app snapshot {name}`"),
    };
    check_plain(&job, command)?;
    if let Some(known) = find(leader, &job, &operation.trigger_id) {
        return repeated(known, &operation);
    }
    let job = active(job)?;
    let folder = match operation.kind() {
        Kind::Checkpoint => check_periodic(&job).map(|()| String::new())?,
        _ => savepoint_folder(leader, &job, &request.savepoint_directory).await?,
    };
    let handle = running(leader, &job)?;
    {
        let (mut operations, now_ms) = (operations(leader), leader.term.monotonic_ms());
        if let Some(known) = operations.get(&job.job_id, &operation.trigger_id, now_ms) {
            return repeated(known, &operation);
        }
        let begun = operations.begin(&job.job_id, operation.clone());
        begun.map_err(|error| Status::resource_exhausted(error.to_string()))?;
    }
    let stop = Stop {
        base: folder,
        request_id: operation.trigger_id.clone(),
        drain: request.drain,
    };
    let running = run(Arc::clone(leader), job, handle, operation.clone(), stop);
    leader.term.spawn(running);
    Ok(operation)
}

pub fn get(
    leader: &Layers,
    job: &v1::JobRecord,
    trigger_id: &str,
) -> Result<v1::JobOperation, Status> {
    find(leader, job, trigger_id).ok_or_else(|| {
        Status::not_found(format!(
            "job {} has no operation with this trigger ID; an operation is forgotten an hour after \
             its end, or when the leader changes",
            job.job_id
        ))
    })
}

/// Stops the job and returns its savepoint. A repeated request gets the outcome of the first.
pub async fn stop(
    leader: &Arc<Layers>,
    job: &v1::JobRecord,
    request: v1::StopJobRequest,
) -> Result<String, Status> {
    let request_id = match request.request_id {
        id if id.is_empty() => uuid::Uuid::new_v4().simple().to_string(),
        id => id,
    };
    let attempt = async {
        if has_ended(job.state()) {
            return Err(ended(job));
        }
        let base = savepoint_folder(leader, job, &request.savepoint_directory).await?;
        let handle = running(leader, job)?;
        let stop = Stop {
            base,
            request_id: request_id.clone(),
            drain: request.drain,
        };
        Ok(handle.stop(stop).await?)
    };
    let refusal = match attempt.await {
        Err(status) if status.code() == Code::FailedPrecondition => status,
        outcome => return outcome,
    };
    // The first request may have finished the job a moment before the log says so.
    for _ in 0..LOG_POLLS {
        match recorded_stop(&*record(leader, &job.job_id)?, &request_id) {
            Some(stop) if stop.status() == OperationStatus::Successful => return Ok(stop.path),
            Some(stop) if stop.status() == OperationStatus::InProgress => {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            _ => break,
        }
    }
    Err(refusal)
}

fn new_operation(request: &v1::TriggerJobOperationRequest) -> Result<v1::JobOperation, Status> {
    if request.kind() == Kind::Unspecified {
        return Err(Status::invalid_argument(
            "kind must be KIND_SAVEPOINT, KIND_STOP or KIND_CHECKPOINT",
        ));
    }
    if request.drain && request.kind() != Kind::Stop {
        return Err(Status::invalid_argument("drain requires KIND_STOP"));
    }
    if request.trigger_id.chars().count() > MAX_TRIGGER_ID_CHARS {
        return Err(Status::invalid_argument(format!(
            "trigger_id has more than {MAX_TRIGGER_ID_CHARS} characters"
        )));
    }
    Ok(v1::JobOperation {
        trigger_id: match request.trigger_id.as_str() {
            "" => uuid::Uuid::new_v4().simple().to_string(),
            id => id.to_owned(),
        },
        kind: request.kind,
        status: OperationStatus::InProgress.into(),
        ..Default::default()
    })
}

fn repeated(known: v1::JobOperation, new: &v1::JobOperation) -> Result<v1::JobOperation, Status> {
    match known.kind == new.kind {
        true => Ok(known),
        false => Err(Status::already_exists(format!(
            "trigger ID '{}' belongs to another kind of operation; choose a new one",
            new.trigger_id
        ))),
    }
}

/// The log outranks the leader's memory, because a stop outlives a lost answer and a leader change.
fn find(leader: &Layers, job: &v1::JobRecord, trigger_id: &str) -> Option<v1::JobOperation> {
    let now_ms = leader.term.monotonic_ms();
    let remembered = operations(leader).get(&job.job_id, trigger_id, now_ms);
    match recorded_stop(job, trigger_id) {
        Some(stop) if stop.status() == OperationStatus::Failed => remembered.or(Some(stop)),
        stop => stop.or(remembered),
    }
}

fn operations(leader: &Layers) -> parking_lot::MutexGuard<'_, Operations> {
    leader.jobs.history.operations.lock()
}

fn recorded_stop(job: &v1::JobRecord, trigger_id: &str) -> Option<v1::JobOperation> {
    if trigger_id.is_empty() || job.stop_request_id != trigger_id {
        return None;
    }
    let mut stop = v1::JobOperation {
        trigger_id: trigger_id.to_owned(),
        kind: Kind::Stop.into(),
        ..Default::default()
    };
    match (job.state(), job.checkpoints.last()) {
        (v1::JobState::Stopping, _) => stop.set_status(OperationStatus::InProgress),
        (v1::JobState::Finished, Some(last)) if last.savepoint => {
            stop.set_status(OperationStatus::Successful);
            stop.path.clone_from(&last.path);
        }
        (state, _) => {
            stop.set_status(OperationStatus::Failed);
            stop.error = format!(
                "the stop was interrupted, and the job is {}",
                state_name(state)
            );
        }
    }
    Some(stop)
}

/// `stop.base` is also the directory of a savepoint.
async fn run(
    leader: Arc<Layers>,
    job: Arc<v1::JobRecord>,
    handle: JobHandle,
    mut operation: v1::JobOperation,
    stop: Stop,
) {
    let outcome = match operation.kind() {
        Kind::Checkpoint => checkpoint(&leader, &job.job_id, &handle).await.map(|it| {
            operation.checkpoint_id = it.checkpoint_id;
            it.path
        }),
        Kind::Stop => handle.stop(stop).await.map_err(Status::from),
        _ => handle.savepoint(stop.base).await.map_err(Status::from),
    };
    match outcome {
        Ok(path) => {
            operation.set_status(OperationStatus::Successful);
            operation.path = path;
        }
        Err(status) => {
            operation.set_status(OperationStatus::Failed);
            operation.error = status.message().to_owned();
        }
    }
    let now_ms = leader.term.monotonic_ms();
    operations(&leader).end(&job.job_id, operation, now_ms);
}

fn check_periodic(job: &v1::JobRecord) -> Result<(), Status> {
    match job.graph.as_ref().map(Settings::of) {
        Some(settings) if settings.interval_ms > 0 => Ok(()),
        _ => Err(Status::failed_precondition(
            "the job takes no periodic checkpoints; take a savepoint, or start the job with \
             'execution.checkpointing.interval' and 'execution.checkpointing.dir'",
        )),
    }
}

/// Hastens the next checkpoint and waits for its end, which the checkpoint timeout bounds.
async fn checkpoint(
    leader: &Layers,
    job_id: &str,
    handle: &JobHandle,
) -> Result<v1::CheckpointStats, Status> {
    handle.attached().await;
    let history = &leader.jobs.history;
    let newest_id = history.read(&*record(leader, job_id)?, |it| it.checkpoints.newest_id());
    loop {
        let job = record(leader, job_id)?;
        let next = history.read(&job, |it| it.checkpoints.after(newest_id).cloned());
        match next {
            Some(next) if next.status() == CheckpointStatus::Completed => return Ok(next),
            Some(next) if next.status() == CheckpointStatus::Failed => {
                return Err(Status::aborted(next.failure));
            }
            Some(_) => drop(active(record(leader, job_id)?)?),
            // Repeated, because the end of a checkpoint in progress schedules the next one anew.
            None if job.state() == v1::JobState::Running => handle.checkpoint_now().await?,
            None => {
                return Err(Status::failed_precondition(format!(
                    "the job is {}; checkpoints need a running job",
                    state_name(job.state())
                )));
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
