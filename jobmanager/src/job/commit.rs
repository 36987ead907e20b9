//! The second phase of a snapshot: the sinks commit, and the snapshot gets its commit marker.

use std::time::Duration;

use tokio::time::timeout;
use weir_proto::v1;
use weir_snapshot::{SnapshotError, Store, commit};

use super::execution::subtasks_of;
use super::io::{Attempt, CommitError};
use crate::storage::backup::guard::{self, Check};

/// A commit usually fails because a subtask or its task manager has failed. The report of that names
/// the cause and allows a region failover, so it gets this much time to end the attempt first.
const REPORT_DELAY: Duration = Duration::from_secs(2);
/// Cancelling must work while sinks or the checkpoint storage do not respond.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(3);

impl Attempt {
    /// Commits a snapshot that the log has. Idempotent.
    pub async fn commit(&self, id: u64) -> Result<(), CommitError> {
        guard::before_commit(&self.jobs.storage, &self.fence.job_id, Check::IfChanged).await?;
        let committed = self.commit_sinks(id).await;
        if committed.is_err() {
            tokio::time::sleep(REPORT_DELAY).await;
        }
        committed
    }

    /// Whether the sinks of a cancelled job may commit its last snapshot and discard what follows. Otherwise the next restore does that.
    ///
    /// If so, completes a commit that cancelling has interrupted, so that a retained checkpoint can be restored after its
    /// transactions have expired.
    pub async fn settle(&self, last_snapshot: u64) -> bool {
        let secured = guard::secure_job(&self.jobs.storage, &self.fence.job_id, Check::IfChanged);
        let may_settle = matches!(timeout(CANCEL_TIMEOUT, secured).await, Ok(Ok(())));
        let is_retained = (self.graph.checkpoint.as_ref())
            .is_some_and(|config| config.retention() == v1::CheckpointRetention::OnCancellation);
        if may_settle && last_snapshot > 0 && is_retained && self.is_transactional {
            // Without a marker the checkpoint is still valid: a restore commits it.
            let _ = timeout(CANCEL_TIMEOUT, self.commit_sinks(last_snapshot)).await;
        }
        may_settle
    }

    async fn commit_sinks(&self, id: u64) -> Result<(), CommitError> {
        let notified = self.notify(id, true).await;
        let committed = notified.inspect_err(|error| self.suspect(&error.unreached))?;
        let count = subtasks_of(&self.graph).len().abs_diff(committed);
        if count > 0 {
            return Err(CommitError::MissingSubtasks { count });
        }
        if self.is_transactional
            && let Err(error) = self.write_marker(id).await
        {
            tracing::warn!(
                job = %self.fence.job_id, checkpoint = id,
                "failed to write the commit marker; a restore will repeat the commit: {error}"
            );
        }
        Ok(())
    }

    /// Records next to a snapshot's manifest that all sinks have committed it.
    async fn write_marker(&self, id: u64) -> Result<(), SnapshotError> {
        let job = self
            .jobs
            .term
            .view()
            .job(&self.fence.job_id)
            .unwrap_or_default();
        if let Some(snapshot) = job.checkpoints.iter().find(|it| it.checkpoint_id == id) {
            let store = Store::open(&snapshot.path, &self.jobs.env.s3)?;
            commit::confirm(&store, &job.job_id, snapshot).await?;
        }
        Ok(())
    }
}
