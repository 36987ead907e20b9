//! How much may be in flight to a worker.
//!
//! A barrier waits for all of it, so the limit follows the function's speed.

use std::time::Duration;

/// The worker has the next batch at hand when it completes one.
const MIN_BATCHES: usize = 2;
const MAX_BATCHES: usize = 1024;
const MAX_BYTES: usize = 16 << 20;
const MAX_ROWS: usize = 32 << 10;
/// Asynchronous functions overlap the rows of several batches.
const MIN_ASYNC_ROWS: usize = 1024;
const DRAIN_TIME: Duration = Duration::from_millis(200);

/// What is in flight.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Load {
    pub batches: usize,
    pub rows: usize,
    pub bytes: usize,
}

pub(super) struct Window {
    min_rows: usize,
    rows: usize,
}

impl Window {
    pub fn new(is_async: bool) -> Self {
        let min_rows = if is_async { MIN_ASYNC_ROWS } else { 0 };
        Self {
            min_rows,
            rows: min_rows,
        }
    }

    pub fn admits(&self, load: Load) -> bool {
        load.batches < MIN_BATCHES
            || (load.batches < MAX_BATCHES && load.bytes < MAX_BYTES && load.rows < self.rows)
    }

    /// The worker has taken `time` for `rows`.
    pub fn observe(&mut self, rows: usize, time: Duration) {
        let fitting = rows as u128 * DRAIN_TIME.as_micros() / time.as_micros().max(1);
        // Responses that were read in a burst look faster than they were, so the window grows gradually.
        let most = (self.rows + rows).min(MAX_ROWS);
        let fitting = usize::try_from(fitting).unwrap_or(most).min(most);
        self.rows = match self.min_rows {
            0 => fitting,
            fixed => fixed,
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load(batches: usize, rows: usize, bytes: usize) -> Load {
        Load {
            batches,
            rows,
            bytes,
        }
    }

    #[test]
    fn a_slow_function_has_two_batches_in_flight_and_a_fast_one_more() {
        let mut window = Window::new(false);
        for _ in 0..100 {
            window.observe(1000, Duration::from_millis(1));
        }
        assert!(window.admits(load(20, 20_000, 0)));
        assert!(!window.admits(load(40, 40_000, 0)));
        assert!(!window.admits(load(2, 2, MAX_BYTES)));
        window.observe(1000, Duration::from_secs(1));
        assert!(window.admits(load(1, 1000, MAX_BYTES)));
        assert!(!window.admits(load(2, 2000, 0)));
    }

    #[test]
    fn an_asynchronous_function_overlaps_small_batches() {
        let mut window = Window::new(true);
        window.observe(1, Duration::from_secs(1));
        assert!(window.admits(load(500, 500, 0)));
        assert!(!window.admits(load(2, 2000, 0)));
    }
}
