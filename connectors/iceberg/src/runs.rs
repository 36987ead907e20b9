//! A multimap from the hashes of keys to numbers, in sorted temporary files. It is written and searched in batches.
//!
//! RocksDB is reserved for the state of jobs, and has nothing to add: these files are never recovered, and have no single lookups.

use std::fs::File;
use std::io::{BufWriter, Result, Write as _};
use std::os::unix::fs::FileExt as _;
use std::sync::LazyLock;

use arrow::array::RecordBatch;
use arrow::error::ArrowError;
use arrow::row::{RowConverter, SortField};
use xxhash_rust::xxh3::xxh3_128_with_seed;

/// The hash of a key, and a value.
pub(crate) type Record = (u128, u64);

const RECORD_BYTES: usize = 24;
/// The records that are read together.
const BLOCK: usize = if cfg!(test) { 4 } else { 256 };
/// The records that are sorted in memory.
const UNSORTED: usize = if cfg!(test) { 16 } else { 1 << 18 };

/// Hashes stay in their process, so input cannot be prepared to collide.
static SEED: LazyLock<u64> = LazyLock::new(rand::random);

/// One for each row. With 128 bits, they stand for the keys.
pub(crate) fn hashes(keys: &RecordBatch) -> std::result::Result<Vec<u128>, ArrowError> {
    let columns = keys.columns().iter();
    let fields = columns.map(|column| SortField::new(column.data_type().clone()));
    let rows = RowConverter::new(fields.collect())?.convert_columns(keys.columns())?;
    let seed = *SEED;
    Ok(Vec::from_iter(
        rows.iter().map(|row| xxh3_128_with_seed(row.data(), seed)),
    ))
}

#[derive(Default)]
pub(crate) struct Runs {
    unsorted: Vec<Record>,
    /// Each is more than twice as long as the next.
    runs: Vec<Run>,
}

struct Run {
    file: File,
    len: usize,
    /// The first hash of each block.
    fences: Vec<u128>,
}

impl Runs {
    /// Records whose values fail `is_needed` may be dropped.
    pub(crate) fn push(&mut self, record: Record, is_needed: impl Fn(u64) -> bool) -> Result<()> {
        self.unsorted.push(record);
        if self.unsorted.len() < UNSORTED {
            return Ok(());
        }
        self.flush(is_needed)
    }

    /// An error changes nothing.
    pub(crate) fn flush(&mut self, is_needed: impl Fn(u64) -> bool) -> Result<()> {
        let (mut len, mut kept) = (self.unsorted.len(), self.runs.len());
        if len == 0 {
            return Ok(());
        }
        while let Some(run) = self.runs[..kept].last().filter(|run| run.len <= 2 * len) {
            len += run.len;
            kept -= 1;
        }
        let mut out = BufWriter::with_capacity(256 << 10, tempfile::tempfile()?);
        let (mut len, mut fences) = (0, Vec::new());
        self.merge(kept, |(hash, value)| {
            if is_needed(value) {
                if len % BLOCK == 0 {
                    fences.push(hash);
                }
                len += 1;
                out.write_all(&hash.to_le_bytes())?;
                out.write_all(&value.to_le_bytes())?;
            }
            Ok(())
        })?;
        let file = out.into_inner()?;
        self.unsorted = Vec::new();
        self.runs.truncate(kept);
        self.runs.push(Run { file, len, fences });
        Ok(())
    }

    /// Visits all records, ordered by hash and then by value.
    pub(crate) fn in_order(mut self, visit: impl FnMut(Record) -> Result<()>) -> Result<()> {
        self.merge(0, visit)
    }

