//! A repair is an update to the same version that edits the record while no job runs.
//!
//! A reset of event time is noted on the restore point. It therefore applies to every job that starts from that point, and ends with
//! the first checkpoint. Skipped records stay, because a backfill or an earlier snapshot reads them again.

use chrono::DateTime;
use weir_proto::v1;
use weir_proto::v1::application_snapshot::Trigger;
use weir_proto::v1::repair::Kind as Repair;

use super::draft::shortened;
use super::world::Pass;

const SKIPPED_RECORDS_MAX: usize = 100;

/// The reason of the operation.
pub(super) fn describe(repair: &Repair) -> String {
    shortened(&match repair {
        Repair::ResetEventTime(reset) => {
            match reset.to_ms.and_then(DateTime::from_timestamp_millis) {
                Some(time) => format!("reset event time to {time}"),
                None => "reset future event time".to_owned(),
            }
        }
        Repair::Skip(record) => format!("skip {}", describe_record(record)),
        Repair::UndoSkip(record) => format!("stop skipping {}", describe_record(record)),
    })
}

/// The table may have moved since the skip, or have another name.
pub(super) fn undoes(undo: &v1::SkippedRecord, skip: &v1::SkippedRecord) -> bool {
    let place = |record: &v1::SkippedRecord| {
        let position = record.position.clone().unwrap_or_default();
        (position.split, position.offset)
    };
    let is_read = |data: &v1::TableData| undo.data.iter().any(|read| read.name == data.name);
    (undo.table == skip.table || skip.data.iter().any(is_read)) && place(undo) == place(skip)
}

fn describe_record(record: &v1::SkippedRecord) -> String {
    let v1::RecordPosition { split, offset, .. } = record.position.clone().unwrap_or_default();
    format!(
        "offset {offset} of split '{split}' in table '{}'",
        record.table
    )
}

impl Pass<'_> {
    /// The repair takes effect at the next start.
    pub(super) fn repair_stopped(&mut self, progress: &mut v1::OperationProgress) {
        self.apply_repair(progress);
        self.capture_checkpoint(progress, Trigger::Update);
        self.finish_after_snapshot(progress);
    }

    /// Does nothing for other operations.
    pub(super) fn apply_repair(&mut self, progress: &mut v1::OperationProgress) {
        let Some(repair) = progress.repair.clone().and_then(|repair| repair.kind) else {
            return;
        };
        // The job may fail on the next bad record, which is no reason to take this repair back.
        progress.fallback = None;
        let state = &mut self.draft.state;
        match repair {
            Repair::ResetEventTime(reset) => {
                if let Some(point) = &mut state.resume {
                    point.event_time_reset = Some(v1::EventTimeReset {
                        // The job has ended, so a sound event time is not after now.
                        after_ms: reset.to_ms.unwrap_or(self.world.now_ms),
                        to_ms: reset.to_ms,
                    });
                }
            }
            Repair::Skip(record) => self.add_skipped(record, progress.operation_id),
            Repair::UndoSkip(record) => {
                state
                    .skipped_records
                    .retain(|known| !undoes(&record, known));
            }
        }
    }

    fn add_skipped(&mut self, record: v1::SkippedRecord, operation_id: u64) {
        let records = &mut self.draft.state.skipped_records;
        records.retain(|known| *known != record);
        records.push(record);
        if records.len() > SKIPPED_RECORDS_MAX {
            let oldest = describe_record(&records.remove(0));
            let note = format!(
                "no longer skipping {oldest}, because the limit is {SKIPPED_RECORDS_MAX} records"
            );
            self.draft.note(operation_id, &note, self.world.now_ms);
        }
    }
}
