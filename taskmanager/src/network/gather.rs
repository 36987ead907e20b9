//! Collects small batches in front of a hash exchange, which would otherwise split each into even smaller ones. Pure.

use weir_dataflow::{Batch, Result};

/// From this size on, the cost of a batch matters little.
const ROWS_PER_CHANNEL: usize = 256;
const BYTES_MAX: usize = 1 << 20;
/// The number of parts grows with the square of the parallelism, so rows wait one tick for every so many channels.
const CHANNELS_PER_TICK: usize = 8;
const TICKS_MAX: usize = 3;

#[derive(Default)]
pub struct Gathered {
    batches: Vec<Batch>,
    rows: usize,
    bytes: usize,
    ticks: usize,
    /// Follows the rows.
    pub watermark: Option<i64>,
}

impl Gathered {
    pub fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// Whether the batch can join the others. Copying a large one would gain nothing.
    pub fn admits(&self, batch: &Batch, channels: usize) -> bool {
        self.batches.first().is_none_or(|first| {
            batch.num_rows() < ROWS_PER_CHANNEL * channels
                && first.data().schema_ref() == batch.data().schema_ref()
        })
    }

    /// Returns whether the rows are enough. `allowance` is the number of rows that the consumers may have queued.
    pub fn push(&mut self, batch: Batch, channels: usize, allowance: usize) -> bool {
        self.rows += batch.num_rows();
        self.bytes += batch.memory_bytes();
        self.batches.push(batch);
        self.rows >= (ROWS_PER_CHANNEL * channels).min(allowance / 2) || self.bytes >= BYTES_MAX
    }

    /// Returns whether the rows have waited long enough.
    pub fn tick(&mut self, channels: usize) -> bool {
        self.ticks += 1;
        self.ticks >= (channels / CHANNELS_PER_TICK).min(TICKS_MAX)
    }

    pub fn take_rows(&mut self) -> Result<Option<Batch>> {
        let rows = (!self.is_empty()).then(|| Batch::concat(&self.batches));
        self.batches.clear();
        (self.rows, self.bytes, self.ticks) = (0, 0, 0);
        rows.transpose()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_wait_longer_for_more_channels_but_not_without_limit() {
        for (channels, expected) in [(2, 1), (15, 1), (16, 2), (32, 3), (1000, 3)] {
            let mut gathered = Gathered::default();
            for _ in 0..2 {
                assert_eq!((1..9).find(|_| gathered.tick(channels)), Some(expected));
                gathered.take_rows().unwrap();
            }
        }
    }
}
