//! Divides the allowed number of task managers among the pools.

use std::collections::{BTreeMap, BTreeSet};

use weir_common::config::{Config, DEFAULT_PROFILE, effective_profile};

use crate::PoolName;

/// A group of task managers. `None` is the shared pool.
pub type Pool = Option<String>;

/// How much may be provisioned.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// Task managers in the shared pool.
    pub min_task_managers: usize,
    /// Task managers in all pools together.
    pub max_task_managers: usize,
    /// Slots of a new task manager; at least 1.
    pub slots: usize,
    /// Free slots to keep in the shared pool.
    pub spare_slots: usize,
    /// The shared pool that has the minimum and the spare is that of the profile `default`.
    pub has_profiles: bool,
}

impl Limits {
    /// The configured limits for a backend whose task managers have `slots` slots.
    pub fn new(config: &Config, slots: u32) -> Self {
        let (profiles, config) = (&config.profiles, &config.provisioner);
        let has_default = profiles.get(profiles.effective(DEFAULT_PROFILE)).is_ok();
        let standing = |count: u32| if has_default { count as usize } else { 0 };
        Self {
            min_task_managers: standing(config.min_task_managers.min(config.max_task_managers)),
            max_task_managers: config.max_task_managers as usize,
            slots: slots.max(1) as usize,
            spare_slots: standing(config.spare_slots),
            has_profiles: !profiles.is_empty(),
        }
    }

    fn standing_pool(&self) -> Pool {
        let profile = effective_profile("", self.has_profiles);
        (self.has_profiles).then(|| PoolName { pool: "", profile }.joined().into_owned())
    }
}

/// A registered task manager.
#[derive(Debug, Clone, Default)]
pub struct Worker {
    /// Its name at the backend. `None` if it was started by hand.
    pub instance: Option<String>,
    pub pool: Pool,
    pub slots: usize,
    pub used_slots: usize,
    /// It has announced that it will exit, or was dismissed.
    pub is_draining: bool,
    /// All of its jobs can move to other task managers without a restart.
    pub is_movable: bool,
}

/// The slots that one application or job needs in one pool, including those that it holds.
#[derive(Debug, Clone, Default)]
pub struct Demand {
    pub owner: String,
    pub pool: Pool,
    /// Granted in full or not at all.
    pub slots: usize,
    /// Further slots, granted as far as the limit allows.
    pub optional_slots: usize,
    /// It takes every free slot, so a spare would never stay free.
    pub is_greedy: bool,
}

/// Supply and demand at one moment.
#[derive(Debug, Clone, Default)]
pub struct Cluster {
    pub workers: Vec<Worker>,
    /// In order of priority.
    pub demands: Vec<Demand>,
    /// For the pools in which memory runs out before slots do.
    pub memory: BTreeMap<Pool, MemoryDemand>,
}

/// The provisioned task managers that a pool needs for its jobs' memory.
#[derive(Debug, Clone, Default)]
pub struct MemoryDemand {
    pub occupied: usize,
    /// For each job that needs more. Granted in full or not at all.
    pub further: Vec<usize>,
}

/// The slots that each pool is to have.
#[derive(Debug, Clone)]
pub struct Sizing {
    limits: Limits,
    pools: BTreeMap<Pool, PoolSize>,
    grants: BTreeMap<(String, Pool), usize>,
    refused: BTreeSet<String>,
    /// The limit keeps a job from getting the memory that it needs.
    lacks_memory: bool,
}

#[derive(Debug, Clone, Copy, Default)]
struct PoolSize {
    /// Slots of task managers that were started by hand.
    manual: usize,
    granted: usize,
    /// The slots of [`Cluster::memory`], as far as the limit allows.
    for_memory: usize,
    spare: usize,
}

