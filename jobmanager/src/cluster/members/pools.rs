//! The pool in which each job runs, reserved slots, and the demand that follows from both. Pure.
//!
//! A pool is named by a string, and the empty string is the shared pool. The owner of a job is its
//! application, or the job itself.

use std::borrow::Cow;
use std::cell::{Ref, RefCell};
use std::collections::{BTreeMap, BTreeSet};

use weir_common::job_memory::Need;
use weir_provisioner::{Cluster, Crash, Culprit, Demand, Limits, Pool, PoolName, Suspects, Worker};

use super::{Member, Members};

/// Task managers whose jobs are remembered until it is known whether they crashed.
const SILENT_MAX: usize = 1024;
/// A task manager went away together with another if it has not been heard since, give or take this long.
const TOGETHER_MS: i64 = 250;

/// The needs of a job that has not ended.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Claim {
    pub owner: String,
    pub profile: String,
    pub is_dedicated: bool,
    pub slots: usize,
    pub memory: Need,
    /// See [`Demand`].
    pub optional_slots: usize,
    pub is_greedy: bool,
    /// It can change task managers without losing state.
    pub is_movable: bool,
    /// The task manager and number of each slot of its latest attempt. Empty if it has never run.
    pub hosts: BTreeSet<(String, u32)>,
}

/// The order in which owners get free slots.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Turn {
    /// An application between two attempts, whose task managers are all still there.
    Restarting,
    /// By the ID of the booking.
    Booked(u64),
    /// An application that has lost a task manager, or a plain job that restarts.
    Displaced,
    New,
}

/// The jobs that have run and now lack slots. Cached, because every job asks after each change.
#[derive(Debug, Default)]
struct Returning {
    version: u64,
    /// By job ID.
    turns: BTreeMap<String, Turn>,
}

/// Slots that other owners may not take.
#[derive(Debug, Clone, Default)]
pub struct Booking {
    pub owner: String,
    pub profile: String,
    pub is_dedicated: bool,
    /// Including those that the owner holds.
    pub slots: usize,
    /// The memory of each slot, if it may differ from that of the running job.
    pub slot_bytes: Option<u64>,
    /// The memory that the owner held on each task manager. Set by [`Members::book`].
    pub kept_bytes: BTreeMap<String, u64>,
}

/// What determines the pool of a job.
#[derive(Debug, Clone, Copy)]
pub struct Tenant<'a> {
    pub owner: &'a str,
    pub profile: &'a str,
    pub is_dedicated: bool,
}

impl Claim {
    pub fn tenant(&self) -> Tenant<'_> {
        Tenant {
            owner: &self.owner,
            profile: &self.profile,
            is_dedicated: self.is_dedicated,
        }
    }
}

