//! Slots that an operation asks for ahead of their use.

use std::sync::{Arc, Weak};
use std::time::Duration;

use weir_provisioner::Obstacle;

use super::capacity::{self, CapacityError};
use crate::cluster::members::{Applicant, Booking, MemoryShortage, Tenant};
use crate::leadership::Leadership;

/// Until it is dropped, the slots are provisioned and no other job gets them. Must not be dropped
/// while `Leadership::members` is locked.
pub struct Reservation {
    leader: Weak<Leadership>,
    id: u64,
    booking: Booking,
}

/// Reserves `slots` in total for an application or plain job. The slots that it holds count.
pub fn reserve(
    leader: &Arc<Leadership>,
    tenant: Tenant,
    slots: usize,
    slot_bytes: Option<u64>,
) -> Result<Reservation, CapacityError> {
    let booking = Booking {
        owner: tenant.owner.to_owned(),
        profile: tenant.profile.to_owned(),
        is_dedicated: tenant.is_dedicated,
        slots,
        slot_bytes,
        ..Booking::default()
    };
    let mut members = leader.members.lock();
    capacity::check(leader, &members, tenant, slots)?;
    let id = members.book(booking.clone());
    leader.provisioning.demand_changed.notify_one();
    Ok(Reservation {
        leader: Arc::downgrade(leader),
        id,
        booking,
    })
}

/// Reserves `slots` in total for a running job, and waits until they are there.
pub async fn acquire(
    leader: &Arc<Leadership>,
    job_id: &str,
    slots: usize,
) -> Result<Reservation, CapacityError> {
    if leader.backend.is_none() {
        // Says more than `reserve`: some task managers may be too old for the job.
        check_open_slots(leader, job_id, slots)?;
    }
    let claim = leader.members.lock().claim(job_id).cloned();
    let claim = claim.ok_or_else(|| CapacityError::Failing("the job has ended".to_owned()))?;
    let reservation = reserve(leader, claim.tenant(), slots, None)?;
    reservation.ready().await?;
    check_open_slots(leader, job_id, slots)?;
    Ok(reservation)
}

fn check_open_slots(leader: &Leadership, job_id: &str, slots: usize) -> Result<(), CapacityError> {
    let shortage = leader
        .members
        .lock()
        .memory_shortage(job_id, slots, leader.backend.is_some());
    if let Some(shortage) = shortage {
        return Err(shortage.into());
    }
    let record = leader.raft.view().read().job(job_id);
    let Some(graph) = record.as_ref().and_then(|record| record.graph.as_ref()) else {
        return Ok(());
    };
    let open = leader.members.lock().open_to(Applicant::new(job_id, graph));
    match slots <= open.open_slots {
        true => Ok(()),
        false => Err(CapacityError::Shortage(open.shortage(slots))),
    }
}

/// Fails if memory is short and no new task manager will change that.
pub fn check_memory(leader: &Leadership, booking: &Booking) -> Result<(), MemoryShortage> {
    let members = leader.members.lock();
    let shortage = members.booking_shortage(booking, leader.backend.is_some());
    let job_id = members.booked_job(booking).unwrap_or_default().to_owned();
    drop(members);
    match shortage {
        Some(MemoryShortage::Taken { .. }) if capacity::expects_slots(leader, &job_id) => Ok(()),
        shortage => shortage.map_or(Ok(()), Err),
    }
}

impl Reservation {
    /// Whether the slots are on registered task managers that have memory for them.
    pub fn is_ready(&self) -> bool {
        self.leader.upgrade().is_some_and(|leader| {
            let members = leader.members.lock();
            let pool = &*members.pool_for(self.booking.tenant());
            members.available(&self.booking.owner, pool) >= self.booking.slots
                && members
                    .booking_shortage(&self.booking, leader.backend.is_some())
                    .is_none()
        })
    }

    /// Waits for [`Self::is_ready`], for at most `jobmanager.slot_timeout_ms`.
    pub async fn ready(&self) -> Result<(), CapacityError> {
        let Some(leader) = self.leader.upgrade() else {
            return Err(CapacityError::Failing("the leader has changed".to_owned()));
        };
        check_memory(&leader, &self.booking)?;
        let timeout = Duration::from_millis(leader.config.jobmanager.slot_timeout_ms);
        let mut resources = leader.resources();
        let wait = async { while !self.is_ready() && resources.changed().await.is_ok() {} };
        if tokio::time::timeout(timeout, wait).await.is_ok() {
            return Ok(());
        }
        check_memory(&leader, &self.booking)?;
        let members = leader.members.lock();
        let pool = &*members.pool_for(self.booking.tenant());
        Err(match capacity::obstacle(&leader, pool) {
            Some(Obstacle::Failing(reason)) => CapacityError::Failing(reason),
            Some(Obstacle::Starting(_)) | None => CapacityError::TimedOut {
                needed: self.booking.slots,
                seconds: timeout.as_secs(),
            },
        })
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        if let Some(leader) = self.leader.upgrade() {
            leader.members.lock().unbook(self.id);
        }
    }
}
