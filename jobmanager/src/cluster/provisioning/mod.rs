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
use weir_provisioner::{Planner, Sizing};

pub use capacity::{check, check_dedicated, expects_slots, explain, explain_memory, obtainable};
pub use claims::admit;
pub use driver::run;
pub use reservation::{Reservation, acquire, check_memory, reserve};

use crate::cluster::members::Members;
use crate::leadership::Surroundings;

/// The provisioner's state in one term of leadership.
#[derive(Default)]
pub struct Provisioning {
    /// Absent without a backend. Never locked before `Leadership::members`.
    planner: Mutex<Option<Planner>>,
    /// As of the driver's latest turn. Never locked before `Leadership::members`.
    sizing: Mutex<Option<Sizing>>,
    /// Wakes the driver when demand has grown.
    demand_changed: Notify,
}

/// The empty set of task managers with which a leader begins.
pub fn members(surroundings: &Surroundings) -> Members {
    let members = Members::new(surroundings.avoidance).with_quotas(&surroundings.config.profiles);
    match surroundings.backend {
        Some(_) => members.isolating_after(surroundings.config.provisioner.isolate_after_crashes),
        None => members,
    }
}
