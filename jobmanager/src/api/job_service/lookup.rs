//! Finds the job that a request names, checks what may be done with it, and asks its task.

use std::sync::Arc;

use tonic::Status;
use weir_access::Principal;
use weir_common::ids::JobId;
use weir_common::problem::{ErrorCode, Problem};
use weir_proto::v1;
use weir_snapshot::{Store, paths};

use crate::api::visibility::check_job;
use crate::job::profile::Profile;
use crate::job::{JobError, JobHandle};
use crate::leadership::Layers;
use crate::raft::meta::view::{has_ended, state_name};

/// Only its application may change an application's job. `command` gives the alternative.
pub fn check_plain(record: &v1::JobRecord, command: fn(&str) -> String) -> Result<(), Status> {
    if record.application.is_empty() {
        return Ok(());
    }
    Err(Status::failed_precondition(format!(
        "job {} belongs to application '{}'; use {}",
        record.job_id,
        record.application,
        command(&record.application)
    )))
}

pub fn record(leader: &Layers, job_id: &str) -> Result<Arc<v1::JobRecord>, Status> {
    let id = job_id
        .parse::<JobId>()
        .map_err(|error| Status::invalid_argument(error.to_string()))?;
    leader
        .term
        .view()
        .job(id.as_str())
        .ok_or_else(|| Problem::new(ErrorCode::NoJob, format!("job {id} not found")).into())
}

/// The job that a user's request names.
pub fn requested(
    leader: &Layers,
    caller: &Principal,
    job_id: &str,
) -> Result<Arc<v1::JobRecord>, Status> {
    let record = record(leader, job_id)?;
    check_job(caller, &record).map(|()| record)
}

/// Fails if the job has ended.
pub fn active(record: Arc<v1::JobRecord>) -> Result<Arc<v1::JobRecord>, Status> {
    match has_ended(record.state()) {
        true => Err(ended(&record)),
        false => Ok(record),
    }
}

pub fn ended(record: &v1::JobRecord) -> Status {
    Status::failed_precondition(format!(
        "job {} has already ended ({})",
        record.job_id,
        state_name(record.state())
    ))
}

pub fn running(leader: &Arc<Layers>, record: &v1::JobRecord) -> Result<JobHandle, Status> {
    leader
        .jobs
        .get(&record.job_id)
        .ok_or_else(|| Status::from(JobError::Gone))
}

/// The new folder for a savepoint: below the one of the request, else the job's.
///
/// Whether that can be written is tried first: a job whose sources have stopped for a savepoint that fails has to restart.
pub async fn savepoint_folder(
    leader: &Layers,
    record: &v1::JobRecord,
    directory: &str,
) -> Result<String, Status> {
    let default = record
        .graph
        .as_ref()
        .and_then(|graph| graph.checkpoint.as_ref())
        .map_or_default(|checkpoint| checkpoint.savepoint_directory.as_str());
    let directory = if directory.is_empty() {
        default
    } else {
        directory
    };
    if directory.is_empty() {
        return Err(Status::invalid_argument(
            "no savepoint directory: specify one, or set 'execution.checkpointing.savepoint-dir' \
             for the job",
        ));
    }
    Profile::recorded(&leader.storage, &record.profile)?
        .check_directory("savepoint", directory)
        .await?;
    let store = Store::open(directory, &leader.env.s3)
        .map_err(|error| Status::invalid_argument(error.to_string()))?;
    store.check_writable().await.map_err(|error| {
        Status::invalid_argument(format!(
            "the savepoint directory is not writable, so the job keeps running without a \
             savepoint: {error}; specify a directory that all job managers and task managers can \
             write to"
        ))
    })?;
    let id: JobId = record
        .job_id
        .parse()
        .map_err(|_| Status::internal("the stored job ID is corrupt"))?;
    Ok(paths::new_savepoint_folder(store.url(), &id))
}
