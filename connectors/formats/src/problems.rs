//! Reports what a source's decoder has skipped or read as NULL, for every format and connector.

mod null_columns;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use metrics::Counter;
use null_columns::{NullColumn, NullColumns, is_written_as_null, similar_key};
use parking_lot::Mutex;
use weir_common::metric_names::NULLED_FIELDS;
use weir_connectors_support::portions::Letters;
use weir_dataflow::OperatorInfo;
use weir_dataflow::row_problems::{Occurrence, ProblemKind, Record, Reporter};

use crate::{Decoded, NulledField};

/// Follows the batches of one source subtask.
pub struct DecodeProblems {
    skipped: Reporter,
    nulled: Reporter,
    always_null: Reporter,
    null_columns: Mutex<NullColumns>,
}

impl DecodeProblems {
    /// The caller registers `skipped`, because its labels differ between connectors.
    pub fn new(info: &OperatorInfo, skipped: Counter) -> Self {
        Self {
            skipped: Reporter::new(info, ProblemKind::Skipped, Some(skipped)),
            nulled: Reporter::with_metric(info, ProblemKind::Nulled, NULLED_FIELDS),
            always_null: Reporter::new(info, ProblemKind::AlwaysNull, None),
            null_columns: Mutex::default(),
        }
    }

    /// `bytes` and `position` describe the record with an index. The caller delivers each letter when its position passes the record.
    pub fn report<'a>(
        &self,
        decoded: &Decoded,
        bytes: impl Fn(usize) -> Option<&'a [u8]>,
        position: impl Fn(usize) -> String,
    ) -> Letters {
        let occurrence = |record: usize, reason: String| Occurrence {
            reason,
            record: bytes(record).map_or(Record::Unknown, Record::Bytes),
            position: position(record),
            ..Default::default()
        };
        let letters = self
            .skipped
            .report_ahead(None, decoded.skipped.len(), |index| {
                let error = &decoded.skipped[index];
                occurrence(error.record, error.reason.clone())
            });
        let records = decoded.skipped.iter().map(|error| error.record);
        let mut letters: Letters = records.zip(letters).collect();
        letters.sort_by_key(|(record, _)| *record);
        // With `ignore-parse-errors`, several lines of one record can be skipped.
        letters.dedup_by_key(|(record, _)| *record);
        let mut nulled: BTreeMap<&str, Vec<&NulledField>> = BTreeMap::new();
        for field in &decoded.nulled {
            nulled.entry(&field.column).or_default().push(field);
        }
        for (column, fields) in &nulled {
            self.nulled.report(Some(*column), fields.len(), |index| {
                occurrence(fields[index].record, fields[index].reason.clone())
            });
        }
        let rows = &decoded.columns;
        let mut null_columns = self.null_columns.lock();
        let first = (rows.num_rows() > 0)
            .then(|| bytes(decoded.record_of(0)))
            .flatten();
        let is_present = |column: &NullColumn| {
            nulled.contains_key(column.path.as_str())
                || first.is_some_and(|record| is_written_as_null(record, column))
        };
        for column in null_columns.take_matched(rows, is_present) {
            self.always_null.withdraw(&column);
        }
        for column in null_columns.remaining() {
            self.always_null
                .report(Some(&column.path), rows.num_rows(), |row| {
                    let record = decoded.record_of(row);
                    let key = bytes(record).and_then(|text| similar_key(text, column));
                    let reason = key.map(|key| format!("the records have a field '{key}'"));
                    occurrence(record, reason.unwrap_or_default())
                });
        }
        letters
    }
}
