//! EndJob: the job will never run again. Only the newest ended jobs are remembered.

use weir_proto::v1;

use super::{MetaState, Outcome, Refusal};
use crate::raft::meta::version::CLUSTER_VERSION_2;
use crate::raft::meta::vertices;
use crate::raft::meta::view::has_ended;

/// Ended jobs that are remembered.
pub(super) const REMEMBERED: usize = 200;

pub(super) fn apply(
    state: &mut MetaState,
    command: &v1::EndJobCommand,
    now_ms: i64,
) -> Result<Outcome, Refusal> {
    let wanted = command.state();
    if !has_ended(wanted) {
        return Err(Refusal(format!("{} is no end", wanted.as_str_name())));
    }
    let is_version_2 = state.cluster_version() >= CLUSTER_VERSION_2;
    let last_end = state.jobs().map(|job| job.end_number).max();
    let job = state.active(&command.job_id)?;
    job.set_state(wanted);
    job.ended_ms = now_ms;
    if !command.error.is_empty() {
        job.error = command.error.clone();
    }
    job.subtasks.clone_from(&command.subtasks);
    let keeps = job.pinned || keeps_checkpoints(job, wanted);
    job.cleaning = !keeps && !job.checkpoint_directory.is_empty();
    if job.pinned && !job.slots.is_empty() {
        job.preferred_slots.clone_from(&job.slots);
    }
    if is_version_2 {
        job.end_number = last_end.unwrap_or_default() + 1;
        job.vertices = vertices::of(job);
    }
    job.graph = None;
    job.slots.clear();
    forget_oldest(state);
    Ok(Outcome::Done)
}

/// Whether they stay because someone may want to start from them. Asked before the graph is dropped, which says so.
fn keeps_checkpoints(job: &v1::JobRecord, end: v1::JobState) -> bool {
    let graph = job.graph.as_ref();
    let retention = graph
        .and_then(|graph| graph.checkpoint.as_ref())
        .map_or(v1::CheckpointRetention::Unspecified, |c| c.retention());
    match retention {
        v1::CheckpointRetention::Unspecified => end == v1::JobState::Failed,
        v1::CheckpointRetention::OnCancellation => end != v1::JobState::Finished,
        v1::CheckpointRetention::Never => false,
    }
}

fn forget_oldest(state: &mut MetaState) {
    let mut ended: Vec<(u64, i64, String)> = state
        .jobs
        .values()
        .filter(|job| has_ended(job.state()) && !job.cleaning && !job.pinned)
        .map(|job| (job.end_number, job.ended_ms, job.job_id.clone()))
        .collect();
    ended.sort();
    let surplus = ended.len().saturating_sub(REMEMBERED);
    for (_, _, job_id) in ended.into_iter().take(surplus) {
        state.jobs.remove(&job_id);
    }
}
