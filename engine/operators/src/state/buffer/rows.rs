//! The rows of one window, cached and stored.
//!
//! Stored as key = window_end, window_start (order-preserving i64), sequence (u64, rising), all big-endian;
//! value = Arrow IPC stream of rows of that key group.

use std::collections::BTreeMap;

use arrow::array::{RecordBatch, UInt32Array};
use arrow::compute::{concat_batches, take_record_batch};
use arrow::datatypes::SchemaRef;
use arrow::error::ArrowError;
use arrow::ipc::reader::StreamReader;
use arrow::ipc::writer::StreamWriter;
use weir_common::key_group::{KeyGroup, key_group_of_hash};
use weir_dataflow::key::KeyEncoder;
use weir_dataflow::state::StateRange;
use weir_dataflow::{Error, Result, StateTable, StateWrites, postponed};

use crate::codec::{Reader, ordered};
use crate::page::{MAX_PAGE_BYTES, ROW_BYTES};
use crate::state::State;
use crate::window::WindowKey;

/// Rows that are written together, if batches are not larger: about a millisecond's work.
const SAVED_ROWS: usize = if cfg!(test) { 4 } else { 4096 };

/// Of a window and key group that stay in the state a restore looks at so many entries; then it leaps to where their numbers must have ended.
const LOOKED_AT: usize = 4;
/// The smallest key of a window.
pub const FIRST: WindowKey = (i64::MIN, i64::MIN);
/// Leaps end at multiples of this.
const LEAP: u64 = if cfg!(test) { 8 } else { 1 << 24 };

/// Some rows of a window, oldest first.
pub struct RowPage {
    pub rows: RecordBatch,
    /// Where the next page starts. The first starts at 0.
    pub next: Option<u64>,
}

/// Rows of a window, oldest first.
#[derive(Default)]
pub struct WindowRows {
    batches: Vec<RecordBatch>,
    /// So many of `batches` are in the state.
    saved: usize,
    /// So many are or come into the state with the snapshot that is being written.
    frozen: usize,
    /// Next sequence number of each key group that has rows in the state.
    sequences: BTreeMap<KeyGroup, u64>,
    /// By key group: below this sequence number rows are in the state only.
    spilled: BTreeMap<KeyGroup, u64>,
    bytes: usize,
    /// The memory of the rows that are in the state only, or `usize::MAX` if they have never been read.
    evicted_bytes: usize,
    /// The bytes that were left when the rows were last pruned with none of them evicted.
    fewest_bytes: usize,
    /// The bytes that have arrived since the last [`Self::prune`], and those that it kept.
    unpruned: usize,
    kept: usize,
    /// So many of `batches` are not pruned again.
    settled: usize,
}

impl WindowRows {
    /// Adds rows, and returns their memory.
    pub fn add(&mut self, batch: RecordBatch) -> usize {
        let bytes = batch.get_array_memory_size();
        self.bytes += bytes;
        self.unpruned += bytes;
        self.batches.push(batch);
        bytes
    }

    /// Whether more has arrived than the last [`Self::prune`] kept, and more than `bytes`.
    pub fn has_doubled(&self, bytes: usize) -> bool {
        self.unpruned > bytes.max(self.kept)
    }

    /// What reading the evicted rows takes.
    pub fn evicted_bytes(&self) -> usize {
        self.evicted_bytes
    }

    /// Whether so many rows are evicted that it pays to read and prune them.
    pub fn has_outgrown_pruning(&self) -> bool {
        self.evicted_bytes / 2 >= self.fewest_bytes
    }

