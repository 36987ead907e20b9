//! Decides which task managers to start and stop. Pure.
//!
//! A planner lasts for one leader's term. It learns the instances of earlier leaders from the
//! backend's list, and counts them as starting until they register.

mod failures;
mod life_cycle;
mod scaling;

use std::collections::BTreeMap;

use weir_common::config::Config;

use crate::{Cluster, Instance, InstanceSpec, InstanceState, Limits, Pool, Sizing, StopMode};
use failures::Failures;

/// Time that a task manager gets to exit after its drain.
const EXIT_MS: u64 = 30_000;

/// The delays of the decision.
#[derive(Debug, Clone, Copy)]
pub struct Timing {
    /// Nothing is removed this early in a term, because task managers are still registering.
    pub settle_ms: u64,
    pub idle_ms: u64,
    /// 0 disables consolidation.
    pub consolidation_ms: u64,
    pub start_ms: u64,
    pub unresponsive_ms: u64,
    pub stop_ms: u64,
}

impl Timing {
    pub fn new(config: &Config) -> Self {
        Self {
            settle_ms: config.jobmanager.heartbeat_timeout_ms,
            idle_ms: config.provisioner.idle_timeout_ms,
            consolidation_ms: config.provisioner.consolidation_delay_ms,
            start_ms: config.provisioner.start_timeout_ms,
            unresponsive_ms: config.provisioner.unresponsive_timeout_ms,
            stop_ms: config.taskmanager.drain_timeout_ms.saturating_add(EXIT_MS),
        }
    }
}

/// An input of [`Planner::step`].
#[derive(Debug)]
pub enum Event<'a> {
    /// The backend's list, requested after all earlier actions were carried out.
    Listed(Result<Vec<Instance>, String>),
    /// The backend could not carry out an [`Action::Start`].
    StartFailed { name: String, reason: String },
    /// The current supply and demand. Also serves as the clock tick.
    Observed(&'a Cluster),
}

/// An output of [`Planner::step`]. The strings are instance names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    Start(InstanceSpec),
    Stop(String, StopMode),
    /// Give it no new work and move its jobs elsewhere.
    Retire(String),
    /// Undo [`Action::Retire`].
    Reinstate(String),
    /// The backend does not know it: move its jobs elsewhere and then tell it to exit.
    Dismiss(String),
    /// It has ended, or is being killed, although it was needed.
    Failed {
        name: String,
        reason: String,
    },
}

/// Why a pool does not have its task managers yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Obstacle {
    /// This many are starting, and nothing is known to be wrong.
    Starting(usize),
    /// Task managers do not start or do not stay up, for this reason.
    Failing(String),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// Not registered yet.
    Starting,
    Serving,
    /// Its jobs are moving to other task managers.
    Retiring,
    /// It was registered and no longer is.
    Lost,
    /// It is exiting at the request of someone else.
    Leaving,
    Stopping(StopMode),
}

#[derive(Debug)]
struct Tracked {
    pool: Pool,
    state: InstanceState,
    is_outdated: bool,
    /// When it was started or first listed.
    created_ms: u64,
    phase: Phase,
    phase_since_ms: u64,
    /// When the backend was last asked to stop it.
    stop_sent_ms: u64,
    surplus_since_ms: Option<u64>,
    slots: usize,
    used_slots: usize,
    is_movable: bool,
}

impl Tracked {
    fn new(pool: Pool, slots: usize, now_ms: u64) -> Self {
        Self {
            pool,
            state: InstanceState::Pending(None),
            is_outdated: false,
            created_ms: now_ms,
            phase: Phase::Starting,
            phase_since_ms: now_ms,
            stop_sent_ms: 0,
            surplus_since_ms: None,
            slots,
            used_slots: 0,
            is_movable: true,
        }
    }

    fn enter(&mut self, phase: Phase, now_ms: u64) {
        self.phase = phase;
        self.phase_since_ms = now_ms;
        self.surplus_since_ms = None;
    }

