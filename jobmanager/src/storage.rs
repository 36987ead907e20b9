//! The shared object store: where files go, which cluster owns a directory, and what may be deleted.

pub mod backup;
mod collector;
pub mod files;
mod holds;

use std::sync::Arc;

use parking_lot::Mutex;

pub use collector::{Candidate, CollectError, Collected};

use crate::environment::Environment;
use crate::raft::Term;
use backup::Backups;
use files::Locality;
use holds::Holds;

/// What the leader of one term knows about the object store.
pub struct Storage {
    pub env: Arc<Environment>,
    pub term: Arc<Term>,
    pub backups: Backups,
    /// Locked after the view of the log.
    holds: Mutex<Holds>,
    task_managers: Mutex<Locality>,
}

impl Storage {
    pub fn start(env: Arc<Environment>, term: Arc<Term>) -> Arc<Self> {
        let storage = Arc::new(Self {
            env,
            term,
            backups: Backups::default(),
            holds: Mutex::default(),
            task_managers: Mutex::new(Locality::NoTaskManager),
        });
        storage.term.spawn(backup::run(Arc::clone(&storage)));
        storage
    }

    /// Keeps a checkpoint or savepoint for a query of its state. Call it while the view that has the path is locked.
    pub fn hold(&self, application: &str, path: &str) {
        let now_ms = self.term.monotonic_ms();
        self.holds.lock().add(application, path, now_ms);
    }

    /// A local directory is the default storage only while all task managers are on this machine.
    pub fn locate_task_managers<'a>(&self, addresses: impl Iterator<Item = &'a str>) {
        *self.task_managers.lock() = Locality::of(&self.term.raft.own().address, addresses);
    }
}
