//! Finds the partitions that are quiet, for 'scan.watermark.advance-when-quiet'.

use std::time::Duration;

use weir_connectors_support::quiet::QuietPeriod;

use super::{Partitions, State};
use crate::consumer::{Consumer, Partition, Position};

/// The result of a lookup of end offsets.
pub struct Ends {
    /// When the lookup began, by the wall clock.
    pub requested_ms: i64,
    pub positions: Vec<(Partition, Position)>,
}

impl Partitions {
    /// Tells the reader which partitions have been at their ends for long enough. Lookups follow each other within `interval`.
    pub fn confirm_ends(&mut self, ends: &Ends, interval: Duration, consumer: &Consumer) {
        let mut is_at_end = vec![false; self.all.len()];
        for ((topic, partition), (end, _)) in &ends.positions {
            let Some(number) = self.number((topic, *partition)) else {
                continue;
            };
            let progress = &self.all[number];
            let position = progress.split.next_offset;
            // The lookup ends before an open transaction, whose records only the high watermark shows.
            is_at_end[number] = progress.state == State::Fetching
                && progress.reset_to.is_none()
                && *end == position
                && consumer.records.high_watermark(&progress.split) == Some(position);
        }
        let mut quiet = Vec::new();
        for ((number, progress), is_at_end) in (0..).zip(&mut self.all).zip(is_at_end) {
            let Some(period) = &mut progress.quiet else {
                continue;
            };
            let is_deleted = progress.is_missing && self.allows_deleted_topics;
            if !is_at_end && !is_deleted {
                period.interrupt();
            } else if period.confirm(ends.requested_ms, interval) {
                quiet.push(number);
            }
        }
        self.outbox.push_quiet(quiet, ends.requested_ms);
    }

    pub fn interrupt_quiet(&mut self) {
        let periods = self
            .all
            .iter_mut()
            .filter_map(|progress| progress.quiet.as_mut());
        periods.for_each(QuietPeriod::interrupt);
    }

    pub fn awaits_quiet(&self) -> bool {
        self.quiet.is_some()
    }
}
