//! The rows of one input of a join, in memory: a list for each join key.
//!
//! A row is kept as its encoded bytes ([`KeyEncoder`] over all columns). An input that is updated, and one of which only the number of equal
//! rows matters, has an entry for each different row with its count; an insert-only one has an entry a row, told apart by a sequence
//! number, and no index to look rows up.

use weir_dataflow::key::KeyEncoder;
use weir_dataflow::{Result, StateTable};
use weir_layout::tables::JoinFormat;

use super::ending::Ending;
use super::entry::decode;
use super::evicted_ids::EvictedIds;
use super::index::KeyIndex;
use super::rows::Rows;
use super::sorted::Sorted;
use crate::state::{DirtySet, KeyFilter, Ttl};

/// No slot, no entry, the end of a list.
pub const NONE: u32 = u32::MAX;
/// In `next`: the entry is in no list.
const UNLINKED: u32 = u32::MAX - 1;

/// See the module.
#[derive(Default)]
pub struct Side {
    pub spec: JoinFormat,
    pub(super) table: StateTable,
    /// See [`weir_layout::tables::JoinSide::other_table`].
    pub(super) other_table: Option<StateTable>,
    pub encoder: KeyEncoder,
    pub(super) rows: Rows,
    /// Equal rows; 0: the entry is gone.
    counts: Vec<u32>,
    /// Matching rows of the other input, if they are tracked.
    matches: Vec<u32>,
    /// Listed rows only.
    sequences: Vec<u64>,
    /// See [`Entry::is_duplicate`]. May be shorter than the others.
    duplicates: Vec<bool>,
    /// Whether any duplicate may be stored, so that one read does not find all rows of a primary key.
    pub(super) has_duplicates: bool,
    pub(super) ttl: Option<Ttl>,
    pub(super) slots: Vec<u32>,
    next: Vec<u32>,
    /// The state has something under the entry's key.
    pub(super) stored: Vec<bool>,
    /// By slot of the join key: its newest entry.
    heads: Vec<u32>,
    pub(super) sorted: Sorted,
    /// By slot: what the state has of the key is in memory.
    pub(super) loaded: Vec<bool>,
    pub(super) dirty: DirtySet,
    /// All stored entries are cached.
    pub(super) complete: bool,
    /// The hashes of the join keys with stored entries that left the cache. `None` if they are unknown, as after a large restore.
    pub(super) evicted: Option<KeyFilter>,
    /// The same for primary keys. Also `None` if the input has none beyond its join key.
    pub(super) evicted_ids: Option<EvictedIds>,
    /// Loading the keys of the input's own rows has run out of memory before.
    pub has_large_keys: bool,
    /// How often entries were found since the last eviction.
    pub(super) reads: usize,
    pub(super) key_buffer: Vec<u8>,
    pub(super) ending: Ending,
    pub(super) next_sequence: u64,
    /// Of the state's entries those from this sequence number on are in memory.
    pub(super) first_in_memory: u64,
    /// Entries in memory that are gone.
    pub(super) dead: usize,
    pub by_primary_key: KeyIndex,
}

/// An entry as it stands in the state.
pub struct Entry<'a> {
    pub row: &'a [u8],
    pub sequence: u64,
    /// A further row of a primary key, which is stored beside the first.
    pub is_duplicate: bool,
    pub count: u32,
    pub matches: u32,
    pub touched_ms: i64,
}

impl Side {
    pub(super) fn new(
        spec: JoinFormat,
        (table, other_table): (StateTable, Option<StateTable>),
        encoder: KeyEncoder,
        ttl: Option<Ttl>,
    ) -> Self {
        Self {
            spec,
            table,
            other_table,
            encoder,
            ttl,
            complete: true,
            evicted: Some(KeyFilter::default()),
            ..Self::default()
        }
    }

