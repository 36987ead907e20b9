//! Queues scheduled snapshots.

use weir_proto::v1;
use weir_proto::v1::application_operation::Kind;

use super::world::Pass;
use crate::spec::SpecExt as _;

impl Pass<'_> {
    /// A due snapshot waits until the job runs and no operation is in progress. Times that pass
    /// meanwhile are skipped.
    pub(super) fn follow_schedule(&mut self) {
        let (state, now_ms) = (&self.draft.state, self.world.now_ms);
        if !state.job_active {
            self.draft.state.next_snapshot_ms = 0;
            return;
        }
        if state.next_snapshot_ms != 0 {
            let is_idle = state.queue.is_empty() && state.captures.is_empty();
            let can_begin = is_idle && self.job_state() == v1::JobState::Running;
            if now_ms < state.next_snapshot_ms || !can_begin {
                return;
            }
            self.enqueue_scheduled();
        }
        let spec = self.draft.spec(self.draft.state.version);
        let next_ms = spec.and_then(|spec| spec.snapshot_schedule()?.next_after(now_ms));
        self.draft.state.next_snapshot_ms = next_ms.unwrap_or(0);
    }

    fn enqueue_scheduled(&mut self) {
        let (version, now_ms) = (self.draft.state.version, self.world.now_ms);
        let operation = v1::ApplicationOperation {
            started_ms: now_ms,
            requested_by: "schedule".to_owned(),
            from_version: version,
            to_version: version,
            ..Default::default()
        };
        let progress = v1::OperationProgress {
            kind: Kind::Snapshot.into(),
            background: true,
            snapshot: self.draft.new_system_snapshot_name("scheduled", now_ms),
            ..Default::default()
        };
        self.draft.enqueue(operation, progress);
    }
}
