//! The entries of large join keys, in the order of a compared value and of their time.
//!
//! The order is in memory only, and is lost when the cache is rebuilt. A sorted key's own list has the entries that have to be sorted
//! before the next search: new ones, and those that have gained their first partner or lost their last. A gone entry stays until a
//! search meets it.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use ahash::AHashMap;

use super::Side;

/// A list of at most so many entries is not worth sorting.
pub const MOST_UNSORTED: usize = if cfg!(test) { 2 } else { 32 };
/// Sorting costs several scans, and many keys are searched only once.
const SCANS_BEFORE_SORTING: u8 = 3;
/// Enough for every subset of three columns.
const MOST_VIEWS: usize = 8;
/// The approximate memory of a tree's element besides its value.
const PLACE_BYTES: usize = 64;

/// The cell of a NULL.
pub const NULL_CELL: &[u8] = &[0];

/// The cell of one compared column, or those of several. No cell is the start of another.
pub type Sortable = Box<[u8]>;
/// A value, a time and an entry.
pub type Place = (Sortable, i64, u32);
pub type Places = RangeInclusive<Place>;

/// The effect of a further partner on an entry.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Standing {
    /// It is the entry's first partner.
    Unmatched,
    /// It renews the entry's TTL.
    Aging,
    /// It has no effect.
    Settled,
}

/// The sorted keys of one input.
#[derive(Default)]
pub(super) struct Sorted {
    keys: AHashMap<u32, SortedKey>,
    /// By slot: how often its long list has been scanned.
    scans: AHashMap<u32, u8>,
    bytes: usize,
}

#[derive(Default)]
struct SortedKey {
    /// Each has all entries but the `failed` ones.
    views: Vec<View>,
    /// The entries whose value cannot be computed.
    failed: BTreeSet<u32>,
    /// The values of matched entries that may have no equal partner.
    loose: BTreeSet<Sortable>,
    /// The time at which settled entries start to age.
    settled_until_ms: i64,
    bytes: usize,
}

/// The entries in the order of some compared columns.
#[derive(Default)]
struct View {
    /// A bit for each of them.
    columns: u32,
    /// The subsets of `columns` in which some entry has had its NULLs.
    null_patterns: BTreeSet<u32>,
    /// By [`Standing`].
    places: [BTreeSet<Place>; 3],
}

impl Sorted {
    pub fn memory(&self) -> usize {
        self.bytes + self.keys.capacity() * size_of::<SortedKey>() + self.scans.capacity() * 8
    }

    fn view(&self, slot: u32, columns: u32) -> Option<&View> {
        let mut views = self.keys.get(&slot)?.views.iter();
        views.find(|view| view.columns == columns)
    }

    /// Changes a key, if it is sorted.
    fn change(&mut self, slot: u32, change: impl FnOnce(&mut SortedKey)) {
        if let Some(key) = self.keys.get_mut(&slot) {
            self.bytes -= key.bytes;
            change(key);
            self.bytes += key.bytes;
        }
    }
}

impl View {
    /// Returns the bytes that it has grown by.
    fn insert(
        &mut self,
        cells: &[Sortable],
        time_ms: i64,
        entry: u32,
        standing: Standing,
    ) -> usize {
        let mut value = Vec::new();
        let mut nulls = 0;
        for (column, cell) in cells.iter().enumerate() {
            if self.columns & (1 << column) != 0 {
                value.extend_from_slice(cell);
                nulls |= u32::from(**cell == *NULL_CELL) << column;
            }
        }
        self.null_patterns.insert(nulls);
        let bytes = value.len() + PLACE_BYTES;
        let place: Place = (value.into(), time_ms, entry);
        let was_sorted = self.places.iter_mut().any(|places| places.remove(&place));
        self.places[standing as usize].insert(place);
        if was_sorted { 0 } else { bytes }
    }
}

impl Side {
    #[inline]
    pub fn is_sorted(&self, slot: u32) -> bool {
        !self.sorted.keys.is_empty() && self.sorted.keys.contains_key(&slot)
    }

    /// Counts a scan of a key's long list, and returns whether the key should be sorted instead.
    pub fn is_scanned_often(&mut self, slot: u32) -> bool {
        let scans = self.sorted.scans.entry(slot).or_default();
        *scans = scans.saturating_add(1);
        *scans >= SCANS_BEFORE_SORTING
    }

    /// Gives a key a view of these columns, or of fewer if it has too many views, and returns its columns. The key's list has to be
    /// [sorted](Self::sort) afterwards.
    pub fn view(&mut self, slot: u32, mut columns: u32) -> u32 {
        if self.sorted.view(slot, columns).is_some() {
            return columns;
        }
        let views = self.sorted.keys.get(&slot).into_iter();
        let mut all = Vec::from_iter(views.flat_map(|key| &key.views).map(|view| view.columns));
        if all.len() >= MOST_VIEWS {
            let subsets = all.iter().filter(|other| **other & !columns == 0);
            match subsets.max_by_key(|other| other.count_ones()) {
                Some(subset) => return *subset,
                None => columns = 0,
            }
        }
        all.push(columns);
        self.unsort(slot);
        let view = |columns| View {
            columns,
            ..View::default()
        };
        let key = SortedKey {
            views: all.into_iter().map(view).collect(),
            ..SortedKey::default()
        };
        self.sorted.keys.insert(slot, key);
        columns
    }

