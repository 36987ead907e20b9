//! Provides the slots that jobs need.
//!
//! Every job that has not ended is demand (`claims.rs`), and operations reserve slots ahead of
//! their use (`reservation.rs`). `driver.rs` feeds both to the pure planner and carries out its
//! actions. Pools and reservations also work without a backend.

mod capacity;
mod claims;
mod driver;
mod reservation;
mod takeover;

use parking_lot::Mutex;
use tokio::sync::Notify;
use weir_common::config::Config;
use weir_provisioner::{Culprit, Planner, Sizing};

pub use capacity::{check, check_dedicated, expects_slots, explain, explain_memory, obtainable};
pub use claims::{admit, tenant};
pub(super) use driver::run;
pub use reservation::{Reservation, acquire, check_memory, reserve};

use crate::cluster::Cluster;
use crate::cluster::members::{Avoidance, Members};

/// The provisioner's state in one term of leadership.
#[derive(Default)]
pub struct Provisioning {
    /// Absent without a backend. Never locked before `Cluster::members`.
    planner: Mutex<Option<Planner>>,
    /// As of the driver's latest turn. Never locked before `Cluster::members`.
    sizing: Mutex<Option<Sizing>>,
    /// Wakes the driver when demand has grown.
    demand_changed: Notify,
}

/// The empty set of task managers with which a leader begins.
pub(super) fn members(config: &Config, has_backend: bool) -> Members {
    let members = Members::new(Avoidance::of(&config.jobmanager)).with_quotas(&config.profiles);
    if has_backend {
        members.isolating_after(config.provisioner.isolate_after_crashes)
    } else {
        members
    }
}

/// The applications and plain jobs that have crashed shared task managers since the last call.
pub fn take_culprits(cluster: &Cluster) -> Vec<Culprit> {
    cluster.members.lock().take_culprits()
}
