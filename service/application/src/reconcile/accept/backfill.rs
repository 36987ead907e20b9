//! Requests that concern a backfill in progress.

use weir_proto::v1;
use weir_proto::v1::application_operation::Status;
use weir_proto::v1::operation_progress::Step;

use super::{Answer, Intake};
use crate::reconcile::{RecordExt as _, Refusal};

/// Another version would have to wait for hours, and it is unknown which state it would start from.
pub fn check_no_backfill(record: &v1::ApplicationRecord) -> Result<(), Refusal> {
    let state = record.state();
    let mut backfills = state
        .queue
        .iter()
        .filter(|progress| progress.backfill.is_some());
    if backfills.any(|progress| !matches!(progress.step(), Step::Await | Step::Snapshot)) {
        return Err(Refusal::Backfilling(record.name.clone()));
    }
    Ok(())
}

impl Intake<'_> {
    /// The replay job is cancelled afterwards.
    pub(super) fn cancel_backfill(&mut self, id: u64) -> Result<Answer, Refusal> {
        let (record, name) = (self.record, self.record.name.clone());
        if record
            .operation(id)
            .is_some_and(|known| known.backfill && known.status() == Status::Cancelled)
        {
            return Ok(Answer::Existing(id));
        }
        let mut backfills = record
            .state()
            .queue
            .iter()
            .filter(|progress| progress.backfill.is_some());
        let Some(progress) = backfills.rfind(|progress| id == 0 || progress.operation_id == id)
        else {
            return Err(Refusal::NoBackfill(name));
        };
        if !matches!(progress.step(), Step::Unspecified | Step::Replay) {
            return Err(Refusal::BackfillSwitching(name));
        }
        self.draft.cancel(
            progress.operation_id,
            "the backfill was cancelled, and has written nothing",
            self.now_ms,
        );
        Ok(Answer::Existing(progress.operation_id))
    }
}
