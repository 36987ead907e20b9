//! The rows of one input that are in memory, by the time at which they end.

use std::collections::BTreeMap;

use super::Side;

/// Times that share a list. What ends in the middle of one is found by a look at all of it.
const SPAN_MS: i64 = 64;

/// Entries of a [`Side`] by the time of their last touch.
#[derive(Default)]
pub struct Ending {
    lists: BTreeMap<i64, Vec<(i64, u32)>>,
    /// So many entries of the side were seen.
    known: usize,
    listed: usize,
    /// The time of the last [`Self::take`].
    pub ended_ms: Option<i64>,
}

impl Ending {
    /// Lists the side's new entries.
    pub fn learn(&mut self, side: &Side) {
        for entry in self.known as u32..side.len() as u32 {
            let last_ms = side.touched_ms(entry);
            let list = self.lists.entry(last_ms.div_euclid(SPAN_MS)).or_default();
            list.push((last_ms, entry));
            self.listed += 1;
        }
        self.known = side.len();
    }

    /// Takes out the entries that were touched last before `now_ms`; if not `exactly`, some of them may stay for a moment.
    /// It stops soon after `limit` entries.
    pub fn take(&mut self, now_ms: i64, exactly: bool, limit: usize) -> Vec<u32> {
        self.ended_ms = Some(now_ms);
        let mut taken = Vec::new();
        while taken.len() <= limit
            && let Some(mut first) = self.lists.first_entry()
        {
            let now = now_ms.div_euclid(SPAN_MS);
            if *first.key() > now || (*first.key() == now && !exactly) {
                break;
            }
            let list = first.get_mut();
            list.retain(|(last_ms, entry)| {
                let ends = *last_ms < now_ms;
                if ends {
                    taken.push(*entry);
                }
                !ends
            });
            if !list.is_empty() {
                break;
            }
            first.remove();
        }
        self.listed -= taken.len();
        taken
    }

    /// Bytes in memory.
    pub fn memory(&self) -> usize {
        self.listed * size_of::<(i64, u32)>()
    }
}
