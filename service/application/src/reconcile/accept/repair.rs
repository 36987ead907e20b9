//! Requests to reset event time or skip a record.

use weir_proto::v1;
use weir_proto::v1::application_operation::Kind;
use weir_proto::v1::repair::Kind as Repair;

use super::{Answer, Intake, check_no_backfill, progress};
use crate::reconcile::record::continues;
use crate::reconcile::repair::undoes;
use crate::reconcile::{RecordExt as _, Refusal};

const POSITION_BYTES_MAX: usize = 2048;
/// Event times without a time zone can be ahead of UTC.
const AHEAD_MS_MAX: i64 = 86_400_000;

impl Intake<'_> {
    pub(super) fn repair(&self, repair: &Repair) -> Result<Answer, Refusal> {
        check_no_backfill(self.record)?;
        let state = self.record.state();
        let is_skipped = |record| {
            state
                .skipped_records
                .iter()
                .any(|known| undoes(record, known))
        };
        match repair {
            Repair::ResetEventTime(reset) => self.check_reset(reset.to_ms)?,
            Repair::Skip(record) => check_position(record)?,
            Repair::UndoSkip(record) if is_skipped(record) => {}
            Repair::UndoSkip(_) => {
                return Err(invalid(
                    "this record is not being skipped; the application's history shows the skipped records",
                ));
            }
        }
        let mut progress = progress(Kind::Update);
        progress.repair = Some(v1::Repair {
            kind: Some(repair.clone()),
        });
        // A failed application is meant to run; a stopped one stays stopped.
        progress.no_start = state.desired_state() != v1::DesiredState::Running;
        Ok(Answer::Queue(progress))
    }

    fn check_reset(&self, to_ms: Option<i64>) -> Result<(), Refusal> {
        let allowed = 0..=self.now_ms.saturating_add(AHEAD_MS_MAX);
        if to_ms.is_some_and(|to_ms| !allowed.contains(&to_ms)) {
            return Err(invalid(
                "the new event time must be between 1970 and one day from now",
            ));
        }
        let state = self.record.state();
        if state.job_active || (state.resume.is_some() && continues(state, &v1::Restore::default()))
        {
            return Ok(());
        }
        Err(invalid(
            "the application has no state, or is set to start from other state; start it before resetting its event time",
        ))
    }
}

fn check_position(record: &v1::SkippedRecord) -> Result<(), Refusal> {
    let position = record.position.clone().unwrap_or_default();
    if position.split.len() + position.offset.len() > POSITION_BYTES_MAX {
        return Err(Refusal::Invalid(format!(
            "the split and offset are longer than {POSITION_BYTES_MAX} bytes"
        )));
    }
    Ok(())
}

fn invalid(message: &str) -> Refusal {
    Refusal::Invalid(message.to_owned())
}
