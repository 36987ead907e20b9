//! The time until which no other task manager can have taken over this one's subtasks.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use weir_common::clock::Clock;

/// Shared by its clones. It follows the wall clock, which worker processes share, and which runs on while a machine is suspended.
#[derive(Debug, Clone)]
pub struct Lease(Arc<AtomicI64>);

/// It has no end until one is set.
impl Default for Lease {
    fn default() -> Self {
        Self(Arc::new(AtomicI64::new(i64::MAX)))
    }
}

impl Lease {
    /// In milliseconds since the epoch.
    pub fn end_ms(&self) -> i64 {
        self.0.load(Ordering::Relaxed)
    }

    /// Renews or shortens it.
    pub fn set_end_ms(&self, end_ms: i64) {
        self.0.store(end_ms, Ordering::Relaxed);
    }

    /// Whether its end is still to come.
    pub fn is_held(&self) -> bool {
        Clock::System.now_ms() < self.end_ms()
    }
}
