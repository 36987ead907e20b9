//! The task managers that the leader knows: their leases, their slots, what they run. Pure; it starts empty with each leader.

mod alignment;
mod departures;
mod health;
mod holdings;
mod memory;
mod packing;
mod pools;
mod quotas;
mod slots;

use std::collections::{BTreeMap, BTreeSet};

use weir_common::job_memory::Offer;
use weir_proto::v1;
use weir_provisioner::PoolName;

use alignment::AlignedGroups;
use departures::Departures;
pub use health::Avoidance;
use health::Health;
use holdings::Holdings;
pub use memory::MemoryShortage;
use pools::Pools;
pub use pools::{Booking, Claim, Tenant, optional};
pub use slots::{Applicant, Resources, Wanted};

/// In doubt about so many silent task managers at least, and about a part of so many of all.
const MANY_SILENT: usize = 3;
const MANY_OF: usize = 10;
/// A doubtful lease lasts so many times as long.
const DOUBTFUL_LEASES: i64 = 3;

/// One registered task manager.
#[derive(Debug, Clone)]
pub struct Member {
    /// HOST:PORT of its services.
    pub address: String,
    /// Number of slots.
    pub slots: u32,
    /// When it was last heard of, by the clock of the leases.
    pub heard_ms: i64,
    /// When it was last heard of, by the wall clock.
    pub heard_wall_ms: i64,
    /// What it said it runs.
    pub running: Vec<v1::RunningAttempt>,
    /// How far it said its aligned sources are.
    pub aligned: Vec<v1::AlignedGroup>,
    /// Its memory usage, if its latest heartbeat had that.
    pub memory: Option<v1::ProcessMemory>,
    /// It wants to leave: it gets no work, and what it has moves to others.
    pub draining: bool,
    /// Version of Weir; empty if not reported.
    pub version: String,
    /// Newest job graph format that it can run.
    pub max_job_graph_version: u32,
    /// Empty if it belongs to no profile.
    pub profile: String,
    /// Only jobs of this pool run on it. See [`PoolName`].
    pub pool: String,
    /// Its name at the provisioner. Empty if it was started by hand.
    pub instance: String,
    /// `None` if it has no memory limit.
    offer: Option<Offer>,
    /// The provisioner is emptying it, and may change its mind.
    is_retiring: bool,
    /// The provisioner does not know it, so it is emptied and told to exit.
    is_dismissed: bool,
    /// False while the leader cannot open a call to it.
    is_connectable: bool,
    /// It gets no work before a leader has opened a call to it, because DNS may not have its address yet.
    was_reached: bool,
}

impl Member {
    /// Whether the leader's first call to it is still under way.
    pub fn is_connecting(&self) -> bool {
        !self.was_reached && self.is_connectable
    }

    /// Whether its jobs are to move to other task managers.
    pub fn is_leaving(&self) -> bool {
        self.draining || self.is_retiring || self.is_dismissed
    }
}

/// All of them.
#[derive(Debug, Default)]
pub struct Members {
    members: BTreeMap<String, Member>,
    held: Holdings,
    /// Could not be reached, and have not been heard of since: they get no work, although their lease still runs.
    unreachable: BTreeSet<String>,
    /// Their leases do not expire, because another job manager is about to take them over.
    spared: BTreeSet<String>,
    health: Health,
    departures: Departures,
    pools: Pools,
    /// The most slots of each profile that has a limit.
    quotas: BTreeMap<String, usize>,
    /// The offer of each profile's latest provisioned task manager, which the next one will repeat.
    provisioned: BTreeMap<String, Offer>,
    /// When many were silent at once.
    doubted_ms: Option<i64>,
    groups: AlignedGroups,
    /// Counts the changes of what there is for jobs.
    version: u64,
}

impl Members {
    pub fn new(avoidance: Avoidance) -> Self {
        Self {
            health: Health::new(avoidance),
            ..Self::default()
        }
    }

