//! Runs applications: one task per application calls the pure reconciler and carries out its
//! decisions. Everything here is rebuilt from the log by the next leader.

pub mod autoscaling;
pub mod backfill;
pub mod canonical;
mod copy;
mod driver;
mod effects;
mod isolation;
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
use tokio::sync::{Notify, RwLock, watch};
use weir_application::reconcile::RecordExt as _;

pub use refusal::RequestError;
pub use requests::{new_directory_id, submit};

use crate::cluster::{Cluster, provisioning};
use crate::environment::Environment;
use crate::job::Jobs;
use crate::raft::meta::view::has_ended;
use crate::raft::{ProposeError, Term};
use crate::storage::Storage;
use autoscaling::Autoscaling;
use canonical::Exports;

/// Finds applications whose creation took effect after its proposer had given up.
const ADOPT_EVERY: Duration = Duration::from_secs(1);
const FOLLOW_TIMEOUT: Duration = Duration::from_secs(10);

/// The applications that the leader of one term runs.
pub struct Applications {
    pub env: Arc<Environment>,
    pub term: Arc<Term>,
    pub storage: Arc<Storage>,
    pub cluster: Arc<Cluster>,
    pub jobs: Arc<Jobs>,
    drivers: Mutex<HashMap<String, Arc<Link>>>,
    changes: watch::Sender<u64>,
    pub exports: Exports,
    pub autoscaling: Autoscaling,
    /// A recovery excludes other recoveries and the creation of applications.
    recovery: Arc<RwLock<()>>,
}

/// What the task of an application shares with others.
#[derive(Default)]
struct Link {
    wake: Arc<Notify>,
    revised: Notify,
    waiting_for: Mutex<String>,
}

impl Applications {
    /// Takes over the applications in the log.
    pub fn start(jobs: Arc<Jobs>) -> Arc<Self> {
        let applications = Arc::new(Self {
            env: Arc::clone(&jobs.env),
            term: Arc::clone(&jobs.term),
            storage: Arc::clone(&jobs.storage),
            cluster: Arc::clone(&jobs.cluster),
            jobs,
            drivers: Mutex::default(),
            changes: watch::Sender::default(),
            exports: Exports::default(),
            autoscaling: Autoscaling::default(),
            recovery: Arc::default(),
        });
        let term = &applications.term;
        if applications.env.config.applications.recover {
            // Locked before the first request can create an application.
            let lock = Arc::clone(&applications.recovery).try_write_owned();
            assert!(lock.is_ok(), "nobody else has the lock yet");
            let recovering = Arc::clone(&applications);
            term.spawn(async move {
                if recovering.term.wait_for_tenure().await {
                    recovery::automatically(&recovering).await;
                }
                drop(lock);
            });
        }
        term.spawn(run(Arc::clone(&applications)));
        term.spawn(autoscaling::run(Arc::clone(&applications)));
        applications
    }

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
async fn run(applications: Arc<Applications>) {
    loop {
        let records = Vec::from_iter(applications.term.view().application_records().cloned());
        for record in records {
            ensure_driver(&applications, &record.name);
        }
        for culprit in provisioning::take_culprits(&applications.cluster) {
            let isolating = isolation::isolate(Arc::clone(&applications), culprit);
            applications.term.spawn(isolating);
        }
        tokio::time::sleep(ADOPT_EVERY).await;
    }
}

/// Waits until the record shows the end of a job that has ended. Before that, a start would find the application running.
pub async fn follow_ended_job(
    applications: &Arc<Applications>,
    name: &str,
) -> Result<(), ProposeError> {
    let is_current = || {
        let (record, job) = prepare::read(applications, name);
        record.is_none_or(|record| !record.state().job_active)
            || job.is_some_and(|job| !has_ended(job.state()))
    };
    if is_current() {
        return Ok(());
    }
    let mut changes = applications.changes();
    ensure_driver(applications, name);
    applications.wake(name);
    let followed = async { while !is_current() && changes.changed().await.is_ok() {} };
    tokio::time::timeout(FOLLOW_TIMEOUT, followed)
        .await
        .map_err(|_| {
            ProposeError::Unknown(format!(
                "timed out while recording that the job of '{name}' has ended"
            ))
        })
}

fn ensure_driver(applications: &Arc<Applications>, name: &str) {
    let mut drivers = applications.drivers.lock();
    if !drivers.contains_key(name) {
        let link = Arc::new(Link::default());
        applications.jobs.subscribe(name, &link.wake);
        drivers.insert(name.to_owned(), Arc::clone(&link));
        applications
            .term
            .spawn(driver::run(Arc::clone(applications), name.to_owned(), link));
    }
}
