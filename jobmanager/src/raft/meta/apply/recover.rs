//! Recover: adds an application from its backup.

use std::sync::Arc;

use weir_application::reconcile::RecordExt as _;
use weir_proto::v1;

use super::{MetaState, Refusal};
use crate::raft::meta::view::has_ended;

pub(super) fn apply(
    state: &mut MetaState,
    command: &v1::RecoverCommand,
    now_ms: i64,
) -> Result<(), Refusal> {
    if let Some(backup) = &command.application {
        add(state, backup, now_ms)?;
    }
    if !command.predecessor.is_empty() && !state.cluster.predecessors.contains(&command.predecessor)
    {
        state.cluster.predecessors.push(command.predecessor.clone());
    }
    Ok(())
}

fn add(state: &mut MetaState, backup: &v1::ApplicationBackup, now_ms: i64) -> Result<(), Refusal> {
    let mut record = backup.record.clone().unwrap_or_default();
    if let Some(local) = state.application(&record.name) {
        let has_job = state
            .jobs()
            .any(|job| job.application == record.name && !has_ended(job.state()));
        if has_job || local.state().taken_by.is_empty() {
            return Err(Refusal(format!(
                "application '{}' already exists",
                record.name
            )));
        }
        // A late change of the replaced record must not fit the new one.
        record.revision = record.revision.max(local.revision) + 1;
    }
    state.jobs.retain(|_, job| job.application != record.name);
    let last_end = state.jobs().map(|job| job.end_number).max().unwrap_or(0);
    for (end_number, job) in (last_end + 1..).zip(&backup.jobs) {
        let ended_ms = if job.ended_ms > 0 {
            job.ended_ms
        } else {
            now_ms
        };
        let record = v1::JobRecord {
            end_number,
            ended_ms,
            ..job.clone()
        };
        state.jobs.insert(job.job_id.clone(), Arc::new(record));
    }
    let name = record.name.clone();
    state.applications.insert(name, Arc::new(record));
    Ok(())
}