impl Booking {
    pub fn tenant(&self) -> Tenant<'_> {
        Tenant {
            owner: &self.owner,
            profile: &self.profile,
            is_dedicated: self.is_dedicated,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Pools {
    /// By job ID.
    claims: BTreeMap<String, Claim>,
    /// The job IDs of the claims, by owner.
    jobs: BTreeMap<String, BTreeSet<String>>,
    /// Earlier bookings have priority.
    bookings: BTreeMap<u64, Booking>,
    last_booking: u64,
    returning: RefCell<Returning>,
    suspects: Suspects,
    /// The provisioned task managers that went away, until it is known whether they crashed.
    silent: BTreeMap<String, Crash>,
    wave: Wave,
}

/// The cluster at the moment when the first of several task managers went away.
#[derive(Debug, Default)]
struct Wave {
    number: u64,
    /// The latest heartbeat at that time.
    heard_ms: i64,
    /// The owners on each provisioned task manager. A job that then restarts on a dead one has not crashed it.
    owners: BTreeMap<String, BTreeSet<String>>,
}

/// The empty name is that of the shared pool, or of no instance.
pub fn optional(name: &str) -> Pool {
    (!name.is_empty()).then(|| name.to_owned())
}

impl Members {
    /// Moves an owner to its own pool after it has crashed this many task managers.
    pub fn isolating_after(mut self, crashes: u32) -> Self {
        self.pools.suspects = Suspects::new(crashes);
        self
    }

    /// Records the needs of a job, or with `None` that it has ended.
    pub fn set_claim(&mut self, job_id: &str, claim: Option<Claim>) {
        if self.claim(job_id) == claim.as_ref() {
            return;
        }
        self.version += 1;
        if let Some(former) = self.pools.claims.remove(job_id) {
            let jobs = self.pools.jobs.entry(former.owner.clone()).or_default();
            jobs.remove(job_id);
            if jobs.is_empty() {
                self.pools.jobs.remove(&former.owner);
            }
        }
        if let Some(claim) = claim {
            let jobs = self.pools.jobs.entry(claim.owner.clone()).or_default();
            jobs.insert(job_id.to_owned());
            self.pools.claims.insert(job_id.to_owned(), claim);
        }
    }

    pub fn claim(&self, job_id: &str) -> Option<&Claim> {
        self.pools.claims.get(job_id)
    }

    pub(super) fn claims(&self) -> impl Iterator<Item = (&String, &Claim)> {
        self.pools.claims.iter()
    }

    /// The IDs of the jobs that have a claim.
    pub fn claimants(&self) -> BTreeSet<String> {
        self.pools.claims.keys().cloned().collect()
    }

    /// The slots that an owner's job needs.
    pub fn slots_claimed_by(&self, owner: &str) -> usize {
        let claims = self.jobs_of(owner).filter_map(|job_id| self.claim(job_id));
        claims.map(|claim| claim.slots).max().unwrap_or(0)
    }

    /// The pool in which an owner's jobs run.
    pub fn pool_for<'a>(&'a self, tenant: Tenant<'a>) -> Cow<'a, str> {
        let pool = if tenant.is_dedicated {
            tenant.owner
        } else {
            self.pools
                .suspects
                .pool_of(tenant.owner)
                .unwrap_or_default()
        };
        let profile = tenant.profile;
        PoolName { pool, profile }.joined()
    }

    pub(super) fn pool_of(&self, job_id: &str) -> Cow<'_, str> {
        let claim = self.claim(job_id);
        claim.map_or_default(|claim| self.pool_for(claim.tenant()))
    }

    pub(super) fn owner_of<'a>(&'a self, job_id: &'a str) -> &'a str {
        self.claim(job_id)
            .map_or(job_id, |claim| claim.owner.as_str())
    }

    /// Returns the ID with which to [`unbook`](Self::unbook) it.
    pub fn book(&mut self, mut booking: Booking) -> u64 {
        // An update that needs fewer slots may yet be rolled back.
        let held = self.held_by(&booking.owner, &self.pool_for(booking.tenant()));
        booking.slots = booking.slots.max(held);
        let owner = booking.owner.as_str();
        let hosts = self
            .jobs_of(owner)
            .flat_map(|job_id| self.held.hosts(job_id));
        let kept =
            hosts.filter_map(|id| Some((id.to_owned(), *self.charges(id, None).get(owner)?)));
        booking.kept_bytes = kept.collect();
        self.version += 1;
        self.pools.last_booking += 1;
        self.pools.bookings.insert(self.pools.last_booking, booking);
        self.pools.last_booking
    }

    pub(super) fn bookings(&self) -> impl Iterator<Item = &Booking> {
        self.pools.bookings.values()
    }

    pub fn unbook(&mut self, id: u64) {
        self.version += 1;
        self.pools.bookings.remove(&id);
    }

    /// The slots that an owner could use in a pool right now, including those that it holds.
    pub fn available(&self, owner: &str, pool: &str) -> usize {
        let usable = self.iter().filter(|(id, it)| self.serves(id, it, pool));
        let free: usize = usable.map(|(id, _)| self.free_slots(id) as usize).sum();
        let slots = free.saturating_sub(self.withheld(owner, pool)) + self.held_by(owner, pool);
        slots.min(self.quota_of_owner(owner, PoolName::parse(pool).profile))
    }

    /// The address of the pool's task manager with the most free slots.
    pub fn least_used(&self, pool: &str) -> Option<&str> {
        let usable = self.iter().filter(|(id, it)| self.serves(id, it, pool));
        let (_, member) = usable.max_by_key(|(id, _)| self.free_slots(id))?;
        Some(&member.address)
    }

    /// Free slots of a pool that are kept for those whose [`Turn`] comes before this owner's.
    /// Equals keep nothing from each other, or they could all wait forever.
    pub(super) fn withheld(&self, owner: &str, pool: &str) -> usize {
        self.withheld_in(owner, |other| other == pool)
    }

    /// Like [`Self::withheld`], for several pools together.
    pub(super) fn withheld_in(&self, owner: &str, counts: impl Fn(&str) -> bool) -> usize {
        let returning = self.returning();
        let jobs = returning.turns.iter().filter_map(|(job_id, turn)| {
            let claim = self.claim(job_id)?;
            let is_application = claim.owner != *job_id;
            let slots = if is_application { claim.slots } else { 0 };
            Some((*turn, claim.tenant(), slots))
        });
        let bookings = (self.pools.bookings.iter())
            .map(|(id, booking)| (Turn::Booked(*id), booking.tenant(), booking.slots));
        let queue = jobs
            .chain(bookings)
            .filter(|(_, tenant, _)| counts(&self.pool_for(*tenant)));
        let own = queue.clone().filter(|(_, tenant, _)| tenant.owner == owner);
        let own_turn = own.map(|(turn, ..)| turn).min().unwrap_or(Turn::New);
        let mut lacking: BTreeMap<&str, usize> = BTreeMap::new();
        for (_, tenant, slots) in queue.filter(|(turn, ..)| *turn < own_turn) {
            let held = self.held_by(tenant.owner, &self.pool_for(tenant));
            let most = lacking.entry(tenant.owner).or_default();
            *most = slots.saturating_sub(held).max(*most);
        }
        lacking.into_values().sum()
    }

    /// The applications that are about to return to their slots.
    pub(super) fn restarting(&self) -> Vec<&Claim> {
        let returning = self.returning();
        let jobs = returning
            .turns
            .iter()
            .filter(|(_, turn)| **turn == Turn::Restarting);
        jobs.filter_map(|(job_id, _)| self.claim(job_id)).collect()
    }

    /// The displaced applications of a job's pool, if it has never run and keeps no memory of a predecessor.
    pub(super) fn displaced_before(&self, job_id: &str) -> Vec<&Claim> {
        let Some(own) = self.claim(job_id).filter(|claim| claim.hosts.is_empty()) else {
            return Vec::new();
        };
        if self
            .bookings()
            .any(|booking| booking.owner == own.owner && !booking.kept_bytes.is_empty())
        {
            return Vec::new();
        }
        let (returning, pool) = (self.returning(), self.pool_of(job_id));
        let jobs = returning.turns.iter().filter(|(other, turn)| {
            **turn == Turn::Displaced
                && self.owner_of(other) != other.as_str()
                && self.pool_of(other) == pool
        });
        jobs.filter_map(|(other, _)| self.claim(other)).collect()
    }

    fn returning(&self) -> Ref<'_, Returning> {
        if self.pools.returning.borrow().version != self.version {
            let turns = self.pools.claims.iter().filter_map(|(job_id, claim)| {
                let lacks_slots = self.held_by(&claim.owner, &self.pool_of(job_id)) < claim.slots;
                let turn = self.turn(job_id, claim);
                (lacks_slots && turn != Turn::New).then(|| (job_id.clone(), turn))
            });
            self.pools.returning.replace(Returning {
                version: self.version,
                turns: turns.collect(),
            });
        }
        self.pools.returning.borrow()
    }

