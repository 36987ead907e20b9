//! The second phase of a snapshot: the sinks commit, and the snapshot gets its commit marker.

use std::time::Duration;

use weir_proto::v1;

use super::execution::subtasks_of;
use super::io::{self, Attempt, CallError};
use crate::checkpoint::storage;
use crate::job::Jobs;
use crate::storage::backup::BackupError;
use crate::storage::backup::guard::{self, Check};

/// A commit usually fails because a subtask or its task manager has failed. The report of that names
/// the cause and allows a region failover, so it gets this much time to end the attempt first.
const REPORT_DELAY: Duration = Duration::from_secs(2);
/// Cancelling must work while sinks or the checkpoint storage do not respond.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(3);

/// Whether the sinks of a cancelled job may commit its last snapshot and discard what follows. Otherwise the next restore does that.
pub(super) async fn may_settle(jobs: &Jobs, job_id: &str) -> bool {
    let secured = guard::secure_job(&jobs.storage, job_id, Check::IfChanged);
    matches!(
        tokio::time::timeout(CANCEL_TIMEOUT, secured).await,
        Ok(Ok(()))
    )
}

#[derive(Debug, thiserror::Error)]
pub(super) enum CommitError {
    #[error(transparent)]
    Backup(#[from] BackupError),
    #[error(transparent)]
    Call(#[from] CallError),
    #[error("{count} subtasks are not running")]
    MissingSubtasks { count: usize },
}

/// Commits snapshots of one attempt.
pub(super) struct Commit {
    attempt: Attempt,
    subtasks: usize,
    has_marker: bool,
}

impl Commit {
    pub(super) fn new(attempt: Attempt, graph: &v1::JobGraph, is_transactional: bool) -> Self {
        Self {
            attempt,
            subtasks: subtasks_of(graph).len(),
            has_marker: is_transactional,
        }
    }

    /// Commits a snapshot that the log has. Idempotent.
    pub(super) async fn run(&self, jobs: &Jobs, id: u64) -> Result<(), CommitError> {
        guard::before_commit(&jobs.storage, &self.attempt.fence.job_id, Check::IfChanged).await?;
        let committed = self.commit(jobs, id).await;
        if committed.is_err() {
            tokio::time::sleep(REPORT_DELAY).await;
        }
        committed
    }

    /// Completes a commit that cancelling has interrupted, so that a retained checkpoint can be
    /// restored after its transactions have expired.
    pub(super) async fn before_cancel(&self, jobs: &Jobs, id: u64) {
        // Without a marker the checkpoint is still valid: a restore commits it.
        let _ = tokio::time::timeout(CANCEL_TIMEOUT, self.commit(jobs, id)).await;
    }

    async fn commit(&self, jobs: &Jobs, id: u64) -> Result<(), CommitError> {
        let notified = io::notify(&jobs.cluster.task_managers, &self.attempt, id, true).await;
        let committed = notified.inspect_err(|error| {
            jobs.cluster
                .suspect(&self.attempt.fence.job_id, &error.unreached, 1);
        })?;
        if committed != self.subtasks {
            let count = self.subtasks.abs_diff(committed);
            return Err(CommitError::MissingSubtasks { count });
        }
        if self.has_marker {
            self.write_marker(jobs, id).await;
        }
        Ok(())
    }

    async fn write_marker(&self, jobs: &Jobs, id: u64) {
        let job_id = &self.attempt.fence.job_id;
        let job = jobs.term.view().job(job_id);
        let mut snapshots = job.iter().flat_map(|job| &job.checkpoints);
        let snapshot = snapshots.find(|it| it.checkpoint_id == id).cloned();
        if let Some(snapshot) = snapshot
            && let Err(error) = storage::confirm_commit(&jobs.env.s3, job_id, &snapshot).await
        {
            tracing::warn!(
                job = %job_id, checkpoint = id,
                "failed to write the commit marker; a restore will repeat the commit: {error}"
            );
        }
    }
}