    fn merge(
        &mut self,
        first_run: usize,
        mut visit: impl FnMut(Record) -> Result<()>,
    ) -> Result<()> {
        self.unsorted.sort_unstable();
        let mut in_memory = self.unsorted.iter().copied().peekable();
        let mut cursors = cursors(&self.runs[first_run..])?;
        loop {
            let unfinished = cursors
                .iter_mut()
                .filter_map(|cursor| Some((cursor.head?, cursor)));
            let Some((head, cursor)) = unfinished.min_by_key(|(head, _)| *head) else {
                return in_memory.try_for_each(visit);
            };
            while let Some(record) = in_memory.next_if(|record| *record < head) {
                visit(record)?;
            }
            visit(head)?;
            cursor.go_to(cursor.position + 1)?;
        }
    }

    /// Visits the values of the flushed records whose hashes are in `wanted`.
    pub(crate) fn find(&self, wanted: Self, mut visit: impl FnMut(u64)) -> Result<()> {
        let mut cursors = cursors(&self.runs)?;
        wanted.in_order(|(hash, _)| {
            for cursor in &mut cursors {
                cursor.skip_blocks_before(hash)?;
                while let Some((found, value)) = cursor.head.filter(|head| head.0 <= hash) {
                    if found == hash {
                        visit(value);
                    }
                    cursor.go_to(cursor.position + 1)?;
                }
            }
            Ok(())
        })
    }
}

struct Cursor<'a> {
    run: &'a Run,
    position: usize,
    /// The record at that position, and the block that has it.
    head: Option<Record>,
    block: Vec<u8>,
}

fn cursors(runs: &[Run]) -> Result<Vec<Cursor<'_>>> {
    let start = |run| {
        let mut cursor = Cursor {
            run,
            position: 0,
            head: None,
            block: Vec::new(),
        };
        cursor.go_to(0).map(|()| cursor)
    };
    runs.iter().map(start).collect()
}

impl Cursor<'_> {
    /// To the next record, or to the start of a block.
    fn go_to(&mut self, position: usize) -> Result<()> {
        (self.position, self.head) = (position, None);
        if position >= self.run.len {
            return Ok(());
        }
        if position.is_multiple_of(BLOCK) {
            let records = BLOCK.min(self.run.len - position);
            self.block.resize(records * RECORD_BYTES, 0);
            let offset = (position * RECORD_BYTES) as u64;
            self.run.file.read_exact_at(&mut self.block, offset)?;
        }
        let record = self.block[position % BLOCK * RECORD_BYTES..].split_first_chunk();
        self.head = record.and_then(|(hash, rest)| {
            let value = u64::from_le_bytes(*rest.first_chunk()?);
            Some((u128::from_le_bytes(*hash), value))
        });
        Ok(())
    }

    fn skip_blocks_before(&mut self, hash: u128) -> Result<()> {
        let fences = &self.run.fences;
        let next = fences.get(self.position / BLOCK + 1);
        if next.is_some_and(|next| *next < hash) {
            self.go_to((fences.partition_point(|first| *first < hash) - 1) * BLOCK)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    fn runs(records: &[Record]) -> Runs {
        let mut runs = Runs::default();
        for record in records {
            runs.push(*record, |_| true).unwrap();
        }
        runs
    }

    #[test]
    fn it_agrees_with_a_sorted_list() {
        for seed in 0..50 {
            let mut random = StdRng::seed_from_u64(seed);
            let (count, keys) = (random.random_range(0..400), random.random_range(1..300));
            let mut draw = |count: u64| {
                Vec::from_iter((0..count).map(|value| (random.random_range(0..keys), value)))
            };
            let (mut all, wanted) = (draw(count), draw(seed));
            let (mut stored, mut ordered, mut found) = (runs(&all), Vec::new(), Vec::new());
            let list = |record| {
                ordered.push(record);
                Ok(())
            };
            runs(&all).in_order(list).unwrap();
            stored.flush(|_| true).unwrap();
            stored
                .find(runs(&wanted), |value| found.push(value))
                .unwrap();

            all.sort_unstable();
            assert_eq!(ordered, all, "seed {seed}");
            all.retain(|(hash, _)| wanted.iter().any(|(other, _)| other == hash));
            assert!(all.iter().map(|(_, value)| value).eq(&found), "seed {seed}");
        }
    }
}