    /// Replaces the rows that no snapshot has by what `keep` selects. A result of more than `bytes` is not pruned again, because
    /// that copies it.
    pub fn prune(
        &mut self,
        schema: &SchemaRef,
        bytes: usize,
        keep: impl Fn(RecordBatch) -> Result<RecordBatch>,
    ) -> Result<()> {
        let from = self.frozen.max(self.saved).max(self.settled);
        let kept = keep(concat_batches(schema, &self.batches[from..])?)?;
        (self.unpruned, self.kept) = (0, kept.get_array_memory_size());
        if self.kept > bytes {
            (self.settled, self.kept) = (from + 1, 0);
        }
        self.batches.truncate(from);
        self.batches.push(kept);
        let sizes = self.batches.iter().map(RecordBatch::get_array_memory_size);
        self.bytes = sizes.sum();
        if !self.is_spilled() {
            self.fewest_bytes = self.bytes;
        }
        Ok(())
    }

    /// Rows that were read from the state.
    fn add_restored(&mut self, batch: RecordBatch) {
        self.bytes += batch.get_array_memory_size();
        self.batches.push(batch);
        (self.saved, self.frozen) = (self.batches.len(), self.batches.len());
    }

    /// Bytes in memory.
    pub fn memory(&self) -> usize {
        self.bytes
    }

    /// Forgets what is in memory, of which everything is in the state.
    pub fn spill(&mut self) {
        debug_assert_eq!(self.saved, self.batches.len(), "rows would be lost");
        self.spilled = self.sequences.clone();
        self.evicted_bytes = self.evicted_bytes.saturating_add(self.bytes);
        self.batches = Vec::new();
        (self.saved, self.frozen, self.settled, self.bytes) = (0, 0, 0, 0);
    }

    /// Notes that a key group has stored rows, with sequence numbers below `next`. They are not cached.
    pub fn add_stored(&mut self, group: KeyGroup, next: u64) {
        self.sequences.insert(group, next);
        self.spilled.insert(group, next);
        self.evicted_bytes = usize::MAX;
    }

    /// Some rows are in the state only.
    pub fn is_spilled(&self) -> bool {
        !self.spilled.is_empty()
    }

    /// The rows that are here now belong to the snapshot; `true` if any of them is not in the state.
    pub fn freeze(&mut self) -> bool {
        self.frozen = self.batches.len();
        self.is_frozen()
    }

    /// Rows of the snapshot are not in the state yet.
    pub fn is_frozen(&self) -> bool {
        self.saved < self.frozen
    }

    /// Deletes the stored rows.
    pub fn delete(&self, table: StateTable, key: WindowKey, writes: &mut StateWrites) {
        for (group, next) in &self.sequences {
            // Many range deletions make reads slow.
            if *next <= LOOKED_AT as u64 {
                (0..*next).for_each(|at| writes.delete(table, *group, state_key(key, at)));
                continue;
            }
            writes.deleted_ranges.push(StateRange {
                table,
                key_group: *group,
                from: state_key(key, 0),
                to: Some(state_key(key, u64::MAX)),
            });
        }
    }
}

/// Moves rows of one input to and from the state.
pub struct RowsCodec {
    pub table: StateTable,
    pub schema: SchemaRef,
    /// Of the columns that decide the key group.
    pub encoder: KeyEncoder,
    pub max_parallelism: u32,
}

impl RowsCodec {
    /// Writes some frozen rows that are not in the state yet.
    pub fn save(
        &self,
        key: WindowKey,
        window: &mut WindowRows,
        writes: &mut StateWrites,
    ) -> Result<()> {
        let unsaved = &window.batches[window.saved..window.frozen.max(window.saved)];
        let unsaved = &unsaved[..copied_together(unsaved, SAVED_ROWS)];
        let end = window.saved + unsaved.len();
        if unsaved.is_empty() {
            return Ok(());
        }
        for (group, part) in self.split(unsaved)? {
            let sequence = window.sequences.entry(group).or_default();
            // A page has at least one entry, so a large batch becomes several.
            for first in (0..part.num_rows()).step_by(SAVED_ROWS) {
                let rows = part.slice(first, SAVED_ROWS.min(part.num_rows() - first));
                writes.put(self.table, group, state_key(key, *sequence), encode(&rows)?);
                *sequence += 1;
            }
        }
        window.saved = end;
        Ok(())
    }

