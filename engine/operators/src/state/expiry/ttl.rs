//! Decides when entries expire, and finds those that have.

use weir_dataflow::{Result, StateTable};

use super::EntryKey;
use crate::codec::Reader;
use crate::state::State;
use crate::state::backend::Cursor;

/// The write time of an entry that has none yet. Such an entry never expires.
pub(super) const UNKNOWN: i64 = i64::MAX;
/// The entries that one step of a search visits.
const SWEPT_STORED: usize = 1 << 13;
const SWEPT_CACHED: usize = 1 << 16;

#[derive(Debug, Clone, Copy)]
pub(super) struct Lifetime {
    pub ttl_ms: i64,
    /// Write times are rounded up to multiples of this. 0 if they are exact.
    pub step_ms: i64,
    /// No restored entry was written after this time.
    pub restored_ms: i64,
    /// The latest time seen, which is in the future if the clock was set back.
    latest_ms: i64,
}

impl Lifetime {
    /// The time that is stored for a write at `now_ms`.
    #[inline]
    pub fn stamp(self, now_ms: i64) -> i64 {
        let steps = now_ms.checked_div(self.step_ms);
        steps.map_or(now_ms, |steps| (steps + 1).saturating_mul(self.step_ms))
    }

    #[inline]
    pub fn advance(&mut self, now_ms: i64) {
        self.latest_ms = self.latest_ms.max(now_ms);
    }

    /// A job without a TTL has stored 0, and a longer TTL has rounded times further ahead than this one does.
    fn corrected(self, stored_ms: i64) -> i64 {
        if stored_ms == 0 || (self.step_ms > 0 && stored_ms > self.stamp(self.latest_ms)) {
            self.stamp(self.restored_ms)
        } else {
            stored_ms
        }
    }

    #[inline]
    fn is_over(self, written_ms: i64, now_ms: i64) -> bool {
        written_ms
            .checked_add(self.ttl_ms)
            .is_some_and(|end_ms| end_ms <= now_ms)
    }
}

/// A table's TTL, with the write times of its cached entries by their dense IDs. The owner stores the times.
#[derive(Debug, Clone)]
pub struct Ttl {
    pub(super) lifetime: Lifetime,
    written_ms: Vec<i64>,
    /// Where [`Self::sweep`] continues.
    pub(in crate::state) swept_to: Cursor,
    /// Where [`Self::sweep_cached`] continues.
    next_cached: usize,
}

impl Ttl {
    fn new(ttl_ms: i64, restored_ms: i64) -> Self {
        Self {
            lifetime: Lifetime {
                ttl_ms,
                step_ms: 0,
                restored_ms,
                latest_ms: restored_ms,
            },
            written_ms: Vec::new(),
            swept_to: Cursor::default(),
            next_cached: 0,
        }
    }

    /// Entries that were stored without a time count from `restored_ms`. `None` if entries never expire.
    pub fn exact(ttl_ms: u64, restored_ms: i64) -> Option<Self> {
        let ttl_ms = i64::try_from(ttl_ms).unwrap_or(i64::MAX / 4);
        (ttl_ms > 0).then(|| Self::new(ttl_ms, restored_ms))
    }

    /// Rounds write times up to an eighth of the TTL, so that they rarely change.
    pub(super) fn rounded(ttl_ms: u64) -> Option<Self> {
        let mut ttl = Self::exact(ttl_ms, 0)?;
        ttl.lifetime.step_ms = (ttl.lifetime.ttl_ms / 8).max(1);
        Some(ttl)
    }

    /// An entry expires as soon as its time has passed, and 0 is a time like any other.
    pub fn event_time() -> Self {
        Self::new(1, 0)
    }

    /// Restarts an entry's TTL. Returns whether its write time has changed.
    #[inline]
    pub fn touch(&mut self, id: u32, now_ms: i64) -> bool {
        self.lifetime.advance(now_ms);
        let written_ms = self.lifetime.stamp(now_ms);
        self.replace(id, written_ms) != written_ms
    }

    /// Caches the time that was stored for an entry.
    pub fn load(&mut self, id: u32, stored_ms: i64) {
        self.replace(id, self.lifetime.corrected(stored_ms));
    }

    #[inline]
    pub(super) fn replace(&mut self, id: u32, written_ms: i64) -> i64 {
        let index = id as usize;
        if self.written_ms.len() <= index {
            self.written_ms.resize(index + 1, UNKNOWN);
        }
        std::mem::replace(&mut self.written_ms[index], written_ms)
    }

    #[inline]
    pub fn written_ms(&self, id: u32) -> i64 {
        self.written_ms.get(id as usize).copied().unwrap_or(UNKNOWN)
    }

    #[inline]
    pub fn has_ended(&self, id: u32, now_ms: i64) -> bool {
        self.lifetime.is_over(self.written_ms(id), now_ms)
    }

    /// Searches the next part of the cache for expired entries.
    pub fn sweep_cached(&mut self, now_ms: i64) -> Vec<u32> {
        let (from, all) = (self.next_cached, self.written_ms.len());
        let end = (from + SWEPT_CACHED).min(all);
        self.next_cached = if end == all { 0 } else { end };
        (from as u32..end as u32)
            .filter(|id| self.has_ended(*id, now_ms))
            .collect()
    }

    /// Searches up to `groups` key groups of a table whose values start with the write time.
    pub fn sweep(
        &mut self,
        table: StateTable,
        groups: usize,
        now_ms: i64,
        state: &mut State<'_>,
    ) -> Result<Vec<EntryKey>> {
        self.lifetime.advance(now_ms);
        let (mut ended, lifetime, page) = (Vec::new(), self.lifetime, (SWEPT_STORED, groups));
        self.swept_to
            .page(table, page, state, &mut |group, key, value| {
                let written_ms = lifetime.corrected(Reader::new(value)?.signed()?);
                if lifetime.is_over(written_ms, now_ms) {
                    ended.push((group, key.to_vec()));
                }
                Ok(true)
            })?;
        Ok(ended)
    }

    /// A copy with only `ids`, which are renumbered from 0.
    pub fn kept(&self, ids: &[u32]) -> Self {
        Self {
            lifetime: self.lifetime,
            written_ms: ids.iter().map(|id| self.written_ms(*id)).collect(),
            swept_to: self.swept_to.clone(),
            next_cached: 0,
        }
    }

    pub fn memory(&self) -> usize {
        self.written_ms.capacity() * 8
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_ttls_do_not_overflow() {
        const NOW_MS: i64 = 1_790_000_000_000;
        for ttl_ms in [i64::MAX as u64, u64::MAX] {
            for mut ttl in [Ttl::exact(ttl_ms, 0), Ttl::rounded(ttl_ms)].map(Option::unwrap) {
                ttl.touch(0, NOW_MS);
                assert!(!ttl.has_ended(0, 2 * NOW_MS));
            }
        }
    }
}
