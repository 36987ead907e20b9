//! A simulated backend, slot allocator and leader for the planner's tests.

use std::collections::BTreeMap;

use super::*;
use crate::{Demand, Worker};

pub const TICK_MS: u64 = 100;
pub const TIMING: Timing = Timing {
    settle_ms: 1000,
    idle_ms: 5000,
    consolidation_ms: 10_000,
    start_ms: 8000,
    unresponsive_ms: 3000,
    stop_ms: 6000,
};

/// What happens to instances that are started.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    Refused,
    NeverRegisters,
    ExitsAtOnce,
}

#[derive(Debug)]
pub struct Machine {
    pub pool: Pool,
    pub slots: usize,
    pub is_manual: bool,
    pub state: InstanceState,
    pub is_outdated: bool,
    /// `None` if it hangs.
    pub registers_ms: Option<u64>,
    is_retiring: bool,
    /// The owner of each used slot.
    pub used: Vec<String>,
}

impl Machine {
    fn new(pool: Pool, slots: usize, registers_ms: Option<u64>) -> Self {
        Self {
            pool,
            slots,
            is_manual: false,
            state: InstanceState::Running,
            is_outdated: false,
            registers_ms,
            is_retiring: false,
            used: Vec::new(),
        }
    }

    fn is_registered(&self, now_ms: u64) -> bool {
        self.state == InstanceState::Running && self.registers_ms.is_some_and(|at| at <= now_ms)
    }
}

pub struct Simulation {
    pub limits: Limits,
    pub planner: Planner,
    pub machines: BTreeMap<String, Machine>,
    pub jobs: Vec<Demand>,
    pub fault: Option<Fault>,
    pub are_jobs_movable: bool,
    pub starts: usize,
    pub now_ms: u64,
    term_began_ms: u64,
    terms: u32,
}

impl Simulation {
    pub fn new(min_task_managers: usize, max_task_managers: usize, spare_slots: usize) -> Self {
        let limits = Limits {
            has_profiles: false,
            min_task_managers,
            max_task_managers,
            slots: 4,
            spare_slots,
        };
        Self {
            limits,
            planner: Planner::new(limits, TIMING, "t0".to_owned()),
            machines: BTreeMap::new(),
            jobs: Vec::new(),
            fault: None,
            are_jobs_movable: true,
            starts: 0,
            now_ms: 0,
            term_began_ms: 0,
            terms: 0,
        }
    }

    pub fn submit(&mut self, owner: &str, slots: usize, is_dedicated: bool) {
        self.jobs.push(Demand {
            owner: owner.to_owned(),
            pool: is_dedicated.then(|| owner.to_owned()),
            slots,
            ..Demand::default()
        });
    }

    pub fn cancel(&mut self, owner: &str) {
        self.jobs.retain(|job| job.owner != owner);
        self.release(owner);
    }

    pub fn start_by_hand(&mut self, name: &str, slots: usize) {
        let machine = Machine {
            is_manual: true,
            ..Machine::new(None, slots, Some(0))
        };
        self.machines.insert(name.to_owned(), machine);
    }

    /// The process exits, or hangs.
    pub fn fail(&mut self, name: &str, exits: bool) {
        let machine = self.machines.get_mut(name).unwrap();
        machine.registers_ms = None;
        if exits {
            machine.state = InstanceState::Exited("crashed".to_owned());
        }
        for owner in machine.used.clone() {
            self.release(&owner);
        }
    }

    pub fn change_leader(&mut self) {
        self.terms += 1;
        self.term_began_ms = self.now_ms;
        self.planner = Planner::new(self.limits, TIMING, format!("t{}", self.terms));
        for machine in self.machines.values_mut() {
            machine.is_retiring = false;
            let delay_ms = if machine.is_manual { 0 } else { 500 };
            machine.registers_ms = machine.registers_ms.map(|_| self.now_ms + delay_ms);
        }
    }

    pub fn provisioned(&self) -> Vec<String> {
        let all = self.machines.iter().filter(|(_, it)| !it.is_manual);
        all.map(|(name, _)| name.clone()).collect()
    }

    pub fn is_running(&self, owner: &str) -> bool {
        let mut used = self.machines.values().flat_map(|machine| &machine.used);
        used.any(|holder| holder == owner)
    }

