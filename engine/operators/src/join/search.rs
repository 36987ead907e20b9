//! Finds the stored rows that may be partners of a row.
//!
//! A small key is scanned. A large one is sorted by time and by the condition's [`Comparison`], and a search then leaves out the rows
//! that cannot match, and those that a semi or anti join does not need. The whole condition is tested on what it finds.
//!
//! A row whose compared value cannot be computed meets all others, so that its failures do not depend on the size of its key.

use std::ops::RangeInclusive;

use weir_common::limits::BATCH_ROWS;
use weir_dataflow::Result;

use super::chunk::Chunk;
use super::comparison::{Cells, Comparison, during, everywhere, known_columns};
use crate::state::{MOST_UNSORTED, Places, Side, Sortable, Standing};

/// The candidates that are tested before a search for the first partner goes on.
const FIRST_ROUND: usize = if cfg!(test) { 1 } else { 16 };
/// Each round starts over, and goes so many times further.
const ROUND_GROWTH: usize = 4;

const EVERY: &[Standing] = &[Standing::Unmatched, Standing::Aging, Standing::Settled];
const UNSETTLED: &[Standing] = &[Standing::Unmatched, Standing::Aging];

/// The partners that a row needs. It may get more.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Wanted {
    All,
    /// One partner suffices.
    First,
    /// It needs the partners that are not [settled](Standing::Settled).
    Unsettled,
    /// It needs the unsettled partners, and at least one partner if it has any.
    UnsettledOrFirst,
}

impl Wanted {
    /// The standings of which all partners are needed, and those among which one is.
    fn standings(self) -> (&'static [Standing], &'static [Standing]) {
        match self {
            Self::All => (EVERY, &[]),
            Self::First => (&[], EVERY),
            Self::Unsettled => (UNSETTLED, &[]),
            Self::UnsettledOrFirst => (UNSETTLED, &[Standing::Settled]),
        }
    }
}

/// A row that looks for partners.
pub struct Probe<'a> {
    pub chunk: &'a Chunk,
    pub row: usize,
    /// The times of its partners, if these are limited.
    pub span: Option<RangeInclusive<i64>>,
}

/// Renews the TTL of matched left rows in steps, so that most partners need not meet them.
#[derive(Clone, Copy)]
pub struct Renewal {
    step_ms: i64,
}

impl Renewal {
    /// `None` without a TTL. A row lives up to an eighth of it longer than it must.
    pub fn new(ttl_ms: u64) -> Option<Self> {
        let step_ms = (ttl_ms / 8).max(1) as i64;
        (ttl_ms > 0).then_some(Self { step_ms })
    }

    /// The time that a row gets when a partner meets it.
    pub fn stamp(self, now_ms: i64) -> i64 {
        (now_ms / self.step_ms + 1).saturating_mul(self.step_ms)
    }
}

/// Ranges of a view that have all partners of a row.
struct Lookup {
    view: u32,
    ranges: Vec<Places>,
    /// They have no other rows.
    is_exact: bool,
}

/// See the module.
pub struct Search {
    pub comparison: Option<Comparison>,
    has_condition: bool,
    pub renewal: Option<Renewal>,
    /// Whether a review needs the values of the left rows that may match only a NULL.
    pub notes_loose_values: bool,
    /// The cells of the current chunk, once a sorted key has needed them.
    cells: Option<Vec<Cells>>,
    /// The candidates of the last round in ascending order, if the row has further ones.
    offered: Option<Vec<u32>>,
}

impl Search {
    pub fn new(comparison: Option<Comparison>, has_condition: bool) -> Self {
        Self {
            comparison,
            has_condition,
            renewal: None,
            notes_loose_values: false,
            cells: None,
            offered: None,
        }
    }

    pub fn start_chunk(&mut self) {
        self.cells = None;
    }

    /// Whether the last row has to be searched again once its candidates are tested.
    #[inline]
    pub fn is_unfinished(&self) -> bool {
        self.offered.is_some()
    }