    pub fn null_patterns(&self, slot: u32, view: u32) -> impl Iterator<Item = u32> {
        let view = self.sorted.view(slot, view).into_iter();
        view.flat_map(|view| view.null_patterns.iter().copied())
    }

    /// Sorts an entry from [`Self::take_list`]. It has no `cells` if they cannot be computed.
    pub fn sort(
        &mut self,
        entry: u32,
        cells: Option<&[Sortable]>,
        time_ms: i64,
        standing: Standing,
    ) {
        let slot = self.slot(entry);
        self.sorted.change(slot, |key| match cells {
            Some(cells) => {
                for view in &mut key.views {
                    key.bytes += view.insert(cells, time_ms, entry, standing);
                }
            }
            None => key.bytes += usize::from(key.failed.insert(entry)) * PLACE_BYTES,
        });
    }

    /// Gives a key its list back, if its order is too small to be worth its memory.
    pub fn unsort_if_small(&mut self, slot: u32) {
        let is_small = |key: &SortedKey| {
            let places = key.views.iter().take(1).flat_map(|view| &view.places);
            places.map(BTreeSet::len).sum::<usize>() <= MOST_UNSORTED
        };
        if self.sorted.keys.get(&slot).is_some_and(is_small) {
            self.unsort(slot);
        }
    }

    fn unsort(&mut self, slot: u32) {
        let Some(key) = self.sorted.keys.remove(&slot) else {
            return;
        };
        self.sorted.bytes -= key.bytes;
        let places = key.views.iter().take(1).flat_map(|view| &view.places);
        let entries = places.flatten().map(|(_, _, entry)| entry);
        for entry in entries.chain(&key.failed) {
            self.relink(*entry);
        }
    }

    /// Visits the entries of one standing in a range of a view, until `visit` returns false. Returns whether it came to the end.
    pub fn walk(
        &mut self,
        (slot, view, standing): (u32, u32, Standing),
        (range, is_rising): (&Places, bool),
        now_ms: i64,
        mut visit: impl FnMut(&Place) -> bool,
    ) -> bool {
        let Some(found) = self.sorted.view(slot, view) else {
            return true;
        };
        let places = &found.places[standing as usize];
        let mut places = places.range::<Place, _>(range.start()..=range.end());
        let mut gone = Vec::new();
        let mut reads = 0;
        let mut goes_on = true;
        while goes_on
            && let Some(place) = if is_rising {
                places.next()
            } else {
                places.next_back()
            }
        {
            reads += 1;
            if self.is_there(place.2, now_ms) {
                goes_on = visit(place);
            } else {
                gone.push(place.clone());
            }
        }
        self.count_reads(reads);
        if !gone.is_empty() {
            self.sorted.change(slot, |key| {
                for own in key.views.iter_mut().filter(|own| own.columns == view) {
                    for place in &gone {
                        own.places[standing as usize].remove(place);
                        key.bytes -= place.0.len() + PLACE_BYTES;
                    }
                }
            });
        }
        goes_on
    }

    /// The entries of a sorted key whose value cannot be computed.
    pub fn failed(&mut self, slot: u32, now_ms: i64) -> Vec<u32> {
        let key = self.sorted.keys.get(&slot).into_iter();
        let failed = key.flat_map(|key| key.failed.iter().copied());
        let (there, gone): (Vec<u32>, Vec<u32>) =
            failed.partition(|entry| self.is_there(*entry, now_ms));
        for entry in gone {
            self.sorted.change(slot, |key| {
                key.failed.remove(&entry);
                key.bytes -= PLACE_BYTES;
            });
        }
        there
    }

    /// Settles the entries in a range of a view, which are about to get a partner.
    pub fn settle(&mut self, slot: u32, view: u32, range: &Places) {
        self.sorted.change(slot, |key| {
            for own in key.views.iter_mut().filter(|own| own.columns == view) {
                let [unmatched, aging, settled] = &mut own.places;
                for places in [unmatched, aging] {
                    settled.extend(places.extract_if(range.clone(), |_| true));
                }
            }
        });
    }

    /// Lets the settled entries of a key age, unless they are already renewed until `renewed_ms`.
    pub fn age(&mut self, slot: u32, renewed_ms: i64) {
        self.sorted.change(slot, |key| {
            if std::mem::replace(&mut key.settled_until_ms, renewed_ms) < renewed_ms {
                for [_, aging, settled] in key.views.iter_mut().map(|view| &mut view.places) {
                    aging.append(settled);
                }
            }
        });
    }

    /// Notes that the matched entries with this value may have no equal partner.
    pub fn loosen(&mut self, slot: u32, value: &Sortable) {
        self.sorted.change(slot, |key| {
            let is_new = key.loose.insert(value.clone());
            key.bytes += usize::from(is_new) * (value.len() + PLACE_BYTES);
        });
    }

    pub fn take_loose(&mut self, slot: u32) -> BTreeSet<Sortable> {
        let mut loose = BTreeSet::new();
        self.sorted.change(slot, |key| {
            loose = std::mem::take(&mut key.loose);
            let bytes = loose.iter().map(|value| value.len() + PLACE_BYTES);
            key.bytes -= bytes.sum::<usize>();
        });
        loose
    }
}
