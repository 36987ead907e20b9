//! Waiting for a condition, with a bound.

use std::time::{Duration, Instant};

const SHORTEST_PAUSE: Duration = Duration::from_millis(20);
const LONGEST_PAUSE: Duration = Duration::from_millis(500);

/// Asks until the answer is there; fails with `what` after `timeout`.
///
/// The pause is a tenth of the time waited so far: frequent questions would take a core from what is waited for.
pub fn eventually<T>(
    what: &str,
    timeout: Duration,
    mut ask: impl FnMut() -> Option<T>,
) -> anyhow::Result<T> {
    let timeout = crate::tier::scale_timeout(timeout);
    let started = Instant::now();
    loop {
        if let Some(answer) = ask() {
            return Ok(answer);
        }
        let waited = started.elapsed();
        anyhow::ensure!(waited < timeout, "not within {timeout:?}: {what}");
        std::thread::sleep((waited / 10).clamp(SHORTEST_PAUSE, LONGEST_PAUSE));
    }
}