impl Sizing {
    /// Grants demands in order while they fit, then optional slots, then the spare.
    pub fn new(limits: Limits, cluster: &Cluster) -> Self {
        let standing = limits.standing_pool();
        let mut sizing = Self {
            limits,
            pools: BTreeMap::from([(standing.clone(), PoolSize::default())]),
            grants: BTreeMap::new(),
            refused: BTreeSet::new(),
            lacks_memory: false,
        };
        for worker in &cluster.workers {
            if worker.instance.is_none() && !worker.is_draining {
                sizing.pool_mut(&worker.pool).manual += worker.slots;
            }
        }
        for (pool, memory) in &cluster.memory {
            let count = sizing.task_managers_left(pool).min(memory.occupied);
            sizing.pool_mut(pool).for_memory = count * limits.slots;
        }
        for demand in &cluster.demands {
            if demand.slots <= sizing.room(&demand.pool) {
                sizing.grant(demand, demand.slots);
            } else {
                sizing.refused.insert(demand.owner.clone());
            }
        }
        for (pool, memory) in &cluster.memory {
            for count in &memory.further {
                let slots = sizing.pool(pool).for_memory + count * limits.slots;
                if slots <= sizing.task_managers_left(pool) * limits.slots {
                    sizing.pool_mut(pool).for_memory = slots;
                } else {
                    sizing.lacks_memory = true;
                }
            }
        }
        for demand in &cluster.demands {
            if demand.optional_slots > 0 && !sizing.is_refused(&demand.owner) {
                let slots = demand.optional_slots.min(sizing.room(&demand.pool));
                sizing.grant(demand, slots);
            }
        }
        let takes_spare = |demand: &Demand| demand.is_greedy && demand.pool == standing;
        if !cluster.demands.iter().any(takes_spare) {
            sizing.pool_mut(&standing).spare = limits.spare_slots.min(sizing.room(&standing));
        }
        sizing
    }

    fn grant(&mut self, demand: &Demand, slots: usize) {
        self.pool_mut(&demand.pool).granted += slots;
        let key = (demand.owner.clone(), demand.pool.clone());
        *self.grants.entry(key).or_default() += slots;
    }

    /// The most slots that an owner can have in a pool, including those that it was granted.
    pub fn obtainable(&self, owner: &str, pool: &Pool) -> usize {
        let granted = self.grants.get(&(owner.to_owned(), pool.clone()));
        granted.copied().unwrap_or(0) + self.room(pool)
    }

    /// Slots that can still be granted in a pool. The spare does not stand in their way.
    pub fn room(&self, pool: &Pool) -> usize {
        let task_managers = self.task_managers_left(pool);
        let size = self.pool(pool);
        (task_managers * self.limits.slots + size.manual).saturating_sub(size.granted)
    }

    /// Those that the other pools do not require.
    fn task_managers_left(&self, pool: &Pool) -> usize {
        let others = self.pools.keys().filter(|other| *other != pool);
        let taken: usize = others
            .map(|other| self.required_slots(other).div_ceil(self.limits.slots))
            .sum();
        self.limits.max_task_managers.saturating_sub(taken)
    }

    /// Whether the owner's demand exceeds the limit.
    pub fn is_refused(&self, owner: &str) -> bool {
        self.refused.contains(owner)
    }

    /// Whether it refuses something that the other sizing grants.
    pub(crate) fn refuses_more_than(&self, other: &Self) -> bool {
        !self.refused.is_subset(&other.refused) || (self.lacks_memory && !other.lacks_memory)
    }

    pub(crate) fn pools(&self) -> impl Iterator<Item = &Pool> {
        self.pools.keys()
    }

    /// Provisioned slots that the pool is to have, including the spare.
    pub(crate) fn target_slots(&self, pool: &Pool) -> usize {
        let size = self.pool(pool);
        let wanted = (size.granted + size.spare).saturating_sub(size.manual);
        wanted.max(self.required_slots(pool))
    }

    /// Provisioned slots that the pool's jobs need.
    pub(crate) fn needed_slots(&self, pool: &Pool) -> usize {
        let size = self.pool(pool);
        size.granted
            .saturating_sub(size.manual)
            .max(size.for_memory)
    }

