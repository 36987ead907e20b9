//! Chooses elements of collections row by row, without allocating for each row.

use std::collections::hash_map::Entry;
use std::hash::Hash;

use ahash::AHashMap;
use arrow::array::UInt32Array;
use arrow::buffer::{NullBuffer, OffsetBuffer};

use crate::column::Validity;

/// Clearing a larger table would make all later rows pay for one long collection.
const KEPT_CAPACITY: usize = 1024;

/// Collections whose elements are given by their places in another column.
pub(super) struct Chosen {
    pub offsets: OffsetBuffer<i32>,
    pub places: UInt32Array,
    pub nulls: Option<NullBuffer>,
}

impl Chosen {
    /// `choose` appends the places of a row, and returns `None` for NULL.
    pub fn new(rows: usize, mut choose: impl FnMut(usize, &mut Vec<u32>) -> Option<()>) -> Self {
        let (mut places, mut validity) = (Vec::with_capacity(rows), Validity::new(rows));
        let offsets = OffsetBuffer::from_lengths((0..rows).map(|row| {
            let start = places.len();
            if choose(row, &mut places).is_none() {
                validity.unwrap_or_mark::<()>(row, None);
                places.truncate(start);
            }
            places.len() - start
        }));
        Self {
            offsets,
            places: places.into(),
            nulls: validity.finish(),
        }
    }
}

/// The distinct keys of one row.
pub(super) struct Distinct<K>(AHashMap<K, usize>);

impl<K: Hash + Eq> Distinct<K> {
    pub fn new() -> Self {
        Self(AHashMap::new())
    }

    pub fn clear(&mut self) {
        self.0.clear();
        if self.0.capacity() > KEPT_CAPACITY {
            *self = Self::new();
        }
    }

    /// For a key that is not new: how many distinct keys came before its first occurrence.
    pub fn insert(&mut self, key: K) -> Option<usize> {
        let count = self.0.len();
        match self.0.entry(key) {
            Entry::Occupied(first) => Some(*first.get()),
            Entry::Vacant(new) => {
                new.insert(count);
                None
            }
        }
    }

    pub fn contains(&self, key: &K) -> bool {
        self.0.contains_key(key)
    }
}