    fn stop(&mut self, name: &str, mode: StopMode, now_ms: u64) -> Action {
        self.enter(Phase::Stopping(mode), now_ms);
        self.stop_sent_ms = now_ms;
        Action::Stop(name.to_owned(), mode)
    }

    /// Whether its slots count as capacity.
    fn is_active(&self) -> bool {
        matches!(self.phase, Phase::Starting | Phase::Serving)
    }
}

/// The provisioning decision of one leader.
#[derive(Debug)]
pub struct Planner {
    limits: Limits,
    timing: Timing,
    name_prefix: String,
    started: u64,
    instances: BTreeMap<String, Tracked>,
    failures: Failures,
    /// Nothing is decided before the existing instances are known.
    has_listed: bool,
    list_error: Option<String>,
    missing_slots: usize,
}

impl Planner {
    /// `name_prefix` must differ from that of every earlier planner. The clock starts at 0.
    pub fn new(limits: Limits, timing: Timing, name_prefix: String) -> Self {
        Self {
            limits,
            timing,
            name_prefix,
            started: 0,
            instances: BTreeMap::new(),
            failures: Failures::default(),
            has_listed: false,
            list_error: None,
            missing_slots: 0,
        }
    }

    /// Takes one event and returns the actions that follow from it.
    pub fn step(&mut self, now_ms: u64, event: Event) -> Vec<Action> {
        match event {
            Event::Listed(Ok(instances)) => self.listed(now_ms, instances),
            Event::Listed(Err(reason)) => {
                self.list_error = Some(reason);
                Vec::new()
            }
            Event::StartFailed { name, reason } => self.start_failed(now_ms, name, reason),
            Event::Observed(_) if !self.has_listed => Vec::new(),
            Event::Observed(cluster) => {
                let mut actions = self.follow(now_ms, &cluster.workers);
                actions.extend(self.scale(now_ms, &Sizing::new(self.limits, cluster)));
                actions
            }
        }
    }

    /// Why a pool may lack slots that were granted to it.
    pub fn obstacle(&self, pool: &Pool) -> Option<Obstacle> {
        let starting = || self.in_phase(pool, Phase::Starting);
        let pending = starting().find_map(|(_, tracked)| match &tracked.state {
            InstanceState::Pending(reason) => reason.as_deref(),
            _ => None,
        });
        let reason = (self.list_error.as_deref())
            .or(pending)
            .or_else(|| self.failures.persistent_reason(pool));
        match (reason, starting().count()) {
            (Some(reason), _) => Some(Obstacle::Failing(reason.to_owned())),
            (None, 0) => None,
            (None, count) => Some(Obstacle::Starting(count)),
        }
    }

    /// Whether every instance is serving, so that the backend's list is unlikely to change.
    pub fn is_steady(&self) -> bool {
        let is_serving = |tracked: &Tracked| tracked.phase == Phase::Serving;
        self.has_listed && self.list_error.is_none() && self.instances.values().all(is_serving)
    }

    /// Instances in any phase.
    pub fn instance_count(&self) -> usize {
        self.instances.len()
    }

    /// Granted slots that no registered task manager provides.
    pub fn missing_slots(&self) -> usize {
        self.missing_slots
    }

    fn in_phase<'a>(
        &'a self,
        pool: &'a Pool,
        phase: Phase,
    ) -> impl Iterator<Item = (&'a String, &'a Tracked)> {
        let all = self.instances.iter();
        all.filter(move |(_, tracked)| tracked.pool == *pool && tracked.phase == phase)
    }

    fn slots_in(&self, pool: &Pool, phase: Phase) -> usize {
        let instances = self.in_phase(pool, phase);
        instances.map(|(_, tracked)| tracked.slots).sum()
    }
}

#[cfg(test)]
mod simulation;
#[cfg(test)]
mod tests;
