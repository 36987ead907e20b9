//! The versions of a table's rows, by key and time.
//!
//! A version holds from its time until the next one's; a deletion is a version without a row. Of those that the watermark has passed only the
//! last one of each key is needed. An extra column marks deletions.

use std::sync::Arc;

use arrow::array::{Array, AsArray, BooleanArray, RecordBatch};
use arrow::datatypes::SchemaRef;
use weir_common::metric_names::LATE_RECORDS;
use weir_dataflow::key::{EncodedKeys, KeyEncoder};
use weir_dataflow::row_problems::{Occurrence, ProblemKind, Reporter};
use weir_dataflow::{Batch, Error, OpenContext, Result, RowKind};
use weir_layout::tables::Rows;
use weir_proto::v1;

use super::joined_keys::JoinedKeys;
use crate::codec::ordered;
use crate::state::{BatchKeys, RowId, RowTable, State, rows_of};
use crate::window::millis;

/// See the module.
pub struct Versions {
    pub table: RowTable,
    /// The table's columns, then whether the row was deleted.
    schema: SchemaRef,
    time_column: usize,
    /// A version that arrives after a later one is dropped.
    newest_only: bool,
    /// See [`v1::TemporalJoin::has_deletion_times`].
    has_deletion_times: bool,
    /// Slots that [`Self::find`] was asked for since the last watermark.
    asked: Vec<u32>,
    pub joined: JoinedKeys,
    no_version: Reporter,
    late_version: Reporter,
    keys: BatchKeys,
    rows: EncodedKeys,
}

/// A version's note is its time, and then whether it is a deletion.
fn note(time_ms: i64, deleted: bool) -> [u8; 9] {
    let mut note = [u8::from(deleted); 9];
    note[..8].copy_from_slice(&ordered(time_ms));
    note
}

impl Versions {
    pub fn new(declared: &Rows, spec: &v1::TemporalJoin, context: &OpenContext) -> Result<Self> {
        let time_column = spec.right_time as usize;
        let schema = declared.key.schema().clone();
        let table = RowTable::new(declared, context)?;
        let table = table.with_notes(move |columns, _| {
            let broken = || Error::State("corrupt row version in temporal join state".to_owned());
            let times = millis(columns.get(time_column).ok_or_else(broken)?)?;
            let deleted = columns.last().and_then(|column| column.as_boolean_opt());
            let mut notes = EncodedKeys::default();
            let deleted = deleted.ok_or_else(broken)?.values();
            for (time_ms, deleted) in times.values().iter().zip(deleted) {
                notes.push([&note(*time_ms, deleted), &[]])?;
            }
            Ok(notes)
        });
        let reporter = |kind| Reporter::with_metric(&context.info, kind, LATE_RECORDS);
        Ok(Self {
            table,
            schema,
            time_column,
            newest_only: spec.newest_only,
            has_deletion_times: spec.has_deletion_times,
            asked: Vec::new(),
            joined: JoinedKeys::new(context.memory_bytes),
            no_version: reporter(ProblemKind::NoVersion),
            late_version: reporter(ProblemKind::LateVersion),
            keys: BatchKeys::default(),
            rows: EncodedKeys::default(),
        })
    }

    /// New versions. Of one key and time the last one counts; an old content (`-U`) says nothing that the new one does not.
    pub fn add(&mut self, batch: &Batch, watermark_ms: i64, state: &mut State<'_>) -> Result<()> {
        let kinds = (0..batch.num_rows()).map(|row| batch.kind(row));
        let deleted: BooleanArray = kinds.map(|kind| Some(kind == RowKind::Delete)).collect();
        let mut columns = batch.data().columns().to_vec();
        columns.push(Arc::new(deleted));
        let rows = rows_of(&self.schema, columns, batch.num_rows())?;
        self.table.resolve_rows(&rows, &mut self.keys, state)?;
        self.table.codec().encode(&rows, &mut self.rows)?;
        let times = millis(rows.column(self.time_column))?;
        for row in 0..rows.num_rows() {
            if batch.kind(row) == RowKind::UpdateBefore || times.is_null(row) {
                continue;
            }
            let (slot, time_ms) = (self.keys.slots[row], times.value(row));
            let is_deletion = batch.kind(row) == RowKind::Delete;
            if self.has_deletion_times && !is_deletion {
                self.undo_later_deletion(slot, time_ms);
            }
            let (passed, list) = (self.passed(slot, time_ms), self.table.list(slot));
            if self.newest_only && passed < list.len() {
                continue;
            }
            let (note, bytes) = (note(time_ms, is_deletion), self.rows.get(row));
            let known = (list[..passed].last().copied())
                .filter(|id| self.table.note(*id)[..8] == note[..8]);
            // A tombstone has the time of the row that it deletes.
            let is_new = known.is_none_or(|id| !is_deletion && self.table.bytes(id) != bytes);
            match known {
                Some(known) => self.table.replace(known, &note, bytes),
                None => self.table.put(slot, &note, bytes),
            }
            match self.joined.take(self.keys.hashes[row]) {
                Some(joined) if is_new && joined.time_ms >= time_ms => {
                    let reason = "rows at or after its time were already joined";
                    let describe = |_| Occurrence::of_row(reason, batch.data(), row);
                    self.late_version.report(None, 1, describe);
                }
                // These rows are gone, so they cannot become dead letters. A key that was created after they came is merely new.
                Some(joined) if time_ms <= joined.since_ms => {
                    let reason = "the first version of their key, which is the example, is newer";
                    let describe = |_| Occurrence::of_row(reason, batch.data(), row);
                    drop(self.no_version.report_ahead(None, joined.misses, describe));
                }
                _ => {}
            }
            self.forget_old(slot, watermark_ms);
        }
        Ok(())
    }