    /// Fills the empty `found` with the next candidates from another input.
    #[inline]
    pub fn find(
        &mut self,
        probe: &Probe<'_>,
        side: &mut Side,
        wanted: impl Fn() -> Wanted,
        found: &mut Vec<u32>,
    ) -> Result<()> {
        let slot = probe.chunk.slots[probe.row];
        if side.is_sorted(slot) {
            self.find_sorted(probe, side, wanted(), found)?;
        } else {
            side.of_key(slot, probe.chunk.now_ms, |entry, _| found.push(entry));
            if found.len() > MOST_UNSORTED
                && (probe.span.is_some() || self.comparison.is_some() || wanted() != Wanted::All)
                && side.is_scanned_often(slot)
            {
                found.clear();
                self.find_sorted(probe, side, wanted(), found)?;
            }
        }
        if let Some(span) = &probe.span {
            found.retain(|entry| span.contains(&side.touched_ms(*entry)));
        }
        Ok(())
    }

    fn find_sorted(
        &mut self,
        probe: &Probe<'_>,
        side: &mut Side,
        wanted: Wanted,
        found: &mut Vec<u32>,
    ) -> Result<()> {
        let chunk = probe.chunk;
        let offered = self.offered.take();
        let is_settled = offered.is_some() && chunk.matches[probe.row] > 0;
        if is_settled || probe.span.as_ref().is_some_and(RangeInclusive::is_empty) {
            return Ok(());
        }
        let slot = chunk.slots[probe.row];
        let now_ms = chunk.now_ms;
        let cells = self.cells_of(chunk, probe.row)?;
        let lookups = self.lookups(probe, cells.as_deref(), side)?;
        let wanted = if cells.is_some() { wanted } else { Wanted::All };
        let (all, first) = wanted.standings();
        let exact = lookups.iter().find(|lookup| lookup.is_exact);
        let is_first_round = offered.is_none();
        let offered = offered.unwrap_or_default();

        let limit = match exact {
            Some(_) => 1,
            None => FIRST_ROUND.max(offered.len() * ROUND_GROWTH),
        };
        let (mut some, is_complete) = collect(side, (slot, now_ms), &lookups, first, limit);
        let is_new = |entry: &&u32| offered.binary_search(entry).is_err();
        found.extend(some.iter().filter(is_new));
        if !is_complete && exact.is_none() {
            some.sort_unstable();
            self.offered = Some(some);
        }
        if !is_first_round {
            return Ok(());
        }

        found.extend(side.failed(slot, now_ms));
        found.extend(collect_all(side, (slot, now_ms), &lookups, all));
        // Otherwise the following rows would find them again, until the page is tested.
        if let Some(exact) = exact.filter(|_| all == UNSETTLED) {
            for range in &exact.ranges {
                side.settle(slot, exact.view, range);
            }
        }
        Ok(())
    }

    fn cells_of(&mut self, chunk: &Chunk, row: usize) -> Result<Cells> {
        let Some(comparison) = &self.comparison else {
            return Ok(Some(Vec::new()));
        };
        let cells = match &mut self.cells {
            Some(cells) => cells,
            none => none.insert(comparison.of_columns(chunk.input, chunk.batch.data().columns())?),
        };
        Ok(cells[row].clone())
    }

