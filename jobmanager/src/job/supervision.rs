//! The tasks that concern all jobs.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use itertools::Itertools;
use weir_common::metric_names;
use weir_proto::v1;
use weir_session::QUERY_REQUEST_PREFIX;

use super::Jobs;
use crate::cluster::reachability::supervise::StorageProbe;
use crate::raft::meta::view::{has_ended, state_name};

/// For metrics, and for reports that found a mailbox full.
const TICK: Duration = Duration::from_millis(500);
const STORAGE_INTERVAL: Duration = Duration::from_secs(3);

pub(super) fn start(jobs: &Arc<Jobs>) {
    cancel_orphaned_queries(jobs);
    jobs.term.spawn(follow_cluster(Arc::clone(jobs)));
    jobs.term.spawn(check_storage(Arc::clone(jobs)));
}

/// The SQL sessions of an earlier leader are gone, and a query of a quiet stream would never notice.
fn cancel_orphaned_queries(jobs: &Jobs) {
    let mut queries = Vec::from_iter(jobs.term.view().jobs().cloned());
    queries.retain(|job| job.request_id.starts_with(QUERY_REQUEST_PREFIX));
    for query in queries {
        let Some(job) = jobs.get(&query.job_id) else {
            continue;
        };
        tracing::info!(job = %query.job_id, "cancelling a query whose SQL session has ended with its leader");
        // It fails only if the job has ended.
        jobs.term.spawn(async move { drop(job.cancel().await) });
    }
}

async fn follow_cluster(jobs: Arc<Jobs>) {
    loop {
        let lost = tokio::time::timeout(TICK, jobs.cluster.next_lost()).await;
        jobs.lost(&lost.unwrap_or_default());
        export_metrics(&jobs);
    }
}

fn export_metrics(jobs: &Jobs) {
    metrics::gauge!(metric_names::CHECKPOINT_MIN_INTERVAL).set(jobs.pacing.lock().min_interval());
    let counts = jobs.term.view().jobs().counts_by(|job| job.state());
    for state in (1..).map_while(|number: i32| v1::JobState::try_from(number).ok()) {
        let count = counts.get(&state).copied().unwrap_or_default();
        metrics::gauge!(metric_names::JOBS, "state" => state_name(state)).set(count as f64);
    }
}

/// A job may be in trouble only because this job manager cannot reach its checkpoint directory.
async fn check_storage(jobs: Arc<Jobs>) {
    let (mut probe, mut failed_checkpoints) = (StorageProbe::default(), HashMap::new());
    loop {
        tokio::time::sleep(STORAGE_INTERVAL).await;
        if jobs.term.raft.members().len() < 2 {
            continue;
        }
        for (directory, job_id) in troubled(&jobs, &mut failed_checkpoints) {
            probe.check(&jobs.cluster, job_id, &directory).await;
        }
    }
}

/// The checkpoint directories, with one job each, of the jobs that are not running or have failed a checkpoint since the last call.
fn troubled(
    jobs: &Jobs,
    failed_checkpoints: &mut HashMap<String, u64>,
) -> BTreeMap<String, String> {
    let before = std::mem::take(failed_checkpoints);
    let records = Vec::from_iter(jobs.term.view().jobs().cloned());
    let mut troubled = BTreeMap::new();
    for record in records {
        if has_ended(record.state()) || record.checkpoint_directory.is_empty() {
            continue;
        }
        let job = jobs.get(&record.job_id);
        let failed = job.map_or(0, |job| job.status().failed_checkpoints);
        failed_checkpoints.insert(record.job_id.clone(), failed);
        let has_failed = failed > before.get(&record.job_id).copied().unwrap_or(0);
        if has_failed || record.state() != v1::JobState::Running {
            troubled.insert(record.checkpoint_directory.clone(), record.job_id.clone());
        }
    }
    troubled
}