    pub fn run(&mut self, duration_ms: u64) {
        for _ in 0..duration_ms / TICK_MS {
            self.now_ms += TICK_MS;
            self.machines
                .retain(|_, machine| machine.state != InstanceState::Stopping);
            self.allocate();
            self.step(Event::Listed(Ok(self.list())));
            self.step(Event::Observed(&self.cluster()));
            assert!(self.provisioned().len() <= self.limits.max_task_managers);
        }
    }

    pub fn cluster(&self) -> Cluster {
        let registered = (self.machines.iter()).filter(|(_, it)| it.is_registered(self.now_ms));
        let workers = registered.map(|(name, machine)| Worker {
            instance: (!machine.is_manual).then(|| name.clone()),
            pool: machine.pool.clone(),
            slots: machine.slots,
            used_slots: machine.used.len(),
            is_draining: false,
            is_movable: self.are_jobs_movable || machine.used.is_empty(),
        });
        let mut demands = self.jobs.clone();
        demands.sort_by_key(|job| !self.is_running(&job.owner));
        Cluster {
            memory: Default::default(),
            workers: workers.collect(),
            demands,
        }
    }

    fn list(&self) -> Vec<Instance> {
        let all = self.machines.iter().filter(|(_, it)| !it.is_manual);
        all.map(|(name, machine)| Instance {
            name: name.clone(),
            pool: machine.pool.clone(),
            state: machine.state.clone(),
            outdated: machine.is_outdated,
        })
        .collect()
    }

    fn release(&mut self, owner: &str) {
        for machine in self.machines.values_mut() {
            machine.used.retain(|holder| holder != owner);
        }
    }

    /// Places waiting jobs, and moves running ones off retiring machines.
    fn allocate(&mut self) {
        for job in self.jobs.clone() {
            let must_move = (self.machines.values())
                .any(|machine| machine.is_retiring && machine.used.contains(&job.owner));
            if self.is_running(&job.owner) && !must_move {
                continue;
            }
            let mut open = Vec::new();
            for (name, machine) in &self.machines {
                if machine.is_registered(self.now_ms)
                    && !machine.is_retiring
                    && machine.pool == job.pool
                {
                    let others = machine.used.iter().filter(|it| **it != job.owner).count();
                    open.extend(vec![(others == 0, name.clone()); machine.slots - others]);
                }
            }
            if open.len() >= job.slots {
                self.release(&job.owner);
                open.sort();
                for (_, name) in &open[..job.slots] {
                    let machine = self.machines.get_mut(name).unwrap();
                    machine.used.push(job.owner.clone());
                }
            }
        }
    }

    fn step(&mut self, event: Event) {
        for action in self.planner.step(self.now_ms - self.term_began_ms, event) {
            match action {
                Action::Start(spec) => self.start(spec),
                Action::Stop(name, mode) => self.stop(&name, mode),
                Action::Retire(name) => self.machines.get_mut(&name).unwrap().is_retiring = true,
                Action::Reinstate(name) => {
                    self.machines.get_mut(&name).unwrap().is_retiring = false
                }
                Action::Dismiss(name) => panic!("dismissed the listed instance {name}"),
                Action::Failed { .. } => {}
            }
        }
    }

    fn start(&mut self, InstanceSpec { name, pool }: InstanceSpec) {
        self.starts += 1;
        if self.fault == Some(Fault::Refused) {
            let reason = "quota exceeded".to_owned();
            return self.step(Event::StartFailed { name, reason });
        }
        let registers_ms = self.fault.is_none().then_some(self.now_ms + 300);
        let mut machine = Machine::new(pool, self.limits.slots, registers_ms);
        if self.fault == Some(Fault::ExitsAtOnce) {
            machine.state = InstanceState::Exited("bad configuration".to_owned());
        }
        assert!(self.machines.insert(name, machine).is_none());
    }

    fn stop(&mut self, name: &str, mode: StopMode) {
        let machine = self.machines.get_mut(name).unwrap();
        assert!(!machine.is_manual && machine.used.is_empty(), "{machine:?}");
        let is_hung = machine.registers_ms.is_none();
        assert!(mode == StopMode::Drain || is_hung, "killed {machine:?}");
        if mode == StopMode::Kill || !is_hung {
            machine.state = InstanceState::Stopping;
        }
    }
}
