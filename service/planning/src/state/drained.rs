//! Refuses to continue after a stop with a drain, which has emitted the open windows.

use weir_application::reconcile::{RecordExt as _, ends_with_drain};
use weir_common::problem::{Action, ErrorCode, Problem};
use weir_proto::v1;
use weir_snapshot::SnapshotError;

use super::is_latest;
use crate::context::Context;
use crate::error::{Error, Result};

/// `origin` names the state.
pub fn drained_refusal(origin: &str) -> Problem {
    let message = format!(
        "cannot start from {origin}: a stop with a drain has emitted its open windows, so further rows would emit them again"
    );
    let remedy = "pass --allow-repeated-output to accept that";
    Problem::new(ErrorCode::FailedPrecondition, message)
        .with_remedy(Action::AllowRepeatedOutput.worded(remedy))
}

/// For a request that starts a job. The permission is not stored, so this check is never deferred.
pub(crate) async fn check_not_drained(context: Context<'_>, restore: &v1::Restore) -> Result<()> {
    if restore.allow_repeated_output {
        return Ok(());
    }
    let refusal = |origin: &str| Err(Error::Failed(drained_refusal(origin)));
    let path = match (context.record, restore.kind()) {
        (Some(record), _) => {
            let (state, job) = (record.state(), context.cluster.job(&record.state().job_id));
            if is_latest(restore) && state.job_active {
                let is_draining = state.queue.iter().any(|progress| progress.drain);
                return if is_draining {
                    refusal("the latest state")
                } else {
                    Ok(())
                };
            }
            // The check of the state reports a restore point that is missing.
            let Ok(Some(point)) = record.restore_point(restore, job.as_deref()) else {
                return Ok(());
            };
            // The manifests of releases before 0.4.0 do not record it.
            if job.is_some_and(|job| ends_with_drain(&job, &point.path)) {
                return refusal(&point.path);
            }
            point.path
        }
        (None, v1::restore::Kind::Savepoint) => restore.source.clone(),
        (None, v1::restore::Kind::StandaloneSnapshot) => restore.resolved_path.clone(),
        (None, _) => return Ok(()),
    };
    match context.storage.manifest(&path).await {
        Ok(manifest) if manifest.drained => refusal(&path),
        Err(error @ (SnapshotError::Store { .. } | SnapshotError::Timeout { .. })) => {
            Err(error.into())
        }
        _ => Ok(()),
    }
}
