//! How many provisioned task managers a pool needs if memory runs out before slots do. Pure.
//!
//! Running jobs stay where they are, and the others are placed first-fit. The count is therefore
//! the same before and after a new task manager registers.

use std::collections::{BTreeMap, BTreeSet};

use weir_common::job_memory::{Need, Offer};
use weir_provisioner::{MemoryDemand, Pool, PoolName};

use super::pools::optional;
use super::{Claim, Members};

/// What a job needs, or will need after the operation that has booked slots for it.
struct Wish<'a> {
    id: &'a str,
    need: Need,
    slots: usize,
}

/// A task manager during the placement. One that is yet to start has an empty ID.
struct Bin<'a> {
    id: &'a str,
    offer: Option<Offer>,
    free_slots: usize,
    added_bytes: u64,
    is_provisioned: bool,
    is_used: bool,
}

impl Bin<'_> {
    /// Adds up to `wanted` slots to the job's `own`, and returns how many.
    fn take(&mut self, need: Need, wanted: usize, own: usize, taken_bytes: u64) -> usize {
        let mut slots = wanted.min(self.free_slots);
        if let Some(offer) = self.offer {
            let fitting = offer.fitting_slots(need, taken_bytes.saturating_add(self.added_bytes));
            slots = slots.min(fitting.saturating_sub(own));
            self.added_bytes += offer
                .charge(need, own + slots)
                .saturating_sub(offer.charge(need, own));
        }
        self.free_slots -= slots;
        self.is_used |= slots > 0;
        slots
    }
}

impl Members {
    /// Has no entry for a pool in which counting slots is enough.
    pub(super) fn memory_demands(&self) -> BTreeMap<Pool, MemoryDemand> {
        if self.provisioned.is_empty() && self.members.values().all(|member| member.offer.is_none())
        {
            return BTreeMap::new();
        }
        let mut pools: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (job_id, claim) in self.claims() {
            pools
                .entry(self.pool_of(job_id))
                .or_default()
                .push(self.wish(job_id, claim));
        }
        pools
            .iter()
            .filter_map(|(pool, jobs)| Some((optional(pool), self.pack(pool, jobs)?)))
            .collect()
    }

    fn pack(&self, pool: &str, jobs: &[Wish]) -> Option<MemoryDemand> {
        let model = self.provisioned.get(PoolName::parse(pool).profile).copied();
        let mut bins = self.bins(pool);
        let mut offers: Vec<Offer> = bins
            .iter()
            .filter_map(|bin| bin.offer)
            .chain(model)
            .collect();
        offers.dedup();
        let is_large = |need: Need| offers.iter().any(|offer| offer.is_large(need));
        if !jobs.iter().any(|job| is_large(job.need)) {
            return None;
        }
        let count = |bins: &[Bin]| {
            bins.iter()
                .filter(|bin| bin.is_provisioned && bin.is_used)
                .count()
        };
        let mut demand = MemoryDemand {
            occupied: count(&bins),
            further: Vec::new(),
        };
        for job in jobs {
            let (job_id, before) = (job.id, count(&bins));
            let mut lacking = self.lacking_slots(job, pool);
            for bin in &mut bins {
                if lacking > 0 && bin.free_slots > 0 {
                    let (own, taken) = (
                        self.slots_on(bin.id, job_id),
                        self.taken_bytes(bin.id, job_id),
                    );
                    lacking -= bin.take(job.need, lacking, own, taken);
                }
            }
            while lacking > 0 {
                // If the size is unknown, one task manager is started to learn it.
                let mut bin = Bin {
                    id: "",
                    offer: model,
                    free_slots: model.map_or(usize::MAX, |offer| offer.slots),
                    added_bytes: 0,
                    is_provisioned: true,
                    is_used: false,
                };
                lacking -= bin.take(job.need, lacking, 0, 0);
                if !bin.is_used {
                    break;
                }
                bins.push(bin);
            }
            if count(&bins) > before {
                demand.further.push(count(&bins) - before);
            }
        }
        Some(demand)
    }

    /// Those that could be removed come last, as in the scheduler.
    fn bins(&self, pool: &str) -> Vec<Bin<'_>> {
        let serving = self
            .iter()
            .filter(|(id, member)| self.serves(id, member, pool));
        let bins = serving.map(|(id, member)| Bin {
            id,
            offer: member.offer,
            free_slots: self.free_slots(id) as usize,
            added_bytes: 0,
            is_provisioned: !member.instance.is_empty(),
            is_used: self.held.count_on(id) > 0
                || self
                    .bookings()
                    .any(|booking| booking.kept_bytes.contains_key(id)),
        });
        let mut bins: Vec<_> = bins.collect();
        bins.sort_by_key(|bin| bin.is_provisioned && !bin.is_used);
        bins
    }

    fn wish<'a>(&self, id: &'a str, claim: &Claim) -> Wish<'a> {
        let mut wish = Wish {
            id,
            need: claim.memory,
            slots: claim.slots,
        };
        for booking in self
            .bookings()
            .filter(|booking| booking.owner == claim.owner)
        {
            if self.booked_job(booking) == Some(id) {
                wish.need = self.booked_need(booking);
                wish.slots = wish.slots.max(booking.slots);
            }
        }
        wish
    }

    fn lacking_slots(&self, job: &Wish, pool: &str) -> usize {
        if job.slots > self.quota_of_job(job.id) {
            return 0;
        }
        // A task manager that has not registered with this leader is expected to.
        let hosts: BTreeSet<_> = self
            .held
            .hosts(job.id)
            .filter(|id| !self.knows(id) || self.is_serving(id, pool))
            .collect();
        let kept = hosts.into_iter().map(|id| {
            self.slots_on(id, job.id)
                .min(self.slots_for(id, job.id, job.need))
        });
        job.slots.saturating_sub(kept.sum())
    }
}