    /// An empty one that goes on with the sequence.
    pub(super) fn emptied(&mut self) -> Self {
        let ttl = self.ttl.as_ref().map(|ttl| ttl.kept(&[]));
        let tables = (self.table, self.other_table);
        let mut side = Self::new(self.spec, tables, self.encoder.clone(), ttl);
        side.by_primary_key = KeyIndex::new(self.by_primary_key.columns.clone());
        side.has_duplicates = self.has_duplicates;
        side.next_sequence = self.next_sequence;
        side.first_in_memory = self.first_in_memory;
        side.complete = self.complete;
        (side.evicted, side.reads) = (self.evicted.take(), self.reads);
        side.evicted_ids = self.evicted_ids.take();
        side.has_large_keys = self.has_large_keys;
        side.ending.ended_ms = self.ending.ended_ms;
        side
    }

    /// `columns` marks those of the primary key that are outside the join key.
    pub fn set_primary_key(&mut self, columns: Vec<bool>) {
        self.evicted_ids = (!columns.is_empty()).then(|| EvictedIds::new(columns.clone()));
        self.by_primary_key = KeyIndex::new(columns);
    }

    /// Number of entries in memory, gone ones among them.
    pub fn len(&self) -> usize {
        self.counts.len()
    }

    /// The entries that have rows.
    pub(super) fn live(&self) -> impl Iterator<Item = u32> {
        (0..self.len() as u32).filter(|entry| self.count(*entry) > 0)
    }

    /// The slot of an entry's join key.
    pub fn slot(&self, entry: u32) -> u32 {
        self.slots[entry as usize]
    }

    /// Whether all entries of a join key are cached.
    pub(super) fn has_all(&self, slot: u32) -> bool {
        self.complete || self.loaded[slot as usize]
    }

    /// Whether entries of the join key with this hash may be stored but not cached.
    pub(super) fn was_evicted(&self, hash: u64) -> bool {
        let evicted = self.evicted.as_ref();
        evicted.is_none_or(|evicted| evicted.may_contain(hash))
    }

    /// Makes room for slots of join keys.
    pub(super) fn grow(&mut self, slots: usize) {
        self.heads.resize(slots, NONE);
        self.loaded.resize(slots, false);
    }

    /// The encoded row of an entry.
    #[inline]
    pub fn row(&self, entry: u32) -> &[u8] {
        self.rows.get(entry)
    }

    /// How many equal rows an entry stands for.
    #[inline]
    pub fn count(&self, entry: u32) -> u32 {
        self.counts[entry as usize]
    }

    /// How many rows of the other input an entry matches; 0 if nobody asks.
    #[inline]
    pub fn matches(&self, entry: u32) -> u32 {
        self.matches.get(entry as usize).copied().unwrap_or(0)
    }

    /// The sequence number of an entry of an insert-only input.
    pub(super) fn sequence(&self, entry: u32) -> u64 {
        self.sequences.get(entry as usize).copied().unwrap_or(0)
    }

    pub(super) fn is_duplicate(&self, entry: u32) -> bool {
        self.duplicates.get(entry as usize) == Some(&true)
    }

    /// When an entry was touched last; 0 without a TTL.
    pub fn touched_ms(&self, entry: u32) -> i64 {
        self.ttl.as_ref().map_or(0, |ttl| ttl.written_ms(entry))
    }

    /// An entry that was not touched for longer than the TTL.
    #[inline]
    pub fn is_expired(&self, entry: u32, now_ms: i64) -> bool {
        self.ttl
            .as_ref()
            .is_some_and(|ttl| ttl.has_ended(entry, now_ms))
    }

    #[inline]
    pub(super) fn is_there(&self, entry: u32, now_ms: i64) -> bool {
        self.count(entry) > 0 && !self.is_expired(entry, now_ms)
    }

    #[inline]
    pub(super) fn count_reads(&mut self, entries: usize) {
        self.reads += entries;
        #[cfg(test)]
        crate::testing::work::add(entries);
    }

