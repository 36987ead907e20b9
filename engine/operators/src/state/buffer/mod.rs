//! Rows of an insert-only input that wait for the end of their window, as Arrow batches.

mod rows;
mod sorter;
mod sparse;
mod time;

use std::collections::{BTreeMap, BTreeSet};

use arrow::array::RecordBatch;
use weir_common::key_group::KeyGroup;
use weir_dataflow::key::KeyEncoder;
use weir_dataflow::{OpenContext, Result, StateWrites};
use weir_layout::tables::Batches;

use super::{State, Table};
use crate::window::WindowKey;
pub use rows::RowPage;
use rows::{RowsCodec, WindowRows};
pub use sorter::Sorter;
pub use sparse::SparseBuffer;
pub use time::TimeBuffer;

/// See the module.
pub struct BufferTable {
    codec: RowsCodec,
    windows: BTreeMap<WindowKey, WindowRows>,
    /// The windows that have rows in memory. There can be many others, which an eviction must not visit.
    cached: BTreeSet<WindowKey>,
    /// The memory of `windows`.
    bytes: usize,
    /// Windows with frozen rows.
    frozen: Vec<WindowKey>,
    deleted: StateWrites,
    draining: Draining,
}

/// A window that is read one key group at a time.
#[derive(Default)]
struct Draining {
    key: WindowKey,
    groups: BTreeMap<KeyGroup, WindowRows>,
    /// Where [`BufferTable::take_page`] continues.
    from: u64,
    /// Held back until the last key group is read.
    deleted: StateWrites,
}

impl BufferTable {
    pub fn new(declared: &Batches, context: &OpenContext) -> Result<Self> {
        Ok(Self {
            codec: RowsCodec {
                table: declared.table,
                schema: declared.schema().clone(),
                encoder: declared.partition.encoder()?,
                max_parallelism: context.info.max_parallelism,
            },
            windows: BTreeMap::new(),
            cached: BTreeSet::new(),
            bytes: 0,
            frozen: Vec::new(),
            deleted: StateWrites::default(),
            draining: Draining::default(),
        })
    }

    /// Encodes the partition columns.
    pub fn keys(&self) -> &KeyEncoder {
        &self.codec.encoder
    }

    pub fn add(&mut self, key: WindowKey, rows: RecordBatch) {
        if rows.num_rows() > 0 {
            self.bytes += self.windows.entry(key).or_default().add(rows);
            self.cached.insert(key);
        }
    }

    /// The window that ends first.
    pub fn first(&self) -> Option<WindowKey> {
        self.windows.keys().next().copied()
    }

    /// The window that ends last.
    pub fn last(&self) -> Option<WindowKey> {
        self.windows.keys().next_back().copied()
    }

    /// Replaces a window's rows by what `keep` selects, if they have doubled since the last time. All windows together may grow by a
    /// part of a page before that.
    pub fn prune(
        &mut self,
        key: WindowKey,
        state: &mut State<'_>,
        keep: impl Fn(RecordBatch) -> Result<RecordBatch>,
    ) -> Result<()> {
        let slack = state.page_bytes() / 4 / self.windows.len().max(1);
        let limit = state.budget() / 4;
        let Some(window) = self.windows.get(&key).filter(|it| it.has_doubled(slack)) else {
            return Ok(());
        };
        // Stored rows are pruned, too, by deleting them and adding them again. Evicted ones are read while there is room,
        // or if they are few beside the window's cached ones, so that the last of many windows get their turn.
        let room = (state.budget() / 2).saturating_sub(self.bytes);
        let room = room.max(8 * window.memory());
        let is_whole = match window.evicted_bytes() {
            0 => window.memory() <= limit,
            bytes => window.has_outgrown_pruning() && bytes <= room.min(limit),
        };
        if is_whole {
            let rows = self.take(key, state)?;
            self.add(key, rows);
        }
        if let Some(window) = self.windows.get_mut(&key) {
            self.bytes -= window.memory();
            window.prune(&self.codec.schema, limit, keep)?;
            self.bytes += window.memory();
        }
        Ok(())
    }

    /// Whether some rows of a window are not cached, so that it may not fit in memory.
    pub fn is_evicted(&self, key: WindowKey) -> bool {
        self.windows.get(&key).is_some_and(WindowRows::is_spilled)
    }

    /// Whether a window is evicted, or too large to be copied at once.
    pub fn is_large(&self, key: WindowKey, state: &State<'_>) -> bool {
        let window = self.windows.get(&key);
        window.is_some_and(|it| it.is_spilled() || it.memory() > 2 * state.page_bytes())
    }

    pub(super) fn contains(&self, key: WindowKey) -> bool {
        self.windows.contains_key(&key)
    }

    /// Removes a window and returns its rows.
    pub fn take(&mut self, key: WindowKey, state: &mut State<'_>) -> Result<RecordBatch> {
        let window = self.remove(key, state)?;
        window.delete(self.codec.table, key, &mut self.deleted);
        self.codec.load(key, &window, state)
    }