    fn split(&self, batches: &[RecordBatch]) -> Result<Vec<(KeyGroup, RecordBatch)>> {
        let rows = concat_batches(&self.schema, batches)?;
        let mut hashes = Vec::new();
        self.encoder.hashes(&rows, &mut hashes)?;
        let mut groups: BTreeMap<KeyGroup, Vec<u32>> = BTreeMap::new();
        for (row, hash) in hashes.iter().enumerate() {
            let group = key_group_of_hash(*hash, self.max_parallelism);
            groups.entry(group).or_default().push(row as u32);
        }
        let part = |(group, own)| Ok((group, take_record_batch(&rows, &UInt32Array::from(own))?));
        groups.into_iter().map(part).collect()
    }

    /// The rows of each key group, to be read one after the other.
    pub fn by_group(&self, window: WindowRows) -> Result<BTreeMap<KeyGroup, WindowRows>> {
        let mut parts: BTreeMap<KeyGroup, WindowRows> = BTreeMap::new();
        for (group, end) in &window.spilled {
            parts.entry(*group).or_default().add_stored(*group, *end);
        }
        // Each original is dropped as soon as it is copied. More key groups need more rows at once, or the parts would be tiny.
        let scale = self.max_parallelism.div_ceil(128) as usize;
        let mut batches = window.batches.into_iter();
        while batches.len() > 0 {
            let count = copied_together(batches.as_slice(), SAVED_ROWS * scale).min(256 * scale);
            for (group, rows) in self.split(&Vec::from_iter(batches.by_ref().take(count)))? {
                parts.entry(group).or_default().add(rows);
            }
        }
        Ok(parts)
    }

    /// All rows as one batch, also those that are in the state only.
    pub fn load(
        &self,
        key: WindowKey,
        window: &WindowRows,
        state: &mut State<'_>,
    ) -> Result<RecordBatch> {
        Ok(self.read(key, window, (0, usize::MAX), state)?.rows)
    }

    /// About `bytes` of the stored rows, starting at the sequence number `from`. The cached batches follow, up to twice `bytes`.
    /// Only a window with one key group can have several pages.
    pub fn read(
        &self,
        key: WindowKey,
        window: &WindowRows,
        (from, bytes): (u64, usize),
        state: &mut State<'_>,
    ) -> Result<RowPage> {
        let (mut found, mut read, mut next) = (Vec::new(), 0, None);
        for (group, end) in window.spilled.iter().filter(|(_, end)| from < **end) {
            // What came after the spilling may be stored, too, if a snapshot has it.
            let [from, end] = [from, *end].map(|sequence| state_key(key, sequence));
            let (backend, table) = (&mut state.backend, self.table);
            backend.scan_range(table, *group, &from, Some(&end), &mut |_, entry, value| {
                if read > bytes {
                    next = Some(parse_key(entry)?.1);
                    return Ok(false);
                }
                let batches = self.decode(value)?;
                read += value.len()
                    + ROW_BYTES * batches.iter().map(RecordBatch::num_rows).sum::<usize>();
                found.extend(batches);
                Ok(true)
            })?;
        }
        let end = window.spilled.values().max().copied().unwrap_or_default();
        for (at, batch) in (end..).zip(&window.batches).skip_while(|it| it.0 < from) {
            if next.is_some() || read > bytes.saturating_mul(2) {
                next = next.or(Some(at));
                break;
            }
            read += batch.get_array_memory_size();
            found.push(batch.clone());
        }
        let rows = concat_batches(&self.schema, &found)?;
        Ok(RowPage { rows, next })
    }

