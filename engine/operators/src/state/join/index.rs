//! An index of cached entries by primary key. It is not stored, and is rebuilt from the rows.

use super::NONE;
use crate::key_table::KeyTable;

/// Finds the entries of an input by ID. An ID stands for a join key and a primary key.
#[derive(Default)]
pub struct KeyIndex {
    pub ids: KeyTable,
    /// The first entry of each ID.
    heads: Vec<u32>,
    /// For each indexed entry, the next one of its ID. State from a join that did not use the key can have several.
    pub next: Vec<u32>,
}

impl KeyIndex {
    pub fn entries(&self, id: u32) -> impl Iterator<Item = u32> {
        let linked = |entry: Option<&u32>| entry.copied().filter(|entry| *entry != NONE);
        let first = linked(self.heads.get(id as usize));
        std::iter::successors(first, move |entry| linked(self.next.get(*entry as usize)))
    }

    pub fn head(&mut self, id: u32) -> &mut u32 {
        if self.heads.len() <= id as usize {
            self.heads.resize(id as usize + 1, NONE);
        }
        &mut self.heads[id as usize]
    }

    /// Bytes in memory.
    pub fn memory(&self) -> usize {
        self.ids.memory() + (self.heads.capacity() + self.next.capacity()) * 4
    }

    /// Whether it cannot grow much more.
    pub fn is_full(&self) -> bool {
        self.ids.is_full()
    }
}
