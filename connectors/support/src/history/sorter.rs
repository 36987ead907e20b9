//! Sorts the rows of an archive by split and position in a temporary file.
//!
//! The operators' sorter keeps its rows in keyed state, which a source does not have, and DataFusion's is part of its query engine.

use std::cmp::Reverse;
use std::collections::HashSet;
use std::fs::File;
use std::io::Write as _;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;

use arrow::array::{AsArray as _, BooleanArray, RecordBatch};
use arrow::compute::{filter_record_batch, interleave_record_batch};
use arrow::datatypes::Decimal256Type;
use arrow_ipc::CompressionType;
use arrow_ipc::reader::StreamReader;
use arrow_ipc::writer::{IpcWriteOptions, StreamWriter};
use weir_dataflow::key::KeyEncoder;
use weir_dataflow::{Error, Result};

use super::Position;

const BLOCK_BYTES: usize = 256 << 10;

/// The first column of the sorter's rows. Those of the table follow.
pub(super) fn positions(rows: &RecordBatch) -> &[Position] {
    rows.column(0).as_primitive::<Decimal256Type>().values()
}

/// Sorted rows of one split.
struct Block {
    first: Position,
    bytes: Range<u64>,
}

#[derive(Default)]
struct Queue {
    /// The batch and row of those that are still in memory.
    places: Vec<(usize, usize)>,
    /// After the last spill, the lowest is last.
    blocks: Vec<Block>,
    /// The rest of the blocks that were read.
    merged: Option<RecordBatch>,
}

pub(super) struct Sorter {
    file: File,
    file_bytes: u64,
    batches: Vec<RecordBatch>,
    bytes: usize,
    pub budget_bytes: usize,
    queues: Vec<Queue>,
}

fn failed(error: std::io::Error) -> Error {
    Error::io(
        "cannot sort a history table in the temporary directory, which needs room for the columns that are read",
        error,
    )
}

/// Rows of equal position keep their order.
fn sort(batches: &[&RecordBatch], places: &mut [(usize, usize)]) {
    let keys = Vec::from_iter(batches.iter().map(|rows| positions(rows)));
    places.sort_by_key(|&(batch, row)| keys[batch][row]);
}

impl Sorter {
    pub fn new(budget_bytes: usize) -> Result<Self> {
        Ok(Self {
            file: tempfile::tempfile().map_err(failed)?,
            file_bytes: 0,
            batches: Vec::new(),
            bytes: 0,
            budget_bytes,
            queues: Vec::new(),
        })
    }

    /// `kept` has the index and the split of each row that is wanted.
    pub fn add(&mut self, rows: RecordBatch, kept: &[(usize, usize)]) -> Result<()> {
        if kept.is_empty() {
            return Ok(());
        }
        for &(row, split) in kept {
            if split >= self.queues.len() {
                self.queues.resize_with(split + 1, Queue::default);
            }
            self.queues[split].places.push((self.batches.len(), row));
        }
        self.bytes += rows.get_array_memory_size() + size_of_val(kept);
        self.batches.push(rows);
        if self.bytes >= self.budget_bytes {
            self.spill()
        } else {
            Ok(())
        }
    }

    fn spill(&mut self) -> Result<()> {
        let owned = std::mem::take(&mut self.batches);
        let bytes = std::mem::take(&mut self.bytes);
        let batches = Vec::from_iter(&owned);
        let rows: usize = owned.iter().map(RecordBatch::num_rows).sum();
        let block_rows = (rows * BLOCK_BYTES / bytes.max(1)).max(1);
        let options =
            IpcWriteOptions::default().try_with_compression(Some(CompressionType::LZ4_FRAME))?;
        for queue in &mut self.queues {
            let mut places = std::mem::take(&mut queue.places);
            sort(&batches, &mut places);
            for places in places.chunks(block_rows) {
                let rows = interleave_record_batch(&batches, places)?;
                let (schema, options) = (rows.schema_ref(), options.clone());
                let mut writer = StreamWriter::try_new_with_options(Vec::new(), schema, options)?;
                writer.write(&rows)?;
                let encoded = writer.into_inner()?;
                self.file.write_all(&encoded).map_err(failed)?;
                let bytes = self.file_bytes..self.file_bytes + encoded.len() as u64;
                self.file_bytes = bytes.end;
                queue.blocks.push(Block {
                    first: positions(&rows)[0],
                    bytes,
                });
            }
        }
        Ok(())
    }

    /// Ends the input.
    pub fn finish(&mut self) -> Result<()> {
        self.spill()?;
        for queue in &mut self.queues {
            queue
                .blocks
                .sort_by_key(|block| Reverse((block.first, block.bytes.start)));
        }
        Ok(())
    }

