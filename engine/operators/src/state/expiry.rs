//! The expiry times of entries with a TTL (`table.exec.state.ttl`).
//!
//! Table 9 maps the key of an entry to the version and the number of the period at whose start it expires. A TTL has eight periods,
//! so a busy entry is rarely rewritten, and lives up to an eighth longer than it must. These writes do not wait for the next
//! snapshot, because they can only make a snapshot's entries live longer.

use weir_common::key_group::KeyGroup;
use weir_dataflow::{Result, StateTable, StateWrites};

use super::backend::{Cursor, Lookups};
use super::{State, WRITE_CHUNK};
use crate::codec::{Reader, VERSION, put_signed};

const EXPIRY: StateTable = StateTable(9);
/// The entries and the key groups that are searched per tick.
const SWEPT: (usize, usize) = (1 << 13, 64);

/// The key group and the stored key of an entry.
pub type EntryKey = (KeyGroup, Vec<u8>);

/// The expiry times of the cached entries, by their dense IDs.
#[derive(Debug)]
pub struct Expiry {
    ttl_ms: i64,
    period_ms: i64,
    /// The period in which each entry expires, or 0 if that is unknown.
    ends: Vec<i64>,
    writes: StateWrites,
    cursor: Cursor,
}

impl Expiry {
    /// `None` if entries never expire.
    pub fn new(ttl_ms: u64) -> Option<Self> {
        let ttl_ms = i64::try_from(ttl_ms).unwrap_or(i64::MAX / 4);
        (ttl_ms > 0).then(|| Self {
            ttl_ms,
            period_ms: (ttl_ms / 8).max(1),
            ends: Vec::new(),
            writes: StateWrites::default(),
            cursor: Cursor::default(),
        })
    }

    fn end_after(&self, now_ms: i64) -> i64 {
        now_ms.saturating_add(self.ttl_ms) / self.period_ms + 1
    }

    /// Restarts an entry's TTL. `put_key` appends its key and returns its key group.
    pub fn touch(
        &mut self,
        id: u32,
        now_ms: i64,
        is_new: bool,
        put_key: impl FnOnce(&mut Vec<u8>) -> KeyGroup,
    ) {
        let end = self.end_after(now_ms);
        if std::mem::replace(self.end_of(id), end) != end || is_new {
            let mut key = Vec::new();
            let group = put_key(&mut key);
            put(&mut self.writes, (group, key), end);
        }
    }

    pub fn has_ended(&self, id: u32, now_ms: i64) -> bool {
        let end = self.ends.get(id as usize).copied().unwrap_or(0);
        end > 0 && end * self.period_ms <= now_ms
    }

    /// Reads the expiry times of entries that were loaded.
    pub fn load(
        &mut self,
        ids: &[u32],
        put_key: impl Fn(u32, &mut Vec<u8>) -> KeyGroup,
        state: &mut State<'_>,
    ) -> Result<()> {
        for ids in ids.chunks(WRITE_CHUNK) {
            for (id, value) in ids
                .iter()
                .zip(Lookups::of(ids, &put_key).get(EXPIRY, state)?)
            {
                *self.end_of(*id) = match value {
                    Some(value) => Reader::new(&value)?.signed()?,
                    None => 0,
                };
            }
        }
        Ok(())
    }

    fn end_of(&mut self, id: u32) -> &mut i64 {
        let index = id as usize;
        if self.ends.len() <= index {
            self.ends.resize(index + 1, 0);
        }
        &mut self.ends[index]
    }

    /// Gives a full TTL to the entries of a table that was written without one. `key` maps their keys to the keys used here.
    pub fn adopt(
        &mut self,
        table: StateTable,
        key: impl Fn(&[u8]) -> Result<&[u8]>,
        state: &mut State<'_>,
    ) -> Result<()> {
        let (mut cursor, end) = (Cursor::default(), self.end_after(state.now_ms));
        let mut has_more = !state.backend.is_empty() && !state.has_entries(EXPIRY)?;
        while has_more {
            let (mut writes, page) = (StateWrites::default(), (WRITE_CHUNK, usize::MAX));
            has_more = cursor.page(table, page, state, &mut |group, entry, _| {
                put(&mut writes, (group, key(entry)?.to_vec()), end);
                Ok(true)
            })?;
            state.write(writes)?;
        }
        Ok(())
    }

    /// Writes the changed expiry times. Called once per batch and at barriers.
    pub fn write(&mut self, state: &mut State<'_>) -> Result<()> {
        state.backend.write_behind(std::mem::take(&mut self.writes))
    }

    /// Searches a part of the table for expired entries. Those that are cached may have been touched since.
    pub fn sweep(&mut self, state: &mut State<'_>) -> Result<Vec<EntryKey>> {
        self.write(state)?;
        let (mut ended, now_ms) = (Vec::new(), state.now_ms);
        self.cursor
            .page(EXPIRY, SWEPT, state, &mut |group, key, value| {
                if Reader::new(value)?.signed()? * self.period_ms <= now_ms {
                    ended.push((group, key.to_vec()));
                }
                Ok(true)
            })?;
        Ok(ended)
    }

    /// Deletes an entry's expiry time.
    pub fn forget((group, key): EntryKey, writes: &mut StateWrites) {
        writes.delete(EXPIRY, group, key);
    }

    /// Keeps only `ids`, which are renumbered from 0.
    pub fn keep(&mut self, ids: &[u32]) {
        let end = |id: &u32| self.ends.get(*id as usize).copied().unwrap_or(0);
        self.ends = ids.iter().map(end).collect();
    }

    pub fn memory(&self) -> usize {
        self.ends.capacity() * 8 + self.writes.memory()
    }
}

fn put(writes: &mut StateWrites, (group, key): EntryKey, end: i64) {
    let mut value = vec![VERSION];
    put_signed(end, &mut value);
    writes.put(EXPIRY, group, key, value);
}