    /// Calls `found` for the entries in a join key's list that are there, with the time of their last touch; gone ones leave the list.
    /// Unless the key [is sorted](Self::is_sorted), that list has all its entries.
    #[inline]
    pub fn of_key(&mut self, slot: u32, now_ms: i64, mut found: impl FnMut(u32, i64)) {
        let mut before = NONE;
        let mut at = self.heads[slot as usize];
        while at != NONE {
            let next = self.next[at as usize];
            if self.counts[at as usize] == 0 {
                match before {
                    NONE => self.heads[slot as usize] = next,
                    before => self.next[before as usize] = next,
                }
                self.next[at as usize] = UNLINKED;
            } else {
                if !self.is_expired(at, now_ms) {
                    self.count_reads(1);
                    found(at, self.touched_ms(at));
                }
                before = at;
            }
            at = next;
        }
    }

    /// Empties a join key's list, and appends the entries that are there to `taken`.
    pub fn take_list(&mut self, slot: u32, now_ms: i64, taken: &mut Vec<u32>) {
        let mut at = std::mem::replace(&mut self.heads[slot as usize], NONE);
        while at != NONE {
            self.count_reads(1);
            taken.extend(self.is_there(at, now_ms).then_some(at));
            at = std::mem::replace(&mut self.next[at as usize], UNLINKED);
        }
    }

    /// Puts an entry into its key's list, unless it is there.
    #[inline]
    pub(super) fn relink(&mut self, entry: u32) {
        if self.next[entry as usize] == UNLINKED {
            self.link(self.slot(entry), entry);
        }
    }

    /// The entry for a row that comes, and whether it is new. An old one is to be thawed before [`Self::add`].
    pub(super) fn entry_of(&mut self, slot: u32, row: &[u8]) -> (u32, bool) {
        let known = self.len() as u32;
        let entry = self.put_row(row);
        if entry == known {
            let sequence = self.next_sequence;
            self.next_sequence += u64::from(!self.spec.counted);
            self.push(slot, sequence);
        }
        (entry, entry == known)
    }

    /// One more row of an entry. `matches`: how many rows of the other input it meets.
    pub(super) fn add(&mut self, entry: u32, is_new: bool, matches: u32, now_ms: i64) {
        let index = entry as usize;
        if self.counts[index] > 0 && self.is_expired(entry, now_ms) {
            self.end(entry);
        }
        if self.counts[index] == 0 {
            if !is_new {
                self.dead = self.dead.saturating_sub(1);
            }
            self.relink(entry);
            if self.spec.tracks_matches {
                self.matches[index] = matches;
            }
        }
        self.counts[index] = self.counts[index].saturating_add(1);
        self.touch(entry, now_ms);
    }

    /// The entry of a row that is there; to be thawed before [`Self::remove`].
    pub fn find(&self, row: &[u8]) -> Option<u32> {
        self.rows.find(row).filter(|entry| self.count(*entry) > 0)
    }

    /// One row less of an entry.
    pub(super) fn remove(&mut self, entry: u32, now_ms: i64) {
        if self.is_expired(entry, now_ms) {
            // Equal rows beside it are over, too: they have no new life.
            return self.end(entry);
        }
        self.counts[entry as usize] -= 1;
        if self.counts[entry as usize] == 0 {
            self.dead += 1;
        }
        self.touch(entry, now_ms);
    }

    /// Another number of matching rows. The entry was thawed.
    #[inline]
    pub(super) fn set_matches(&mut self, entry: u32, matches: u32, now_ms: i64) {
        let before = std::mem::replace(&mut self.matches[entry as usize], matches);
        if (before == 0) != (matches == 0) {
            self.relink(entry);
        }
        self.touch(entry, now_ms);
    }

    /// No row of an entry is there any more. The entry was thawed.
    pub(super) fn end(&mut self, entry: u32) {
        self.counts[entry as usize] = 0;
        self.dead += 1;
        self.dirty.mark(entry);
    }

