//! The memory that each worker has been granted within the task manager's limit.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use nix::unistd::Pid;
use parking_lot::Mutex;
use weir_common::job_memory::{Need, Offer, planning_bytes};
use weir_common::settings::MEMORY_PER_SLOT;

const ADMISSION_INTERVAL: Duration = Duration::from_millis(100);

/// Why a job's workers were killed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Overdraft {
    pub used_bytes: u64,
    pub granted_bytes: u64,
    pub limit_bytes: u64,
}

impl std::fmt::Display for Overdraft {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let remedy = if self.used_bytes > self.granted_bytes {
            format!(
                "reduce their memory use, or raise the application's 'memory' (the setting '{MEMORY_PER_SLOT}') or the limit"
            )
        } else {
            "other processes or files in memory took the rest, so raise the limit".to_owned()
        };
        write!(
            f,
            "was killed to keep the task manager within its memory limit of {} MiB: the job's \
             workers used {} MiB, and {} MiB were reserved for them; {remedy}",
            self.limit_bytes >> 20,
            self.used_bytes >> 20,
            self.granted_bytes >> 20
        )
    }
}

pub(super) struct Entry {
    pub job: String,
    /// For all workers of the job together.
    pub granted_bytes: u64,
    pub group: Option<i32>,
    pub overdraft: Option<Overdraft>,
    is_planner: bool,
}

#[derive(Default)]
pub(super) struct Ledger {
    pub entries: BTreeMap<u64, Entry>,
    /// The latest measurement of the container. 0 without workers.
    pub used_bytes: u64,
    /// The part of it that is not the task manager's own.
    pub worker_bytes: u64,
    last_id: u64,
}

impl Ledger {
    pub fn grants(&self) -> BTreeMap<&str, u64> {
        let entries = self.entries.values();
        entries
            .map(|entry| (entry.job.as_str(), entry.granted_bytes))
            .collect()
    }

    fn granted_bytes(&self) -> u64 {
        self.grants().into_values().fold(0, u64::saturating_add)
    }
}

/// Exists only in a task manager that has a memory limit.
pub struct Account {
    pub limit_bytes: u64,
    pub offer: Offer,
    pub(super) ledger: Mutex<Ledger>,
}

impl Account {
    pub fn new(limit_bytes: u64, budget_bytes: u64, slots: usize) -> Arc<Self> {
        Arc::new(Self {
            limit_bytes,
            offer: Offer::new(limit_bytes, budget_bytes, slots),
            ledger: Mutex::default(),
        })
    }

    /// Never refuses, because the job manager has placed the job by the same figures.
    pub fn grant(self: &Arc<Self>, job: &str, need: Need, slots: usize) -> Grant {
        let bytes = self.offer.worker_bytes(need, slots);
        self.enter(&mut self.ledger.lock(), job, bytes, false)
    }

    /// One planner always has room, and others wait for it. The caller bounds the wait.
    pub async fn grant_planner(self: &Arc<Self>, job: &str) -> Grant {
        loop {
            if let Some(grant) = self.try_grant_planner(job) {
                return grant;
            }
            tokio::time::sleep(ADMISSION_INTERVAL).await;
        }
    }

    fn try_grant_planner(self: &Arc<Self>, job: &str) -> Option<Grant> {
        let mut ledger = self.ledger.lock();
        let is_first = !ledger.entries.values().any(|entry| entry.is_planner);
        let has_room = is_first || !self.is_exhausted(&ledger);
        has_room.then(|| self.enter(&mut ledger, job, planning_bytes(self.limit_bytes), true))
    }

    /// Whether idle workers have to give way.
    pub fn is_short(&self) -> bool {
        self.is_exhausted(&self.ledger.lock())
    }

    /// The resident memory that the workers leave to the task manager's own process.
    pub fn own_ceiling(&self) -> Option<u64> {
        let workers = self.ledger.lock().worker_bytes;
        let reserved = workers + planning_bytes(self.limit_bytes);
        (workers > 0).then(|| self.limit_bytes.saturating_sub(reserved))
    }

    fn is_exhausted(&self, ledger: &Ledger) -> bool {
        ledger.granted_bytes().max(ledger.used_bytes) > self.offer.capacity_bytes
    }

    fn enter(
        self: &Arc<Self>,
        ledger: &mut Ledger,
        job: &str,
        bytes: u64,
        is_planner: bool,
    ) -> Grant {
        ledger.last_id += 1;
        let entry = Entry {
            job: job.to_owned(),
            granted_bytes: bytes,
            group: None,
            overdraft: None,
            is_planner,
        };
        ledger.entries.insert(ledger.last_id, entry);
        Grant {
            account: Arc::clone(self),
            id: ledger.last_id,
        }
    }
}

/// One worker's entry in the account, until it is dropped.
pub struct Grant {
    account: Arc<Account>,
    id: u64,
}

impl Grant {
    /// Charges this process group and its descendants to the job.
    pub fn cover(&self, group: Pid) {
        if let Some(entry) = self.account.ledger.lock().entries.get_mut(&self.id) {
            entry.group = Some(group.as_raw());
        }
    }

    /// Whether the worker should end if it is idle.
    pub fn has_to_give_way(&self) -> bool {
        self.account.is_short()
    }

    /// Set before the worker is killed.
    pub fn overdraft(&self) -> Option<Overdraft> {
        self.account.ledger.lock().entries.get(&self.id)?.overdraft
    }
}

impl Drop for Grant {
    fn drop(&mut self) {
        self.account.ledger.lock().entries.remove(&self.id);
    }
}

#[cfg(test)]
mod tests {
    use weir_common::job_memory::Runtime;

    use super::*;

    #[test]
    fn a_full_task_manager_has_room_for_one_planner() {
        let account = Account::new(2 << 30, 640 << 20, 2);
        let need = Need {
            runtime: Runtime::Jvm,
            slot_bytes: None,
        };
        let job = account.grant("job", need, 2);
        assert!(!account.is_short());
        let _first = account.try_grant_planner("first").unwrap();
        assert!(account.try_grant_planner("second").is_none());
        drop(job);
        assert!(account.try_grant_planner("second").is_some());
    }
}
