//! How far the pending snapshot is, for status and metrics.

use weir_proto::v1;

use super::{Coordinator, Phase, Purpose};

/// The pending snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    /// 0 while it is being allocated.
    pub id: u64,
    /// Checkpoint or savepoint.
    pub kind: v1::SnapshotKind,
    /// What it waits for.
    pub phase: Phase,
    /// On the leader's monotonic clock.
    pub started_ms: i64,
    /// Subtasks that have acknowledged it.
    pub acknowledged: usize,
    /// All subtasks.
    pub subtasks: usize,
}

impl Coordinator {
    /// Takes constant time, because it is called after every acknowledgement.
    pub fn progress(&self) -> Option<Progress> {
        let pending = self.pending.as_ref();
        let pending = pending.filter(|pending| pending.purpose != Purpose::Audit)?;
        let all = self.subtasks.len();
        let acknowledged = match pending.phase {
            Phase::Starting | Phase::Snapshotting => pending.acknowledged.len(),
            _ => all,
        };
        Some(Progress {
            id: pending.id,
            kind: pending.purpose.kind(),
            phase: pending.phase,
            started_ms: pending.started_ms,
            acknowledged,
            subtasks: all,
        })
    }
}
