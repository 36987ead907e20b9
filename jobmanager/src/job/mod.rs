//! Runs jobs. `machine` decides what a job does next, and its `driver` carries that out.

pub mod action;
mod adaptive;
pub mod artifacts;
mod calls;
mod cleanup;
mod commit;
mod departures;
mod deployment;
mod driver;
pub mod execution;
pub mod failure;
mod handle;
pub mod history;
mod io;
mod kept;
mod machine;
mod pacing;
pub mod placement;
pub mod planning;
mod probation;
pub mod profile;
pub mod programs;
mod relocation;
mod reports;
mod requests;
pub mod restart_policy;
mod snapshots;
pub mod states;
pub mod status;
mod supervision;
mod suspects;

use std::collections::HashMap;
use std::sync::atomic::AtomicI64;
use std::sync::{Arc, Weak};

use parking_lot::{Mutex, RwLock};
use tokio::sync::Notify;
use weir_common::ids::JobId;
use weir_common::settings::RUNTIME_MODE;
use weir_proto::v1;

pub use action::{Action, Input, Output};
pub use handle::JobHandle;
use machine::{Context, Descriptions, Former, Job, Limits, slots_of};
pub use requests::JobError;

use crate::cluster::{Cluster, provisioning};
use crate::environment::Environment;
use crate::raft::Term;
use crate::raft::meta::view::has_ended;
use crate::storage::Storage;
use cleanup::Cleanup;
use driver::Driver;
use history::History;
use pacing::Pacing;
use programs::{PlanningLogs, Results};

/// The jobs that the leader of one term runs.
pub struct Jobs {
    pub env: Arc<Environment>,
    pub term: Arc<Term>,
    pub storage: Arc<Storage>,
    pub cluster: Arc<Cluster>,
    limits: Limits,
    handles: RwLock<HashMap<JobId, JobHandle>>,
    /// By the name of the application.
    subscribers: Mutex<HashMap<String, Weak<Notify>>>,
    pub history: History,
    pub program_results: Results,
    pub planning_logs: Mutex<PlanningLogs>,
    cleanup: Cleanup,
    pacing: Mutex<Pacing>,
    /// Until this monotonic time, the cluster counts as shutting down.
    closing_until_ms: AtomicI64,
}

impl Jobs {
    /// The one time of a batch job, which no restart changes.
    fn query_time_ms(&self, job_id: &str, graph: &v1::JobGraph) -> Option<i64> {
        let submitted_ms = || Some(self.term.view().job(job_id)?.submitted_ms);
        let is_batch = RUNTIME_MODE.get(&graph.options) == "batch";
        is_batch.then(|| graph.query_time_ms.or_else(submitted_ms))?
    }

    /// Takes over the jobs in the log.
    pub fn start(storage: Arc<Storage>, cluster: Arc<Cluster>) -> Arc<Self> {
        let env = Arc::clone(&storage.env);
        let jobs = Arc::new(Self {
            term: Arc::clone(&storage.term),
            limits: Limits::of(&env.config.jobmanager),
            history: History::new(env.connectors),
            env,
            storage,
            cluster,
            handles: RwLock::default(),
            subscribers: Mutex::default(),
            program_results: Results::default(),
            planning_logs: Mutex::default(),
            cleanup: Cleanup::default(),
            pacing: Mutex::default(),
            closing_until_ms: AtomicI64::new(0),
        });
        let records = Vec::from_iter(jobs.term.view().jobs().cloned());
        for record in records {
            if !has_ended(record.state()) {
                jobs.open(&record);
            } else if record.cleaning {
                jobs.clean(&record.job_id);
            } else {
                jobs.delete_subsumed(&record);
            }
        }
        artifacts::adopt(&jobs);
        supervision::start(&jobs);
        jobs.term
            .spawn(programs::delete_expired(Arc::clone(&jobs.storage)));
        jobs
    }

    /// Call after the end of the term.
    pub fn close(&self) {
        self.handles.write().clear();
    }

    /// Starts the driver of a job in the log, unless it has one.
    pub fn open(self: &Arc<Self>, record: &v1::JobRecord) {
        let Ok(job_id) = record.job_id.parse::<JobId>() else {
            tracing::error!(job = %record.job_id, "ignoring a job with an invalid ID");
            return;
        };
        provisioning::admit(&self.cluster, record);
        self.history.open(record);
        let mut handles = self.handles.write();
        if handles.contains_key(&job_id) {
            return;
        }
        let (driver, handle) = Driver::new(Arc::clone(self), job_id.clone(), record);
        handles.insert(job_id.clone(), handle);
        drop(handles);
        let jobs = Arc::clone(self);
        self.term.spawn(async move {
            driver.run().await;
            // If only the term has ended, the job's subtasks must not count as stale.
            let record = jobs.term.view().job(job_id.as_str());
            if record.is_none_or(|record| has_ended(record.state())) {
                jobs.handles.write().remove(&job_id);
                jobs.cleanup.forget(job_id.as_str());
            }
        });
    }

    /// `None` unless the job has a driver.
    pub fn get(&self, job_id: &str) -> Option<JobHandle> {
        let job_id: JobId = job_id.parse().ok()?;
        self.handles.read().get(&job_id).cloned()
    }

    /// The fencing token of every call about an attempt.
    pub fn fence(&self, job_id: &str, attempt: u64) -> v1::Fence {
        v1::Fence {
            cluster_id: self.env.cluster_id.clone(),
            job_id: job_id.to_owned(),
            attempt,
            leader_term: self.term.number,
        }
    }

    /// Whether task managers may still be looking for this new leader.
    pub fn is_settling(&self) -> bool {
        self.term.monotonic_ms() < self.limits.restarting_timeout_ms
    }

    /// Notifies the subscriber whenever the record of one of the application's jobs changes.
    pub fn subscribe(&self, application: &str, subscriber: &Arc<Notify>) {
        let mut subscribers = self.subscribers.lock();
        subscribers.retain(|_, known| known.strong_count() > 0);
        subscribers.insert(application.to_owned(), Arc::downgrade(subscriber));
    }

    fn notify(&self, application: &str) {
        let subscribers = self.subscribers.lock();
        if let Some(subscriber) = subscribers.get(application).and_then(Weak::upgrade) {
            subscriber.notify_one();
        }
    }
}

#[cfg(test)]
mod tests;
