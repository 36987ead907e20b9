//! The inputs and outputs of the checkpoint coordinator.

use bytes::Bytes;
use weir_common::ids::SubtaskId;
use weir_proto::v1;

/// Whom to tell how a requested savepoint ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Ticket(pub u64);

/// Why a snapshot is taken.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Purpose {
    /// The interval has passed.
    Periodic,
    /// All data has ended.
    Final,
    /// The job goes on from it at another parallelism.
    Rescale,
    /// The job goes on from it on other task managers.
    Relocate,
    /// Operators hold failing rows. It is only an aligned barrier, so nothing is stored or committed. See [`v1::Audit`].
    Audit,
    /// A user wants one, in this folder (URL).
    Savepoint {
        /// Whom to tell.
        ticket: Ticket,
        /// The savepoint's own folder.
        base: String,
    },
    /// Replaces a savepoint as the job's restore point, before the user is told of the savepoint.
    AfterSavepoint {
        /// Whom to tell.
        ticket: Ticket,
        /// The savepoint's folder.
        savepoint: String,
    },
    /// A user wants the job to end behind one.
    Stop {
        /// The savepoint's own folder. Empty: the job ends behind a checkpoint.
        base: String,
        /// The data ends before the snapshot.
        drain: bool,
    },
}

impl Purpose {
    pub(super) fn savepoint_base(&self) -> &str {
        match self {
            Self::Savepoint { base, .. } | Self::Stop { base, .. } => base,
            Self::Periodic
            | Self::Final
            | Self::Rescale
            | Self::Relocate
            | Self::Audit
            | Self::AfterSavepoint { .. } => "",
        }
    }

    /// What it is on the object store.
    pub fn kind(&self) -> v1::SnapshotKind {
        match self.savepoint_base() {
            "" => v1::SnapshotKind::Checkpoint,
            _ => v1::SnapshotKind::Savepoint,
        }
    }

    pub(super) fn stops_sources(&self) -> bool {
        matches!(self, Self::Final | Self::Stop { .. })
    }

    pub(super) fn drains(&self) -> bool {
        matches!(self, Self::Stop { drain: true, .. })
    }
}

/// What has happened.
#[derive(Debug, Clone)]
pub enum Event {
    /// Time has passed.
    Tick,
    /// From now on, the leader's load allows a periodic checkpoint only once in so many milliseconds.
    MinInterval(i64),
    /// A snapshot is wanted besides the periodic ones.
    Wanted(Purpose),
    /// A heartbeat says that a subtask holds failing rows.
    RowsHeld(v1::AuditDemand),
    /// The log has allocated an id, or could not.
    Allocated(Result<u64, String>),
    /// A subtask's part is on the object store.
    Acknowledged {
        id: u64,
        subtask: SubtaskId,
        /// What its operators have in it.
        operators: Vec<v1::OperatorSnapshot>,
    },
    /// A subtask can't.
    Declined {
        id: u64,
        /// Who, if it is a subtask.
        subtask: Option<SubtaskId>,
        /// Who and why.
        reason: String,
    },
    /// The manifest is on the object store (its folder's URL), or is not.
    Published {
        id: u64,
        /// The snapshot's folder.
        result: Result<String, String>,
    },
    /// It is in the log, or was refused.
    Recorded { id: u64, result: Result<(), String> },
    /// All task managers have answered the notification.
    Committed { id: u64, result: Result<(), String> },
}

/// What is to be done.
#[derive(Debug, Clone, PartialEq)]
pub enum Request {
    /// Allocate an id in the log.
    Allocate,
    /// Tell the task managers.
    Trigger {
        id: u64,
        /// Checkpoint or savepoint.
        kind: v1::SnapshotKind,
        /// The savepoint's own folder.
        savepoint_base: String,
        /// The sources stop behind it.
        stop_sources: bool,
        /// The sources end their data before it.
        drain: bool,
        /// Its barriers overtake rows when it is older than this; `None`: never.
        unaligned_after_ms: Option<u64>,
        /// A handover to the next attempt follows.
        begins_journals: bool,
        /// The checkpoint accompanies a stop or a savepoint, which a held row must not fail.
        defers_errors: bool,
    },
    /// Tell the task managers to pass the barrier of an audit.
    Audit {
        id: u64,
        /// Those of the last complete audit.
        findings: Vec<Bytes>,
    },
    /// Write the manifest.
    Publish {
        id: u64,
        /// Checkpoint or savepoint.
        kind: v1::SnapshotKind,
        /// The savepoint's own folder.
        savepoint_base: String,
        /// The data has ended before it.
        drained: bool,
        /// Of all subtasks.
        operators: Vec<v1::OperatorSnapshot>,
    },
    /// Enter it into the log.
    Record(v1::CheckpointInfo),
    /// Report it as complete, and answer with [`Event::Recorded`]. Its path is that of the stored checkpoint with the same state.
    Unchanged(v1::CheckpointInfo),
    /// Tell the task managers that it is complete, or never will be.
    Notify {
        id: u64,
        /// Sinks commit.
        completed: bool,
    },
    /// A savepoint has ended: its folder.
    Answer(Ticket, Result<String, String>),
    /// The final checkpoint, that of a rescale or relocation, or the savepoint to stop at (its folder), is complete and committed.
    Settled(String),
    /// The checkpoint of a rescale or relocation failed: the job stays as it is.
    NotMoved(String),
    /// The attempt is to be given up.
    FailOver(String, Culprits),
}

/// Where the snapshots of an attempt failed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Culprits {
    /// Those that declined the last one or did not acknowledge it in time.
    pub subtasks: Vec<SubtaskId>,
    /// The number of consecutive failures.
    pub failures: u32,
}
