//! Support for the randomized tests of other crates.

use std::time::{Duration, Instant};

/// The seeds of a randomized test: those below `count`, unless the environment says otherwise.
///
/// | Variable | Effect |
/// | --- | --- |
/// | `WEIR_RANDOM_SEED` | Only this seed |
/// | `WEIR_RANDOM_FIRST` | Starts at this seed |
/// | `WEIR_RANDOM_CASES` | Replaces `count` |
/// | `WEIR_RANDOM_SECONDS` | Continues after `count` seeds until this time has passed |
///
/// # Panics
/// If a variable is not a number.
pub fn random_seeds(count: u64) -> impl Iterator<Item = u64> + Send {
    let (first, count, seconds) = match number("WEIR_RANDOM_SEED") {
        Some(seed) => (seed, 1, 0),
        None => (
            number("WEIR_RANDOM_FIRST").unwrap_or(0),
            number("WEIR_RANDOM_CASES").unwrap_or(count),
            number("WEIR_RANDOM_SECONDS").unwrap_or(0),
        ),
    };
    let deadline = Instant::now() + Duration::from_secs(seconds);
    (0..)
        .take_while(move |index| *index < count || Instant::now() < deadline)
        .map(move |index| first.wrapping_add(index))
}

#[allow(clippy::panic)]
fn number(variable: &str) -> Option<u64> {
    let text = std::env::var(variable).ok()?;
    let number = text.parse();
    Some(number.unwrap_or_else(|_| panic!("{variable} is '{text}': expected a number")))
}