    fn turn(&self, job_id: &str, claim: &Claim) -> Turn {
        let pool = &self.pool_for(claim.tenant());
        let is_intact = |(id, slot): &(String, u32)| {
            let holder = self.held.holder(id, *slot);
            self.is_serving(id, pool) && holder.is_none_or(|job| self.owner_of(job) == claim.owner)
        };
        if claim.hosts.is_empty() {
            Turn::New
        } else if claim.owner != job_id && claim.hosts.iter().all(is_intact) {
            Turn::Restarting
        } else {
            Turn::Displaced
        }
    }

    pub(super) fn is_serving(&self, id: &str, pool: &str) -> bool {
        let member = self.members.get(id);
        member.is_some_and(|member| self.serves(id, member, pool))
    }

    /// Whether a task manager takes new work of this pool.
    pub(super) fn serves(&self, id: &str, member: &Member, pool: &str) -> bool {
        let is_reachable = member.was_reached && !self.unreachable.contains(id);
        member.pool == pool && !member.is_leaving() && is_reachable
    }

    pub(super) fn jobs_of(&self, owner: &str) -> impl Iterator<Item = &String> {
        self.pools.jobs.get(owner).into_iter().flatten()
    }

    /// The slots of an owner on task managers that serve the pool.
    fn held_by(&self, owner: &str, pool: &str) -> usize {
        let hosts = self
            .jobs_of(owner)
            .flat_map(|job_id| self.held.hosts(job_id));
        hosts.filter(|id| self.is_serving(id, pool)).count()
    }