    /// Adds a stored entry, unless it is cached or has been ended by its time: then the stored one is out of date.
    pub(super) fn load(&mut self, slot: u32, suffix: &[u8], value: &[u8]) -> Result<()> {
        let entry = decode(self.spec, suffix, value)?;
        if self.spec.by_primary_key {
            self.index_entries()?;
            if entry.is_duplicate || !self.has_owner(slot, entry.row)? {
                self.adopt(slot, &entry, true);
            }
            return self.index_entries();
        }
        if self.spec.time_index.is_none() || Some(entry.touched_ms) >= self.ending.ended_ms {
            self.load_entry(slot, &entry);
        }
        Ok(())
    }

    /// Adds a stored entry, unless it is cached.
    pub(super) fn load_entry(&mut self, slot: u32, entry: &Entry<'_>) {
        if self.spec.counted || entry.sequence < self.first_in_memory {
            self.adopt(slot, entry, true);
        }
    }

    /// Copies an entry of the cache that this one replaces.
    pub(super) fn take_over(&mut self, slot: u32, old: &Self, entry: u32) {
        self.adopt(slot, &old.entry(entry), old.stored[entry as usize]);
        if old.dirty.is_changed(entry) {
            self.dirty.mark(self.len() as u32 - 1);
        }
    }

    /// An entry as it is in memory.
    pub(super) fn entry(&self, entry: u32) -> Entry<'_> {
        Entry {
            row: self.row(entry),
            sequence: self.sequence(entry),
            is_duplicate: self.is_duplicate(entry),
            count: self.count(entry),
            matches: self.matches(entry),
            touched_ms: self.touched_ms(entry),
        }
    }

    fn adopt(&mut self, slot: u32, entry: &Entry<'_>, stored: bool) {
        let index = self.len();
        if self.put_row(entry.row) as usize != index {
            return;
        }
        self.push(slot, entry.sequence);
        self.stored[index] = stored;
        if entry.is_duplicate {
            self.duplicates.resize(index, false);
            self.duplicates.push(true);
        }
        self.link(slot, index as u32);
        self.counts[index] = entry.count;
        if self.spec.tracks_matches {
            self.matches[index] = entry.matches;
        }
        if let Some(ttl) = &mut self.ttl {
            ttl.load(index as u32, entry.touched_ms);
        }
    }

    fn put_row(&mut self, row: &[u8]) -> u32 {
        match self.spec.counted {
            true => self.rows.intern(row),
            false => self.rows.push(row),
        }
    }

    fn push(&mut self, slot: u32, sequence: u64) {
        self.counts.push(0);
        self.slots.push(slot);
        self.next.push(UNLINKED);
        self.stored.push(false);
        if !self.spec.counted {
            self.sequences.push(sequence);
        }
        if self.spec.tracks_matches {
            self.matches.push(0);
        }
        self.dirty.grow(self.counts.len());
    }

    fn link(&mut self, slot: u32, entry: u32) {
        let head = &mut self.heads[slot as usize];
        self.next[entry as usize] = *head;
        *head = entry;
    }

    fn touch(&mut self, entry: u32, now_ms: i64) {
        if let Some(ttl) = &mut self.ttl {
            ttl.touch(entry, now_ms);
        }
        self.dirty.mark(entry);
    }

    /// Bytes in memory.
    pub(super) fn memory(&self) -> usize {
        let links = self.slots.capacity() + self.next.capacity() + self.heads.capacity();
        self.rows.memory()
            + (self.counts.capacity() + self.matches.capacity() + links) * 4
            + self.sequences.capacity() * 8
            + self.sorted.memory()
            + self.ttl.as_ref().map_or(0, Ttl::memory)
            + self.stored.capacity()
            + self.duplicates.capacity()
            + self.loaded.capacity()
            + self.dirty.memory()
            + self.ending.memory()
            + self.by_primary_key.memory()
    }

    /// Can't grow much more.
    pub(super) fn is_full(&self) -> bool {
        self.by_primary_key.is_full() || self.len() > 3 << 30
    }
}
