//! Reads the rows of join keys from the backend, without exceeding the memory budget.

use std::ops::RangeInclusive;

use weir_dataflow::key::EncodedKeys;
use weir_dataflow::{Error, Result};

use super::{JoinTable, NONE, Side};
use crate::state::backend::Lookups;
use crate::state::keys::KeyCache;
use crate::state::{State, Table};

/// The size of a page of a key. This much may be loaded under any budget.
const PAGE_BYTES: usize = if cfg!(test) { 200 } else { 1 << 20 };
/// The approximate memory of an entry besides its stored bytes.
const ENTRY_BYTES: usize = 48;

/// A position in the rows of a key that is read in pages. It runs through all combinations of the inputs' pages.
/// For each input, it has the key suffixes at which the current page and the next one start.
pub struct Pages(Vec<(Vec<u8>, Option<Vec<u8>>)>);

impl Pages {
    pub fn new(inputs: usize) -> Self {
        Self(vec![(Vec::new(), None); inputs])
    }

    /// Whether the loaded pages are the last combination.
    pub fn is_last(&self) -> bool {
        self.0.iter().all(|(_, next)| next.is_none())
    }

    /// Whether an input has a page after the loaded one.
    pub fn has_next(&self, input: usize) -> bool {
        self.0[input].1.is_some()
    }

    /// Makes an input's loaded page its last, until it starts over.
    pub fn skip_rest(&mut self, input: usize) {
        self.0[input].1 = None;
    }

    /// Moves to the next combination, or from the last one to the first.
    pub fn advance(&mut self) {
        for (start, next) in self.0.iter_mut().rev() {
            match next.take() {
                Some(next) => return *start = next,
                None => start.clear(),
            }
        }
    }
}

impl JoinTable {
    /// Loads all rows that some `inputs` have in these slots. If they do not fit, it returns the slot at which it stopped, and
    /// [`Self::release`] must follow.
    pub fn load(
        &mut self,
        inputs: impl Fn(usize) -> bool,
        slots: &[u32],
        state: &mut State<'_>,
    ) -> Result<Option<u32>> {
        self.load_span(inputs, slots, None, state)
    }

    /// As [`Self::load`]. Once half of the room is used, it leaves out the rows whose time is outside `span`.
    pub fn load_span(
        &mut self,
        inputs: impl Fn(usize) -> bool,
        slots: &[u32],
        span: Option<RangeInclusive<i64>>,
        state: &mut State<'_>,
    ) -> Result<Option<u32>> {
        let quarter = state.budget() / 4;
        let free = (3 * quarter).saturating_sub(self.memory());
        let (mut room, mut stopped) = (free.max(quarter).max(PAGE_BYTES), None);
        let (half, mut has_skipped) = (room / 2, false);
        for input in (0..self.sides.len()).filter(|input| inputs(*input)) {
            let scanned = self.scan(input, slots, state, |side, slot, suffix, value| {
                if let Some(span) = span.as_ref().filter(|_| room < half)
                    && !span.contains(&super::entry::decode(side.spec, suffix, value)?.touched_ms)
                {
                    has_skipped = true;
                    return Ok(());
                }
                room = room.saturating_sub(suffix.len() + value.len() + ENTRY_BYTES);
                if room == 0 {
                    // Only an error ends a scan early.
                    stopped = Some(slot);
                    return Err(Error::internal("a join key does not fit"));
                }
                side.load(slot, suffix, value)
            });
            self.is_partial |= has_skipped || stopped.is_some();
            if stopped.is_some() {
                break;
            }
            scanned?;
        }
        Ok(stopped)
    }

    /// The slots in which these rows may replace or repeat a row that is not cached.
    pub fn slots_to_read(
        &mut self,
        input: usize,
        (slots, rows): (&[u32], &EncodedKeys),
    ) -> Result<Vec<u32>> {
        let missing = self.rows_to_read(input, (slots, rows))?;
        Ok(missing.iter().map(|row| slots[*row as usize]).collect())
    }

    fn rows_to_read(
        &mut self,
        input: usize,
        (slots, rows): (&[u32], &EncodedKeys),
    ) -> Result<Vec<u32>> {
        let (side, mut needed) = (&mut self.sides[input], Vec::new());
        for (number, (slot, row)) in (0..).zip(slots.iter().copied().zip(rows.iter())) {
            if slot == NONE || side.has_all(slot) {
                continue;
            }
            if let Some(ids) = &mut side.evicted_ids {
                let hash = ids.hash(&side.encoder, self.keys.table.hash(slot), row)?;
                if !ids.filter.may_contain(hash) {
                    continue;
                }
            }
            needed.push(number);
        }
        Ok(needed)
    }

    /// Loads the entries that these rows replace, for an input that is stored by primary key.
    pub fn load_by_primary_key(
        &mut self,
        input: usize,
        (slots, rows): (&[u32], &EncodedKeys),
        state: &mut State<'_>,
    ) -> Result<()> {
        if self.sides[input].by_primary_key.columns.is_empty() {
            return self.scan(input, slots, state, Side::load);
        }
        let candidates = self.rows_to_read(input, (slots, rows))?;
        let side = &mut self.sides[input];
        side.index_entries()?;
        let (mut missing, mut suffixes, mut suffix) =
            (Vec::new(), EncodedKeys::default(), Vec::new());
        for row in candidates {
            let (slot, row) = (slots[row as usize], rows.get(row as usize));
            if side.has_duplicates || !side.has_owner(slot, row)? {
                suffix.clear();
                side.put_primary_key(row, &mut suffix)?;
                suffixes.push([&suffix, &[]])?;
                missing.push(slot);
            }
        }
        let suffix_of = |index: usize| suffixes.get(index);
        read_by_primary_key(side, (&self.keys, &missing), suffix_of, state, Side::load)
    }

