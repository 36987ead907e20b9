//! Runs applications: one task per application calls the pure reconciler and carries out its
//! decisions. Everything here is rebuilt from the log by the next leader.

pub mod autoscaling;
pub mod backfill;
pub mod canonical;
mod copy;
mod driver;
mod effects;
pub mod isolation;
pub mod namesakes;
pub mod planning;
mod prepare;
mod profile_code;
pub mod recovery;
mod refusal;
mod requests;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use weir_application::reconcile::RecordExt as _;
use weir_proto::v1;

pub use prepare::origin_sha256;
pub use refusal::{
    RequestError, check_snapshot_name, planning_error, planning_status, refusal_status, refused,
};
pub use requests::{isolate, new_directory_id, request, submit};

use crate::cluster::members::Tenant;
use crate::leadership::Leadership;
use crate::raft::ProposeError;
use crate::raft::meta::MetaState;
use crate::raft::meta::view::has_ended;

/// Finds applications whose creation took effect after its proposer had given up.
const ADOPT_EVERY: Duration = Duration::from_secs(1);
const FOLLOW_TIMEOUT: Duration = Duration::from_secs(10);

/// The tasks that drive applications in one term of leadership.
#[derive(Default)]
pub struct Applications {
    drivers: Mutex<HashMap<String, Arc<Link>>>,
    changes: watch::Sender<u64>,
    pub exports: canonical::Exports,
}

/// What the task of an application shares with others.
#[derive(Default)]
struct Link {
    wake: Notify,
    revised: Notify,
    waiting_for: Mutex<String>,
}

impl Applications {
    /// Changes whenever the record of any application does.
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    /// What holds up the application's operation, such as a storage error. Empty if unknown.
    pub fn waiting_for(&self, name: &str) -> String {
        let link = self.drivers.lock().get(name).cloned();
        link.map_or_else(String::new, |link| link.waiting_for.lock().clone())
    }

    /// Lets the application's task look at its record and its job.
    pub fn wake(&self, name: &str) {
        if let Some(link) = self.drivers.lock().get(name) {
            link.wake.notify_one();
        }
    }

    fn announce_change(&self) {
        self.changes.send_modify(|count| *count += 1);
    }
}

/// Drives all applications until the leadership ends.
pub async fn run(leader: Arc<Leadership>) {
    loop {
        let names: Vec<String> = {
            let view = leader.raft.view().read();
            view.application_records()
                .map(|it| it.name.clone())
                .collect()
        };
        for name in &names {
            ensure_driver(&leader, name);
        }
        tokio::time::sleep(ADOPT_EVERY).await;
    }
}

/// Waits until the record shows the end of a job that has ended. Before that, a start would find the application running.
pub async fn follow_ended_job(leader: &Arc<Leadership>, name: &str) -> Result<(), ProposeError> {
    let is_current = || {
        let (record, job) = prepare::read(leader, name);
        record.is_none_or(|record| !record.state().job_active)
            || job.is_some_and(|job| !has_ended(job.state()))
    };
    if is_current() {
        return Ok(());
    }
    let mut changes = leader.applications.changes();
    ensure_driver(leader, name);
    leader.applications.wake(name);
    let followed = async { while !is_current() && changes.changed().await.is_ok() {} };
    tokio::time::timeout(FOLLOW_TIMEOUT, followed)
        .await
        .map_err(|_| {
            ProposeError::Unknown(format!(
                "timed out while recording that the job of '{name}' has ended"
            ))
        })
}

fn ensure_driver(leader: &Arc<Leadership>, name: &str) {
    let mut drivers = leader.applications.drivers.lock();
    if !drivers.contains_key(name) {
        let link = Arc::new(Link::default());
        drivers.insert(name.to_owned(), Arc::clone(&link));
        leader.spawn(driver::run(Arc::clone(leader), name.to_owned(), link));
    }
}

/// Whether the job belongs to an application that has task managers of its own.
pub fn is_dedicated(view: &MetaState, job: &v1::JobRecord) -> bool {
    let record = view.application(&job.application);
    record.is_some_and(|record| record.is_dedicated())
}

/// What determines the pool of the application's current job.
pub fn tenant(record: &v1::ApplicationRecord) -> Tenant<'_> {
    Tenant {
        owner: &record.name,
        profile: &record.state().profile,
        is_dedicated: record.is_dedicated(),
    }
}