    fn decode(&self, value: &[u8]) -> Result<Vec<RecordBatch>> {
        let decode = |batch: Result<RecordBatch, ArrowError>| {
            let batch = batch?;
            if postponed::width(batch.schema_ref()) != postponed::width(&self.schema) {
                return Err(Error::Restore(
                    "the columns in the window join's state do not match the query".to_owned(),
                ));
            }
            postponed::restored(&batch, &self.schema)
        };
        StreamReader::try_new(value, None)?.map(decode).collect()
    }

    /// The windows that the state has. Their rows are read if all fit into `budget` bytes.
    pub fn restore(
        &self,
        budget: usize,
        state: &mut State<'_>,
    ) -> Result<BTreeMap<WindowKey, WindowRows>> {
        let mut windows: BTreeMap<WindowKey, WindowRows> = BTreeMap::new();
        let mut bytes = 0;
        state.backend.scan(self.table, &mut |group, key, value| {
            let (window, sequence) = parse_key(key)?;
            let window = windows.entry(window).or_default();
            window.sequences.insert(group, sequence.saturating_add(1));
            for batch in self.decode(value)? {
                bytes += batch.get_array_memory_size();
                window.add_restored(batch);
            }
            Ok(bytes <= budget)
        })?;
        if bytes > budget {
            windows.clear();
            let groups = state.backend.key_groups();
            for group in groups.first..=groups.last {
                for (window, next) in find_windows(self.table, group, (FIRST, usize::MAX), state)? {
                    windows.entry(window).or_default().add_stored(group, next);
                }
            }
        }
        Ok(windows)
    }
}

/// How many of the first batches have up to `rows` rows, and fit into a page. At least one, if there is one.
fn copied_together(batches: &[RecordBatch], rows: usize) -> usize {
    let (mut count, mut bytes) = (0, 0);
    let fitting = batches.iter().take_while(|batch| {
        count += batch.num_rows().max(1);
        bytes += batch.get_array_memory_size();
        count <= rows && bytes <= MAX_PAGE_BYTES
    });
    fitting.count().max(1).min(batches.len())
}

/// At most `limit` stored windows of a key group, starting at `first`, each with a number above those of its entries. Few are read.
pub fn find_windows(
    table: StateTable,
    group: KeyGroup,
    (first, limit): (WindowKey, usize),
    state: &mut State<'_>,
) -> Result<BTreeMap<WindowKey, u64>> {
    let mut found = BTreeMap::new();
    let mut leap_to = Some(state_key(first, 0));
    while let Some(from) = leap_to.take() {
        let mut in_a_row = 0;
        let backend = &mut state.backend;
        backend.scan_group(table, group, Some(&from), &mut |_, key, _| {
            let (window, sequence) = parse_key(key)?;
            in_a_row = 1 + in_a_row * usize::from(found.contains_key(&window));
            if found.len() == limit && !found.contains_key(&window) {
                return Ok(false);
            }
            let mut next = sequence.saturating_add(1);
            if in_a_row == LOOKED_AT {
                next = next.checked_next_multiple_of(LEAP).ok_or_else(broken_key)?;
                leap_to = Some(state_key(window, next));
            }
            found.insert(window, next);
            Ok(leap_to.is_none())
        })?;
    }
    Ok(found)
}

fn encode(batch: &RecordBatch) -> Result<Vec<u8>> {
    let mut writer = StreamWriter::try_new(Vec::new(), &batch.schema())?;
    writer.write(batch)?;
    Ok(writer.into_inner()?)
}

fn state_key((end, start): WindowKey, sequence: u64) -> Vec<u8> {
    [ordered(end), ordered(start), sequence.to_be_bytes()].concat()
}

fn parse_key(key: &[u8]) -> Result<(WindowKey, u64)> {
    let mut reader = Reader(key);
    let window = (reader.ordered()?, reader.ordered()?);
    let sequence = reader.0.try_into().map_err(|_| broken_key())?;
    Ok((window, u64::from_be_bytes(sequence)))
}

fn broken_key() -> Error {
    Error::Restore("corrupt key of buffered window rows".to_owned())
}
