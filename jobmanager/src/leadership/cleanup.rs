//! Deletes the files in checkpoint storage that no job needs any more.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use weir_application::reconcile::layout;
use weir_common::backoff::Backoff;
use weir_common::config::S3Config;
use weir_common::ids::{CheckpointId, JobId};
use weir_proto::v1;
use weir_proto::v1::meta_command::Command;
use weir_snapshot::store::CALL_TIMEOUT;
use weir_snapshot::{SnapshotError, Store};

use super::Leadership;
use crate::checkpoint::{retention, storage};
use crate::raft::ProposeError;
use crate::raft::meta::view::has_ended;
use crate::storage::backup::BackupError;
use crate::storage::backup::guard::{self, Check};
use crate::storage::holds;

/// So long after the end of a job a write may still take effect that was under way: a manifest of this or an earlier leader, a file of a task
/// manager that was cut off.
const LATE_WRITES: Duration = CALL_TIMEOUT.saturating_add(Duration::from_secs(30));
/// Tries to delete what is needed no longer; then the next checkpoint, attempt or leader tries again.
const DELETE_TRIES: u32 = 10;
/// How often a deletion looks whether its files are still referenced.
const BORROWED_INTERVAL: Duration = Duration::from_secs(1);
/// For deletions that no later checkpoint or attempt repeats. They are retried for the whole term.
const OWED: Backoff = Backoff {
    max: Duration::from_secs(15),
    ..Backoff::CALLS
};

impl Leadership {
    /// Deletes checkpoints that are retained no longer. Each time it asks anew what is: a retained one may be dropped and deleted meanwhile.
    pub(super) async fn collect(
        &self,
        job_id: &str,
        base: &str,
        dropped: &[CheckpointId],
        given_up: &Range<u64>,
    ) {
        for tries in 1..=DELETE_TRIES {
            match self.try_collect(job_id, base, dropped, given_up).await {
                Ok(()) | Err(BackupError::Taken(_)) => return,
                Err(error) if tries < DELETE_TRIES => {
                    tracing::debug!(job = %job_id, "failed to delete old checkpoints {dropped:?}, retrying: {error}");
                    tokio::time::sleep(Backoff::CALLS.delay_jittered(tries)).await;
                }
                Err(error) => {
                    tracing::warn!(job = %job_id, "failed to delete old checkpoints {dropped:?}, retrying after the next \
                         checkpoint: {error}");
                    self.tidied.lock().remove(job_id);
                }
            }
        }
    }

    async fn try_collect(
        &self,
        job_id: &str,
        base: &str,
        dropped: &[CheckpointId],
        given_up: &Range<u64>,
    ) -> Result<(), BackupError> {
        let mut retained = self.checkpoint_ids(job_id);
        guard::secure_job(self, job_id, Check::IfChanged).await?;
        for location in self.needed_in(base) {
            match weir_snapshot::locate(&location, &self.s3).await {
                Err(error) if error.is_damage() => {}
                located => retained.push(located?.candidate.checkpoint),
            }
            // The next checkpoint looks at all older ones again.
            self.tidied.lock().remove(job_id);
        }
        let dropped = retention::dropped(dropped, &retained);
        Ok(storage::collect(&self.s3, base, &dropped, given_up, &retained).await?)
    }

    /// The checkpoints in a job's directory that something can start from, or that a query reads.
    fn needed_in(&self, base: &str) -> Vec<String> {
        let view = self.raft.view().read();
        let is_read = |path: &str| view.jobs().any(|job| holds::reads(job, path));
        let mut needed = self.holds.lock().paths(self.monotonic_ms(), is_read);
        needed.retain(|path| layout::contains(base, path));
        let references = view.references(base, None).into_iter();
        needed.extend(references.map(|reference| reference.location));
        needed
    }

    /// Whether something needs a checkpoint of the job that the job itself does not retain.
    fn is_borrowed(&self, job: &v1::JobRecord, base: &str) -> bool {
        let offered = retention::offered(job);
        self.needed_in(base).iter().any(|location| {
            !offered
                .iter()
                .any(|checkpoint| layout::contains(&checkpoint.path, location))
        })
    }

    /// Deletes the snapshot that a job had claimed and needs no longer, if there is one and this is not under way already.
    pub fn delete_subsumed(self: &Arc<Self>, job: &v1::JobRecord) {
        let path = job.subsumed_savepoint.clone();
        if path.is_empty() || !self.deleting.lock().insert(path.clone()) {
            return;
        }
        let (leader, job_id) = (Arc::clone(self), job.job_id.clone());
        self.spawn(async move {
            leader.delete_claimed(job_id, &path).await;
            leader.deleting.lock().remove(&path);
        });
    }

    async fn delete_claimed(&self, job_id: String, path: &str) {
        let what = format!("the claimed snapshot {path}");
        while !self.raft.view().read().references(path, None).is_empty() {
            tokio::time::sleep(BORROWED_INTERVAL).await;
        }
        let delete = || async {
            if guard::is_application_state(self, path).await? {
                tracing::warn!(job = %job_id, "keeping {what}, because it belongs to an application");
                return Ok(0);
            }
            Ok(storage::delete_claimed(&self.s3, path).await?)
        };
        let Some(count) = delete_owed(&job_id, &what, delete).await else {
            return;
        };
        tracing::info!(job = %job_id, "deleted {what} ({count} objects)");
        let path = path.to_owned();
        let deleted = v1::SavepointDeletedCommand { job_id, path };
        self.note_deleted(Command::SavepointDeleted(deleted)).await;
    }

