//! The write times of entries with a TTL (`table.exec.state.ttl`).
//!
//! Every kind of table expires its entries with a [`Ttl`]. A join stores the times in its entries; the others use [`Expiry`].
//!
//! Its table maps the key of an entry to the version and a time that is not before its last write, so the TTL can change between
//! runs. The time is rounded up to an eighth of the TTL: a busy entry is rarely rewritten, and lives up to an eighth longer than it
//! must. These writes do not wait for the next snapshot, because they can only make a snapshot's entries live longer.

mod periods;
mod ttl;

use weir_common::key_group::KeyGroup;
use weir_dataflow::{OpenContext, Result, StateTable, StateWrites};
use weir_layout::tables::number::{PERIODS, WRITE_TIMES};

use super::backend::{Cursor, Lookups};
use super::operator::clear;
use super::{State, WRITE_CHUNK};
use crate::codec::{Reader, VERSION, put_signed};
use periods::Periods;
pub use ttl::Ttl;
use ttl::UNKNOWN;

/// The key groups that are searched per tick.
const SWEPT_GROUPS: usize = 64;

/// The key group and the stored key of an entry.
pub type EntryKey = (KeyGroup, Vec<u8>);

/// Stores the write times of a [`Ttl`] in a table of their own.
#[derive(Debug)]
pub struct Expiry {
    ttl: Ttl,
    writes: StateWrites,
}

impl Expiry {
    /// `None` if entries never expire.
    pub fn new(ttl_ms: u64) -> Option<Self> {
        Some(Self {
            ttl: Ttl::rounded(ttl_ms)?,
            writes: StateWrites::default(),
        })
    }

    /// Gives each restored entry of `table` a write time. `key` maps the table's keys to the keys used here.
    ///
    /// Without a TTL, it deletes the times: later writes would not update them.
    pub fn restore(
        expiry: Option<&mut Self>,
        table: StateTable,
        key: impl Fn(&[u8]) -> Result<&[u8]>,
        context: &OpenContext,
        state: &mut State<'_>,
    ) -> Result<()> {
        let Some(lifetime) = expiry.map(|expiry| &mut expiry.ttl.lifetime) else {
            if !state.backend.is_empty() {
                clear(PERIODS, state)?;
                clear(WRITE_TIMES, state)?;
            }
            return Ok(());
        };
        lifetime.restored_ms = state.now_ms.max(context.restored_at_ms.unwrap_or(0));
        lifetime.advance(lifetime.restored_ms);
        if state.backend.is_empty() {
            return Ok(());
        }
        let has_periods = state.has_entries(PERIODS)?;
        if !has_periods && state.has_entries(WRITE_TIMES)? {
            return Ok(());
        }
        let (lifetime, now_ms) = (*lifetime, state.now_ms);
        let snapshot_ms = context.restored_at_ms.filter(|_| has_periods);
        let snapshot_ms = snapshot_ms.unwrap_or(now_ms);
        set_times(table, state, |entry, _| {
            Ok((key(entry)?.to_vec(), lifetime.stamp(snapshot_ms)))
        })?;
        let mut periods = Periods::new(lifetime, snapshot_ms, now_ms);
        state.backend.scan(PERIODS, &mut |_, _, value| {
            periods.observe(Reader::new(value)?.signed()?);
            Ok(true)
        })?;
        set_times(PERIODS, state, |entry, value| {
            let period = Reader::new(value)?.signed()?;
            Ok((entry.to_vec(), periods.write_time(period)))
        })?;
        clear(PERIODS, state)
    }

    /// Restarts an entry's TTL. `put_key` appends its key and returns its key group.
    pub fn touch(
        &mut self,
        id: u32,
        now_ms: i64,
        is_new: bool,
        put_key: impl FnOnce(&mut Vec<u8>) -> KeyGroup,
    ) {
        if self.ttl.touch(id, now_ms) || is_new {
            let mut key = Vec::new();
            let group = put_key(&mut key);
            put(&mut self.writes, (group, key), self.ttl.written_ms(id));
        }
    }

    pub fn has_ended(&self, id: u32, now_ms: i64) -> bool {
        self.ttl.has_ended(id, now_ms)
    }

    /// Reads the write times of entries that were loaded.
    pub fn load(
        &mut self,
        ids: &[u32],
        put_key: impl Fn(u32, &mut Vec<u8>) -> KeyGroup,
        state: &mut State<'_>,
    ) -> Result<()> {
        self.ttl.lifetime.advance(state.now_ms);
        for ids in ids.chunks(WRITE_CHUNK) {
            let values = Lookups::of(ids, &put_key).get(WRITE_TIMES, state)?;
            for (id, value) in ids.iter().zip(values) {
                let Some(value) = value else {
                    self.ttl.replace(*id, UNKNOWN);
                    continue;
                };
                let stored_ms = Reader::new(&value)?.signed()?;
                self.ttl.load(*id, stored_ms);
                let written_ms = self.ttl.written_ms(*id);
                // The next touch may find nothing to change, and must not leave the uncorrected time behind.
                if written_ms != stored_ms {
                    let mut key = Vec::new();
                    let group = put_key(*id, &mut key);
                    put(&mut self.writes, (group, key), written_ms);
                }
            }
        }
        Ok(())
    }

    /// Writes the changed times. Called once per batch and at barriers.
    pub fn write(&mut self, state: &mut State<'_>) -> Result<()> {
        state.backend.write_behind(std::mem::take(&mut self.writes))
    }

    /// Searches a part of the table for expired entries. Those that are cached may have been touched since.
    pub fn sweep(&mut self, state: &mut State<'_>) -> Result<Vec<EntryKey>> {
        self.write(state)?;
        self.ttl
            .sweep(WRITE_TIMES, SWEPT_GROUPS, state.now_ms, state)
    }

    /// Deletes an entry's write time.
    pub fn forget((group, key): EntryKey, writes: &mut StateWrites) {
        writes.delete(WRITE_TIMES, group, key);
    }

    /// Keeps only `ids`, which are renumbered from 0.
    pub fn keep(&mut self, ids: &[u32]) {
        self.ttl = self.ttl.kept(ids);
    }

    pub fn memory(&self) -> usize {
        self.ttl.memory() + self.writes.memory()
    }
}

/// Stores the key and the time that `derive` makes of each entry of a table.
fn set_times(
    table: StateTable,
    state: &mut State<'_>,
    derive: impl Fn(&[u8], &[u8]) -> Result<(Vec<u8>, i64)>,
) -> Result<()> {
    let (mut cursor, mut has_more) = (Cursor::default(), true);
    while has_more {
        let (mut writes, page) = (StateWrites::default(), (WRITE_CHUNK, usize::MAX));
        has_more = cursor.page(table, page, state, &mut |group, entry, value| {
            let (key, written_ms) = derive(entry, value)?;
            put(&mut writes, (group, key), written_ms);
            Ok(true)
        })?;
        state.write(writes)?;
    }
    Ok(())
}

fn put(writes: &mut StateWrites, (group, key): EntryKey, written_ms: i64) {
    let mut value = vec![VERSION];
    put_signed(written_ms, &mut value);
    writes.put(WRITE_TIMES, group, key, value);
}