    /// Supply and demand for the provisioner.
    ///
    /// While `is_settling`, a task manager that holds slots and has not registered with this
    /// leader is expected to, so its slots are not demanded again.
    pub fn cluster(&self, is_settling: bool) -> Cluster {
        // One that is still starting must not replace another.
        let started = self.iter().filter(|(_, member)| member.was_reached);
        let workers = started.map(|(id, member)| Worker {
            instance: optional(&member.instance),
            pool: optional(&member.pool),
            slots: member.slots as usize,
            used_slots: (member.slots - self.free_slots(id)) as usize,
            is_draining: member.draining || member.is_dismissed,
            is_movable: (self.holders(id).iter())
                .all(|job_id| self.claim(job_id).is_none_or(|claim| claim.is_movable)),
        });
        Cluster {
            workers: workers.collect(),
            memory: self.memory_demands(),
            demands: self.within_quotas(self.demands(is_settling)),
        }
    }

    /// One demand per owner and pool: first jobs that hold slots, then the others by [`Turn`].
    fn demands(&self, is_settling: bool) -> Vec<Demand> {
        let expected = |job_id: &str| {
            let hosts = self.held.hosts(job_id);
            hosts.filter(|id| is_settling && !self.knows(id)).count()
        };
        let of_job = |(job_id, claim): (&String, &Claim)| Demand {
            owner: claim.owner.clone(),
            pool: optional(&self.pool_for(claim.tenant())),
            slots: claim.slots.saturating_sub(expected(job_id)),
            optional_slots: claim.optional_slots,
            is_greedy: claim.is_greedy,
        };
        let of_booking = |booking: &Booking| Demand {
            owner: booking.owner.clone(),
            pool: optional(&self.pool_for(booking.tenant())),
            slots: booking.slots,
            ..Demand::default()
        };
        let (holding, waiting): (Vec<_>, Vec<_>) = (self.pools.claims.iter())
            .partition(|(job_id, _)| self.held.hosts(job_id).next().is_some());
        let waiting = (waiting.into_iter())
            .map(|(job_id, claim)| (self.turn(job_id, claim), of_job((job_id, claim))));
        let bookings = (self.pools.bookings.iter())
            .map(|(id, booking)| (Turn::Booked(*id), of_booking(booking)));
        let mut queue: Vec<_> = waiting.chain(bookings).collect();
        queue.sort_by_key(|(turn, _)| *turn);
        let queue = queue.into_iter().map(|(_, demand)| demand);
        merged(holding.into_iter().map(of_job).chain(queue))
    }

    /// The ID and address of the task manager with this instance name.
    pub fn find_instance(&self, instance: &str) -> Option<(String, String)> {
        let (id, member) = self.iter().find(|(_, it)| it.instance == instance)?;
        Some((id.clone(), member.address.clone()))
    }

    /// A retiring task manager gets no new work, and its jobs move to others.
    pub fn set_retiring(&mut self, instance: &str, is_retiring: bool) {
        self.change_instance(instance, |member| member.is_retiring = is_retiring);
    }

    /// Like retiring, and it is told to exit when it is empty.
    pub fn dismiss(&mut self, instance: &str) {
        self.change_instance(instance, |member| member.is_dismissed = true);
    }