    fn required_slots(&self, pool: &Pool) -> usize {
        let minimum = if *pool == self.limits.standing_pool() {
            self.limits.min_task_managers * self.limits.slots
        } else {
            0
        };
        self.needed_slots(pool).max(minimum)
    }

    fn pool(&self, pool: &Pool) -> PoolSize {
        self.pools.get(pool).copied().unwrap_or_default()
    }

    fn pool_mut(&mut self, pool: &Pool) -> &mut PoolSize {
        self.pools.entry(pool.clone()).or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: Limits = Limits {
        has_profiles: false,
        min_task_managers: 1,
        max_task_managers: 3,
        slots: 4,
        spare_slots: 2,
    };

    fn demand(owner: &str, pool: Option<&str>, slots: usize) -> Demand {
        Demand {
            owner: owner.to_owned(),
            pool: pool.map(str::to_owned),
            slots,
            ..Demand::default()
        }
    }

    fn sizing(demands: Vec<Demand>) -> Sizing {
        let workers = Vec::new();
        Sizing::new(
            LIMITS,
            &Cluster {
                workers,
                demands,
                ..Cluster::default()
            },
        )
    }

    #[test]
    fn memory_adds_task_managers_up_to_the_limit() {
        for (count, slots) in [(1, 8), (2, 12), (9, 4)] {
            let cluster = Cluster {
                demands: vec![demand("a", None, 2)],
                memory: BTreeMap::from([(
                    None,
                    MemoryDemand {
                        occupied: 1,
                        further: vec![count],
                    },
                )]),
                ..Cluster::default()
            };
            assert_eq!(Sizing::new(LIMITS, &cluster).needed_slots(&None), slots);
        }
    }

    #[test]
    fn a_new_pool_gets_no_task_manager_whose_memory_is_in_use() {
        let cluster = Cluster {
            demands: vec![demand("a", None, 3), demand("new", Some("new"), 1)],
            memory: BTreeMap::from([(
                None,
                MemoryDemand {
                    occupied: 3,
                    further: Vec::new(),
                },
            )]),
            ..Cluster::default()
        };
        assert!(Sizing::new(LIMITS, &cluster).is_refused("new"));
    }

    #[test]
    fn a_demand_beyond_the_limit_gets_nothing_and_blocks_nobody() {
        let sizing = sizing(vec![demand("huge", None, 13), demand("small", None, 3)]);
        assert!(sizing.is_refused("huge") && !sizing.is_refused("small"));
        assert_eq!(sizing.target_slots(&None), 5);
        assert_eq!(sizing.room(&None), 9);
        assert_eq!(sizing.obtainable("small", &None), 12);
    }

    #[test]
    fn dedicated_pools_displace_the_spare_but_not_the_minimum() {
        let dedicated = |name| demand(name, Some(name), 1);
        let shared = demand("s", None, 4);
        let full = sizing(vec![shared, dedicated("a"), dedicated("b")]);
        assert_eq!(full.target_slots(&None), 4);
        assert_eq!(full.room(&Some("a".to_owned())), 3);
        assert!(sizing(["a", "b", "c"].map(dedicated).to_vec()).is_refused("c"));
    }

    #[test]
    fn optional_slots_are_granted_up_to_the_limit() {
        let adaptive = Demand {
            optional_slots: 100,
            ..demand("adaptive", None, 1)
        };
        let sizing = sizing(vec![adaptive, demand("a", Some("a"), 1)]);
        assert_eq!(sizing.target_slots(&None), 8);
        assert!(!sizing.is_refused("a"));
    }

    #[test]
    fn no_spare_is_kept_beside_a_job_that_would_take_it() {
        let reactive = Demand {
            is_greedy: true,
            ..demand("reactive", None, 4)
        };
        assert_eq!(sizing(vec![reactive]).target_slots(&None), 4);
    }
}
