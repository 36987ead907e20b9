//! Which job holds which slot. Indexed both ways, because every job asks after each change.

use std::collections::{BTreeMap, BTreeSet};

/// A slot can be held before its task manager has registered with this leader.
#[derive(Debug, Default)]
pub(super) struct Holdings {
    by_task_manager: BTreeMap<String, BTreeMap<u32, String>>,
    by_job: BTreeMap<String, BTreeSet<(String, u32)>>,
}

impl Holdings {
    pub fn holder(&self, task_manager_id: &str, slot: u32) -> Option<&str> {
        let slots = self.by_task_manager.get(task_manager_id)?;
        slots.get(&slot).map(String::as_str)
    }

    /// The job of each held slot of a task manager.
    pub fn holders(&self, task_manager_id: &str) -> impl Iterator<Item = &String> {
        let slots = self.by_task_manager.get(task_manager_id);
        slots.into_iter().flat_map(BTreeMap::values)
    }

    pub fn count_on(&self, task_manager_id: &str) -> usize {
        let slots = self.by_task_manager.get(task_manager_id);
        slots.map_or(0, BTreeMap::len)
    }

    /// The task manager of each slot that a job holds.
    pub fn hosts(&self, job_id: &str) -> impl Iterator<Item = &str> {
        let slots = self.by_job.get(job_id).into_iter().flatten();
        slots.map(|(id, _)| id.as_str())
    }

    /// Those on which any slot is held.
    pub fn task_managers(&self) -> impl Iterator<Item = &String> {
        self.by_task_manager.keys()
    }

    /// Takes the slot from its holder, if it has one.
    pub fn hold(&mut self, job_id: &str, task_manager_id: &str, slot: u32) {
        let place = (task_manager_id.to_owned(), slot);
        let slots = self.by_task_manager.entry(place.0.clone()).or_default();
        let former = slots.insert(slot, job_id.to_owned());
        if let Some(places) = former.and_then(|job_id| self.by_job.get_mut(&job_id)) {
            places.remove(&place);
        }
        let places = self.by_job.entry(job_id.to_owned()).or_default();
        places.insert(place);
    }

    pub fn release(&mut self, job_id: &str) {
        for (id, slot) in self.by_job.remove(job_id).unwrap_or_default() {
            let slots = self.by_task_manager.entry(id.clone()).or_default();
            let holder = slots.remove(&slot);
            debug_assert_eq!(holder.as_deref(), Some(job_id));
            if slots.is_empty() {
                self.by_task_manager.remove(&id);
            }
        }
    }
}
