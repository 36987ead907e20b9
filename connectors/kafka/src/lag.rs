//! How far a reader is behind the ends of its partitions, as the brokers told them last.

use std::sync::Arc;

use metrics::{Counter, Gauge};
use parking_lot::Mutex;
use weir_common::metric_names;
use weir_connectors_support::lag_gauge::LagGauge;
use weir_connectors_support::table_labels;
use weir_dataflow::OperatorInfo;

use super::split::Split;

/// The reader's position and the broker's end of each partition, by split number.
#[derive(Default)]
struct Offsets {
    splits: Vec<Split>,
    ends: Vec<Option<i64>>,
}

/// The gauges of one subtask. The reader sets the positions and the fetcher the ends, so records
/// that wait between the two count as pending.
#[derive(Clone)]
pub struct Lag {
    offsets: Arc<Mutex<Offsets>>,
    pending: LagGauge,
    largest: Gauge,
    /// Counts offsets that were deleted before they were read.
    pub expired_positions: Counter,
}

impl Lag {
    pub fn new(info: &OperatorInfo, table: &str) -> Self {
        let labels = table_labels(info, table);
        Self {
            offsets: Arc::default(),
            pending: LagGauge::new(metrics::gauge!(
                metric_names::PENDING_RECORDS,
                labels.iter()
            )),
            largest: metrics::gauge!(metric_names::RECORDS_LAG_MAX, labels.iter()),
            expired_positions: metrics::counter!(metric_names::EXPIRED_POSITIONS, labels.iter()),
        }
    }

    /// Unread records in all splits; `None` before the splits are known.
    pub fn pending(&self) -> Option<u64> {
        self.pending.get()
    }

    /// `ends`: the offset behind the last record of each split, as far as it was told.
    pub fn set_ends(&self, ends: impl Iterator<Item = Option<i64>>) {
        let mut offsets = self.offsets.lock();
        offsets.ends.clear();
        offsets.ends.extend(ends);
        self.export(&offsets);
    }

    /// Updates one end. The gauges follow with the next position.
    pub fn set_end(&self, number: usize, end: Option<i64>) {
        if let Some(known) = self.offsets.lock().ends.get_mut(number) {
            *known = end;
        }
    }

    /// The reader's splits with their current offsets.
    pub fn positions(&self) -> Vec<Split> {
        self.offsets.lock().splits.clone()
    }

    /// Replaces `numbers` with the unfinished splits that have unread records, or whose end is not known yet.
    pub fn backlogged(&self, numbers: &mut Vec<u32>) {
        let offsets = self.offsets.lock();
        numbers.clear();
        for (number, split) in offsets.splits.iter().enumerate() {
            let end = offsets.ends.get(number).copied().flatten();
            if !split.is_at_end() && end.is_none_or(|end| end > split.next_offset) {
                numbers.push(number as u32);
            }
        }
    }

    /// `splits`: how far the reader has come in each split.
    pub fn set_positions(&self, splits: &[Split]) {
        let mut offsets = self.offsets.lock();
        for (known, split) in offsets.splits.iter_mut().zip(splits) {
            known.next_offset = split.next_offset;
        }
        let known = offsets.splits.len();
        offsets.splits.extend(splits.iter().skip(known).cloned());
        self.export(&offsets);
    }

    fn export(&self, offsets: &Offsets) {
        let (pending, largest) = behind(&offsets.splits, &offsets.ends);
        self.pending.set(pending as f64);
        self.largest.set(largest as f64);
    }
}

/// Records that are still to be read: all, and of the partition with the most.
fn behind(splits: &[Split], ends: &[Option<i64>]) -> (i64, i64) {
    let ends = ends.iter().chain(std::iter::repeat(&None));
    let lags = splits.iter().zip(ends).filter_map(|(split, end)| {
        let limit = split.limit.map(|(offset, _)| offset);
        let end = limit.or(*end)?.min(split.end_offset());
        Some((end - split.next_offset).max(0))
    });
    lags.fold((0, 0), |(all, largest), lag| (all + lag, largest.max(lag)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_will_be_read_is_pending() {
        let split = |partition, next_offset, stop_offset| Split {
            topic: "t".into(),
            partition,
            next_offset,
            stop_offset,
            ..Split::default()
        };
        let splits = [
            split(0, 10, i64::MAX),
            split(1, 5, 8),
            split(2, 9, i64::MAX),
        ];
        assert_eq!(behind(&splits, &[Some(30), Some(50), Some(7)]), (23, 20));
        assert_eq!(behind(&splits, &[None, Some(6), None]), (1, 1));
        let replayed = Split {
            limit: Some((14, None)),
            ..split(0, 10, i64::MAX)
        };
        assert_eq!(behind(&[replayed], &[]), (4, 4));
    }

    #[test]
    fn a_split_is_backlogged_until_it_has_caught_up() {
        let lag = Lag::new(&weir_connectors_api::testing::info(0, 1), "t");
        let split = |stop_offset| Split {
            next_offset: 5,
            stop_offset,
            ..Split::default()
        };
        lag.set_positions(&[9, 9, 9, 5].map(split));
        lag.set_ends([Some(5), Some(6), None, Some(9)].into_iter());
        let mut numbers = vec![0];
        lag.backlogged(&mut numbers);
        assert_eq!(numbers, [1, 2]);
    }
}
