//! Which rows of an interval join are partners, and which are kept.

use std::ops::{Range, RangeInclusive};

use weir_dataflow::{Batch, Error, Result, RowKind};
use weir_layout::tables::emits_unmatched;
use weir_proto::v1::JoinKind;

use crate::join::chunk::Chunk;
use crate::join::joiner::Rule;
use crate::join::keys::JoinKeys;
use crate::join::output::Changes;
use crate::join::probe::Pairs;
use crate::join::search::Wanted;
use crate::late::LateRows;
use crate::state::{JoinTable, NONE};
use crate::window::millis;

/// See the module.
pub struct Interval {
    pub kind: JoinKind,
    /// The rowtime columns; `None`: rows have the time of the clock.
    pub time_columns: Option<[usize; 2]>,
    /// By input: how much later than a row its last partner can be; less than 0 if all partners are earlier.
    pub reach_ms: [i64; 2],
    /// The time of each row of the chunk; `None` where it is NULL.
    pub times: Vec<Option<i64>>,
    /// By input.
    pub late: [LateRows; 2],
}

impl Interval {
    /// How far the output's watermark stays behind that of the inputs.
    pub fn delay_ms(&self) -> i64 {
        if self.kind.is_filter() {
            self.reach_ms[0].max(0).saturating_add(1)
        } else {
            self.reach_ms.into_iter().fold(0, i64::max)
        }
    }

    /// Whether a row that is behind the watermark could be taken for one without partners.
    pub fn drops_late_rows(&self, input: usize) -> bool {
        self.kind == JoinKind::Anti && input == 0
    }

    /// The rows that can neither meet a stored partner nor wait for one, or that are dropped as late.
    pub fn expired(&self, input: usize, batch: &Batch, now_ms: i64) -> Result<Vec<usize>> {
        let columns = batch.data().columns();
        let column = self.time_columns.and_then(|at| columns.get(at[input]));
        let Some(column) = column.filter(|_| !self.kind.is_filter() || self.drops_late_rows(input))
        else {
            return Ok(Vec::new());
        };
        // The last partner stays for its own reach.
        let range_ms = self.reach_ms[input].saturating_add(self.reach_ms[1 - input].max(0));
        let oldest_ms = if self.drops_late_rows(input) {
            now_ms
        } else {
            now_ms.saturating_sub(range_ms.max(0))
        };
        let times = millis(column)?;
        let rows = times.iter().enumerate();
        let expired = rows.filter_map(|(row, time)| (time? < oldest_ms).then_some(row));
        Ok(expired.collect())
    }

    fn is_late(&self, chunk: &Chunk, row: usize) -> bool {
        self.times[row].is_some_and(|time| time < chunk.now_ms)
    }

    /// The last time of a row's partners, if the row has to wait for that.
    fn waits_until(&self, chunk: &Chunk, row: usize) -> Option<i64> {
        let last_ms = self.times[row]?.saturating_add(self.reach_ms[chunk.input]);
        let last_ms = last_ms.min(i64::MAX - 1);
        // A NULL key meets nobody, but is padded as late as the others.
        let matters = chunk.slots[row] != NONE || emits_unmatched(self.kind, chunk.input);
        if !self.kind.is_filter() {
            return (matters && last_ms > chunk.now_ms).then_some(last_ms);
        }
        // One partner settles a left row. A row at the watermark is not dropped as late, so its partners must stay.
        let is_settled = chunk.input == 0 && chunk.matches[row] > 0;
        (matters && !is_settled && last_ms >= chunk.now_ms).then_some(last_ms)
    }
}

impl Rule for Interval {
    fn start(&mut self, chunk: &mut Chunk, _: &mut JoinTable) -> Result<()> {
        let Some(columns) = self.time_columns else {
            self.times = vec![Some(chunk.now_ms); chunk.batch.num_rows()];
            return Ok(());
        };
        let missing = || Error::config("an interval join has no such time column");
        let column = chunk.batch.data().columns().get(columns[chunk.input]);
        self.times = millis(column.ok_or_else(missing)?)?.iter().collect();
        Ok(())
    }

    fn span(&self, rows: Range<usize>) -> Option<RangeInclusive<i64>> {
        let width_ms = self.reach_ms[0].saturating_add(self.reach_ms[1]);
        let times = self.times[rows].iter().flatten();
        let newest_ms = times.clone().max();
        let last_ms = newest_ms.map_or(i64::MIN, |time| time.saturating_add(width_ms));
        Some(*times.min().unwrap_or(&i64::MAX)..=last_ms)
    }

    fn wanted(&self, chunk: &Chunk, row: usize) -> Wanted {
        match chunk.input {
            _ if !self.kind.is_filter() => Wanted::All,
            0 => Wanted::First,
            // It is reported if it has no partner at all.
            _ if self.is_late(chunk, row) => Wanted::UnsettledOrFirst,
            _ => Wanted::Unsettled,
        }
    }

    fn apply(
        &self,
        chunk: &mut Chunk,
        (pairs, finished): (&Pairs, Range<usize>),
        store: &mut JoinTable,
        changes: &mut Changes,
    ) {
        let (own, other) = (chunk.input, 1 - chunk.input);
        for (pair, (row, entry)) in (0..).zip(pairs.members[own].iter().zip(&pairs.members[other]))
        {
            let side = &store.sides[other];
            let is_first = side.spec.tracks_matches && side.matches(*entry) == 0;
            if is_first {
                store.set_matches(other, *entry, 1, side.touched_ms(*entry));
            }
            let had_partner = std::mem::replace(&mut chunk.matches[*row as usize], 1) > 0;
            let is_emitted = match (self.kind, own) {
                (JoinKind::Semi, 0) => !had_partner,
                (JoinKind::Semi, _) => is_first,
                (kind, _) => kind != JoinKind::Anti,
            };
            if is_emitted {
                let is_alone = self.kind == JoinKind::Semi && own == 0;
                changes.put(1, RowKind::Insert, *row, if is_alone { NONE } else { pair });
            }
        }
        if self.kind.is_filter() {
            // Its only partner may have been forgotten, which changes the whole answer.
            let is_missed = |row: &usize| {
                self.is_late(chunk, *row) && chunk.matches[*row] == 0 && chunk.slots[*row] != NONE
            };
            let missed = Vec::from_iter(finished.clone().filter(is_missed));
            self.late[own].at(chunk.batch.data(), &missed, chunk.now_ms);
        }
        for row in finished.filter(|_| emits_unmatched(self.kind, own)) {
            if chunk.matches[row] == 0 && self.waits_until(chunk, row).is_none() {
                changes.put(1, RowKind::Insert, row as u32, NONE);
            }
        }
    }

    fn keep(&mut self, chunk: &Chunk, keys: &JoinKeys, store: &mut JoinTable) {
        for (row, encoded) in chunk.encoded.iter().enumerate() {
            let Some(last_ms) = self.waits_until(chunk, row) else {
                continue;
            };
            let mut slot = chunk.slots[row];
            if slot == NONE {
                slot = store.slot_of(keys.key(row));
                store.grow();
            }
            store.insert(chunk.input, slot, encoded, chunk.matches[row], last_ms);
        }
    }
}
