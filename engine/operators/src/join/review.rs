//! Finds the left rows of a semi or anti join that have lost their last partner, if its condition is one [`Comparison`] of one column.
//!
//! Such a join does not rely on the number of a row's partners, because keeping it exact takes a visit for each pair. After a batch of
//! right rows is stored, the keys of its retractions are reviewed instead. Left rows with equal values have the same partners, and the
//! order of the values shows which of them can have none. A key that does not fit is reviewed page by page.

use std::collections::{BTreeMap, BTreeSet};

use arrow::datatypes::SchemaRef;
use weir_dataflow::{Batch, Error, Result, RowKind};

use super::comparison::{Comparison, NAN_CELL, is_ordered, ordered, point};
use super::joiner::may_go_on;
use super::probe::decode;
use super::search::Search;
use crate::page::Page;
use crate::state::{
    Context, JoinTable, NULL_CELL, Pages, Side, Sortable, Standing, State, rows_of,
};

/// The view of the only column.
const VIEW: u32 = 1;
const MATCHED: [Standing; 2] = [Standing::Aging, Standing::Settled];

/// See the module.
pub struct Review {
    /// The kind in which a row is emitted when it loses its last partner.
    kind: RowKind,
    /// By join key, the right rows that have been retracted.
    retracted: BTreeMap<Vec<u8>, Vec<Vec<u8>>>,
    /// The most keys in a step. It shrinks when their rows do not fit.
    step_keys: usize,
    /// `Some` while the first key is reviewed in pages.
    pages: Option<Pages>,
    /// The values in the current left page that have had no partner in the right pages so far.
    lonely: Option<BTreeSet<Sortable>>,
    /// The left entries that have yet to be emitted, with their copies.
    turned: Vec<(u32, u32)>,
}

impl Review {
    pub fn new(kind: RowKind) -> Self {
        Self {
            kind,
            retracted: BTreeMap::new(),
            step_keys: usize::MAX,
            pages: None,
            lonely: None,
            turned: Vec::new(),
        }
    }

    /// Notes a retracted right row that had a partner.
    pub fn add(&mut self, key: &[u8], row: &[u8]) {
        let rows = self.retracted.entry(key.to_vec()).or_default();
        rows.push(row.to_vec());
    }

    pub fn has_more(&self) -> bool {
        !self.retracted.is_empty() || !self.turned.is_empty()
    }

    pub fn resume(
        &mut self,
        (store, search, output): (&mut JoinTable, &Search, &SchemaRef),
        context: &mut Context<'_>,
    ) -> Result<()> {
        let mut step = 0;
        while self.has_more() && may_go_on(step, context)? {
            step += 1;
            let now_ms = context.now_ms;
            if self.turned.is_empty() {
                match self.pages.take() {
                    Some(pages) => {
                        self.next_pages(pages, store, search, now_ms, &mut context.state)?
                    }
                    None => self.next_keys(store, search, now_ms, &mut context.state)?,
                }
                store.pin();
            }
            if !self.turned.is_empty() {
                let part = self.next_part(&store.sides[0], output, context.state.page())?;
                context.out.emit(part)?;
            }
            if self.turned.is_empty() {
                store.release(&mut context.state)?;
                context.state.fit(&mut [&mut *store], 0)?;
            }
        }
        Ok(())
    }

    fn next_keys(
        &mut self,
        store: &mut JoinTable,
        search: &Search,
        now_ms: i64,
        state: &mut State<'_>,
    ) -> Result<()> {
        let slots = self.locate(self.step_keys, store);
        if store.load(|_| true, &slots, state)?.is_some() {
            self.step_keys = slots.len().div_ceil(2);
            self.pages = (slots.len() == 1).then(|| Pages::new(2));
            return Ok(());
        }
        self.step_keys = self.step_keys.saturating_add(self.step_keys / 4 + 1);
        sort(store, search, &slots, now_ms)?;
        let retracted = self.retracted_values(slots.len(), store, search)?;
        for (slot, retracted) in slots.into_iter().zip(retracted) {
            let lonely = Key::new(store, search, slot, now_ms)?.lonely(&retracted);
            self.turn(store, slot, &lonely, now_ms);
            for side in &mut store.sides {
                side.unsort_if_small(slot);
            }
            self.retracted.pop_first();
        }
        Ok(())
    }

