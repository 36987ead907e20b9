//! Finds what a pending checkpoint is waiting for.

use weir_proto::v1;
use weir_proto::v1::pending_checkpoint::Phase;

use super::id;
use crate::checkpoint::coordinator::progress::Progress;

/// Before this age, the subtasks' heartbeats may predate the checkpoint.
const REPORTED_AFTER_MS: u64 = 1000;

/// The coordinator's progress, with the stage of each subtask that has not acknowledged.
pub fn pending(
    graph: &v1::JobGraph,
    activity: &[v1::SubtaskActivity],
    progress: Progress,
    now_ms: i64,
) -> v1::PendingCheckpoint {
    let wait = |vertex| wait_for(vertex, activity, progress.id);
    let elapsed_ms = u64::try_from(now_ms - progress.started_ms).unwrap_or(0);
    let waiting_for = match progress.phase {
        Phase::Snapshotting if elapsed_ms >= REPORTED_AFTER_MS => {
            graph.vertices.iter().filter_map(wait).collect()
        }
        _ => Vec::new(),
    };
    let count = |subtasks: usize| u32::try_from(subtasks).unwrap_or(u32::MAX);
    v1::PendingCheckpoint {
        checkpoint_id: progress.id,
        savepoint: progress.kind == v1::SnapshotKind::Savepoint,
        phase: progress.phase.into(),
        elapsed_ms,
        acknowledged_subtasks: count(progress.acknowledged),
        total_subtasks: count(progress.subtasks),
        waiting_for,
    }
}

fn wait_for(
    vertex: &v1::Vertex,
    activity: &[v1::SubtaskActivity],
    checkpoint_id: u64,
) -> Option<v1::CheckpointWait> {
    let mut wait = v1::CheckpointWait {
        vertex_id: vertex.id,
        vertex_name: vertex.name.clone(),
        ..Default::default()
    };
    for subtask in activity.iter().filter(|it| id(it).vertex == vertex.id) {
        if subtask.barrier_checkpoint_id < checkpoint_id {
            wait.awaiting_barrier.push(id(subtask).index);
        } else if subtask.acknowledged_checkpoint_id < checkpoint_id {
            wait.uploading.push(id(subtask).index);
        }
    }
    (!wait.awaiting_barrier.is_empty() || !wait.uploading.is_empty()).then_some(wait)
}
