//! The task managers that the leader knows: their leases, their slots, what they run. Pure; it starts empty with each leader.

use std::collections::{BTreeMap, BTreeSet};

use weir_proto::v1;

use crate::alignment::AlignedGroups;
use crate::scheduler::place::{FreeSlots, Shortage, homes, keep_home, place};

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
    /// It wants to leave: it gets no work, and what it has moves to others.
    pub draining: bool,
    /// Version of Weir; empty if not reported.
    pub version: String,
    /// Newest job graph format that it can run.
    pub max_job_graph_version: u32,
}

impl Member {
    fn can_run(&self, job: Applicant) -> bool {
        job.graph_version <= self.max_job_graph_version
    }
}

/// A job that asks for slots.
#[derive(Debug, Clone, Copy)]
pub struct Applicant<'a> {
    id: &'a str,
    graph_version: u32,
}

impl<'a> Applicant<'a> {
    /// The job with this ID and graph.
    pub fn new(id: &'a str, graph: &v1::JobGraph) -> Self {
        Self {
            id,
            graph_version: graph.format_version,
        }
    }
}

/// How many slots a job wants.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Wanted {
    /// It cannot run with fewer.
    pub least: usize,
    /// It has no use for more.
    pub most: usize,
}

impl Wanted {
    /// So many, no more and no fewer.
    pub fn exactly(count: usize) -> Self {
        Self {
            least: count,
            most: count,
        }
    }
}

/// What there is for one job.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Resources {
    /// Slots that it may have: free ones and those that it holds. None of a task manager that drains.
    pub open_slots: usize,
    /// Free slots on task managers that cannot run its graph format.
    pub outdated_slots: usize,
    /// Task managers that want to leave.
    pub draining: BTreeSet<String>,
}

impl Resources {
    /// Explains why the job cannot have `needed` slots.
    pub fn shortage(&self, needed: usize) -> Shortage {
        Shortage {
            needed,
            free: self.open_slots,
            outdated: self.outdated_slots,
        }
    }
}

/// All of them.
#[derive(Debug, Default)]
pub struct Members {
    members: BTreeMap<String, Member>,
    /// (task manager, slot) → job. A slot can be held before its task manager has registered with this leader.
    held: BTreeMap<(String, u32), String>,
    /// Could not be reached, and have not been heard of since: they get no work, although their lease still runs.
    unreachable: BTreeSet<String>,
    /// When many were silent at once.
    doubted_ms: Option<i64>,
    groups: AlignedGroups,
    /// Counts the changes of what there is for jobs.
    version: u64,
}