    /// Removes a window whose rows are then read by key group, before any are added. A small window counts as one key group.
    pub fn drain(&mut self, key: WindowKey, state: &mut State<'_>) -> Result<()> {
        self.drain_as(key, self.is_large(key, state), state)
    }

    /// As [`Self::drain`]. `by_group` also splits a small window.
    pub fn drain_as(
        &mut self,
        key: WindowKey,
        by_group: bool,
        state: &mut State<'_>,
    ) -> Result<()> {
        debug_assert!(self.next_group().is_none(), "a window is still being read");
        let window = self.remove(key, state)?;
        window.delete(self.codec.table, key, &mut self.draining.deleted);
        self.draining.key = key;
        self.draining.groups = match by_group {
            true => self.codec.by_group(window)?,
            false => BTreeMap::from([(0, window)]),
        };
        Ok(())
    }

    /// The next key group of the window that is being drained.
    pub fn next_group(&self) -> Option<KeyGroup> {
        self.draining.groups.keys().next().copied()
    }

    /// A page of the rows that the window being drained has in a key group.
    pub fn read_page(&self, group: KeyGroup, from: u64, state: &mut State<'_>) -> Result<RowPage> {
        let none = WindowRows::default();
        let rows = self.draining.groups.get(&group).unwrap_or(&none);
        self.codec
            .read(self.draining.key, rows, (from, state.page_bytes()), state)
    }

    /// The next rows of the next key group, and whether they are its last.
    pub fn take_page(&mut self, state: &mut State<'_>) -> Result<(RecordBatch, bool)> {
        let group = self.next_group().unwrap_or_default();
        let page = self.read_page(group, self.draining.from, state)?;
        self.draining.from = page.next.unwrap_or_default();
        if page.next.is_none() {
            self.end_group(group);
        }
        Ok((page.rows, page.next.is_none()))
    }

    /// All rows of a key group at once.
    pub fn take_group(&mut self, group: KeyGroup, state: &mut State<'_>) -> Result<RecordBatch> {
        let rows = self.end_group(group);
        self.codec.load(self.draining.key, &rows, state)
    }

    /// Removes a key group from the window that is being drained.
    pub fn skip_group(&mut self, group: KeyGroup) {
        self.end_group(group);
    }

    fn end_group(&mut self, group: KeyGroup) -> WindowRows {
        let rows = self.draining.groups.remove(&group).unwrap_or_default();
        if self.draining.groups.is_empty() {
            self.deleted.append(&mut self.draining.deleted);
        }
        rows
    }

    /// Takes a window out of the cache, and writes what the current snapshot needs of it.
    fn remove(&mut self, key: WindowKey, state: &mut State<'_>) -> Result<WindowRows> {
        let mut window = self.windows.remove(&key).unwrap_or_default();
        self.cached.remove(&key);
        self.bytes -= window.memory();
        while window.is_frozen() {
            let mut writes = StateWrites::default();
            self.codec.save(key, &mut window, &mut writes)?;
            state.write_frozen(writes)?;
        }
        Ok(window)
    }
}

impl Table for BufferTable {
    fn restore(&mut self, _: &OpenContext, limit: usize, state: &mut State<'_>) -> Result<()> {
        self.windows = self.codec.restore(limit, state)?;
        self.bytes = self.windows.values().map(WindowRows::memory).sum();
        let cached = self.windows.iter().filter(|(_, it)| it.memory() > 0);
        self.cached = cached.map(|(key, _)| *key).collect();
        Ok(())
    }

    fn freeze(&mut self, _: &mut State<'_>) -> Result<StateWrites> {
        let is_frozen =
            |key: &&WindowKey| self.windows.get_mut(*key).is_some_and(WindowRows::freeze);
        self.frozen.extend(self.cached.iter().filter(is_frozen));
        Ok(std::mem::take(&mut self.deleted))
    }

    fn take_frozen(&mut self, _: usize, writes: &mut StateWrites) -> Result<bool> {
        while let Some(key) = self.frozen.last() {
            match self.windows.get_mut(key).filter(|it| it.is_frozen()) {
                Some(window) => return self.codec.save(*key, window, writes).map(|()| true),
                None => self.frozen.pop(),
            };
        }
        Ok(false)
    }

    /// Keeps the windows that fire first.
    fn evict(&mut self, share: f64) -> Result<()> {
        let room = (self.bytes as f64 * share) as usize;
        self.bytes = 0;
        self.cached.retain(|key| {
            let Some(window) = self.windows.get_mut(key) else {
                return false;
            };
            let fits = self.bytes + window.memory() <= room;
            if fits {
                self.bytes += window.memory();
            } else {
                window.spill();
            }
            fits
        });
        Ok(())
    }

    fn memory(&self) -> usize {
        let draining: usize = self.draining.groups.values().map(WindowRows::memory).sum();
        self.bytes + draining + self.deleted.memory()
    }
}
