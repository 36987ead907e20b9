//! What pairs do to the result: rows that come and go, and those of an outer, semi or anti join that appear when the last partner of a row
//! goes and vanish when the first one comes.

use std::ops::Range;

use weir_dataflow::{Result, RowKind};
use weir_layout::tables::{preserves, tracks_matches};
use weir_proto::v1::JoinKind;

use super::chunk::Chunk;
use super::joiner::Rule;
use super::keys::JoinKeys;
use super::output::Changes;
use super::presence::Presence;
use super::probe::Pairs;
use super::review::Review;
use super::search::{Renewal, Wanted};
use crate::state::{JoinTable, NONE};

/// The match count of a row that has lost all partners that it has counted, and is in the result as before until its review.
const IN_DOUBT: u32 = u32::MAX;

/// The rule of a regular join. Only an inner join can have more than two inputs.
pub struct Regular {
    pub kind: JoinKind,
    /// A row that may still get a partner is not emitted alone.
    pub holds_unmatched: bool,
    pub presence: Option<Presence>,
    /// A semi or anti join stops at a left row's first partner, so its match count only tells whether it has any.
    pub stops_early: bool,
    pub renewal: Option<Renewal>,
    /// If set, it decides when a left row has lost its last partner.
    pub review: Option<Review>,
}

fn sign(comes: bool) -> RowKind {
    match comes {
        true => RowKind::Insert,
        false => RowKind::Delete,
    }
}

/// What a pair is in the result when a row comes or goes. As in Flink, an update stays one, but where an outer join may have padded a row instead.
fn kind_of_pair(kind: JoinKind, input: usize, row: RowKind) -> RowKind {
    let comes = !row.is_retraction();
    match preserves(kind, input) || (comes && preserves(kind, 1 - input)) {
        true => sign(comes),
        false => row,
    }
}

impl Rule for Regular {
    fn start(&mut self, chunk: &mut Chunk, store: &mut JoinTable) -> Result<()> {
        if let Some(presence) = self.presence.as_mut().filter(|_| chunk.input == 1) {
            presence.count(chunk, &mut store.sides[1]);
        }
        Ok(())
    }

    fn wanted(&self, chunk: &Chunk, row: usize) -> Wanted {
        if !self.stops_early {
            Wanted::All
        } else if chunk.input == 0 || chunk.batch.kind(row).is_retraction() {
            Wanted::First
        } else {
            Wanted::Unsettled
        }
    }

    fn apply(
        &self,
        chunk: &mut Chunk,
        (pairs, finished): (&Pairs, Range<usize>),
        store: &mut JoinTable,
        changes: &mut Changes,
    ) {
        let mut next = finished.start;
        for (pair, row) in pairs.members[chunk.input].iter().enumerate() {
            let row = *row as usize;
            (next..row).for_each(|row| self.finish(chunk, row, changes));
            next = row;
            let mut copies = 1u64;
            for (input, (side, members)) in store.sides.iter().zip(&pairs.members).enumerate() {
                if input != chunk.input && side.spec.counted {
                    copies = copies.saturating_mul(side.count(members[pair]).into());
                }
            }
            let matches = copies.saturating_add(chunk.matches[row].into());
            chunk.matches[row] = u32::try_from(matches).unwrap_or(u32::MAX);
            let put = |kind, row| changes.put(copies, kind, row, pair as u32);
            // Whether it is the partner's first match, or was its last.
            let is_turn = |comes| {
                let other = 1 - chunk.input;
                let entry = pairs.members[other][pair];
                let before = store.sides[other].matches(entry);
                let matches = match &self.presence {
                    Some(presence) => presence.counts[row],
                    None => self.counted(before, comes),
                };
                let now_ms = chunk.now_ms;
                let touched_ms = self.renewal.map_or(now_ms, |renewal| renewal.stamp(now_ms));
                store.set_matches(other, entry, matches, touched_ms);
                (before == 0) != (matches == 0)
            };
            self.pair(chunk, row, is_turn, put);
        }
        (next..finished.end).for_each(|row| self.finish(chunk, row, changes));
    }

    fn keep(&mut self, chunk: &Chunk, _: &JoinKeys, store: &mut JoinTable) {
        let (input, now_ms) = (chunk.input, chunk.now_ms);
        for (row, (slot, encoded)) in chunk.slots.iter().zip(chunk.encoded.iter()).enumerate() {
            match chunk.batch.kind(row).is_retraction() {
                _ if *slot == NONE => {}
                true => store.remove(input, encoded, now_ms),
                false => store.insert(input, *slot, encoded, chunk.matches[row], now_ms),
            }
        }
        if let Some(review) = self.review.as_mut().filter(|_| input == 1) {
            for (row, slot) in chunk.slots.iter().enumerate() {
                if chunk.batch.kind(row).is_retraction() && chunk.matches[row] > 0 {
                    review.add(store.key(*slot), chunk.encoded.get(row));
                }
            }
        }
    }
}

impl Regular {
    /// The rule of a join that counts all partners.
    pub fn new(kind: JoinKind) -> Self {
        Self {
            kind,
            holds_unmatched: false,
            presence: None,
            stops_early: false,
            renewal: None,
            review: None,
        }
    }

    /// A row's match count after a partner has come or gone.
    #[inline]
    fn counted(&self, before: u32, comes: bool) -> u32 {
        match (before, comes) {
            (IN_DOUBT, true) if self.review.is_some() => 1,
            (1 | IN_DOUBT, false) if self.review.is_some() => IN_DOUBT,
            _ => before.saturating_add_signed(if comes { 1 } else { -1 }),
        }
    }

    /// Calls `put` with the kind and the row of each change that a pair causes. `is_turn` counts the match for the partner.
    #[inline]
    fn pair(
        &self,
        chunk: &Chunk,
        row: usize,
        is_turn: impl FnOnce(bool) -> bool,
        mut put: impl FnMut(RowKind, u32),
    ) {
        let (own, kind) = (chunk.input, chunk.batch.kind(row));
        let comes = !kind.is_retraction();
        if self.kind == JoinKind::Inner {
            return put(kind, row as u32);
        }
        let turns = tracks_matches(self.kind, 1 - own) && is_turn(comes) && !self.holds_unmatched;
        match self.kind {
            JoinKind::Semi if turns => put(kind, NONE),
            JoinKind::Anti if turns => put(sign(!comes), NONE),
            JoinKind::Semi | JoinKind::Anti => {}
            _ => {
                if turns && comes {
                    put(RowKind::Delete, NONE);
                }
                put(kind_of_pair(self.kind, own, kind), row as u32);
                if turns && !comes {
                    put(RowKind::Insert, NONE);
                }
            }
        }
    }

    /// Adds the change that depends on whether a row has any partner.
    #[inline]
    fn finish(&self, chunk: &Chunk, row: usize, changes: &mut Changes) {
        if self.holds_unmatched && chunk.slots[row] != NONE {
            return;
        }
        let (kind, is_alone) = (chunk.batch.kind(row), chunk.matches[row] == 0);
        let kind = match (self.kind, chunk.input) {
            (JoinKind::Semi, 0) if !is_alone => kind,
            (JoinKind::Anti, 0) if is_alone => kind,
            (join, input) if is_alone && preserves(join, input) => sign(!kind.is_retraction()),
            _ => return,
        };
        changes.put(1, kind, row as u32, NONE);
    }
}
