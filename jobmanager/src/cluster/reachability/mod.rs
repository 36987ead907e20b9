//! Moves the leadership to a job manager that reaches what the leader does not.
//!
//! Raft elects any member that reaches a quorum. To run jobs, the leader must also reach the task
//! managers and the checkpoint storage. Every job manager records what it reaches (this file), the
//! leader compares itself with its followers (`supervise.rs`), and `choice.rs` picks the successor.

mod choice;
pub mod supervise;

use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use weir_common::config::S3Config;
use weir_snapshot::Store;

/// How long a call of a task manager is remembered.
const REMEMBERED: Duration = Duration::from_secs(10);
/// Bounds the memory of a job manager that nobody asks for its callers.
const CALLERS_MAX: usize = 100_000;
/// How long a follower tries to connect to a task manager.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a job manager tries to read a checkpoint directory.
const STORAGE_TIMEOUT: Duration = Duration::from_secs(3);

/// What this process knows about its own connectivity, whether it leads or not.
#[derive(Debug)]
pub struct Reach {
    /// The last call of each task manager.
    callers: Mutex<HashMap<String, Instant>>,
    stepped_down: Mutex<Option<Instant>>,
    cooldown: Duration,
}

impl Reach {
    /// `cooldown` is how long [`Self::has_stepped_down`] holds.
    pub fn new(cooldown: Duration) -> Self {
        Self {
            callers: Mutex::default(),
            stepped_down: Mutex::default(),
            cooldown,
        }
    }

    /// Records a call of a task manager.
    pub fn called_by(&self, task_manager_id: &str) {
        let mut callers = self.callers.lock();
        if callers.len() >= CALLERS_MAX {
            callers.clear();
        }
        callers.insert(task_manager_id.to_owned(), Instant::now());
    }

    /// How long before `at` each recent caller last called; 0 if it has called since.
    pub fn caller_ages_ms(&self, at: Instant) -> BTreeMap<String, u64> {
        let age = |called: &Instant| at.saturating_duration_since(*called);
        let mut callers = self.callers.lock();
        callers.retain(|_, called| age(called) < REMEMBERED);
        let ages = callers.iter();
        ages.map(|(id, called)| (id.clone(), age(called).as_millis() as u64))
            .collect()
    }

    /// Whether this job manager has recently given up the leadership for lack of connectivity.
    pub fn has_stepped_down(&self) -> bool {
        let stepped_down = *self.stepped_down.lock();
        stepped_down.is_some_and(|at| at.elapsed() < self.cooldown)
    }

    fn step_down(&self) {
        *self.stepped_down.lock() = Some(Instant::now());
    }
}

/// Whether the storage answers a request for a checkpoint directory.
pub async fn reads_storage(s3: &S3Config, directory: &str) -> bool {
    let Ok(store) = Store::open(directory, s3) else {
        return false;
    };
    let answer = tokio::time::timeout(STORAGE_TIMEOUT, store.exists("_probe")).await;
    matches!(answer, Ok(Ok(_)))
}