    /// A row that is inserted again with an old time is the current one, so it replaces the versions from that time on.
    fn undo_later_deletion(&mut self, slot: u32, time_ms: i64) {
        let versions = self.table.list(slot);
        if versions.last().is_some_and(|id| self.is_deletion(*id)) {
            let later = self.passed(slot, time_ms)..versions.len();
            self.table.remove(slot, later);
        }
    }

    fn is_deletion(&self, version: RowId) -> bool {
        self.table.note(version)[8] != 0
    }

    /// The number of a key's versions up to a time.
    fn passed(&self, slot: u32, time_ms: i64) -> usize {
        let last = note(time_ms, true);
        self.table
            .list(slot)
            .partition_point(|id| self.table.note(*id) <= &last[..])
    }

    /// Finds the row that each key had at a time; `None` for none. Keys are encoded as those of the table.
    pub fn find(
        &mut self,
        (encoder, rows): (&KeyEncoder, &RecordBatch),
        times: &[i64],
        state: &mut State<'_>,
    ) -> Result<Vec<Option<RowId>>> {
        self.keys.encode(encoder, rows)?;
        self.table.resolve(&mut self.keys, state)?;
        self.asked.extend(&self.keys.slots);
        let found = self.keys.slots.iter().zip(times).map(|(slot, time_ms)| {
            let last = self.table.list(*slot)[..self.passed(*slot, *time_ms)].last()?;
            (!self.is_deletion(*last)).then_some(*last)
        });
        Ok(found.collect())
    }

    /// Records some `rows` of the latest [`Self::find`] as joined, and reports those that are older than their key's first version.
    /// Returns instead those whose version may have been dropped by `watermark_ms`.
    pub fn check(
        &mut self,
        left: &RecordBatch,
        rows: impl Iterator<Item = usize>,
        (times, found): (&[i64], &[Option<RowId>]),
        (watermark_ms, now_ms): (i64, i64),
    ) -> Vec<usize> {
        let (mut expired, mut too_old) = (Vec::new(), Vec::new());
        for row in rows {
            let (slot, time_ms) = (self.keys.slots[row], times[row]);
            let is_unknown = found[row].is_none() && self.table.list(slot).is_empty();
            self.joined
                .record(self.keys.hashes[row], time_ms, is_unknown, now_ms);
            if is_unknown || found[row].is_some() || self.passed(slot, time_ms) > 0 {
                continue;
            }
            if time_ms < watermark_ms && self.passed(slot, watermark_ms) > 0 {
                expired.push(row);
            } else {
                too_old.push(row);
            }
        }
        let reason = "the first version of the key is newer than the row";
        let describe = |index: usize| Occurrence::of_row(reason, left, too_old[index]);
        self.no_version.report(None, too_old.len(), describe);
        expired
    }

    /// All rows up to the watermark have found their versions.
    pub fn found_all(&mut self, watermark_ms: i64) {
        for slot in std::mem::take(&mut self.asked) {
            self.forget_old(slot, watermark_ms);
        }
    }

    /// Drops the versions that no row behind the watermark can ask for. The last one stays also if it is a deletion: one before it may come late.
    fn forget_old(&mut self, slot: u32, watermark_ms: i64) {
        if self.table.list(slot).len() > 1 {
            self.table
                .remove(slot, 0..self.passed(slot, watermark_ms).saturating_sub(1));
        }
    }
}
