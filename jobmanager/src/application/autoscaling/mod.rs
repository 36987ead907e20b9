//! Measures the lag of all running applications, and rescales those that have autoscaling enabled.
//!
//! The policy is in `weir_autoscaler`. Its history is kept in memory, so a new leader starts
//! without one.

mod driver;
mod observe;

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use weir_proto::v1;

pub use driver::run;

/// The autoscaler's latest view of one application.
#[derive(Debug, Clone, Default)]
pub struct Report {
    /// Age of the oldest unread record. `None` if no source reports it.
    pub lag_ms: Option<u64>,
    /// Name of the vertex with that lag. Empty if there is none.
    pub lagging_source: String,
    /// The latest decision with its inputs, in one line. Empty if autoscaling is disabled.
    pub decision: String,
    /// Why the application is behind and is not scaled up, such as a hot key or its maximum.
    pub obstacle: Option<String>,
}

/// The reports of the running applications.
#[derive(Debug, Default)]
pub struct Autoscaling {
    reports: Mutex<HashMap<String, Report>>,
    /// The monitor takes them every second.
    decisions: Mutex<Vec<(Arc<v1::ApplicationRecord>, v1::ScalingDecision)>>,
}

impl Autoscaling {
    /// The decisions worth recording that were made since the last call.
    pub fn take_decisions(&self) -> Vec<(Arc<v1::ApplicationRecord>, v1::ScalingDecision)> {
        std::mem::take(&mut *self.decisions.lock())
    }

    /// `None` unless the application has a job that has not ended.
    pub fn report(&self, application: &str) -> Option<Report> {
        self.reports.lock().get(application).cloned()
    }
}
