//! How many provisioned task managers a pool needs if memory runs out before slots do. Pure.
//!
//! Running jobs stay where they are, and the others are placed first-fit. The count is therefore
//! the same before and after a new task manager registers.

use std::collections::BTreeMap;

use weir_common::job_memory::{Need, Offer};
use weir_provisioner::{Pool, PoolName};

use super::pools::optional;
use super::{Claim, Members};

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
    pub(super) fn least_task_managers(&self) -> BTreeMap<Pool, usize> {
        if self.provisioned.is_empty() && self.members.values().all(|member| member.offer.is_none())
        {
            return BTreeMap::new();
        }
        let mut pools: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (job_id, claim) in self.claims() {
            pools
                .entry(self.pool_of(job_id))
                .or_default()
                .push((job_id.as_str(), claim));
        }
        pools
            .iter()
            .filter_map(|(pool, jobs)| Some((optional(pool), self.pack(pool, jobs)?)))
            .collect()
    }

    fn pack(&self, pool: &str, jobs: &[(&str, &Claim)]) -> Option<usize> {
        let model = self.provisioned.get(PoolName::parse(pool).profile).copied();
        let mut bins = self.bins(pool);
        let mut offers: Vec<Offer> = bins
            .iter()
            .filter_map(|bin| bin.offer)
            .chain(model)
            .collect();
        offers.dedup();
        let is_large = |need: Need| offers.iter().any(|offer| offer.is_large(need));
        if !jobs.iter().any(|(_, claim)| is_large(claim.memory)) {
            return None;
        }
        for (job_id, claim) in jobs {
            let mut lacking = self.lacking_slots(job_id, claim, pool);
            for bin in &mut bins {
                if lacking > 0 && bin.free_slots > 0 {
                    let (own, taken) = (
                        self.slots_on(bin.id, job_id),
                        self.taken_bytes(bin.id, job_id),
                    );
                    lacking -= bin.take(claim.memory, lacking, own, taken);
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
                lacking -= bin.take(claim.memory, lacking, 0, 0);
                if !bin.is_used {
                    break;
                }
                bins.push(bin);
            }
        }
        Some(
            bins.iter()
                .filter(|bin| bin.is_provisioned && bin.is_used)
                .count(),
        )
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

    fn lacking_slots(&self, job_id: &str, claim: &Claim, pool: &str) -> usize {
        // The booking of a backfill covers both jobs, which have their own claims.
        let is_alone = self.jobs_of(&claim.owner).count() == 1;
        let booked = self
            .bookings()
            .filter(|booking| is_alone && booking.owner == claim.owner);
        let needed = booked
            .map(|booking| booking.slots)
            .fold(claim.slots, usize::max);
        // A task manager that has not registered with this leader is expected to.
        let hosts = self.held.hosts(job_id);
        let held = hosts
            .filter(|id| !self.knows(id) || self.is_serving(id, pool))
            .count();
        if needed <= held || needed > self.quota_of_job(job_id) {
            return 0;
        }
        needed - held
    }
}
