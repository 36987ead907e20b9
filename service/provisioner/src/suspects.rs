//! Finds the application that keeps crashing a shared task manager. Pure.
//!
//! A crash implicates every job on the task manager. Jobs that are implicated again are split over
//! temporary quarantine pools, so that each further crash involves fewer of them. A job is the
//! culprit only when a task manager crashes with nothing else on it.

use std::collections::{BTreeMap, BTreeSet};

/// Crashes are forgotten this long after the last one.
const MEMORY_MS: i64 = 30 * 60_000;
/// The jobs of one crash are split over this many pools.
const SPLIT: usize = 4;
/// Bounds the cost of crashes that no job has caused, such as a machine running out of memory.
const POOLS_MAX: usize = 8;

/// An application or job that has crashed a task manager by itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Culprit {
    pub owner: String,
    pub crashes: u32,
}

#[derive(Debug, Default)]
struct Suspect {
    crashes: u32,
    last_ms: i64,
    pool: Option<String>,
    /// Identifies the split that put it in its pool.
    split: Option<u64>,
    is_culprit: bool,
}

/// The applications and jobs, called owners, that were on task managers that crashed.
#[derive(Debug, Default)]
pub struct Suspects {
    /// Crashes that make a culprit; 0 disables all of this.
    threshold: u32,
    owners: BTreeMap<String, Suspect>,
    pools_created: u64,
    unreported: Vec<Culprit>,
}

impl Suspects {
    pub fn new(threshold: u32) -> Self {
        Self {
            threshold,
            ..Self::default()
        }
    }

    /// Records the crash of a task manager on which these owners ran.
    pub fn crashed(&mut self, owners: &BTreeSet<String>, now_ms: i64) {
        if self.threshold == 0 {
            return;
        }
        self.clear_other_groups(owners);
        let mut repeated = Vec::new();
        for owner in owners {
            let suspect = self.owners.entry(owner.clone()).or_default();
            suspect.crashes = suspect.crashes.saturating_add(1);
            suspect.last_ms = now_ms;
            if suspect.crashes >= self.threshold.min(2) && !suspect.is_culprit {
                repeated.push((owner, suspect.crashes));
            }
        }
        match repeated.as_slice() {
            [(owner, crashes)] if owners.len() == 1 && *crashes >= self.threshold => {
                self.convict(owner, *crashes);
            }
            _ => self.split(repeated.into_iter().map(|(owner, _)| owner).collect()),
        }
    }

    /// A crash in one group of a split clears the other groups.
    fn clear_other_groups(&mut self, hit: &BTreeSet<String>) {
        let splits: BTreeSet<u64> = (hit.iter())
            .filter_map(|owner| self.owners.get(owner)?.split)
            .collect();
        let pools: BTreeSet<String> = (hit.iter())
            .filter_map(|owner| self.owners.get(owner)?.pool.clone())
            .collect();
        self.owners.retain(|_, suspect| {
            let is_sibling = suspect.split.is_some_and(|split| splits.contains(&split));
            !is_sibling || suspect.pool.as_ref().is_some_and(|it| pools.contains(it))
        });
    }

    /// The culprit moves to the pool of its own name, and the other suspects are cleared.
    fn convict(&mut self, owner: &str, crashes: u32) {
        if let Some(suspect) = self.owners.get_mut(owner) {
            suspect.is_culprit = true;
            suspect.split = None;
            suspect.pool = Some(owner.to_owned());
        }
        self.owners.retain(|_, suspect| suspect.is_culprit);
        let owner = owner.to_owned();
        self.unreported.push(Culprit { owner, crashes });
    }

    fn split(&mut self, owners: Vec<&String>) {
        let others = (self.owners.iter())
            .filter(|(owner, suspect)| !suspect.is_culprit && !owners.contains(owner));
        let pools: BTreeSet<_> = others.filter_map(|(_, it)| it.pool.as_ref()).collect();
        let groups = POOLS_MAX.saturating_sub(pools.len()).min(SPLIT) as u64;
        if groups == 0 {
            return;
        }
        for (index, owner) in (0..).zip(&owners) {
            let number = self.pools_created + index % groups + 1;
            if let Some(suspect) = self.owners.get_mut(*owner) {
                // No application name contains a slash.
                suspect.pool = Some(format!("quarantine/{number}"));
                suspect.split = Some(self.pools_created);
            }
        }
        self.pools_created += groups.min(owners.len() as u64);
    }

    /// The pool in which the owner must run instead of the shared one.
    pub fn pool_of(&self, owner: &str) -> Option<&str> {
        self.owners.get(owner)?.pool.as_deref()
    }

    /// The culprits that were found since the last call.
    pub fn take_culprits(&mut self) -> Vec<Culprit> {
        std::mem::take(&mut self.unreported)
    }

    /// Forgets old crashes and the owners that `keep` rejects. Returns whether there were any.
    pub fn retain(&mut self, now_ms: i64, keep: impl Fn(&str) -> bool) -> bool {
        let before = self.owners.len();
        self.owners
            .retain(|owner, suspect| now_ms - suspect.last_ms < MEMORY_MS && keep(owner));
        self.owners.len() < before
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn owners(count: usize) -> BTreeSet<String> {
        (0..count).map(|number| format!("app{number}")).collect()
    }

    #[test]
    fn only_the_culprit_is_convicted_and_its_neighbours_return_to_the_shared_pool() {
        for (count, most_crashes) in [(1, 3), (2, 3), (4, 3), (8, 4), (64, 5)] {
            let all = owners(count);
            for guilty in &all {
                let mut suspects = Suspects::new(3);
                let mut crashes = 0;
                while suspects.unreported.is_empty() {
                    let mut hit = all.clone();
                    hit.retain(|owner| suspects.pool_of(owner) == suspects.pool_of(guilty));
                    suspects.crashed(&hit, 0);
                    crashes += 1;
                    assert!(crashes <= most_crashes, "{guilty} of {count}");
                }
                let owner = guilty.clone();
                assert_eq!(suspects.take_culprits(), [Culprit { owner, crashes }]);
                for owner in &all {
                    let expected = (owner == guilty).then_some(owner.as_str());
                    assert_eq!(suspects.pool_of(owner), expected);
                }
            }
        }
    }

    #[test]
    fn crashes_that_are_far_apart_move_nothing() {
        let mut suspects = Suspects::new(3);
        for round in 0..5 {
            suspects.retain(round * MEMORY_MS, |_| true);
            suspects.crashed(&owners(1), round * MEMORY_MS);
            assert_eq!(suspects.pool_of("app0"), None);
        }
    }

    #[test]
    fn the_repeated_loss_of_all_task_managers_creates_few_pools() {
        let all: Vec<_> = owners(200).into_iter().collect();
        let mut suspects = Suspects::new(3);
        for hit in all.chunks(8).chain(all.chunks(8)) {
            suspects.crashed(&hit.iter().cloned().collect(), 0);
        }
        let pools: BTreeSet<_> = all.iter().filter_map(|it| suspects.pool_of(it)).collect();
        assert_eq!(pools.len(), POOLS_MAX);
        assert_eq!(suspects.take_culprits(), []);
    }

    #[test]
    fn a_threshold_of_zero_disables_it() {
        let mut suspects = Suspects::new(0);
        (0..9).for_each(|_| suspects.crashed(&owners(1), 0));
        assert_eq!(suspects.pool_of("app0"), None);
    }
}
