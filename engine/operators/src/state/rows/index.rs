//! Finds the cached rows of a list by a hash.

use std::collections::BTreeSet;

use ahash::AHashMap;

use super::RowId;
use super::cache::Row;

/// Rows rarely share a slot and a hash, but then they may be many.
#[derive(Default)]
pub struct Index {
    /// By row ID.
    hashes: Vec<u64>,
    one: AHashMap<(u32, u64), RowId>,
    /// The slot, hash, number and ID of the others.
    further: BTreeSet<(u32, u64, u64, RowId)>,
}

impl Index {
    pub fn add(&mut self, id: RowId, row: Row, hash: u64) {
        self.hashes
            .resize(self.hashes.len().max(id as usize + 1), 0);
        self.hashes[id as usize] = hash;
        if *self.one.entry((row.slot, hash)).or_insert(id) != id {
            self.further.insert((row.slot, hash, row.number, id));
        }
    }

    pub fn remove(&mut self, id: RowId, row: Row) {
        let hash = self.hashes[id as usize];
        if !self.further.remove(&(row.slot, hash, row.number, id)) {
            self.one.remove(&(row.slot, hash));
        }
    }

    /// Any one row, and then the others from the oldest on.
    pub fn find(&self, slot: u32, hash: u64) -> impl Iterator<Item = RowId> {
        let further = self
            .further
            .range((slot, hash, 0, 0)..=(slot, hash, u64::MAX, RowId::MAX));
        let one = self.one.get(&(slot, hash)).copied();
        one.into_iter().chain(further.map(|(.., id)| *id))
    }

    pub fn memory(&self) -> usize {
        self.hashes.capacity() * 8 + self.one.capacity() * 28 + self.further.len() * 48
    }
}
