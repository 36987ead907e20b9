//! The local copies of checkpoint files, one directory per job.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use weir_common::ids::JobId;
use weir_state::LocalCopies;

/// Subdirectory of the data directory. It outlives the process.
pub const COPIES: &str = "copies";

/// The copies of all jobs.
pub struct Copies {
    folder: PathBuf,
    opened: Mutex<HashMap<JobId, Arc<LocalCopies>>>,
}

impl Copies {
    /// Within a task manager's data directory.
    pub fn new(data_dir: &Path) -> Self {
        Self {
            folder: data_dir.join(COPIES),
            opened: Mutex::default(),
        }
    }

    /// The copies of a job. They count as used while the result is held.
    pub fn of(&self, job: &JobId) -> Arc<LocalCopies> {
        let mut opened = self.opened.lock();
        let copies = opened.entry(job.clone());
        Arc::clone(copies.or_insert_with(|| Arc::new(LocalCopies::new(self.folder_of(job)))))
    }

    /// Forgets a job, and returns the directory to delete.
    pub fn release(&self, job: &JobId) -> PathBuf {
        self.opened.lock().remove(job);
        self.folder_of(job)
    }

    /// Passes the copies of a job that is not here to one that restores its snapshot. Their names
    /// are unique and their checksums are compared, so a wrong copy is never used.
    pub fn inherit(&self, from: &JobId, to: &JobId) {
        // The rename fails if there are no copies, or if the heir has its own.
        if from != to && std::fs::rename(self.folder_of(from), self.folder_of(to)).is_ok() {
            self.opened.lock().remove(from);
        }
    }

    fn folder_of(&self, job: &JobId) -> PathBuf {
        self.folder.join(job.as_str())
    }

    /// The jobs whose copies nothing holds, including those of an earlier process. Blocks.
    pub fn unheld(&self) -> Vec<JobId> {
        let entries = std::fs::read_dir(&self.folder).into_iter().flatten();
        let mut is_held: HashMap<JobId, bool> = entries
            .filter_map(|entry| Some((entry.ok()?.file_name().to_str()?.parse().ok()?, false)))
            .collect();
        for (job, copies) in self.opened.lock().iter() {
            is_held.insert(job.clone(), Arc::strong_count(copies) > 1);
        }
        is_held.retain(|_, is_held| !*is_held);
        is_held.into_keys().collect()
    }
}
