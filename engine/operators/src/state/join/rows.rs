//! The encoded rows of one input, by entry.

use hashbrown::HashTable;
use weir_common::key_group::hash_key;

use crate::state::rows::{Arena, Place};

/// Rows with dense numbers. An input adds all of them with either [`Self::push`] or [`Self::intern`].
#[derive(Default)]
pub(super) struct Rows {
    arena: Arena,
    places: Vec<Place>,
    index: HashTable<u32>,
}

/// A row that is only its join key has the hash that selected the subtask, so the upper bits are alike.
fn hash(row: &[u8]) -> u64 {
    hash_key(row).rotate_left(32)
}

impl Rows {
    #[inline]
    pub fn get(&self, entry: u32) -> &[u8] {
        self.arena.get(self.places[entry as usize]).1
    }

    #[inline]
    pub fn push(&mut self, row: &[u8]) -> u32 {
        self.places.push(self.arena.add(&[], row));
        self.places.len() as u32 - 1
    }

    /// The entry of a row, which is added unless an equal one exists.
    pub fn intern(&mut self, row: &[u8]) -> u32 {
        self.find(row).unwrap_or_else(|| {
            let entry = self.push(row);
            let rehash = |entry: &u32| hash(self.arena.get(self.places[*entry as usize]).1);
            self.index.insert_unique(hash(row), entry, rehash);
            entry
        })
    }

    pub fn find(&self, row: &[u8]) -> Option<u32> {
        let found = self.index.find(hash(row), |entry| self.get(*entry) == row);
        found.copied()
    }

    /// Frees most rows before `entry`. They must not be read again.
    pub fn free_before(&mut self, entry: u32) {
        self.arena.free_before(self.places[entry as usize]);
    }

    pub fn memory(&self) -> usize {
        self.arena.memory() + self.places.capacity() * 8 + self.index.capacity() * 6
    }
}
