//! Which rows of an interval join are partners, and which are kept.

use std::ops::{Range, RangeInclusive};

use weir_dataflow::{Batch, Error, Result, RowKind};
use weir_layout::tables::preserves;
use weir_proto::v1::JoinKind;

use crate::join::joiner::Rule;
use crate::join::keys::JoinKeys;
use crate::join::output::Changes;
use crate::join::probe::{Chunk, Pairs};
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
}

impl Interval {
    /// The rows that can neither meet a stored partner nor wait for one.
    pub fn expired(&self, input: usize, batch: &Batch, now_ms: i64) -> Result<Vec<usize>> {
        let column = self
            .time_columns
            .and_then(|columns| batch.data().columns().get(columns[input]));
        let Some(column) = column else {
            return Ok(Vec::new());
        };
        // The last partner stays for its own reach.
        let range_ms = self.reach_ms[input].saturating_add(self.reach_ms[1 - input].max(0));
        let oldest_ms = now_ms.saturating_sub(range_ms.max(0));
        let times = millis(column)?;
        let rows = times.iter().enumerate();
        Ok(rows
            .filter_map(|(row, time)| (time? < oldest_ms).then_some(row))
            .collect())
    }

    /// The last time of a row's partners, if the row has to wait for that.
    fn waits_until(&self, chunk: &Chunk, row: usize) -> Option<i64> {
        let last_ms = self.times[row]?.saturating_add(self.reach_ms[chunk.input]);
        let last_ms = last_ms.min(i64::MAX - 1);
        // A NULL key meets nobody, but is padded as late as the others.
        let matters = chunk.slots[row] != NONE || preserves(self.kind, chunk.input);
        (matters && last_ms > chunk.now_ms).then_some(last_ms)
    }
}

impl Rule for Interval {
    fn start(&mut self, chunk: &Chunk) -> Result<()> {
        let Some(columns) = self.time_columns else {
            self.times = vec![Some(chunk.now_ms); chunk.batch.num_rows()];
            return Ok(());
        };
        let missing = || Error::Config("an interval join has no such time column".to_owned());
        let column = chunk.batch.data().columns().get(columns[chunk.input]);
        self.times = millis(column.ok_or_else(missing)?)?.iter().collect();
        Ok(())
    }

    fn span(&self, rows: Range<usize>) -> Option<RangeInclusive<i64>> {
        let width_ms = self.reach_ms[0].saturating_add(self.reach_ms[1]);
        let times = self.times[rows].iter().flatten();
        let last_ms = times
            .clone()
            .max()
            .map_or(i64::MIN, |time| time.saturating_add(width_ms));
        Some(*times.min().unwrap_or(&i64::MAX)..=last_ms)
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
            if side.spec.tracks_matches && side.matches(*entry) == 0 {
                store.set_matches(other, *entry, 1, side.touched_ms(*entry));
            }
            chunk.matches[*row as usize] = 1;
            changes.put(1, RowKind::Insert, *row, pair);
        }
        for row in finished.filter(|_| preserves(self.kind, own)) {
            if chunk.matches[row] == 0 && self.waits_until(chunk, row).is_none() {
                changes.put(1, RowKind::Insert, row as u32, NONE);
            }
        }
    }

    fn keep(&self, chunk: &Chunk, keys: &JoinKeys, store: &mut JoinTable) {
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