    /// Deletes, beside the start of an attempt, what earlier ones left on the object store.
    pub fn sweep(self: &Arc<Self>, job_id: &str, base: &str) {
        let Some(job) = self.raft.view().read().job(job_id) else {
            return;
        };
        if base.is_empty() || job.attempt < 2 || self.is_borrowed(&job, base) {
            return;
        }
        let (leader, base) = (Arc::clone(self), base.to_owned());
        self.spawn(async move {
            if guard::secure_job(&leader, &job.job_id, Check::IfChanged)
                .await
                .is_err()
            {
                return;
            }
            match storage::sweep(&leader.s3, &job, &base).await {
                Ok(0) => {}
                Ok(count) => {
                    tracing::debug!(job = %job.job_id, "{count} left-over objects were deleted");
                }
                Err(error) => {
                    tracing::debug!(job = %job.job_id, "left-over objects stay for now: {error}");
                }
            }
        });
    }

    /// Deletes what an ended job leaves on the object store. Only when nothing is left, the log is told that nobody has to try again.
    pub fn clean(self: &Arc<Self>, job_id: &str) {
        let Some(job) = self.raft.view().read().job(job_id) else {
            return;
        };
        let Ok(id) = job_id.parse::<JobId>() else {
            return;
        };
        self.delete_subsumed(&job);
        let base = storage::base_of(&job.checkpoint_directory, &id);
        if base.is_empty() || !has_ended(job.state()) {
            return;
        }
        let leader = Arc::clone(self);
        self.spawn(async move {
            if !leader.has_swept(&job, &base).await {
                return;
            }
            if job.cleaning && !job.application.is_empty() {
                remove_if_empty(&leader.s3, &base).await;
            }
            tokio::time::sleep(LATE_WRITES).await;
            if !leader.has_swept(&job, &base).await || !job.cleaning || leader.was_replaced(&job) {
                return;
            }
            let cleaned = v1::JobCleanedCommand {
                job_id: job.job_id.clone(),
            };
            leader.note_deleted(Command::JobCleaned(cleaned)).await;
        });
    }

    /// Sweeps after an ended job. False if a retained checkpoint is damaged.
    async fn has_swept(&self, job: &v1::JobRecord, base: &str) -> bool {
        let what = format!("unused checkpoint files under {base}");
        while self.is_borrowed(job, base) {
            tokio::time::sleep(BORROWED_INTERVAL).await;
        }
        let sweep = || async {
            guard::secure_job(self, &job.job_id, Check::Always).await?;
            if self.was_replaced(job) {
                return Ok(0);
            }
            match storage::sweep(&self.s3, job, base).await {
                // Its application has released or deleted the checkpoints meanwhile.
                Err(SnapshotError::NotFound { .. }) if job.pinned => Ok(0),
                swept => Ok(swept?),
            }
        };
        delete_owed(&job.job_id, &what, sweep).await.is_some()
    }

    /// Whether a recovery has removed the job's record, or replaced it with a newer one.
    fn was_replaced(&self, job: &v1::JobRecord) -> bool {
        let current = self.raft.view().read().job(&job.job_id);
        !job.application.is_empty()
            && current.is_none_or(|current| {
                current.checkpoints != job.checkpoints || (job.cleaning && !current.cleaning)
            })
    }

    /// Logs that a deletion is done. If the leadership ends first, the next leader repeats it.
    async fn note_deleted(&self, command: Command) {
        let mut failures = 0u32;
        while let Err(ProposeError::Unknown(why)) = self.propose(command.clone()).await {
            tracing::debug!("failed to record a deletion, retrying: {why}");
            failures = failures.saturating_add(1);
            tokio::time::sleep(OWED.delay_jittered(failures)).await;
        }
    }
}

/// An application's jobs would otherwise leave one empty directory each.
async fn remove_if_empty(s3: &S3Config, base: &str) {
    if let Ok(store) = Store::open(base, s3)
        && let Some(folder) = store.local_folder()
    {
        let _ = tokio::fs::remove_dir(folder).await;
    }
}

/// Repeats a deletion until it succeeds, and returns the number of deleted objects. Gives up only
/// on a damaged snapshot, which no retry can repair.
async fn delete_owed<F>(job_id: &str, what: &str, delete: impl Fn() -> F) -> Option<usize>
where
    F: Future<Output = Result<usize, BackupError>>,
{
    let mut failures = 0u32;
    loop {
        let error = match delete().await {
            Ok(count) => return Some(count),
            // The files are another cluster's to delete.
            Err(BackupError::Taken(_)) => return Some(0),
            Err(error) => error,
        };
        if matches!(&error, BackupError::Store(cause) if cause.is_damage()) {
            tracing::warn!(job = %job_id, "failed to delete {what}: {error}");
            return None;
        }
        failures = failures.saturating_add(1);
        if failures.is_multiple_of(DELETE_TRIES) {
            tracing::warn!(job = %job_id, "failed to delete {what}, retrying: {error}");
        }
        tokio::time::sleep(OWED.delay_jittered(failures)).await;
    }
}
