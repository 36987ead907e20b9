//! What travels on a channel, in order.

use std::sync::Arc;

use bytes::Bytes;
use weir_common::ids::CheckpointId;
pub use weir_proto::v1::{BarrierRole, Waves};

use crate::batch::Batch;

/// One element of a channel between subtasks.
#[derive(Debug, Clone)]
pub enum Element {
    /// Rows.
    Batch(Batch),
    /// No later row of this channel has an event time at or below this (milliseconds UTC).
    /// `i64::MAX` is the last one, at the end of the input.
    Watermark(i64),
    /// The channel does not hold the watermark back until its next batch or watermark.
    Idle,
    /// All rows that the sources had when they started precede it. Sent once, on the way to the table of a processing-time temporal join.
    Loaded,
    /// The waves that are passing. They are announced only on the way to a sink that updates rows by key.
    Waves(Waves),
    /// The cut of a snapshot.
    Barrier(Barrier),
    /// No batch and no watermark follow; barriers still may.
    EndOfData,
}

/// Separates what belongs to a snapshot from what comes after it (Chandy–Lamport, as in Carbone et al.,
/// "Lightweight Asynchronous Snapshots for Distributed Dataflows", 2015).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Barrier {
    /// Which snapshot.
    pub checkpoint: CheckpointId,
    /// When it was triggered, milliseconds UTC.
    pub timestamp_ms: i64,
    /// Where the files go.
    pub target: SnapshotTarget,
    /// Sources read nothing more after this barrier; end of data follows it.
    pub stop_sources: bool,
    /// Sources end their data before this barrier, as if they were bounded.
    pub drain: bool,
    /// From this time on (`Clock::steady_ms`) the barrier does not wait in line: it overtakes the rows in front of it, and these go into
    /// the snapshot (an unaligned checkpoint). `None`: it always waits.
    pub overtakes_from_ms: Option<i64>,
    /// Its part in a handover to the next attempt, if it has one.
    pub role: BarrierRole,
    /// All sources before it had read their backlog, or had ended. Until then, it is an arbitrary cut through their rows.
    /// A trigger that defers the errors of held rows makes it false from the start.
    pub is_caught_up: bool,
    /// If it is an [audit](weir_proto::v1::Audit), and no snapshot: the findings of the previous one.
    pub audit: Option<Arc<[Bytes]>>,
}

impl Barrier {
    /// The last one of an attempt that hands over. It has the highest number, so no checkpoint that is given up takes it along.
    pub const HANDOVER: Self = Self {
        checkpoint: CheckpointId(u64::MAX),
        timestamp_ms: 0,
        target: SnapshotTarget::Checkpoint,
        stop_sources: false,
        drain: false,
        overtakes_from_ms: None,
        role: BarrierRole::Handover,
        is_caught_up: false,
        audit: None,
    };

    /// It does not wait in line any more.
    pub fn overtakes(&self, now_ms: i64) -> bool {
        self.overtakes_from_ms.is_some_and(|from| from <= now_ms)
    }
}

/// Where a snapshot's files go.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SnapshotTarget {
    /// The job's checkpoint folder; files that are there already are shared.
    Checkpoint,
    /// A self-contained folder of its own (URL).
    Savepoint(Arc<str>),
}
