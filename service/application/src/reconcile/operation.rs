//! The operations and the steps of each, decoded from the stored `OperationProgress`.

use weir_proto::v1;
use weir_proto::v1::application_operation::Kind;
use weir_proto::v1::operation_progress::Step;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Operation {
    Create(SwitchStep),
    Start(SwitchStep),
    Update(SwitchStep),
    Rescale(SwitchStep),
    Rollback(SwitchStep),
    /// An update or a rollback that rebuilds the state.
    Backfill {
        is_rollback: bool,
        step: BackfillStep,
    },
    Stop(StopStep),
    Delete(DeleteStep),
    Snapshot(SnapshotStep),
    DeleteSnapshot,
}

/// Makes a version run at a parallelism. Steps are skipped if no job runs, or if the job can be kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SwitchStep {
    Begin,
    Plan,
    Check,
    Reserve,
    Rescale,
    EndJob(EndStep),
    StartJob(StartStep),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BackfillStep {
    Begin,
    Plan,
    Replay,
    CutOver,
    Write,
    Abandon,
    StartJob(StartStep),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum StopStep {
    EndJob(EndStep),
    AwaitSnapshot,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DeleteStep {
    EndJob(EndStep),
    AwaitSnapshot,
    Remove,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SnapshotStep {
    Begin,
    Await,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum EndStep {
    Begin,
    Suspend,
    Cancel,
}

/// A failure returns to `Launch`, with the previous version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum StartStep {
    Launch,
    Await,
    Abort,
    AwaitSnapshot,
}

impl Operation {
    /// `None` if the operation is unknown or has no such step, as in a damaged record.
    pub fn decode(progress: &v1::OperationProgress) -> Option<Self> {
        let (kind, step) = (progress.kind(), Step::try_from(progress.step).ok()?);
        if progress.backfill.is_some() {
            return Some(Self::Backfill {
                is_rollback: kind == Kind::Rollback,
                step: BackfillStep::decode(step)?,
            });
        }
        Some(match (kind, step) {
            (Kind::Create, _) => Self::Create(SwitchStep::decode(step)?),
            (Kind::Start, _) => Self::Start(SwitchStep::decode(step)?),
            (Kind::Update, _) => Self::Update(SwitchStep::decode(step)?),
            (Kind::Rescale, _) => Self::Rescale(SwitchStep::decode(step)?),
            (Kind::Rollback, _) => Self::Rollback(SwitchStep::decode(step)?),
            (Kind::Stop, Step::Snapshot) => Self::Stop(StopStep::AwaitSnapshot),
            (Kind::Stop, _) => Self::Stop(StopStep::EndJob(EndStep::decode(step)?)),
            (Kind::Delete, Step::Snapshot) => Self::Delete(DeleteStep::AwaitSnapshot),
            (Kind::Delete, Step::Remove) => Self::Delete(DeleteStep::Remove),
            (Kind::Delete, _) => Self::Delete(DeleteStep::EndJob(EndStep::decode(step)?)),
            (Kind::Snapshot, Step::Unspecified) => Self::Snapshot(SnapshotStep::Begin),
            (Kind::Snapshot, Step::Snapshot) => Self::Snapshot(SnapshotStep::Await),
            (Kind::DeleteSnapshot, _) => Self::DeleteSnapshot,
            (Kind::Snapshot | Kind::Unspecified, _) => return None,
        })
    }
}

impl SwitchStep {
    fn decode(step: Step) -> Option<Self> {
        Some(match step {
            Step::Unspecified => Self::Begin,
            Step::Plan => Self::Plan,
            Step::Check => Self::Check,
            Step::Reserve => Self::Reserve,
            Step::Rescale => Self::Rescale,
            Step::Suspend | Step::Cancel => Self::EndJob(EndStep::decode(step)?),
            _ => Self::StartJob(StartStep::decode(step)?),
        })
    }
}

impl BackfillStep {
    fn decode(step: Step) -> Option<Self> {
        Some(match step {
            Step::Unspecified => Self::Begin,
            Step::Plan => Self::Plan,
            Step::Replay => Self::Replay,
            Step::CutOver => Self::CutOver,
            Step::Write => Self::Write,
            Step::Abandon => Self::Abandon,
            _ => Self::StartJob(StartStep::decode(step)?),
        })
    }
}

impl EndStep {
    fn decode(step: Step) -> Option<Self> {
        match step {
            Step::Unspecified => Some(Self::Begin),
            Step::Suspend => Some(Self::Suspend),
            Step::Cancel => Some(Self::Cancel),
            _ => None,
        }
    }
}

impl StartStep {
    fn decode(step: Step) -> Option<Self> {
        match step {
            Step::Launch => Some(Self::Launch),
            Step::Await => Some(Self::Await),
            Step::Abort => Some(Self::Abort),
            Step::Snapshot => Some(Self::AwaitSnapshot),
            _ => None,
        }
    }
}
