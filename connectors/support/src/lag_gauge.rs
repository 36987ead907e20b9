//! A source's lag, which an I/O thread sets and both Prometheus and `weir job status` read.

use std::sync::Arc;

use parking_lot::Mutex;

/// A gauge whose value can be read back. Clones share the value.
#[derive(Clone)]
pub struct LagGauge {
    exported: metrics::Gauge,
    value: Arc<Mutex<Option<u64>>>,
}

impl LagGauge {
    pub fn new(exported: metrics::Gauge) -> Self {
        Self {
            exported,
            value: Arc::default(),
        }
    }

    pub fn set(&self, lag: f64) {
        self.exported.set(lag);
        *self.value.lock() = Some(lag as u64);
    }

    /// `None` until it has been set.
    pub fn get(&self) -> Option<u64> {
        *self.value.lock()
    }
}