    /// Sorts the key as the row needs it. An inequality with time bounds has two lookups, because either may be the narrow one.
    fn lookups(
        &self,
        probe: &Probe<'_>,
        cells: Option<&[Sortable]>,
        side: &mut Side,
    ) -> Result<Vec<Lookup>> {
        let chunk = probe.chunk;
        let is_timed = probe.span.is_some();
        let slot = chunk.slots[probe.row];
        let all = self.comparison.as_ref().map_or(0, Comparison::all_columns);
        let known = cells.map_or(0, known_columns);
        let is_equality = self.comparison.iter().any(Comparison::is_equality);
        let views = match (known, is_timed) {
            (0, false) => vec![all],
            (1.., true) if !is_equality => vec![known, 0],
            _ => vec![known],
        };
        let views = Vec::from_iter(views.into_iter().map(|columns| side.view(slot, columns)));
        self.sort(
            (1 - chunk.input, &mut *side),
            &[slot],
            chunk.now_ms,
            is_timed,
        )?;
        let times = (probe.span.as_ref()).map_or((0, 0), |span| (*span.start(), *span.end()));
        let lookup = |view: u32| {
            let (ranges, is_exact) = match (&self.comparison, cells) {
                (Some(comparison), Some(cells)) => {
                    let patterns = (view, side.null_patterns(slot, view));
                    let ranges = comparison.ranges((chunk.input, cells), patterns, times);
                    let has_times = !is_timed || is_equality || view == 0;
                    (
                        ranges,
                        comparison.is_whole && has_times && known & !view == 0,
                    )
                }
                _ if view == 0 => (vec![during(&[], times)], !self.has_condition),
                _ => (everywhere(), false),
            };
            Lookup {
                view,
                ranges,
                is_exact,
            }
        };
        Ok(views.into_iter().map(lookup).collect())
    }

    /// Sorts the lists of keys that have a view.
    pub fn sort(
        &self,
        (input, side): (usize, &mut Side),
        slots: &[u32],
        now_ms: i64,
        is_timed: bool,
    ) -> Result<()> {
        let renewal = self.renewal.filter(|_| input == 0);
        let renewed_ms = renewal.map(|renewal| renewal.stamp(now_ms));
        let mut entries = Vec::new();
        for slot in slots {
            side.take_list(*slot, now_ms, &mut entries);
            if let Some(renewed_ms) = renewed_ms {
                side.age(*slot, renewed_ms);
            }
        }
        for entries in entries.chunks(BATCH_ROWS) {
            let cells = match &self.comparison {
                Some(comparison) => {
                    let rows = Vec::from_iter(entries.iter().map(|entry| side.row(*entry)));
                    comparison.of_encoded(input, &side.encoder, &rows)?
                }
                None => vec![Some(Vec::new()); entries.len()],
            };
            for (&entry, cells) in entries.iter().zip(&cells) {
                let is_matched = side.matches(entry) > 0;
                let touched_ms = side.touched_ms(entry);
                let standing = match renewed_ms {
                    _ if !is_matched => Standing::Unmatched,
                    Some(renewed_ms) if touched_ms < renewed_ms => Standing::Aging,
                    _ => Standing::Settled,
                };
                let time_ms = if is_timed { touched_ms } else { 0 };
                side.sort(entry, cells.as_deref(), time_ms, standing);
                if let Some([value]) = cells.as_deref().filter(|_| is_matched)
                    && self.notes_loose_values
                {
                    side.loosen(side.slot(entry), value);
                }
            }
        }
        Ok(())
    }
}

/// All entries of a lookup that has at most `limit`, or else the first ones of the last lookup. Also returns which it is.
fn collect(
    side: &mut Side,
    (slot, now_ms): (u32, i64),
    lookups: &[Lookup],
    standings: &[Standing],
    limit: usize,
) -> (Vec<u32>, bool) {
    let mut found = Vec::new();
    for lookup in lookups {
        found.clear();
        let is_complete = standings.iter().all(|standing| {
            lookup.ranges.iter().all(|range| {
                let list = (slot, lookup.view, *standing);
                side.walk(list, (range, false), now_ms, |(_, _, entry)| {
                    let has_room = found.len() < limit;
                    found.extend(has_room.then_some(*entry));
                    has_room
                })
            })
        });
        if is_complete {
            return (found, true);
        }
    }
    (found, false)
}

/// The entries of the smallest lookup, or of one that is not much larger.
fn collect_all(
    side: &mut Side,
    key: (u32, i64),
    lookups: &[Lookup],
    standings: &[Standing],
) -> Vec<u32> {
    let mut limit = if lookups.len() == 1 {
        usize::MAX
    } else {
        FIRST_ROUND
    };
    loop {
        match collect(side, key, lookups, standings, limit) {
            (found, true) => return found,
            (_, false) => limit *= ROUND_GROWTH,
        }
    }
}
