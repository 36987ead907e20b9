//! Before a rescale: files of the newest snapshot go to the machines that will need them, while the job runs.

use std::sync::Arc;

use weir_proto::v1;
use weir_snapshot::recovery::Verify;

use super::io;
use super::io::Attempt;
use super::placement::Placement;
use crate::checkpoint::storage;
use crate::cluster::scheduler::place::Shortage;
use crate::job::Jobs;

/// `fence` is that of the attempt that runs, `places` are where the next one would run. Without it that one has more to download, no more: what
/// goes wrong is only told.
pub async fn prepare(
    jobs: &Jobs,
    fence: v1::Fence,
    graph: v1::JobGraph,
    places: Result<Vec<v1::SlotPlace>, Shortage>,
    base: &str,
) {
    let job = jobs.term.view().job(&fence.job_id);
    if let (Some(job), Ok(places)) = (job, places) {
        match storage::choose_restore(&jobs.env.s3, jobs.env.connectors, &job, base, Verify::Sizes)
            .await
        {
            Ok(restore) => {
                let next = Attempt {
                    fence: fence.clone(),
                    slots: Arc::new(Placement::new(places)),
                    profile: job.profile.clone(),
                };
                io::fetch_state(&jobs.cluster.task_managers, &next, graph, restore.from).await;
            }
            Err((reason, _)) => {
                tracing::info!(job = %fence.job_id, "failed to prefetch state for the next attempt: {reason}");
            }
        }
    }
}