    /// Takes a registration. Gives those that are lost by it: the former process at the same address.
    pub fn register(
        &mut self,
        request: &v1::RegisterTaskManagerRequest,
        now_ms: i64,
        wall_ms: i64,
    ) -> Vec<String> {
        let replaced = self.ids_where(|id, member| {
            member.address == request.address
                && member.profile == request.profile
                && id != request.task_manager_id
        });
        for id in &replaced {
            self.remove(id);
        }
        let offer = Offer::reported(request);
        if !request.instance.is_empty() {
            match offer {
                Some(offer) => self.provisioned.insert(request.profile.clone(), offer),
                None => self.provisioned.remove(&request.profile),
            };
        }
        let former = self.members.get(&request.task_manager_id);
        let member = Member {
            address: request.address.clone(),
            slots: request.slots,
            heard_ms: now_ms,
            heard_wall_ms: wall_ms,
            running: request.running.clone(),
            aligned: Vec::new(),
            memory: None,
            draining: request.draining,
            version: request.version.clone(),
            max_job_graph_version: request.max_job_graph_version,
            profile: request.profile.clone(),
            pool: PoolName {
                pool: &request.pool,
                profile: &request.profile,
            }
            .joined()
            .into_owned(),
            instance: request.instance.clone(),
            offer,
            is_retiring: former.is_some_and(|member| member.is_retiring),
            is_dismissed: false,
            is_connectable: true,
            was_reached: former.is_some_and(|member| member.was_reached)
                || !request.running.is_empty(),
        };
        self.version += 1;
        self.members.insert(request.task_manager_id.clone(), member);
        replaced
    }

    /// Takes a heartbeat; false if the task manager has to register again.
    pub fn heartbeat(&mut self, request: &v1::HeartbeatRequest, now_ms: i64, wall_ms: i64) -> bool {
        let Some(member) = self.members.get_mut(&request.task_manager_id) else {
            return false;
        };
        member.heard_ms = now_ms;
        member.heard_wall_ms = wall_ms;
        member.running = request.running.clone();
        member.aligned = request.aligned.clone();
        member.memory.clone_from(&request.memory);
        let began_to_drain = request.draining && !member.draining;
        member.draining |= request.draining;
        let reached = self.unreachable.remove(&request.task_manager_id);
        if began_to_drain || reached {
            self.version += 1;
        }
        true
    }

    /// How far the groups of aligned sources are that a heartbeat names.
    pub fn aligned(
        &mut self,
        request: &v1::HeartbeatRequest,
        now_ms: i64,
    ) -> Vec<v1::AlignedGroup> {
        let said = self.members.values().flat_map(|member| &member.aligned);
        self.groups.answer(&request.aligned, said, now_ms)
    }

    /// Its process is gone; false if it was not registered.
    pub fn remove(&mut self, task_manager_id: &str) -> bool {
        let Some(member) = self.unregister(task_manager_id) else {
            return false;
        };
        // Before its jobs restart, so that suspects do not land beside new neighbours.
        self.blame(&member.instance, member.heard_ms);
        true
    }

    fn unregister(&mut self, task_manager_id: &str) -> Option<Member> {
        self.unreachable.remove(task_manager_id);
        self.version += 1;
        let member = self.members.remove(task_manager_id)?;
        self.note_departure(task_manager_id, &member);
        self.health
            .explain_by_loss(task_manager_id, member.heard_ms);
        Some(member)
    }

    /// Removes those that were silent for longer than `timeout_ms`; in doubt, and so long after it, for longer than some times that.
    pub fn expire(&mut self, now_ms: i64, timeout_ms: i64) -> Vec<String> {
        if self.in_doubt(now_ms, timeout_ms) {
            self.doubted_ms = Some(now_ms);
        }
        // When most are heard again, the others are about to be.
        let doubtful = |doubted_ms| now_ms - doubted_ms <= timeout_ms;
        let lease_ms = match self.doubted_ms.is_some_and(doubtful) {
            true => timeout_ms * DOUBTFUL_LEASES,
            false => timeout_ms,
        };
        let lost = self.ids_where(|id, member| {
            now_ms - member.heard_ms > lease_ms && !self.spared.contains(id)
        });
        for id in &lost {
            self.unregister(id);
            // One with an unreliable network registers again under the same ID.
            self.health.record(id, None, 1, now_ms);
        }
        self.version += u64::from(self.health.expire(now_ms));
        lost
    }

    /// Exempts these, and no others, from [`Self::expire`].
    pub fn spare(&mut self, task_managers: BTreeSet<String>) {
        self.spared = task_managers;
    }

