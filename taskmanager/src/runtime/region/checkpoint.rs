//! The asynchronous part of a subtask's snapshot: the operators' deferred work, the uploads and the acknowledgement.
//!
//! A subtask's snapshots are completed in order, including those of aborted checkpoints, because the rows that a sink has prepared
//! for an aborted checkpoint belong to the next one.

use std::sync::Arc;
use std::time::Instant;

use tokio::sync::mpsc;
use weir_common::ids::SubtaskId;
use weir_proto::v1;

use super::Region;
use crate::runtime::events::{SubtaskSnapshot, finish_snapshots, millis};

pub type SnapshotQueue = mpsc::Sender<SubtaskSnapshot>;

/// The most snapshots of one subtask that can wait for earlier ones.
const QUEUED_SNAPSHOTS: usize = 64;

/// Starts the task that completes a subtask's snapshots.
pub fn snapshot_queue(region: &Arc<Region>, subtask: SubtaskId) -> SnapshotQueue {
    let (queue, mut inbox) = mpsc::channel::<SubtaskSnapshot>(QUEUED_SNAPSHOTS);
    let own = Arc::clone(region);
    region.spawn(async move {
        while let Some(snapshot) = inbox.recv().await {
            complete(&own, subtask, snapshot).await;
        }
    });
    queue
}

async fn complete(region: &Arc<Region>, subtask: SubtaskId, snapshot: SubtaskSnapshot) {
    let checkpoint = snapshot.barrier.checkpoint;
    let started = Instant::now();
    let finished = {
        let _permit = region.snapshot_permits.acquire().await;
        let finish = move || finish_snapshots(snapshot.operators);
        region.run_blocking(finish).await
    };
    let operators = match finished {
        Ok(operators) => operators,
        // A declined checkpoint would only restart the job.
        Err(error) if error.is_fatal() => return region.report_failed(subtask, error),
        Err(error) => {
            return region
                .decline(subtask, checkpoint.0, error.concealed())
                .await;
        }
    };
    let mut done = v1::SubtaskAcknowledgement {
        checkpoint_id: checkpoint.0,
        subtask: Some(subtask.into()),
        operators,
        sync_ms: snapshot.sync_ms,
        alignment_ms: snapshot.alignment_ms,
        async_ms: 0,
    };
    if let Some(follows) = snapshot.in_flight {
        // The channel closes if the checkpoint is aborted, a newer one overtakes it, or the attempt ends.
        let Ok(recorded) = follows.await else {
            return;
        };
        if region.has_given_up(checkpoint) {
            return;
        }
        done.alignment_ms = recorded.alignment_ms;
        let own = Arc::clone(region);
        let upload = move || {
            let is_wanted = || !own.has_given_up(checkpoint);
            recorded.upload(&own.targets, &is_wanted)
        };
        match region.run_blocking(upload).await {
            Ok(in_flight) => {
                if let Some(first) = done.operators.first_mut() {
                    first.in_flight = in_flight;
                }
            }
            Err(error) => {
                let reason = format!("failed to store in-flight rows: {error}");
                return region.decline(subtask, checkpoint.0, reason).await;
            }
        }
    }
    done.async_ms = millis(started.elapsed());
    region.acknowledge(done).await;
}