    pub fn is_dismissed(&self, task_manager_id: &str) -> bool {
        let member = self.members.get(task_manager_id);
        member.is_some_and(|member| member.is_dismissed)
    }

    fn change_instance(&mut self, instance: &str, change: impl FnMut(&mut Member)) {
        self.version += 1;
        let all = self.members.values_mut();
        all.filter(|it| it.instance == instance).for_each(change);
    }

    /// Remembers who was on a provisioned task manager that went away unannounced.
    pub(super) fn note_departure(&mut self, id: &str, member: &Member) {
        if member.instance.is_empty() || member.is_leaving() {
            return;
        }
        let wave = &self.pools.wave;
        if member.heard_ms > wave.heard_ms + TOGETHER_MS || !wave.owners.contains_key(id) {
            self.pools.wave = self.next_wave(id, member);
        }
        self.departures.add(id, &member.instance, self.holders(id));
        let Pools { silent, wave, .. } = &mut self.pools;
        if silent.len() >= SILENT_MAX {
            silent.pop_first();
        }
        let crash = Crash {
            wave: wave.number,
            task_managers: wave.owners.len(),
            owners: wave.owners.get(id).cloned().unwrap_or_default(),
        };
        silent.insert(member.instance.clone(), crash);
    }

    fn next_wave(&self, id: &str, lost: &Member) -> Wave {
        let others = self
            .members
            .iter()
            .map(|(id, member)| (id.as_str(), member));
        let provisioned = others
            .chain([(id, lost)])
            .filter(|(_, member)| !member.instance.is_empty());
        let owners_on = |id: &str| {
            let holders = self.holders(id);
            let claims = holders.iter().filter_map(|job_id| self.claim(job_id));
            let shared = claims.filter(|claim| !claim.is_dedicated);
            shared
                .map(|claim| claim.owner.clone())
                .collect::<BTreeSet<_>>()
        };
        Wave {
            number: self.pools.wave.number + 1,
            heard_ms: provisioned
                .clone()
                .map(|(_, member)| member.heard_ms)
                .fold(lost.heard_ms, i64::max),
            owners: provisioned
                .map(|(id, _)| (id.to_owned(), owners_on(id)))
                .collect(),
        }
    }

    /// A provisioned task manager has crashed: its former jobs become suspects, once.
    pub fn blame(&mut self, instance: &str, now_ms: i64) {
        if let Some(crash) = self.pools.silent.remove(instance) {
            self.pools.suspects.crashed(crash, now_ms);
            self.version += 1;
        }
    }

    pub fn take_culprits(&mut self) -> Vec<Culprit> {
        self.pools.suspects.take_culprits()
    }

    /// See [`Suspects::make_room`].
    pub fn make_room(&mut self, limits: Limits, cluster: &Cluster) -> bool {
        let has_changed = self.pools.suspects.make_room(limits, cluster);
        self.version += u64::from(has_changed);
        has_changed
    }

    /// Clears the suspects that have ended or are dedicated, and those that `has_room` rejects.
    pub fn clear_suspects(&mut self, now_ms: i64, has_room: impl Fn(&str) -> bool) {
        let shared = self.pools.claims.values().filter(|it| !it.is_dedicated);
        let owners: BTreeSet<&str> = shared.map(|claim| claim.owner.as_str()).collect();
        let keep = |owner: &str| owners.contains(owner) && has_room(owner);
        self.version += u64::from(self.pools.suspects.retain(now_ms, keep));
    }
}

/// Keeps the first demand of each owner and pool, raised to the largest.
fn merged(all: impl Iterator<Item = Demand>) -> Vec<Demand> {
    let mut demands: Vec<Demand> = Vec::new();
    let mut positions = BTreeMap::new();
    for demand in all {
        let key = (demand.owner.clone(), demand.pool.clone());
        let position = *positions.entry(key).or_insert(demands.len());
        match demands.get_mut(position) {
            Some(first) => first.slots = first.slots.max(demand.slots),
            None => demands.push(demand),
        }
    }
    demands
}

#[cfg(test)]
mod tests;
