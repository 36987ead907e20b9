//! The values that a collection keeps for one group, by place and by hash.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

/// The values of so many consecutive places lie together, so that a result is read with few cache misses.
const CHUNK_PLACES: i64 = if cfg!(test) { 4 } else { 64 };
/// In a larger group, a hash is found through an index.
const MOST_SEARCHED: usize = if cfg!(test) { 3 } else { 32 };
/// The approximate memory of the B-trees, of a chunk without its bytes, and of an entry with its share of the index.
const TREE_BYTES: usize = 720;
const CHUNK_BYTES: usize = 160;
const ENTRY_BYTES: usize = 72;

#[cfg(test)]
thread_local! {
    /// How many entries this thread has looked at, for tests of the cost of a search.
    pub(super) static VISITS: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

/// A value; its bytes are a key of one column.
#[derive(Debug, Clone, Copy)]
pub(super) struct Entry<B> {
    pub bytes: B,
    pub count: i64,
    /// The hash of the value's identity.
    pub hash: u64,
}

impl<B> Entry<B> {
    fn with<C>(&self, bytes: C) -> Entry<C> {
        Entry {
            bytes,
            count: self.count,
            hash: self.hash,
        }
    }
}

/// Most groups in front of an upsert sink have one value, which needs no trees.
#[derive(Debug, Clone, Default)]
pub(super) enum Group {
    #[default]
    Empty,
    One(i64, Entry<Box<[u8]>>),
    Many(Box<Chunks>),
}

#[derive(Debug, Clone, Default)]
pub(super) struct Chunks {
    by_number: BTreeMap<i64, Chunk>,
    /// Hashes and places, from the first search on. A list that only grows is never searched.
    index: OnceCell<BTreeSet<(u64, i64)>>,
    entries: usize,
    bytes: usize,
}

#[derive(Debug, Clone, Default)]
struct Chunk {
    /// Ascending places, and where their bytes end.
    entries: Vec<(i64, Entry<usize>)>,
    bytes: Vec<u8>,
}

impl Chunk {
    fn find(&self, wanted: i64) -> Result<usize, usize> {
        self.entries
            .binary_search_by_key(&wanted, |(place, _)| *place)
    }

    fn start(&self, at: usize) -> usize {
        at.checked_sub(1)
            .map_or(0, |before| self.entries[before].1.bytes)
    }

    fn at(&self, at: usize) -> (i64, Entry<&[u8]>) {
        #[cfg(test)]
        VISITS.set(VISITS.get() + 1);
        let (place, entry) = &self.entries[at];
        (*place, entry.with(&self.bytes[self.start(at)..entry.bytes]))
    }
}

impl Chunks {
    fn set(&mut self, place: i64, entry: Entry<&[u8]>) {
        let number = place.div_euclid(CHUNK_PLACES);
        let chunk = self.by_number.entry(number).or_default();
        let found @ (Ok(at) | Err(at)) = chunk.find(place);
        let (start, length, index) = (chunk.start(at), entry.bytes.len(), self.index.get_mut());
        self.bytes -= chunk.bytes.capacity();
        if found.is_err() {
            chunk
                .bytes
                .splice(start..start, entry.bytes.iter().copied());
            chunk.entries.insert(at, (place, entry.with(start)));
            chunk.entries[at..]
                .iter_mut()
                .for_each(|(_, later)| later.bytes += length);
            index.map(|index| index.insert((entry.hash, place)));
            self.entries += 1;
        } else if entry.count == 0 {
            chunk.bytes.drain(start..chunk.entries.remove(at).1.bytes);
            chunk.entries[at..]
                .iter_mut()
                .for_each(|(_, later)| later.bytes -= length);
            index.map(|index| index.remove(&(entry.hash, place)));
            self.entries -= 1;
        } else {
            chunk.entries[at].1.count = entry.count;
        }
        if chunk.entries.is_empty() {
            self.by_number.remove(&number);
        } else {
            self.bytes += chunk.bytes.capacity();
        }
    }
}

impl Group {
    fn one(&self) -> Option<(i64, Entry<&[u8]>)> {
        match self {
            Self::One(place, entry) => Some((*place, entry.with(&*entry.bytes))),
            _ => None,
        }
    }

    fn chunks(&self) -> Option<&Chunks> {
        match self {
            Self::Many(chunks) => Some(chunks),
            _ => None,
        }
    }

    /// In the order of their places.
    pub fn entries(&self) -> impl DoubleEndedIterator<Item = (i64, Entry<&[u8]>)> {
        let chunks = self
            .chunks()
            .map(|chunks| chunks.by_number.values())
            .unwrap_or_default();
        chunks
            .flat_map(|chunk| (0..chunk.entries.len()).map(|at| chunk.at(at)))
            .chain(self.one())
    }

    /// The entries with this hash from the place `from` on, in order.
    pub fn with_hash(&self, hash: u64, from: i64) -> impl Iterator<Item = (i64, Entry<&[u8]>)> {
        let index = self
            .chunks()
            .filter(|chunks| chunks.entries > MOST_SEARCHED)
            .map(|chunks| {
                let all = || {
                    self.entries()
                        .map(|(place, entry)| (entry.hash, place))
                        .collect()
                };
                chunks
                    .index
                    .get_or_init(all)
                    .range((hash, from)..=(hash, i64::MAX))
            });
        let searched = self
            .entries()
            .take(if index.is_some() { 0 } else { MOST_SEARCHED });
        let indexed = index
            .unwrap_or_default()
            .filter_map(|(_, place)| Some((*place, self.get(*place)?)));
        indexed.chain(searched.filter(move |(place, entry)| entry.hash == hash && *place >= from))
    }

    /// The first place of a value that is not before `from`, and the count there.
    pub fn find(&self, (bytes, hash): (&[u8], u64), from: i64) -> Option<(i64, i64)> {
        let (place, entry) = self
            .with_hash(hash, from)
            .find(|(_, entry)| entry.bytes == bytes)?;
        Some((place, entry.count))
    }

    pub fn get(&self, wanted: i64) -> Option<Entry<&[u8]>> {
        let Some(chunks) = self.chunks() else {
            return self
                .one()
                .filter(|(place, _)| *place == wanted)
                .map(|(_, entry)| entry);
        };
        let chunk = chunks.by_number.get(&wanted.div_euclid(CHUNK_PLACES))?;
        Some(chunk.at(chunk.find(wanted).ok()?).1)
    }

    /// Adds an entry, or changes the count of the same value at that place. A count of 0 removes it.
    pub fn set(&mut self, place: i64, entry: Entry<&[u8]>) {
        match self {
            Self::Empty => *self = Self::One(place, entry.with(entry.bytes.into())),
            Self::One(known, _) if *known == place && entry.count == 0 => *self = Self::Empty,
            Self::One(known, one) if *known == place => one.count = entry.count,
            Self::One(known, one) => {
                let mut chunks = Box::<Chunks>::default();
                chunks.set(*known, one.with(&*one.bytes));
                chunks.set(place, entry);
                *self = Self::Many(chunks);
            }
            Self::Many(chunks) => {
                chunks.set(place, entry);
                if chunks.entries == 1 {
                    let many = std::mem::take(self);
                    many.entries()
                        .for_each(|(place, last)| self.set(place, last));
                }
            }
        }
    }

    /// The approximate bytes on the heap.
    pub fn memory(&self) -> usize {
        match self {
            Self::Empty => 0,
            Self::One(_, entry) => 16 + entry.bytes.len(),
            Self::Many(chunks) => {
                TREE_BYTES
                    + chunks.by_number.len() * CHUNK_BYTES
                    + chunks.entries * ENTRY_BYTES
                    + chunks.bytes
            }
        }
    }
}
