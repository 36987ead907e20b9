//! Tells the collector which state jobs no longer need, and records the deletions in the log.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use weir_common::ids::JobId;
use weir_common::retry::Retry;
use weir_proto::v1;
use weir_proto::v1::meta_command::Command;
use weir_snapshot::store::CALL_TIMEOUT;

use super::Jobs;
use crate::checkpoint::retention;
use crate::checkpoint::storage::base_of;
use crate::raft::ProposeError;
use crate::raft::meta::view::has_ended;
use crate::storage::{Candidate, Collected};

/// A write that was in progress can still take effect this long after the end of its job.
const LATE_WRITES: Duration = CALL_TIMEOUT.saturating_add(Duration::from_secs(30));
const PROPOSAL_RETRIES: Retry = Retry::new(Duration::from_millis(50), Duration::from_secs(15));

#[derive(Default)]
pub(super) struct Cleanup {
    /// The paths of the claimed snapshots that are being deleted.
    claimed: Mutex<HashSet<String>>,
    /// By job, the checkpoint up to which this leader has deleted, or is deleting, all that was dropped or given up.
    settled: Mutex<HashMap<String, u64>>,
}

impl Cleanup {
    /// The job's next checkpoint, if there is one, looks at all older ones again.
    pub(super) fn forget(&self, job_id: &str) {
        self.settled.lock().remove(job_id);
    }

    /// A checkpoint has stored nothing, so no listing has to look for its files.
    pub(super) fn skip(&self, job_id: &str, checkpoint_id: u64) {
        if let Some(settled) = self.settled.lock().get_mut(job_id)
            && *settled + 1 == checkpoint_id
        {
            *settled = checkpoint_id;
        }
    }
}

impl Jobs {
    /// Records a completed checkpoint. Then deletes the checkpoints that it replaces, and the remains of failed ones.
    pub(super) async fn complete_checkpoint(
        self: &Arc<Self>,
        fence: &v1::Fence,
        info: &v1::CheckpointInfo,
        directory: &str,
    ) -> Result<(), ProposeError> {
        let job_id = &fence.job_id;
        let before = self.term.view().job(job_id).unwrap_or_default();
        // The previous leader may have ended before its deletions.
        let settled = (self.cleanup.settled.lock()).insert(job_id.clone(), info.checkpoint_id);
        let settled = settled.unwrap_or(0);
        let complete = v1::CompleteCheckpointCommand {
            job_id: job_id.clone(),
            attempt: fence.attempt,
            checkpoint: Some(info.clone()),
        };
        let proposed = self
            .term
            .propose(Command::CompleteCheckpoint(complete))
            .await;
        proposed.inspect_err(|_| self.cleanup.forget(job_id))?;
        let after = self.term.view().job(job_id).unwrap_or_default();
        self.delete_subsumed(&after);
        let dropped =
            retention::dropped(&retention::retained(&before), &retention::retained(&after));
        let given_up = retention::given_up(settled, info.checkpoint_id);
        if directory.is_empty() || (dropped.is_empty() && given_up.is_empty()) {
            return Ok(());
        }
        let candidate = Candidate::DroppedCheckpoints {
            job_id: job_id.clone(),
            path: directory.to_owned(),
            dropped,
            given_up,
        };
        let (jobs, job_id) = (Arc::clone(self), job_id.clone());
        self.term.spawn(async move {
            if !matches!(
                jobs.storage.collect(&candidate).await,
                Ok(Collected::Deleted)
            ) {
                jobs.cleanup.forget(&job_id);
            }
        });
        Ok(())
    }

    /// Deletes the snapshot that a job has claimed, once the job no longer needs it.
    pub(super) fn delete_subsumed(self: &Arc<Self>, job: &v1::JobRecord) {
        let path = job.subsumed_savepoint.clone();
        if path.is_empty() || !self.cleanup.claimed.lock().insert(path.clone()) {
            return;
        }
        let (jobs, job_id) = (Arc::clone(self), job.job_id.clone());
        self.term.spawn(async move {
            let candidate = Candidate::ClaimedSnapshot {
                job_id: job_id.clone(),
                path: path.clone(),
            };
            if let Ok(collected) = jobs.storage.collect(&candidate).await {
                if collected == Collected::Deleted {
                    tracing::info!(job = %job_id, "deleted {candidate}");
                }
                let path = path.clone();
                let deleted = v1::SavepointDeletedCommand { job_id, path };
                jobs.record_deletion(Command::SavepointDeleted(deleted))
                    .await;
            }
            jobs.cleanup.claimed.lock().remove(&path);
        });
    }

    /// Deletes what earlier attempts have left, while the next one starts.
    pub(super) fn sweep(self: &Arc<Self>, job_id: &str, directory: &str) {
        let job = self.term.view().job(job_id);
        let Some(job) = job.filter(|job| job.attempt > 1 && !directory.is_empty()) else {
            return;
        };
        let (storage, path) = (Arc::clone(&self.storage), directory.to_owned());
        self.term.spawn(async move {
            storage
                .collect(&Candidate::Leftovers { job, path })
                .await
                .ok();
        });
    }

    /// Deletes what an ended job has left. The next leader repeats this until the log says that it is done.
    pub fn clean(self: &Arc<Self>, job_id: &str) {
        let (Some(job), Ok(job_id)) = (self.term.view().job(job_id), job_id.parse::<JobId>())
        else {
            return;
        };
        self.delete_subsumed(&job);
        let path = base_of(&job.checkpoint_directory, &job_id);
        if path.is_empty() || !has_ended(job.state()) {
            return;
        }
        let jobs = Arc::clone(self);
        let candidate = Candidate::Leftovers {
            job: Arc::clone(&job),
            path,
        };
        self.term.spawn(async move {
            if jobs.storage.collect(&candidate).await.is_err() {
                return;
            }
            tokio::time::sleep(LATE_WRITES).await;
            let is_swept = jobs.storage.collect(&candidate).await.is_ok();
            let current = jobs.term.view().job(&job.job_id);
            if is_swept && job.cleaning && !retention::was_replaced(&job, current.as_deref()) {
                let job_id = job.job_id.clone();
                jobs.record_deletion(Command::JobCleaned(v1::JobCleanedCommand { job_id }))
                    .await;
            }
        });
    }

    /// Retries until the term ends.
    async fn record_deletion(&self, command: Command) {
        let propose = || self.term.propose(command.clone());
        let is_unknown = |error: &ProposeError| matches!(error, ProposeError::Unknown(_));
        if let Err(error) = PROPOSAL_RETRIES.run(propose, is_unknown).await {
            tracing::debug!("failed to record a deletion: {error}");
        }
    }
}