    /// The first rows of a split within `wanted`, and of each position all or none. Rows before `wanted` are forgotten.
    pub fn first(&mut self, split: usize, wanted: Range<Position>) -> Result<Option<RecordBatch>> {
        let Some(queue) = self.queues.get_mut(split).filter(|_| !wanted.is_empty()) else {
            return Ok(None);
        };
        loop {
            let unread = queue.blocks.last().map(|block| block.first);
            let unread = unread.filter(|first| *first < wanted.end);
            if let Some(merged) = &mut queue.merged {
                let before = |end| positions(merged).partition_point(|position| *position < end);
                let (start, end) = (before(wanted.start), before(unread.unwrap_or(wanted.end)));
                *merged = merged.slice(start, merged.num_rows() - start);
                if end > start {
                    return Ok(Some(merged.slice(0, end - start)));
                }
            }
            if unread.is_none() {
                return Ok(None);
            }
            queue.merged = Some(queue.merge(&self.file)?);
        }
    }
}

impl Queue {
    /// Reads as many rows as are left, so that overlapping blocks do not take quadratic time.
    fn merge(&mut self, file: &File) -> Result<RecordBatch> {
        let mut owned = Vec::from_iter(self.merged.take().filter(|rows| rows.num_rows() > 0));
        let (left, mut read) = (owned.first().map_or(1, RecordBatch::num_rows), 0);
        while read < left
            && let Some(block) = self.blocks.pop()
        {
            let mut encoded = vec![0; (block.bytes.end - block.bytes.start) as usize];
            file.read_exact_at(&mut encoded, block.bytes.start)
                .map_err(failed)?;
            for rows in StreamReader::try_new(&encoded[..], None)? {
                read += owned.push_mut(rows?).num_rows();
            }
        }
        if let [only] = &owned[..] {
            return Ok(only.clone());
        }
        let batches = Vec::from_iter(&owned);
        let mut places = Vec::new();
        for (batch, rows) in owned.iter().enumerate() {
            places.extend((0..rows.num_rows()).map(|row| (batch, row)));
        }
        sort(&batches, &mut places);
        Ok(interleave_record_batch(&batches, &places)?)
    }
}

/// Leaves out the rows that equal an earlier one. `None` if there is none.
pub(super) fn distinct(rows: &RecordBatch) -> Result<Option<RecordBatch>> {
    if positions(rows).is_sorted_by(|left, right| left < right) {
        return Ok(None);
    }
    let columns = Vec::from_iter(1..rows.num_columns());
    let values = KeyEncoder::new(&rows.schema(), &columns)?.encode_batch(rows)?;
    let mut seen = HashSet::new();
    let keys = positions(rows).iter().zip(values.iter());
    let is_new = Vec::from_iter(keys.map(|key| seen.insert(key)));
    let unique = filter_record_batch(rows, &BooleanArray::from(is_new))?;
    Ok((unique.num_rows() < rows.num_rows()).then_some(unique))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{ArrayRef, Decimal256Array, Int64Array};
    use arrow::datatypes::Int64Type;

    use super::*;

    /// Each row has a split, a position and a value.
    fn sorted(rows: &[(usize, i64, i64)], budget_bytes: usize, split: usize) -> Vec<i64> {
        let at = |position: i64| Position::from_i128(position.into());
        let mut sorter = Sorter::new(budget_bytes).unwrap();
        for rows in rows.chunks(50) {
            let positions = Decimal256Array::from_iter_values(rows.iter().map(|row| at(row.1)));
            let values = Int64Array::from_iter_values(rows.iter().map(|row| row.2));
            let columns: [(&str, ArrayRef); 2] = [
                ("position", Arc::new(positions)),
                ("value", Arc::new(values)),
            ];
            let kept = Vec::from_iter(rows.iter().map(|row| row.0).enumerate());
            sorter
                .add(RecordBatch::try_from_iter(columns).unwrap(), &kept)
                .unwrap();
        }
        sorter.finish().unwrap();
        let (mut next, mut values) = (at(0), Vec::new());
        // A reader stops at the switch, and continues if records have expired meanwhile.
        for end in [at(700), at(i64::MAX)] {
            while let Some(rows) = sorter.first(split, next..end).unwrap() {
                next = *positions(&rows).last().unwrap() + Position::ONE;
                assert!(next <= end);
                let rows = distinct(&rows).unwrap().unwrap_or(rows);
                values.extend(rows.column(1).as_primitive::<Int64Type>().values());
            }
        }
        values
    }

    #[test]
    fn shuffled_and_repeated_rows_come_once_and_in_order() {
        let shuffled = (0..9000).map(|index| index * 7919 % 6000);
        let rows = Vec::from_iter(shuffled.map(|id| ((id % 3) as usize, id / 3, id)));
        for budget_bytes in [1, 20_000, usize::MAX] {
            assert_eq!(
                sorted(&rows, budget_bytes, 1),
                Vec::from_iter((1..6000).step_by(3))
            );
        }
        assert!(sorted(&rows, 1, 3).is_empty());
    }

    #[test]
    fn a_record_keeps_its_different_rows() {
        let rows = [(0, 5, 1), (0, 5, 2), (0, 4, 2), (0, 5, 1), (0, 5, 3)];
        assert_eq!(sorted(&rows, usize::MAX, 0), [2, 1, 2, 3]);
    }
}
