//! Keeps the latest change of each key between two barriers, in memory and beyond a budget on disk.

use ahash::HashMap;
use arrow::array::{BooleanArray, BooleanBufferBuilder, RecordBatch};
use arrow::compute::{filter_record_batch, interleave_record_batch};
use weir_connectors_formats::backlog::{Backlog, Portion};
use weir_connectors_formats::spill_directory::SpillFiles;
use weir_dataflow::{Batch, Error, Result};

use crate::columns::Columns;
use crate::layout::Layout;
use crate::runs::{self, Runs};

const MEMORY_BYTES: usize = if cfg!(test) { 8 << 10 } else { 16 << 20 };
/// What a key takes in [`Latest::recent`].
const KEY_BYTES: usize = 64;
/// A value in [`Latest::settled`] has the number of its round, its side, and these bits for its position on that side.
const POSITION_BITS: u32 = 40;

/// Consecutive changes, in the table's types.
pub(crate) struct Changes {
    hashes: Vec<u128>,
    is_deletion: BooleanArray,
    /// The upserted rows, and the keys of the deletions.
    sides: [RecordBatch; 2],
}

impl Changes {
    pub(crate) fn of(batch: &Batch, key: &Columns, layout: &Layout) -> Result<Self> {
        let kinds = (0..batch.num_rows()).map(|row| batch.kind(row).is_retraction());
        let is_deletion = BooleanArray::from(Vec::from_iter(kinds));
        let is_upsert = BooleanArray::new(!is_deletion.values(), None);
        let rows = filter_record_batch(batch.data(), &is_upsert)?;
        let (rows, keys) = (layout.columns.convert(&rows)?, key.convert(batch.data())?);
        layout.partitioner.check(&rows)?;
        Ok(Self {
            hashes: runs::hashes(&keys)?,
            sides: [rows, filter_record_batch(&keys, &is_deletion)?],
            is_deletion,
        })
    }

    pub(crate) fn len(&self) -> usize {
        self.hashes.len()
    }
}

/// The rows or the deleted keys that were the latest of their round.
pub(crate) struct Side {
    backlog: Backlog,
    is_latest: BooleanBufferBuilder,
}

impl Side {
    fn new() -> Self {
        Self {
            backlog: Backlog::default(),
            is_latest: BooleanBufferBuilder::new(0),
        }
    }

    pub(crate) fn for_each(
        mut self,
        mut write: impl FnMut(RecordBatch) -> Result<()>,
    ) -> Result<()> {
        let (is_latest, mut start) = (BooleanArray::new(self.is_latest.finish(), None), 0);
        self.backlog.write_rows(|rows| {
            let latest = filter_record_batch(rows, &is_latest.slice(start, rows.num_rows()))?;
            start += rows.num_rows();
            if latest.num_rows() == 0 {
                return Ok(());
            }
            write(latest)
        })
    }
}

/// Works in rounds, which end when memory is full.
pub(crate) struct Latest {
    /// The batches of this round.
    batches: Vec<[RecordBatch; 2]>,
    /// The side, batch and row of each key in them.
    recent: HashMap<u128, (u8, u32, u32)>,
    bytes: usize,
    max_bytes: usize,
    rounds: u64,
    /// The keys of the earlier rounds.
    settled: Runs,
    sides: [Side; 2],
    spills: SpillFiles,
}

fn failed(error: std::io::Error) -> Error {
    Error::io("cannot use a temporary file for changed keys", error)
}

impl Latest {
    pub(crate) fn new(buffer_bytes: usize) -> Self {
        Self {
            batches: Vec::new(),
            recent: HashMap::default(),
            bytes: 0,
            max_bytes: (buffer_bytes / 4).clamp(MEMORY_BYTES / 16, MEMORY_BYTES),
            rounds: 0,
            settled: Runs::default(),
            sides: [Side::new(), Side::new()],
            spills: SpillFiles::default(),
        }
    }

    pub(crate) fn add(&mut self, changes: Changes) -> Result<()> {
        let (batch, mut rows) = (self.batches.len() as u32, [0, 0]);
        for (hash, is_deletion) in changes.hashes.iter().zip(changes.is_deletion.values()) {
            let row = &mut rows[usize::from(is_deletion)];
            self.recent.insert(*hash, (is_deletion.into(), batch, *row));
            *row += 1;
        }
        let sizes = changes.sides.iter().map(RecordBatch::get_array_memory_size);
        self.bytes += sizes.sum::<usize>();
        self.batches.push(changes.sides);
        if self.bytes + self.recent.len() * KEY_BYTES < self.max_bytes {
            return Ok(());
        }
        self.settle()?;
        for side in &mut self.sides {
            if side.backlog.memory_bytes() > self.max_bytes / 4 {
                side.backlog.spill(|| self.spills.create())?;
            }
        }
        Ok(())
    }

    /// Ends a round, and keeps its latest changes in the order of their arrival.
    fn settle(&mut self) -> Result<()> {
        let mut recent = Vec::from_iter(self.recent.drain());
        recent.sort_unstable_by_key(|(_, place)| *place);
        for changes in recent.chunk_by(|(_, a), (_, b)| a.0 == b.0) {
            let number = usize::from(changes[0].1.0);
            let side = &mut self.sides[number];
            let first = (self.rounds << 1 | number as u64) << POSITION_BITS;
            let mut picks = Vec::with_capacity(changes.len());
            for (hash, (_, batch, row)) in changes {
                let value = first | (side.is_latest.len() + picks.len()) as u64;
                let pushed = self.settled.push((*hash, value), |_| true);
                pushed.map_err(failed)?;
                picks.push((*batch as usize, *row as usize));
            }
            let batches = Vec::from_iter(self.batches.iter().map(|sides| &sides[number]));
            let rows = interleave_record_batch(&batches, &picks)?;
            side.is_latest.append_n(picks.len(), true);
            side.backlog.push(Portion::Rows(rows));
        }
        self.batches.clear();
        (self.bytes, self.rounds) = (0, self.rounds + 1);
        Ok(())
    }

    /// The upserted rows and the deleted keys since the last call. Together they have each key once.
    pub(crate) fn take(&mut self) -> Result<[Side; 2]> {
        self.settle()?;
        let mut sides = std::mem::replace(&mut self.sides, [Side::new(), Side::new()]);
        let settled = std::mem::take(&mut self.settled);
        if std::mem::take(&mut self.rounds) == 1 {
            return Ok(sides);
        }
        let mut previous = None;
        let superseded = settled.in_order(|record| {
            if let Some((_, older)) = previous.replace(record).filter(|older| older.0 == record.0) {
                let side = &mut sides[(older >> POSITION_BITS & 1) as usize];
                side.is_latest
                    .set_bit((older % (1 << POSITION_BITS)) as usize, false);
            }
            Ok(())
        });
        superseded.map_err(failed).map(|()| sides)
    }
}