    /// Each left page meets the right pages, until all its values have a partner.
    fn next_pages(
        &mut self,
        mut pages: Pages,
        store: &mut JoinTable,
        search: &Search,
        now_ms: i64,
        state: &mut State<'_>,
    ) -> Result<()> {
        let slot = self.locate(1, store)[0];
        pages.advance();
        store.load_pages((|_| true, slot), &mut pages, state)?;
        sort(store, search, &[slot], now_ms)?;
        let retracted = self.retracted_values(1, store, search)?.remove(0);
        let mut key = Key::new(store, search, slot, now_ms)?;
        let lonely = match self.lonely.take() {
            Some(mut lonely) => {
                lonely.retain(|value| !key.partners.exist(value));
                lonely
            }
            None => key.lonely(&retracted),
        };
        if lonely.is_empty() {
            pages.skip_rest(1);
        }
        if pages.has_next(1) {
            self.lonely = Some(lonely);
        } else {
            self.turn(store, slot, &lonely, now_ms);
        }
        if pages.is_last() {
            self.retracted.pop_first();
        } else {
            self.pages = Some(pages);
        }
        Ok(())
    }

    /// The slots of the first keys.
    fn locate(&self, keys: usize, store: &mut JoinTable) -> Vec<u32> {
        let keys = self.retracted.keys().take(keys);
        let slots = Vec::from_iter(keys.map(|key| store.slot_of(key)));
        store.prepare(&slots);
        slots
    }

    /// The retracted values of each of the first keys.
    fn retracted_values(
        &self,
        keys: usize,
        store: &JoinTable,
        search: &Search,
    ) -> Result<Vec<BTreeSet<Sortable>>> {
        let by_key = self.retracted.values().take(keys);
        let rows = Vec::from_iter(by_key.clone().flatten().map(Vec::as_slice));
        let cells = comparison(search)?.of_encoded(1, &store.sides[1].encoder, &rows)?;
        let mut cells = cells.into_iter();
        let values = by_key.map(|rows| {
            let own = cells.by_ref().take(rows.len());
            own.flatten().flatten().collect()
        });
        Ok(values.collect())
    }

    /// Makes the matched left rows with these values unmatched.
    fn turn(&mut self, store: &mut JoinTable, slot: u32, values: &BTreeSet<Sortable>, now_ms: i64) {
        let mut entries = Vec::new();
        for range in values.iter().map(|value| point(value)) {
            for standing in MATCHED {
                store.sides[0].walk((slot, VIEW, standing), (&range, true), now_ms, |place| {
                    entries.push(place.2);
                    true
                });
            }
        }
        for entry in entries {
            store.set_matches(0, entry, 0, now_ms);
            self.turned.push((entry, store.sides[0].count(entry)));
        }
    }

    fn next_part(&mut self, left: &Side, output: &SchemaRef, mut page: Page) -> Result<Batch> {
        let mut entries = Vec::new();
        while let Some((entry, copies)) = self.turned.last_mut()
            && page.admit(left.row(*entry).len())
        {
            entries.push(*entry);
            *copies -= 1;
            if *copies == 0 {
                self.turned.pop();
            }
        }
        let rows = rows_of(
            output,
            decode(left, entries.iter().copied())?,
            entries.len(),
        )?;
        Batch::with_kinds(rows, entries.iter().map(|_| self.kind).collect())
    }
}

fn comparison(search: &Search) -> Result<&Comparison> {
    let missing = || Error::internal("a join without a comparison was reviewed");
    search.comparison.as_ref().ok_or_else(missing)
}

fn sort(store: &mut JoinTable, search: &Search, slots: &[u32], now_ms: i64) -> Result<()> {
    for (input, side) in store.sides.iter_mut().enumerate() {
        for slot in slots {
            side.view(*slot, VIEW);
        }
        search.sort((input, side), slots, now_ms, false)?;
    }
    Ok(())
}

/// The sorted rows of a join key.
struct Key<'a> {
    left: &'a mut Side,
    partners: Partners<'a>,
}

/// Its right rows.
struct Partners<'a> {
    right: &'a mut Side,
    comparison: &'a Comparison,
    slot: u32,
    now_ms: i64,
}