    /// Counts failures of a job for the task managers that were involved, and returns those that are
    /// avoided from now on. If one of them is lost, before or just after, the failures count for it alone.
    pub fn suspect(
        &mut self,
        ids: &[String],
        job_id: &str,
        failures: u32,
        now_ms: i64,
    ) -> Vec<String> {
        self.version += 1;
        let is_lost = |id: &String| !self.members.contains_key(id);
        let mut suspects = ids.to_vec();
        if ids.iter().any(is_lost) {
            suspects.retain(is_lost);
        } else if ids.len() > 1 {
            self.health.share(ids, job_id, failures, now_ms);
        }
        suspects.retain(|id| self.health.record(id, Some(job_id), failures, now_ms));
        suspects
    }

    /// The registered task managers that get subtasks only if no others have free slots.
    pub fn avoided(&self) -> impl Iterator<Item = &String> {
        self.members.keys().filter(|id| self.health.is_avoided(id))
    }

    /// Records whether the leader could open a call to it.
    pub fn set_connectable(&mut self, task_manager_id: &str, is_connectable: bool) {
        if let Some(member) = self.members.get_mut(task_manager_id) {
            member.is_connectable = is_connectable;
            self.version += u64::from(is_connectable && !member.was_reached);
            member.was_reached |= is_connectable;
        }
    }

    /// Asks a follower to try those that the leader cannot open a call to.
    pub fn unconnectable(&self) -> v1::GetReachRequest {
        let mut request = v1::GetReachRequest::default();
        for (id, member) in self.iter().filter(|(_, member)| !member.is_connectable) {
            request.task_managers.push(v1::TaskManagerLocation {
                task_manager_id: id.clone(),
                address: member.address.clone(),
            });
            request.profiles.insert(id.clone(), member.profile.clone());
        }
        request
    }

    fn ids_where(&self, matches: impl Fn(&str, &Member) -> bool) -> Vec<String> {
        let found = self.iter().filter(|(id, member)| matches(id, member));
        found.map(|(id, _)| id.clone()).collect()
    }

    /// Many have been silent for half of their lease: rather than that they all died at the same time, this leader or the network before it
    /// does not keep up. A restart of all jobs would be yet more work for it. Processes that end are noticed in another way.
    pub fn in_doubt(&self, now_ms: i64, timeout_ms: i64) -> bool {
        let silent = self
            .members
            .values()
            .filter(|member| now_ms - member.heard_ms > timeout_ms / 2)
            .count();
        silent >= MANY_SILENT.max(self.members.len() / MANY_OF)
    }

    /// A call to it failed. Its process may be dead long before its lease ends.
    pub fn not_reached(&mut self, task_manager_id: &str) {
        if self.knows(task_manager_id) {
            self.unreachable.insert(task_manager_id.to_owned());
            self.version += 1;
        }
    }

    /// This process did not run for a while and could hear nobody: all leases start anew.
    pub fn renew_all(&mut self, now_ms: i64) {
        for member in self.members.values_mut() {
            member.heard_ms = now_ms;
        }
    }

    /// Whether it is registered.
    pub fn knows(&self, task_manager_id: &str) -> bool {
        self.members.contains_key(task_manager_id)
    }

    /// Whether the ID is that of a task manager of another profile, which may not have registered with this leader yet.
    pub fn is_foreign(&self, task_manager_id: &str, profile: &str) -> bool {
        let registered = self.members.get(task_manager_id);
        let mut claims = self
            .held
            .holders(task_manager_id)
            .filter_map(|job_id| self.claim(job_id));
        registered.is_some_and(|member| member.profile != profile)
            || claims.any(|claim| claim.profile != profile)
    }

    /// Whether it wants to leave.
    pub fn is_draining(&self, task_manager_id: &str) -> bool {
        self.members
            .get(task_manager_id)
            .is_some_and(Member::is_leaving)
    }

    /// Where it is, if it is registered.
    pub fn address_of(&self, task_manager_id: &str) -> Option<String> {
        self.members
            .get(task_manager_id)
            .map(|member| member.address.clone())
    }

    /// All, by id.
    pub fn iter(&self) -> impl Iterator<Item = (&String, &Member)> {
        self.members.iter()
    }

    /// Another number than before: what there is for jobs may be different.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// What the task managers have said about an attempt.
    pub fn running(&self, job_id: &str, attempt: u64) -> impl Iterator<Item = &v1::RunningAttempt> {
        let all = self.members.values().flat_map(|member| &member.running);
        all.filter(move |running| running.attempt == attempt && running.job_id == job_id)
    }
}

#[cfg(test)]
mod tests;
