//! Passes the start positions that a fetcher resolves to a snapshot that was cut before they were known.
//!
//! The reader has emitted nothing at such a cut, so its start positions are exactly its state.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

/// How long a snapshot waits. After that, it records that the reader has not begun.
const TIMEOUT: Duration = Duration::from_secs(120);

struct Shared<T> {
    state: Mutex<State<T>>,
    settled: Condvar,
}

struct State<T> {
    positions: Option<T>,
    is_pending: bool,
}

/// The fetcher's end. Dropping it releases the snapshots that wait.
pub struct Resolver<T>(Arc<Shared<T>>);

/// The reader's end.
#[derive(Clone)]
pub struct StartPositions<T>(Arc<Shared<T>>);

pub fn channel<T>() -> (Resolver<T>, StartPositions<T>) {
    let shared = Arc::new(Shared {
        state: Mutex::new(State {
            positions: None,
            is_pending: true,
        }),
        settled: Condvar::new(),
    });
    (Resolver(Arc::clone(&shared)), StartPositions(shared))
}

impl<T> Resolver<T> {
    pub fn resolve(self, positions: T) {
        self.0.state.lock().positions = Some(positions);
    }
}

impl<T> Drop for Resolver<T> {
    fn drop(&mut self) {
        self.0.state.lock().is_pending = false;
        self.0.settled.notify_all();
    }
}

impl<T: Clone> StartPositions<T> {
    /// Blocks. `None` if the fetcher ended without positions or takes too long.
    pub fn wait(&self) -> Option<T> {
        let mut state = self.0.state.lock();
        let is_pending = |state: &mut State<T>| state.is_pending;
        self.0
            .settled
            .wait_while_for(&mut state, is_pending, TIMEOUT);
        state.positions.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_snapshot_gets_the_positions() {
        let (resolver, positions) = channel();
        let early = positions.clone();
        let waiting = std::thread::spawn(move || early.wait());
        resolver.resolve(42);
        assert_eq!(waiting.join().unwrap(), Some(42));
        assert_eq!(positions.wait(), Some(42));
    }

    #[test]
    fn a_fetcher_that_fails_releases_the_snapshot() {
        let (resolver, positions) = channel::<i64>();
        drop(resolver);
        assert_eq!(positions.wait(), None);
    }
}