    /// Loads only the rows in these slots that `is_needed` accepts. They stay cached until [`Self::release`].
    pub fn load_if(
        &mut self,
        input: usize,
        slots: &[u32],
        state: &mut State<'_>,
        mut is_needed: impl FnMut(&mut Side, u32, &[u8]) -> Result<bool>,
    ) -> Result<()> {
        self.is_partial = true;
        self.scan(input, slots, state, |side, slot, suffix, value| {
            let row = super::entry::decode(side.spec, suffix, value)?.row;
            match is_needed(side, slot, row)? {
                true => side.load(slot, suffix, value),
                false => Ok(()),
            }
        })
    }

    /// Loads the entries of exactly these rows, for an input that counts equal rows.
    pub fn load_rows(
        &mut self,
        input: usize,
        (slots, rows): (&[u32], &EncodedKeys),
        state: &mut State<'_>,
    ) -> Result<()> {
        let side = &mut self.sides[input];
        let of = |row: u32| (slots[row as usize], rows.get(row as usize));
        let is_missing =
            |(slot, row)| slot != NONE && !side.has_all(slot) && side.rows.find(row).is_none();
        let all = 0..slots.len() as u32;
        let missing: Vec<u32> = all.filter(|row| is_missing(of(*row))).collect();
        if missing.is_empty() {
            return Ok(());
        }
        let lookups = Lookups::of(&missing, |row, out| {
            let group = self.keys.put_prefix(of(row).0, out);
            out.extend_from_slice(of(row).1);
            group
        });
        for (row, value) in missing.iter().zip(lookups.get(side.table, state)?) {
            let (slot, row) = of(*row);
            value.map_or(Ok(()), |value| side.load(slot, row, &value))?;
        }
        Ok(())
    }

    /// Loads a page of a slot's rows for some `inputs`. The cache must be empty, and has the pages until [`Self::release`].
    pub fn load_pages(
        &mut self,
        (inputs, slot): (impl Fn(usize) -> bool, u32),
        pages: &mut Pages,
        state: &mut State<'_>,
    ) -> Result<()> {
        self.is_partial = true;
        let mut prefix = Vec::new();
        let group = self.keys.put_prefix(slot, &mut prefix);
        let sides = self.sides.iter_mut().zip(&mut pages.0).enumerate();
        for (_, (side, (start, next))) in sides.filter(|(input, _)| inputs(*input)) {
            let mut room = PAGE_BYTES;
            state.scan_prefix((side.table, group), &prefix, start, |suffix, value| {
                if room == 0 {
                    *next = Some(suffix.to_vec());
                    return Ok(false);
                }
                room = room.saturating_sub(suffix.len() + value.len() + ENTRY_BYTES);
                side.load(slot, suffix, value).map(|()| true)
            })?;
        }
        Ok(())
    }

    /// Suspends eviction and compaction until [`Self::release`], so that slots and entries stay valid between calls.
    pub fn pin(&mut self) {
        self.is_pinned = true;
    }

    /// Makes all slots and entries invalid. If a key is only partly loaded, this writes all changes and empties the cache.
    pub fn release(&mut self, state: &mut State<'_>) -> Result<()> {
        self.is_pinned = false;
        match std::mem::take(&mut self.is_partial) {
            true => state.evict(&mut [self], 0.0),
            false => Ok(()),
        }
    }

    /// Visits the stored entries of the slots that are not loaded, which count as loaded from now on.
    fn scan(
        &mut self,
        input: usize,
        slots: &[u32],
        state: &mut State<'_>,
        mut visit: impl FnMut(&mut Side, u32, &[u8], &[u8]) -> Result<()>,
    ) -> Result<()> {
        let side = &mut self.sides[input];
        if side.complete {
            return Ok(());
        }
        let is_missing = |slot: &u32| {
            *slot != NONE
                && !std::mem::replace(&mut side.loaded[*slot as usize], true)
                && side.was_evicted(self.keys.table.hash(*slot))
        };
        let missing: Vec<u32> = slots.iter().copied().filter(is_missing).collect();
        if side.spec.by_primary_key && side.by_primary_key.columns.is_empty() {
            // The join key is unique, so its row has a suffix of no columns.
            return read_by_primary_key(side, (&self.keys, &missing), |_| &[0], state, visit);
        }
        let lookups = Lookups::of(&missing, |slot, out| self.keys.put_prefix(slot, out));
        lookups.scan(side.table, state, &mut |index, suffix, value| {
            visit(side, missing[index], suffix, value)
        })
    }
}

/// Visits the stored entries of one primary key in each of `slots`. `suffix_of` takes an index into these.
fn read_by_primary_key<'a>(
    side: &mut Side,
    (keys, slots): (&KeyCache, &[u32]),
    suffix_of: impl Fn(usize) -> &'a [u8],
    state: &mut State<'_>,
    mut visit: impl FnMut(&mut Side, u32, &[u8], &[u8]) -> Result<()>,
) -> Result<()> {
    if slots.is_empty() {
        return Ok(());
    }
    let indexes: Vec<u32> = (0..slots.len() as u32).collect();
    let lookups = Lookups::of(&indexes, |index, out| {
        let group = keys.put_prefix(slots[index as usize], out);
        out.extend_from_slice(suffix_of(index as usize));
        group
    });
    if side.has_duplicates {
        return lookups.scan(side.table, state, &mut |index, row, value| {
            visit(side, slots[index], &[suffix_of(index), row].concat(), value)
        });
    }
    for (index, value) in lookups.get(side.table, state)?.into_iter().enumerate() {
        if let Some(value) = value {
            visit(side, slots[index], suffix_of(index), &value)?;
        }
    }
    Ok(())
}
