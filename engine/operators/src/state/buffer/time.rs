//! Rows that wait for the watermark, in buckets of time.
//!
//! The buckets are the windows of a [`BufferTable`], keyed by their start and a generation. When the watermark falls into a bucket,
//! the remaining rows become its next generation.

use std::collections::BTreeMap;

use arrow::array::{BooleanArray, RecordBatch, UInt32Array};
use arrow::compute::{filter_record_batch, not};
use weir_dataflow::{Error, OpenContext, Result};
use weir_layout::tables::Batches;

use super::BufferTable;
use crate::state::State;
use crate::window::{millis, window_start};

/// Span of a bucket as long as batches do not span many of them.
const BUCKET_MS: i64 = 250;
/// Buckets that one batch is split into at most.
const BUCKETS_A_BATCH: i64 = 64;

/// Start and generation.
type BucketKey = (i64, i64);

/// Rows of one input with a column of time.
pub struct TimeBuffer {
    /// For [`crate::state::KeyedOperator::tables`].
    pub table: BufferTable,
    time_column: usize,
    bucket_ms: i64,
    /// Where the last step towards a watermark ended, if that is not reached yet.
    stepped_ms: Option<i64>,
}

impl TimeBuffer {
    pub fn new(declared: &Batches, time_column: usize, context: &OpenContext) -> Result<Self> {
        let schema = declared.schema();
        if time_column >= schema.fields().len() {
            return Err(Error::Config(format!(
                "time column index {time_column} is out of range for {} columns",
                schema.fields().len()
            )));
        }
        Ok(Self {
            table: BufferTable::new(declared, context)?,
            time_column,
            bucket_ms: BUCKET_MS,
            stepped_ms: None,
        })
    }

    /// Adds rows; `times` are theirs in milliseconds.
    pub fn add(&mut self, rows: &RecordBatch, times: &[i64]) -> Result<()> {
        let (Some(first), Some(last)) = (times.iter().min(), times.iter().max()) else {
            return Ok(());
        };
        while last.saturating_sub(*first) > self.bucket_ms.saturating_mul(BUCKETS_A_BATCH) {
            self.bucket_ms = self.bucket_ms.saturating_mul(2);
        }
        let start = self.start_of(*first);
        if start == self.start_of(*last) {
            self.table.add(self.newest(start), rows.clone());
            return Ok(());
        }
        let mut split: BTreeMap<i64, Vec<u32>> = BTreeMap::new();
        for (row, time) in times.iter().enumerate() {
            split
                .entry(self.start_of(*time))
                .or_default()
                .push(row as u32);
        }
        for (start, rows_of) in split {
            let part = arrow::compute::take_record_batch(rows, &UInt32Array::from(rows_of))?;
            self.table.add(self.newest(start), part);
        }
        Ok(())
    }

    /// Of the bucket for a row. Never in front of one from a time when buckets were narrower: that may have earlier rows of the same time.
    fn start_of(&self, time_ms: i64) -> i64 {
        let start = window_start(time_ms, 0, self.bucket_ms);
        let known = self.table.windows.range(..=(time_ms, i64::MAX)).next_back();
        known.map_or(start, |(key, _)| key.0.max(start))
    }

    /// The newest generation of a bucket.
    fn newest(&self, start: i64) -> BucketKey {
        let mut generations = self
            .table
            .windows
            .range((start, i64::MIN)..=(start, i64::MAX));
        generations.next_back().map_or((start, 0), |(key, _)| *key)
    }

    /// How far time may go at once on its way to a watermark: over one bucket that is not in memory. All of them may not fit.
    pub fn step_towards(&mut self, watermark_ms: i64) -> i64 {
        let due = self.table.windows.range(..=(watermark_ms, i64::MAX));
        let spilled = due.filter(|(_, bucket)| bucket.is_spilled());
        let mut stops = spilled.skip(1).map(|(key, _)| key.0.saturating_sub(1));
        self.stepped_ms = stops.find(|stop| Some(*stop) > self.stepped_ms);
        self.stepped_ms.unwrap_or(watermark_ms)
    }

    /// Removes and returns the rows up to a time. Rows of one time are in the order of their arrival.
    pub fn take_until(&mut self, time_ms: i64, state: &mut State<'_>) -> Result<Vec<RecordBatch>> {
        let due = self.table.windows.range(..=(time_ms, i64::MAX));
        let due: Vec<BucketKey> = due.map(|(key, _)| *key).collect();
        // After a rescale, a bucket can have several generations. Those after a split one move too, to stay after it.
        let (mut taken, mut split_start) = (Vec::new(), None);
        for key in due {
            let rows = self
                .table
                .codec
                .load(key, &self.table.windows[&key], state)?;
            let times = millis(rows.column(self.time_column))?;
            let is_due: BooleanArray = times
                .values()
                .iter()
                .map(|time| Some(*time <= time_ms))
                .collect();
            let count = is_due.true_count();
            if count == 0 && split_start != Some(key.0) {
                continue;
            }
            let next = (key.0, self.newest(key.0).1 + 1);
            let bucket = self.table.remove(key, state)?;
            bucket.delete(self.table.codec.table, key, &mut self.table.deleted);
            if count == rows.num_rows() {
                taken.push(rows);
                continue;
            }
            split_start = Some(key.0);
            if count > 0 {
                taken.push(filter_record_batch(&rows, &is_due)?);
            }
            self.table
                .add(next, filter_record_batch(&rows, &not(&is_due)?)?);
        }
        Ok(taken)
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::TimestampMillisecondArray;

    use super::*;
    use crate::state::tests::{Rig, context};

    #[test]
    fn a_watermark_that_leaps_over_spilled_buckets_is_reached_in_steps() {
        let times = [0, 300, 600, 5000];
        let column = std::sync::Arc::new(TimestampMillisecondArray::from(times.to_vec()));
        let rows = RecordBatch::try_from_iter([("t", column as _)]).unwrap();
        let mut rig = Rig::new(1, 0);
        let declared =
            Batches::new("rows", weir_dataflow::StateTable(0), &rows.schema(), &[]).unwrap();
        let mut buffer = TimeBuffer::new(&declared, 0, &context()).unwrap();
        buffer.add(&rows, &times).unwrap();
        assert_eq!(buffer.step_towards(1000), 1000);
        rig.state().fit(&mut [&mut buffer.table], 0).unwrap();
        for step_ms in [249, 499, 1000] {
            assert_eq!(buffer.step_towards(1000), step_ms);
            assert_eq!(
                buffer.take_until(step_ms, &mut rig.state()).unwrap().len(),
                1
            );
        }
    }
}
