//! The stored form of a join's entries.
//!
//! The key is the length of the join key, the join key, and the row or, for an insert-only input, its sequence number (8 bytes
//! big-endian). The value is the version, the time of the last change (0 without a TTL), the number of equal rows, the number of
//! partners if that is tracked, and the row unless the key has it.

use weir_dataflow::{Error, Result, StateWrites};
use weir_layout::tables::JoinFormat;

use super::due;
use super::side::{Entry, Side};
use crate::codec::{Reader, VERSION, put_signed};
use crate::state::keys::KeyCache;

/// `suffix` is the key without the join key.
pub(super) fn decode<'a>(spec: JoinFormat, suffix: &'a [u8], value: &'a [u8]) -> Result<Entry<'a>> {
    let broken = || Error::State("corrupt entry in join state".to_owned());
    let mut value = Reader::new(value)?;
    let number = |value: i64| u32::try_from(value).map_err(|_| broken());
    let touched_ms = value.signed()?;
    let count = number(value.signed()?)?;
    let matches = match spec.tracks_matches {
        true => number(value.signed()?)?,
        false => 0,
    };
    let (row, sequence) = match spec.counted {
        true => (suffix, 0),
        false => (
            value.0,
            u64::from_be_bytes(suffix.try_into().map_err(|_| broken())?),
        ),
    };
    Ok(Entry {
        row,
        sequence,
        count,
        matches,
        touched_ms,
    })
}

fn encode(spec: JoinFormat, entry: &Entry<'_>, value: &mut Vec<u8>) {
    value.push(VERSION);
    put_signed(entry.touched_ms, value);
    put_signed(i64::from(entry.count), value);
    if spec.tracks_matches {
        put_signed(i64::from(entry.matches), value);
    }
    if !spec.counted {
        value.extend_from_slice(entry.row);
    }
}

impl Side {
    /// Reads scattered entries in tight loops, in which their cache misses overlap.
    pub(super) fn prefetch(&self, entries: &[u32], keys: &KeyCache) {
        let ids = entries.iter().copied();
        let rows = ids.clone().filter_map(|id| self.row(id).last());
        let join_keys = ids.clone().filter_map(|id| keys.key(self.slot(id)).last());
        let numbers = ids.map(|id| self.sequence(id) ^ u64::from(self.count(id)));
        std::hint::black_box(
            numbers
                .chain(rows.chain(join_keys).map(|byte| u64::from(*byte)))
                .max(),
        );
    }

    /// Adds the writes that bring the backend up to date with an entry.
    pub(super) fn write(&mut self, id: u32, keys: &KeyCache, writes: &mut StateWrites) {
        let exists = self.count(id) > 0;
        let was_stored = std::mem::replace(&mut self.stored[id as usize], exists);
        if !exists && !was_stored {
            return;
        }
        let mut key = std::mem::take(&mut self.key_buffer);
        key.clear();
        let (entry, spec) = (self.entry(id), self.spec);
        let group = keys.put_prefix(self.slot(id), &mut key);
        match spec.counted {
            true => key.extend_from_slice(entry.row),
            false => key.extend_from_slice(&entry.sequence.to_be_bytes()),
        }
        if let Some(table) = spec.time_index
            && exists != was_stored
        {
            let key = due::index_key(entry.touched_ms, &key);
            match exists {
                true => writes.put(table, group, key, [VERSION]),
                false => writes.delete(table, group, key),
            }
        }
        match exists {
            true => writes.put_with(self.table, group, &key, |out| encode(spec, &entry, out)),
            false => writes.delete(self.table, group, &key),
        }
        self.key_buffer = key;
    }
}
