//! The rows of a join's inputs by join key. One key lookup serves all inputs, and each input has its own state table.
//!
//! An input that is small next to the others stays cached as a whole, so nothing is ever read for it.

mod convert;
mod due;
mod ending;
mod entry;
mod evicted_ids;
mod index;
mod load;
mod rows;
mod side;
mod sorted;
mod table;

use weir_dataflow::key::EncodedKeys;
use weir_dataflow::{OpenContext, Result, StateTable, StateWrites};
use weir_layout::tables::JoinSide;

use super::keys::KeyCache;
use super::{Pass, State, Ttl};
use crate::codec::Reader;
pub use due::Due;
pub use load::Pages;
pub use side::{NONE, Side};
pub use sorted::{MOST_UNSORTED, NULL_CELL, Places, Sortable, Standing};

/// See the module.
pub struct JoinTable {
    pub sides: Vec<Side>,
    /// Replaces the wall clock for TTLs. Entries then end through [`Self::take_due`].
    pub event_time_ms: Option<i64>,
    keys: KeyCache,
    /// Frozen entries that have changed since, as they were.
    thawed: StateWrites,
    /// See [`Self::pin`].
    is_pinned: bool,
    /// A key is cached with only some of its stored rows. See [`Self::release`].
    is_partial: bool,
    /// The size up to which an input's filter of evicted keys grows.
    filter_bytes: usize,
}

impl JoinTable {
    pub fn new<'a>(
        inputs: impl Iterator<Item = (&'a JoinSide, Option<Ttl>)>,
        context: &OpenContext,
    ) -> Result<Self> {
        let sides = inputs.map(|(side, ttl)| {
            let tables = (side.table, side.other_table);
            Ok(Side::new(side.format, tables, side.row.encoder()?, ttl))
        });
        Ok(Self {
            sides: sides.collect::<Result<_>>()?,
            event_time_ms: None,
            keys: KeyCache::new(context.info.max_parallelism),
            thawed: StateWrites::default(),
            is_pinned: false,
            is_partial: false,
            filter_bytes: 0,
        })
    }

    /// The slot of a join key. [`Self::prepare`] or [`Self::grow`] must follow.
    #[inline]
    pub fn slot_of(&mut self, key: &[u8]) -> u32 {
        self.keys.slot_of(key)
    }

    /// The join key of a slot.
    pub fn key(&self, slot: u32) -> &[u8] {
        self.keys.key(slot)
    }

    /// Makes room for new slots.
    pub fn grow(&mut self) {
        self.sides
            .iter_mut()
            .for_each(|side| side.grow(self.keys.len()));
    }

    /// Makes room for the slots of a batch, and records their use.
    pub fn prepare(&mut self, slots: &[u32]) {
        self.grow();
        self.keys
            .touch(slots.iter().copied().filter(|slot| *slot != NONE));
    }

    /// Adds a row that has `matches` partners in the other input.
    pub fn insert(&mut self, input: usize, slot: u32, row: &[u8], matches: u32, now_ms: i64) {
        let (entry, is_new) = self.sides[input].entry_of(slot, row);
        if !is_new {
            self.thaw(input, entry);
        }
        self.sides[input].add(entry, is_new, matches, now_ms);
    }

    /// Removes one copy of a row, if there is any.
    pub fn remove(&mut self, input: usize, row: &[u8], now_ms: i64) {
        if let Some(entry) = self.sides[input].find(row) {
            self.thaw(input, entry);
            self.sides[input].remove(entry, now_ms);
        }
    }

    /// Removes all rows of an entry. Its bytes stay readable.
    pub fn end(&mut self, input: usize, entry: u32) {
        if self.sides[input].count(entry) > 0 {
            self.thaw(input, entry);
            self.sides[input].end(entry);
        }
    }

    /// Makes a changed entry the one that is stored under its ID. It overwrites the previous one, which then needs no deletion.
    pub fn replace_stored(&mut self, input: usize, id: u32, entry: u32) {
        let side = &mut self.sides[input];
        if !side.spec.by_primary_key || side.is_duplicate(entry) {
            return;
        }
        let previous = side.by_primary_key.owner(id);
        side.by_primary_key.set_owner(id, entry);
        if let Some(previous) = previous.filter(|previous| *previous != entry) {
            self.thaw(input, previous);
            let stored = &mut self.sides[input].stored;
            stored[entry as usize] = std::mem::take(&mut stored[previous as usize]);
        }
    }

    /// Sets the number of an entry's partners.
    pub fn set_matches(&mut self, input: usize, entry: u32, matches: u32, now_ms: i64) {
        self.thaw(input, entry);
        self.sides[input].set_matches(entry, matches, now_ms);
    }

    /// The tables in the backend.
    pub fn numbers(&self) -> Vec<StateTable> {
        self.sides.iter().map(|side| side.table).collect()
    }

    /// The next rows without a partner and their input, or `None` at the end. Only for insert-only inputs.
    pub fn next_unmatched(
        &self,
        pass: &mut Pass,
        state: &mut State<'_>,
    ) -> Result<Option<(usize, EncodedKeys)>> {
        while let Some(side) = self.sides.get(pass.part) {
            if side.spec.tracks_matches
                && let Some(rows) = side.next_unmatched(pass, state)?
            {
                return Ok(Some((pass.part, rows)));
            }
            pass.next_part();
        }
        Ok(None)
    }

    /// Sets a frozen entry aside before it changes.
    #[inline]
    fn thaw(&mut self, input: usize, entry: u32) {
        let side = &mut self.sides[input];
        if side.dirty.is_frozen() && side.dirty.thaw(entry) {
            side.write(entry, &self.keys, &mut self.thawed);
        }
    }
}

impl Side {
    fn next_unmatched(
        &self,
        pass: &mut Pass,
        state: &mut State<'_>,
    ) -> Result<Option<EncodedKeys>> {
        let mut rows = EncodedKeys::default();
        let mut add = |entry: side::Entry<'_>| match entry.matches {
            0 => rows.push([entry.row, &[]]),
            _ => Ok(()),
        };
        if pass.is_cached() {
            let Some(mut entries) = pass.slots(self.len()) else {
                return Ok(None);
            };
            entries.try_for_each(|entry| add(self.entry(entry)))?;
            return Ok(Some(rows));
        }
        let has_entries = pass.entries(self.table, state, |key, value| {
            let mut suffix = Reader(key);
            suffix.bytes()?;
            add(entry::decode(self.spec, suffix.0, value)?)
        })?;
        Ok(has_entries.then_some(rows))
    }
}
