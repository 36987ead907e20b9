//! The rows of one input that are in memory, by the time at which they end.

use std::collections::BTreeMap;

use super::Side;
use crate::page::Page;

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

    /// Takes out a page of the entries that were touched last before `now_ms`. Without an index, some may stay for a moment.
    pub fn take(&mut self, side: &Side, now_ms: i64, mut page: Page) -> Vec<u32> {
        self.ended_ms = Some(now_ms);
        let (exactly, mut taken) = (side.spec.time_index.is_some(), Vec::new());
        while !page.is_full()
            && let Some(mut first) = self.lists.first_entry()
        {
            let now = now_ms.div_euclid(SPAN_MS);
            if *first.key() > now || (*first.key() == now && !exactly) {
                break;
            }
            let list = first.get_mut();
            for (_, entry) in list.extract_if(.., |(last_ms, _)| *last_ms < now_ms) {
                taken.push(entry);
                // Only an input with an index emits what ends.
                page.add(1, if exactly { side.row(entry).len() } else { 0 });
                if page.is_full() {
                    break;
                }
            }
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