impl<'a> Key<'a> {
    fn new(store: &'a mut JoinTable, search: &'a Search, slot: u32, now_ms: i64) -> Result<Self> {
        let [left, right] = store.sides.as_mut_slice() else {
            return Err(Error::internal("a semi join has more than two inputs"));
        };
        let partners = Partners {
            right,
            comparison: comparison(search)?,
            slot,
            now_ms,
        };
        Ok(Self { left, partners })
    }

    /// The values of matched left rows that have no partner after these retractions.
    fn lonely(&mut self, retracted: &BTreeSet<Sortable>) -> BTreeSet<Sortable> {
        let (mut lonely, suspects) = if self.partners.comparison.is_equality() {
            (BTreeSet::new(), self.suspects_of_equality(retracted))
        } else {
            // With `<>`, the only right value has no partner, and it can lie in the middle.
            let least = Vec::from_iter(self.partners.least());
            (self.lonely_ends(retracted), least)
        };
        for value in suspects {
            if self.is_matched(&value) && !self.partners.exist(&value) {
                lonely.insert(value);
            }
        }
        lonely
    }

    fn suspects_of_equality(&mut self, retracted: &BTreeSet<Sortable>) -> Vec<Sortable> {
        let mut suspects = Vec::from_iter(retracted.iter().cloned());
        if !self.partners.comparison.null_matches {
            return suspects;
        }
        let slot = self.partners.slot;
        for value in retracted {
            self.left.loosen(slot, value);
        }
        // NaN matches nothing but NULL.
        if retracted.contains(NULL_CELL) && !self.partners.exist(NAN_CELL) {
            suspects.extend(self.left.take_loose(slot));
        }
        suspects.push(NULL_CELL.into());
        suspects
    }

    /// Follows each range that a retracted row has matched from both ends, up to the first value with a partner.
    fn lonely_ends(&mut self, retracted: &BTreeSet<Sortable>) -> BTreeSet<Sortable> {
        let Partners {
            comparison,
            slot,
            now_ms,
            ..
        } = self.partners;
        // The other values match no more than these do.
        let (in_order, mut widest): (Vec<&Sortable>, Vec<&Sortable>) =
            retracted.iter().partition(|value| is_ordered(value));
        widest.extend(in_order.first().into_iter().chain(in_order.last()));
        widest.dedup();
        let ranges = widest.into_iter().flat_map(|value| {
            let cells = (1, std::slice::from_ref(value));
            comparison.ranges(cells, (VIEW, std::iter::empty()), (0, 0))
        });
        let mut lonely = BTreeSet::new();
        for range in ranges {
            for (standing, is_rising) in
                MATCHED.into_iter().flat_map(|it| [(it, true), (it, false)])
            {
                let list = (slot, VIEW, standing);
                self.left
                    .walk(list, (&range, is_rising), now_ms, |(value, ..)| {
                        lonely.contains(value)
                            || (!self.partners.exist(value) && lonely.insert(value.clone()))
                    });
            }
        }
        lonely
    }

    fn is_matched(&mut self, value: &[u8]) -> bool {
        let Partners { slot, now_ms, .. } = self.partners;
        let range = point(value);
        MATCHED.into_iter().any(|standing| {
            !(self.left).walk((slot, VIEW, standing), (&range, true), now_ms, |_| false)
        })
    }
}

impl Partners<'_> {
    /// Right rows have no match counts.
    fn list(&self) -> (u32, u32, Standing) {
        (self.slot, VIEW, Standing::Unmatched)
    }

    fn exist(&mut self, left: &[u8]) -> bool {
        let patterns = (VIEW, self.right.null_patterns(self.slot, VIEW));
        let cells = [Sortable::from(left)];
        let ranges = self.comparison.ranges((0, &cells[..]), patterns, (0, 0));
        let list = self.list();
        ranges
            .iter()
            .any(|range| !self.right.walk(list, (range, true), self.now_ms, |_| false))
    }

    fn least(&mut self) -> Option<Sortable> {
        let list = self.list();
        let mut least = None;
        self.right
            .walk(list, (&ordered(), true), self.now_ms, |(value, ..)| {
                least = Some(value.clone());
                false
            });
        least
    }
}
