//! Which checkpoints a job still has a use for, and who may still write some, by what the log says of it. Pure.

use std::ops::Range;

use weir_common::ids::{AttemptId, CheckpointId};
use weir_proto::v1;
use weir_snapshot::gc;

use crate::raft::meta::view::has_ended;

/// Those in the job's checkpoint folder; savepoints lie elsewhere and are not the job's. Whether an ended job keeps them, its end has
/// decided.
pub fn retained(job: &v1::JobRecord) -> Vec<CheckpointId> {
    let own = job.checkpoints.iter();
    let own = own.filter(|checkpoint| !checkpoint.savepoint && !job.cleaning);
    own.map(|c| CheckpointId(c.checkpoint_id)).collect()
}

/// What a user may still start from: the log names an ended job's own checkpoints until the last of their files is gone.
pub fn offered(job: &v1::JobRecord) -> Vec<v1::CheckpointInfo> {
    let all = job.checkpoints.iter();
    let there = all.filter(|checkpoint| checkpoint.savepoint || !job.cleaning);
    there.cloned().collect()
}

/// Folder of what to start from to go on with an ended job; empty if it keeps no checkpoints. A savepoint that is newer than they are
/// comes first: what was written up to it is committed.
pub fn to_go_on_from(job: &v1::JobRecord) -> String {
    match job.checkpoints.last() {
        Some(newest) if !retained(job).is_empty() => newest.path.clone(),
        _ => String::new(),
    }
}

/// Those that the log has forgotten between two looks at it.
pub fn dropped(before: &[CheckpointId], retained: &[CheckpointId]) -> Vec<CheckpointId> {
    let forgotten = before.iter().filter(|id| !retained.contains(id));
    forgotten.copied().collect()
}

/// Ids that will never be complete once `complete` is in the log, where `before` was the newest. With 0 for `before` those that were complete
/// are among them: whoever deletes by this leaves what retained ones name.
pub fn given_up(before: u64, complete: u64) -> Range<u64> {
    before.saturating_add(1)..complete
}

/// What may still write into the checkpoint folder when an attempt that the log has is about to be deployed; `None` if the job has ended.
pub fn running(job: &v1::JobRecord) -> Option<gc::Running> {
    (!has_ended(job.state())).then_some(gc::Running {
        attempt: AttemptId(job.attempt),
        settled: CheckpointId(job.next_checkpoint_id.saturating_sub(1)),
    })
}

/// Whether a recovery has removed an ended job's record, or replaced it with a newer one.
pub fn was_replaced(job: &v1::JobRecord, current: Option<&v1::JobRecord>) -> bool {
    !job.application.is_empty()
        && current.is_none_or(|current| {
            current.checkpoints != job.checkpoints || (job.cleaning && !current.cleaning)
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn job(state: v1::JobState, cleaning: bool) -> v1::JobRecord {
        let info = |(checkpoint_id, savepoint)| v1::CheckpointInfo {
            checkpoint_id,
            savepoint,
            path: format!("/{checkpoint_id}"),
            ..Default::default()
        };
        v1::JobRecord {
            state: state.into(),
            cleaning,
            attempt: 2,
            next_checkpoint_id: 6,
            checkpoints: [(3, false), (4, true), (5, false)].map(info).into(),
            ..Default::default()
        }
    }

    #[test]
    fn a_failed_job_keeps_its_checkpoints_and_a_cancelled_one_does_not() {
        let own = [CheckpointId(3), CheckpointId(5)];
        for (state, cleaning, kept, runs) in [
            (v1::JobState::Running, false, &own[..], true),
            (v1::JobState::Failed, false, &own[..], false),
            (v1::JobState::Canceled, true, &[], false),
        ] {
            let job = job(state, cleaning);
            assert_eq!(retained(&job), kept);
            assert_eq!(to_go_on_from(&job), if cleaning { "" } else { "/5" });
            let offered: Vec<u64> = offered(&job).iter().map(|c| c.checkpoint_id).collect();
            assert_eq!(offered, if cleaning { vec![4] } else { vec![3, 4, 5] });
            let running_is = runs.then_some(gc::Running {
                attempt: AttemptId(2),
                settled: CheckpointId(5),
            });
            assert_eq!(running(&job), running_is);
        }
    }

    #[test]
    fn what_the_log_has_forgotten_is_dropped() {
        let ids = |ids: &[u64]| ids.iter().copied().map(CheckpointId).collect::<Vec<_>>();
        assert_eq!(dropped(&ids(&[1, 2]), &ids(&[2, 3])), ids(&[1]));
        assert_eq!(dropped(&ids(&[1, 2]), &ids(&[1, 2, 3])), ids(&[]));
        assert!(given_up(3, 4).is_empty());
        assert!(given_up(3, 6).eq([4, 5]));
    }
}
