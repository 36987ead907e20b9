//! Keeps the jobs of a profile within its `max_slots`. Pure.

use std::collections::BTreeMap;

use weir_common::config::Profiles;
use weir_provisioner::{Demand, PoolName};

use super::{Claim, Members};

impl Members {
    pub fn with_quotas(mut self, profiles: &Profiles) -> Self {
        for (name, profile) in &profiles.0 {
            self.quotas.extend(
                profile
                    .max_slots
                    .map(|slots| (name.clone(), slots as usize)),
            );
        }
        self
    }

    pub fn quota(&self, profile: &str) -> Option<usize> {
        self.quotas.get(profile).copied()
    }

    /// The most slots that the quota leaves to an owner, including those that it holds.
    pub fn quota_of_owner(&self, owner: &str, profile: &str) -> usize {
        self.quota_left(owner, profile, |_, claim| claim.owner != owner)
    }

    /// The same for one job, because a backfill gives an owner two.
    pub(super) fn quota_of_job(&self, job_id: &str) -> usize {
        self.claim(job_id).map_or(usize::MAX, |claim| {
            self.quota_left(&claim.owner, &claim.profile, |other, _| other != job_id)
        })
    }

    fn quota_left(
        &self,
        owner: &str,
        profile: &str,
        counts: impl Fn(&str, &Claim) -> bool,
    ) -> usize {
        let Some(quota) = self.quota(profile) else {
            return usize::MAX;
        };
        let jobs = self
            .claims()
            .filter(|(job_id, claim)| claim.profile == profile && counts(job_id, claim));
        let held: usize = jobs
            .map(|(job_id, _)| self.held.hosts(job_id).count())
            .sum();
        let reserved = self.withheld_in(owner, |pool| PoolName::parse(pool).profile == profile);
        quota.saturating_sub(held + reserved)
    }

    /// Nothing is provisioned for a job that waits for its quota.
    pub(super) fn within_quotas(&self, mut demands: Vec<Demand>) -> Vec<Demand> {
        let mut left: BTreeMap<String, usize> = self.quotas.clone();
        demands.retain_mut(|demand| {
            let Some(left) = left.get_mut(PoolName::of(&demand.pool).profile) else {
                return true;
            };
            let mut jobs = self.jobs_of(&demand.owner);
            if demand.slots > *left && !jobs.any(|job_id| self.held.hosts(job_id).next().is_some())
            {
                return false;
            }
            *left = left.saturating_sub(demand.slots);
            demand.optional_slots = demand.optional_slots.min(*left);
            true
        });
        demands
    }
}