impl Members {
    /// Takes a registration. Gives those that are lost by it: the former process at the same address.
    pub fn register(
        &mut self,
        request: &v1::RegisterTaskManagerRequest,
        now_ms: i64,
        wall_ms: i64,
    ) -> Vec<String> {
        let replaced: Vec<String> = self
            .members
            .iter()
            .filter(|(id, member)| {
                member.address == request.address && **id != request.task_manager_id
            })
            .map(|(id, _)| id.clone())
            .collect();
        for id in &replaced {
            self.remove(id);
        }
        let member = Member {
            address: request.address.clone(),
            slots: request.slots,
            heard_ms: now_ms,
            heard_wall_ms: wall_ms,
            running: request.running.clone(),
            aligned: Vec::new(),
            draining: request.draining,
            version: request.version.clone(),
            max_job_graph_version: request.max_job_graph_version.max(1),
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
        self.unreachable.remove(task_manager_id);
        self.version += 1;
        self.members.remove(task_manager_id).is_some()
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
        let lost: Vec<String> = self
            .members
            .iter()
            .filter(|(_, member)| now_ms - member.heard_ms > lease_ms)
            .map(|(id, _)| id.clone())
            .collect();
        for id in &lost {
            self.remove(id);
        }
        lost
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

    /// Whether it wants to leave.
    pub fn is_draining(&self, task_manager_id: &str) -> bool {
        self.members
            .get(task_manager_id)
            .is_some_and(|member| member.draining)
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

    /// Number of its slots that no job holds.
    pub fn free_slots(&self, task_manager_id: &str) -> u32 {
        let slots = self
            .members
            .get(task_manager_id)
            .map_or(0, |member| member.slots);
        let free = (0..slots).filter(|slot| self.is_free(task_manager_id, *slot));
        u32::try_from(free.count()).unwrap_or(u32::MAX)
    }

    /// Another number than before: what there is for jobs may be different.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// Whether subtasks may be placed there.
    fn takes_work(&self, task_manager_id: &str, member: &Member) -> bool {
        !member.draining && !self.unreachable.contains(task_manager_id)
    }

    /// Whether subtasks of this job may be placed there.
    fn takes(&self, job: Applicant, task_manager_id: &str, member: &Member) -> bool {
        self.takes_work(task_manager_id, member) && member.can_run(job)
    }

    fn outdated_slots(&self, job: Applicant) -> usize {
        self.members
            .iter()
            .filter(|(id, member)| !member.can_run(job) && self.takes_work(id, member))
            .map(|(id, _)| self.free_slots(id) as usize)
            .sum()
    }

    /// What there is for a job.
    pub fn open_to(&self, job: Applicant) -> Resources {
        let taking = |(id, member): &(&String, &Member)| self.takes(job, id, member);
        let all: usize = self
            .members
            .iter()
            .filter(taking)
            .map(|(_, member)| member.slots as usize)
            .sum();
        let others = self.held.iter().filter(|((id, slot), holder)| {
            let member = self.members.get(id).filter(|m| self.takes(job, id, m));
            *holder != job.id && member.is_some_and(|member| *slot < member.slots)
        });
        Resources {
            open_slots: all.saturating_sub(others.count()),
            outdated_slots: self.outdated_slots(job),
            draining: self
                .members
                .iter()
                .filter(|(_, member)| member.draining)
                .map(|(id, _)| id.clone())
                .collect(),
        }
    }

    /// The jobs that hold slots of a task manager.
    pub fn holders(&self, task_manager_id: &str) -> BTreeSet<String> {
        let slots = (task_manager_id.to_owned(), 0)..=(task_manager_id.to_owned(), u32::MAX);
        self.held.range(slots).map(|(_, job)| job.clone()).collect()
    }

    fn is_free(&self, task_manager_id: &str, slot: u32) -> bool {
        !self.held.contains_key(&(task_manager_id.to_owned(), slot))
    }

    /// Gives a job as many slots as it wants and there are; it holds them until they are released. `former`: where its subtasks were before;
    /// the first `kept` of these it still holds, and keeps.
    pub fn allocate(
        &mut self,
        job: Applicant,
        wanted: Wanted,
        former: &[v1::SlotPlace],
        kept: usize,
    ) -> Result<Vec<v1::SlotPlace>, Shortage> {
        let (kept, former) = former.split_at_checked(kept).unwrap_or((&[], former));
        let more = Wanted {
            least: wanted.least.saturating_sub(kept.len()),
            most: wanted.most.saturating_sub(kept.len()),
        };
        let found = self.places(job, more, former, |id, slot| self.is_free(id, slot));
        let found = found.map_err(|shortage| Shortage {
            needed: shortage.needed + kept.len(),
            free: shortage.free + kept.len(),
            outdated: self.outdated_slots(job),
        })?;
        self.hold(job.id, &found);
        Ok([kept, &found].concat())
    }

    /// The slots of an attempt that takes over from the one in `former`: as many of these as may stay, where [`homes`] wants them, and free ones.
    pub fn successors(
        &self,
        job: Applicant,
        wanted: Wanted,
        former: &[v1::SlotPlace],
        by_index: bool,
    ) -> Result<Vec<v1::SlotPlace>, Shortage> {
        let open = self.open_to(job);
        let free = open.open_slots;
        if free < wanted.least {
            return Err(open.shortage(wanted.least));
        }
        let may_stay = |place: &&v1::SlotPlace| {
            let id = &place.task_manager_id;
            self.members
                .get(id)
                .is_some_and(|it| self.takes(job, id, it))
        };
        let homes = homes(former.len(), free.min(wanted.most), by_index).into_iter();
        let staying: Vec<_> = homes
            .map(|home| former.get(home?).filter(may_stay))
            .collect();
        let taken = staying.iter().flatten();
        let taken: BTreeSet<_> = taken
            .map(|it| (it.task_manager_id.as_str(), it.slot))
            .collect();
        let more = Wanted::exactly(staying.len() - taken.len());
        let found = self.places(job, more, &[], |id, slot| {
            let holder = self.held.get(&(id.to_owned(), slot));
            holder.is_none_or(|holder| holder == job.id) && !taken.contains(&(id, slot))
        });
        let mut found = found?.into_iter();
        let all = staying
            .into_iter()
            .filter_map(|own| own.cloned().or_else(|| found.next()));
        Ok(all.collect())
    }

    fn places(
        &self,
        job: Applicant,
        wanted: Wanted,
        former: &[v1::SlotPlace],
        is_free: impl Fn(&str, u32) -> bool,
    ) -> Result<Vec<v1::SlotPlace>, Shortage> {
        let free: Vec<FreeSlots> = self
            .members
            .iter()
            .filter(|(id, member)| self.takes(job, id, member))
            .map(|(id, member)| FreeSlots {
                task_manager_id: id.clone(),
                slots: (0..member.slots)
                    .filter(|slot| is_free(id, *slot))
                    .collect(),
            })
            .collect();
        let there: usize = free.iter().map(|member| member.slots.len()).sum();
        let count = there.min(wanted.most).max(wanted.least);
        let places: Vec<v1::SlotPlace> = place(&free, count)?
            .into_iter()
            .map(|(task_manager_id, slot)| v1::SlotPlace {
                address: self
                    .members
                    .get(&task_manager_id)
                    .map(|member| member.address.clone())
                    .unwrap_or_default(),
                task_manager_id,
                slot,
            })
            .collect();
        Ok(keep_home(places, former))
    }

    /// The job has these slots already (from an earlier leader).
    pub fn hold(&mut self, job_id: &str, places: &[v1::SlotPlace]) {
        self.version += 1;
        for place in places {
            self.held.insert(
                (place.task_manager_id.clone(), place.slot),
                job_id.to_owned(),
            );
        }
    }

    /// The job had these slots for an attempt that is over: it holds on to those that no other job has by now.
    pub fn hold_rest(&mut self, job_id: &str, places: &[v1::SlotPlace]) {
        self.version += 1;
        for place in places {
            let slot = (place.task_manager_id.clone(), place.slot);
            self.held.entry(slot).or_insert_with(|| job_id.to_owned());
        }
    }

    /// The job holds no slot any more.
    pub fn release(&mut self, job_id: &str) {
        self.version += 1;
        self.held.retain(|_, holder| holder != job_id);
    }

    /// What the task managers said about the subtasks of an attempt: (task manager, status).
    pub fn subtasks(&self, job_id: &str, attempt: u64) -> Vec<(String, v1::SubtaskStatus)> {
        let mut found = Vec::new();
        for (id, member) in &self.members {
            for running in &member.running {
                if running.job_id == job_id && running.attempt == attempt {
                    found.extend(running.subtasks.iter().map(|s| (id.clone(), *s)));
                }
            }
        }
        found
    }
}

#[cfg(test)]
mod tests;
