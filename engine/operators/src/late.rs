//! Reports the rows that an operator drops as late. `event_time_ms` is how far that operator has come.

use arrow::array::{BooleanArray, RecordBatch};
use weir_common::metric_names::LATE_RECORDS;
use weir_dataflow::OperatorInfo;
use weir_dataflow::row_problems::{Occurrence, ProblemKind, Record, Reporter};

#[derive(Default)]
pub struct LateRows(Reporter);

impl LateRows {
    pub fn new(info: &OperatorInfo) -> Self {
        Self(Reporter::with_metric(info, ProblemKind::Late, LATE_RECORDS))
    }

    pub fn all(&self, rows: &RecordBatch, event_time_ms: i64) {
        self.0
            .report(None, rows.num_rows(), |row| late(rows, row, event_time_ms));
    }

    pub fn at(&self, rows: &RecordBatch, indexes: &[usize], event_time_ms: i64) {
        self.0.report(None, indexes.len(), |index| {
            late(rows, indexes[index], event_time_ms)
        });
    }

    pub fn except(&self, rows: &RecordBatch, kept: &BooleanArray, event_time_ms: i64) {
        if kept.false_count() > 0 {
            let dropped = Vec::from_iter((0..rows.num_rows()).filter(|row| !kept.value(*row)));
            self.at(rows, &dropped, event_time_ms);
        }
    }

    /// Partial aggregates, each of which stands for its count of rows.
    pub fn partials(&self, partials: &RecordBatch, counts: &[i64], event_time_ms: i64) {
        let ends = Vec::from_iter(counts.iter().scan(0, |total: &mut usize, count| {
            *total += usize::try_from(*count).unwrap_or(0);
            Some(*total)
        }));
        self.0
            .report(None, ends.last().copied().unwrap_or(0), |row| {
                late(
                    partials,
                    ends.partition_point(|end| *end <= row),
                    event_time_ms,
                )
            });
    }

    pub fn without_time(&self, rows: &RecordBatch, indexes: &[usize]) {
        self.0.report(None, indexes.len(), |index| Occurrence {
            reason: "the row's timestamp is NULL".to_owned(),
            record: Record::Row(rows, indexes[index]),
            ..Default::default()
        });
    }
}

fn late(rows: &RecordBatch, row: usize, event_time_ms: i64) -> Occurrence<'_> {
    Occurrence {
        record: Record::Row(rows, row),
        event_time_ms: Some(event_time_ms).filter(|time| ![i64::MIN, i64::MAX].contains(time)),
        ..Default::default()
    }
}
