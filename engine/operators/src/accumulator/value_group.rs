//! The values that a collection keeps for one group, by place and by hash.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The approximate memory of two B-trees, and of each entry in them.
const TREE_BYTES: usize = 560;
const TREE_ENTRY_BYTES: usize = 80;
/// The header of a value's allocation, and the allocator's rounding.
const VALUE_BYTES: usize = 32;

#[cfg(test)]
thread_local! {
    /// How many entries this thread has looked at, for tests of the cost of a search.
    pub(super) static VISITS: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

/// A value; its bytes are a key of one column.
#[derive(Debug, Clone)]
pub(super) struct Entry {
    pub bytes: Arc<[u8]>,
    pub count: i64,
    /// The hash of the value's identity.
    pub hash: u64,
}

/// Most groups in front of an upsert sink have one value, which needs no trees.
#[derive(Debug, Clone, Default)]
pub(super) enum Group {
    #[default]
    Empty,
    One {
        place: i64,
        entry: Entry,
    },
    Many(Box<Trees>),
}

#[derive(Debug, Clone, Default)]
pub(super) struct Trees {
    values: BTreeMap<i64, Entry>,
    /// Hashes and places.
    places: BTreeSet<(u64, i64)>,
    value_bytes: usize,
}

impl Trees {
    fn insert(&mut self, place: i64, entry: Entry) {
        self.value_bytes += entry.bytes.len();
        self.places.insert((entry.hash, place));
        self.values.insert(place, entry);
    }
}

impl Group {
    fn one(&self) -> Option<(i64, &Entry)> {
        match self {
            Self::One { place, entry } => Some((*place, entry)),
            _ => None,
        }
    }

    fn trees(&self) -> Option<&Trees> {
        match self {
            Self::Many(trees) => Some(trees),
            _ => None,
        }
    }

    /// In the order of their places.
    pub fn entries(&self) -> impl DoubleEndedIterator<Item = (i64, &Entry)> {
        let many = self
            .trees()
            .map(|trees| trees.values.iter())
            .unwrap_or_default();
        #[cfg(test)]
        let many = many.inspect(|_| VISITS.set(VISITS.get() + 1));
        many.map(|(place, entry)| (*place, entry)).chain(self.one())
    }

    /// The entries with this hash from the place `from` on, in order.
    pub fn with_hash(&self, hash: u64, from: i64) -> impl Iterator<Item = (i64, &Entry)> {
        let many = self
            .trees()
            .map(|trees| trees.places.range((hash, from)..=(hash, i64::MAX)));
        let one = self
            .one()
            .filter(|(place, entry)| entry.hash == hash && *place >= from);
        many.unwrap_or_default()
            .filter_map(|(_, place)| Some((*place, self.get(*place)?)))
            .chain(one)
    }

    /// The first place of a value that is not before `from`, and the count there.
    pub fn find(&self, (bytes, hash): (&[u8], u64), from: i64) -> Option<(i64, i64)> {
        let (place, entry) = self
            .with_hash(hash, from)
            .find(|(_, entry)| *entry.bytes == *bytes)?;
        Some((place, entry.count))
    }

    pub fn get(&self, wanted: i64) -> Option<&Entry> {
        #[cfg(test)]
        VISITS.set(VISITS.get() + 1);
        match self {
            Self::One { place, entry } if *place == wanted => Some(entry),
            _ => self.trees()?.values.get(&wanted),
        }
    }

    pub fn count_mut(&mut self, wanted: i64) -> Option<&mut i64> {
        match self {
            Self::One { place, entry } if *place == wanted => Some(&mut entry.count),
            Self::Many(trees) => Some(&mut trees.values.get_mut(&wanted)?.count),
            _ => None,
        }
    }

    pub fn insert(&mut self, place: i64, entry: Entry) {
        debug_assert!(self.get(place).is_none(), "the place is taken");
        let mut trees = match std::mem::take(self) {
            Self::Empty => return *self = Self::One { place, entry },
            Self::One { place, entry } => {
                let mut trees = Box::<Trees>::default();
                trees.insert(place, entry);
                trees
            }
            Self::Many(trees) => trees,
        };
        trees.insert(place, entry);
        *self = Self::Many(trees);
    }

    pub fn remove(&mut self, wanted: i64) {
        match self {
            Self::One { place, .. } if *place == wanted => *self = Self::Empty,
            Self::Many(trees) => {
                if let Some(entry) = trees.values.remove(&wanted) {
                    trees.places.remove(&(entry.hash, wanted));
                    trees.value_bytes -= entry.bytes.len();
                }
                if trees.values.len() == 1
                    && let Some((place, entry)) = trees.values.pop_first()
                {
                    *self = Self::One { place, entry };
                }
            }
            _ => {}
        }
    }

    /// The approximate bytes on the heap.
    pub fn memory(&self) -> usize {
        match self {
            Self::Empty => 0,
            Self::One { entry, .. } => VALUE_BYTES + entry.bytes.len(),
            Self::Many(trees) => {
                TREE_BYTES
                    + trees.values.len() * (TREE_ENTRY_BYTES + VALUE_BYTES)
                    + trees.value_bytes
            }
        }
    }
}
