//! Groups that end because nothing has touched them for too long. Only for a store without a prefix.

use weir_common::key_group::hash_key;
use weir_dataflow::key::EncodedKeys;
use weir_dataflow::state::StateRange;
use weir_dataflow::{KeyedState, Result, StateWrites};

use super::{AggregateStore, GROUPS};
use crate::codec::{following, put_bytes};
use crate::expiry::{EntryKey, Expiry};

impl AggregateStore {
    /// Groups end that no row came to for so long; 0: never.
    pub fn with_ttl(mut self, ttl_ms: u64, now_ms: i64) -> Self {
        self.expiry = Expiry::new(ttl_ms);
        self.now_ms = now_ms;
        self
    }

    /// Groups that are resolved from now on live from this time on.
    pub fn set_now(&mut self, now_ms: i64) {
        self.now_ms = now_ms;
    }

    /// The group was ended whatever was in it, and its key may have another slot.
    pub(super) fn has_ended(&self, slot: u32) -> bool {
        self.ended.get(slot as usize).copied().unwrap_or(false)
    }

    /// The groups of a batch have a new life; those whose time had come begin anew. As long as a snapshot is being written they go on, for what would
    /// have to be deleted is in it.
    pub(super) fn renew(
        &mut self,
        keys: &EncodedKeys,
        hashes: &[u64],
        slots: &mut Vec<u32>,
        state: &mut dyn KeyedState,
    ) -> Result<()> {
        let Some(mut expiry) = self.expiry.take() else {
            return Ok(());
        };
        let has_ended = |slot: &&u32| expiry.has_ended(**slot, self.now_ms);
        let mut ended: Vec<u32> = slots.iter().filter(has_ended).copied().collect();
        if !ended.is_empty() && !self.is_frozen() {
            ended.sort_unstable();
            ended.dedup();
            let entries: Vec<EntryKey> = ended.iter().map(|slot| self.place_of(*slot)).collect();
            self.end(&entries, state)?;
            self.keys.resolve(keys, hashes, slots);
            self.grow();
        }
        for slot in slots.iter() {
            expiry.touch(*slot, self.now_ms, false, || self.place_of(*slot));
        }
        let written = expiry.write(state);
        self.expiry = Some(expiry);
        written
    }

    /// Searches for groups whose time has come. Whether there were any.
    pub fn sweep(&mut self, now_ms: i64, state: &mut dyn KeyedState) -> Result<bool> {
        self.now_ms = now_ms;
        // What is deleted here must not be missing in a snapshot that is being written.
        if self.is_frozen() {
            return Ok(false);
        }
        let Some(expiry) = &mut self.expiry else {
            return Ok(false);
        };
        let mut entries = expiry.sweep(now_ms, state)?;
        let was_touched = |entry: &EntryKey| {
            let slot = self.keys.find(&entry.1, hash_key(&entry.1));
            let expiry = self.expiry.as_ref().zip(slot);
            expiry.is_some_and(|(expiry, slot)| !expiry.has_ended(slot, now_ms))
        };
        entries.retain(|entry| !was_touched(entry));
        if entries.is_empty() {
            return Ok(false);
        }
        self.end(&entries, state)?;
        Ok(true)
    }

    /// Of these groups, ends those that have no rows any more but distinct values: rows from before an expiry were taken back.
    pub fn end_emptied(&mut self, slots: &[u32], state: &mut dyn KeyedState) -> Result<()> {
        let Some(rows) = self.plan.row_count.filter(|_| !self.plan.sets.is_empty()) else {
            return Ok(());
        };
        let entries: Vec<EntryKey> = slots
            .iter()
            .filter(|slot| self.accumulators.count(rows, **slot) <= 0)
            .filter(|slot| self.accumulators.has_distinct_left(&self.plan, **slot))
            .map(|slot| self.place_of(*slot))
            .collect();
        if entries.is_empty() {
            return Ok(());
        }
        self.write_all_frozen(state)?;
        self.end(&entries, state)
    }

    /// Ends groups, wherever they are. Nothing is frozen.
    fn end(&mut self, entries: &[EntryKey], state: &mut dyn KeyedState) -> Result<()> {
        let mut writes = StateWrites::default();
        for entry in entries {
            let (group, key) = entry;
            if let Some(slot) = self.keys.remove(key, hash_key(key)) {
                if self.alive[slot as usize] {
                    self.set_alive(slot, false);
                }
                self.ended.resize(self.keys.len(), false);
                self.ended[slot as usize] = true;
            }
            writes.delete(GROUPS, *group, key.clone());
            let mut from = Vec::new();
            put_bytes(key, &mut from);
            for table in self.tables().into_iter().filter(|table| *table != GROUPS) {
                writes.deleted_ranges.push(StateRange {
                    table,
                    key_group: *group,
                    to: following(&from),
                    from: from.clone(),
                });
            }
            Expiry::forget(entry, &mut writes);
        }
        state.seal()?;
        state.write(writes)
    }

    /// What the state knows of the ends of groups in memory, from slot `first` on.
    pub(super) fn load_ends(&mut self, first: u32, state: &mut dyn KeyedState) -> Result<()> {
        let Some(mut expiry) = self.expiry.take() else {
            return Ok(());
        };
        let slots: Vec<u32> = (first..self.keys.len() as u32).collect();
        let loaded = expiry.load(&slots, |slot| self.place_of(slot), state);
        self.expiry = Some(expiry);
        loaded
    }

    pub(super) fn adopt(&mut self, state: &mut dyn KeyedState) -> Result<()> {
        match &mut self.expiry {
            Some(expiry) => expiry.adopt(GROUPS, |key| Ok(key.to_vec()), self.now_ms, state),
            None => Ok(()),
        }
    }

    fn place_of(&self, slot: u32) -> EntryKey {
        (self.group_of(slot), self.group_key(slot))
    }
}
