//! Chooses how many records a `GetRecords` call asks for. The service has no limit in bytes, and responds with up to 10 MiB.

use std::time::Duration;

/// The limit until the size of a shard's records is known.
const FIRST_RECORDS: usize = 500;
/// The read quota of a shard.
const SHARD_BYTES_PER_SECOND: f64 = (2 << 20) as f64;

pub(super) struct FetchSize {
    response_bytes: usize,
    /// The mean of the last response that had records.
    record_bytes: Option<usize>,
}

impl FetchSize {
    pub(super) fn new(response_bytes: usize) -> Self {
        Self {
            response_bytes,
            record_bytes: None,
        }
    }

    pub(super) fn observe(&mut self, records: usize, bytes: usize) {
        self.record_bytes = bytes.checked_div(records).or(self.record_bytes);
    }

    /// Asks for at least the quota of `interval`, so that a small budget does not cause lag.
    pub(super) fn limit(&self, interval: Duration) -> i32 {
        let quota_bytes = (SHARD_BYTES_PER_SECOND * interval.as_secs_f64()) as usize;
        let bytes = self.response_bytes.max(quota_bytes).max(1);
        let records = self
            .record_bytes
            .map_or(FIRST_RECORDS, |size| bytes.div_ceil(size.max(1)));
        i32::try_from(records).unwrap_or(i32::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_millis(200);

    #[test]
    fn the_limit_follows_the_record_size() {
        let mut size = FetchSize::new(1_000_000);
        assert_eq!(size.limit(INTERVAL), 500);
        for (records, bytes, limit) in [
            (10, 1000, 10_000),
            (2, 100_000, 20),
            (0, 0, 20),
            (1, 10 << 20, 1),
            (5, 0, 1_000_000),
        ] {
            size.observe(records, bytes);
            assert_eq!(size.limit(INTERVAL), limit);
        }
    }

    #[test]
    fn a_small_budget_still_reads_the_quota_of_a_shard() {
        let mut size = FetchSize::new(0);
        size.observe(1, 1024);
        assert_eq!(size.limit(INTERVAL), 410);
        assert_eq!(size.limit(Duration::from_secs(2)), 4096);
    }
}
