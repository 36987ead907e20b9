//! The commands about a job's checkpoints and savepoints.

use std::sync::Arc;

use weir_proto::v1;

use super::{MetaState, Outcome, Refusal};
use crate::raft::meta::view::{newest_checkpoint_id, retained_checkpoints};

/// Savepoints that are listed.
const LISTED_SAVEPOINTS: usize = 20;

/// Allocates an id.
pub(super) fn begin_checkpoint(
    state: &mut MetaState,
    command: &v1::BeginCheckpointCommand,
) -> Result<Outcome, Refusal> {
    let job = state.attempt(&command.job_id, command.attempt)?;
    let id = job.next_checkpoint_id;
    job.next_checkpoint_id += 1;
    Ok(Outcome::CheckpointId(id))
}

/// A new restore point; those beyond the retained number are forgotten.
pub(super) fn complete_checkpoint(
    state: &mut MetaState,
    command: &v1::CompleteCheckpointCommand,
) -> Result<(), Refusal> {
    let job = state.attempt(&command.job_id, command.attempt)?;
    // Sinks are told then which snapshot is the last one, and give up for good what it does not hold.
    if job.state() == v1::JobState::Cancelling {
        return Err(Refusal(format!("job {} is being cancelled", job.job_id)));
    }
    let Some(checkpoint) = &command.checkpoint else {
        return Err(Refusal("a checkpoint without content".to_owned()));
    };
    let newest = newest_checkpoint_id(job);
    if checkpoint.checkpoint_id <= newest {
        return Err(Refusal(format!(
            "checkpoint {} of job {} is not newer than {newest}",
            checkpoint.checkpoint_id, job.job_id
        )));
    }
    job.checkpoints.push(checkpoint.clone());
    let retained = retained_checkpoints(job.graph.as_ref());
    forget_older(&mut job.checkpoints, false, retained as usize);
    forget_older(&mut job.checkpoints, true, LISTED_SAVEPOINTS);
    let own = job.checkpoints.iter().filter(|c| !c.savepoint).count();
    let claimed = job.claim_mode() == v1::ClaimMode::Claim && !job.from_savepoint.is_empty();
    if claimed && own >= retained as usize {
        job.subsumed_savepoint = std::mem::take(&mut job.from_savepoint);
    }
    Ok(())
}

fn forget_older(checkpoints: &mut Vec<v1::CheckpointInfo>, savepoints: bool, keep: usize) {
    let of_kind = |c: &v1::CheckpointInfo| c.savepoint == savepoints;
    let count = checkpoints.iter().filter(|c| of_kind(c)).count();
    let mut surplus = count.saturating_sub(keep);
    checkpoints.retain(|checkpoint| {
        let forgotten = surplus > 0 && of_kind(checkpoint);
        surplus -= usize::from(forgotten);
        !forgotten
    });
}

/// The checkpoint files of an ended job are deleted.
pub(super) fn job_cleaned(state: &mut MetaState, command: &v1::JobCleanedCommand) {
    if let Some(job) = state.jobs.get_mut(&command.job_id) {
        let job = Arc::make_mut(job);
        job.cleaning = false;
        job.checkpoints.retain(|checkpoint| checkpoint.savepoint);
    }
}

/// What a job had claimed is gone. Who puts another snapshot at the same path is not to lose it at the next leader change.
pub(super) fn savepoint_deleted(state: &mut MetaState, command: &v1::SavepointDeletedCommand) {
    if let Some(job) = state.jobs.get_mut(&command.job_id)
        && job.subsumed_savepoint == command.path
    {
        Arc::make_mut(job).subsumed_savepoint.clear();
    }
}
