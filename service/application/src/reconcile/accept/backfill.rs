//! Requests that concern a backfill in progress.

use weir_proto::v1;
use weir_proto::v1::application_operation::Status;
use weir_proto::v1::operation_progress::Step;

use super::{Answer, Intake};
use crate::reconcile::{RecordExt as _, Refusal};

/// Another version would have to wait for hours, and it is unknown which state it would start from.
pub fn check_no_backfill(record: &v1::ApplicationRecord) -> Result<(), Refusal> {
    if backfills(record).any(|progress| !matches!(progress.step(), Step::Await | Step::Snapshot)) {
        return Err(Refusal::Backfilling(record.name.clone()));
    }
    Ok(())
}

fn backfills(record: &v1::ApplicationRecord) -> impl Iterator<Item = &v1::OperationProgress> {
    record
        .state()
        .queue
        .iter()
        .filter(|progress| progress.backfill.is_some())
}

impl Intake<'_> {
    /// The replay job is cancelled afterwards.
    pub(super) fn cancel_backfill(&mut self, id: u64) -> Result<Answer, Refusal> {
        let (record, name) = (self.record, self.record.name.clone());
        let known = record.operation(id);
        if known.is_some_and(|known| known.backfill && known.status() == Status::Cancelled) {
            return Ok(Answer::Existing(id));
        }
        let chosen = backfills(record).filter(|progress| id == 0 || progress.operation_id == id);
        let Some(progress) = chosen.last() else {
            return Err(Refusal::NoBackfill(name));
        };
        if !matches!(progress.step(), Step::Unspecified | Step::Replay) {
            return Err(Refusal::BackfillSwitching(name));
        }
        let reason = "the backfill was cancelled, and has written nothing";
        self.draft
            .cancel(progress.operation_id, reason, self.now_ms);
        Ok(Answer::Existing(progress.operation_id))
    }
}
