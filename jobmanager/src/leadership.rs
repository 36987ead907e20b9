//! What exists only while this member leads: the task managers that report to it and the tasks that drive the jobs.
//!
//! Everything here is rebuilt by the next leader from the log and from what task managers say.

mod cleanup;
pub mod leader;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use weir_common::clock::Clock;
use weir_common::config::{Config, S3Config};
use weir_common::ids::{CheckpointId, JobId};
use weir_common::metric_names;
use weir_connectors_api::ConnectorRegistry;
use weir_proto::v1;
use weir_proto::v1::meta_command::Command;
use weir_provisioner::Backend;

use crate::application::Applications;
use crate::application::autoscaling::Autoscaling;
use crate::checkpoint::retention;
use crate::cluster::lease_clock::LeaseClock;
use crate::cluster::members::{Avoidance, Members};
use crate::cluster::membership;
use crate::cluster::provisioning::Provisioning;
use crate::cluster::reachability::{Reach, supervise};
use crate::cluster::task_managers::TaskManagers;
use crate::job::Limits;
use crate::job::action::Input;
use crate::job::driver::{Driver, JobHandle};
use crate::job::history::History;
use crate::monitor::applications::ApplicationMonitor;
use crate::raft::meta::view::{has_ended, newest_checkpoint_id, state_name};
use crate::raft::meta::{Outcome, command};
use crate::raft::network::Links;
use crate::raft::{ProposeError, RaftHandle};

/// How often leases are looked at.
const LEASE_TICK: Duration = Duration::from_millis(50);

/// What a leader needs of its process.
#[derive(Clone)]
pub struct Surroundings {
    /// Name of the cluster.
    pub cluster_id: String,
    /// The process's configuration.
    pub config: Arc<Config>,
    /// For planning, validating and masking the options of tables.
    pub connectors: ConnectorRegistry,
    /// Starts and stops task managers. Absent if they are all started by hand.
    pub backend: Option<Arc<dyn Backend>>,
    /// The cluster runs in its only client's process, so a job may read artifacts where they are.
    pub is_embedded: bool,
    /// The log.
    pub raft: RaftHandle,
    /// To job managers that are no members yet.
    pub links: Links,
    /// Access to S3.
    pub s3: S3Config,
    /// Connections to task managers.
    pub task_managers: Arc<TaskManagers>,
    /// Wall clock.
    pub clock: Clock,
    /// Times of the jobs.
    pub limits: Limits,
    /// Silence after which a task manager counts as lost.
    pub heartbeat_timeout_ms: i64,
    /// When slot allocation avoids a task manager.
    pub avoidance: Avoidance,
    /// What this process reaches.
    pub reach: Arc<Reach>,
}

/// One term of leadership.
pub struct Leadership {
    surroundings: Surroundings,
    /// Raft's term.
    pub term: u64,
    /// Registered task managers.
    pub members: Mutex<Members>,
    /// The tasks that drive applications.
    pub applications: Applications,
    /// Which directories in the storage this cluster owns.
    pub backups: crate::storage::backup::Backups,
    /// The health and recent log lines of applications.
    pub application_monitor: ApplicationMonitor,
    /// The autoscaler's observations and decisions.
    pub autoscaling: Autoscaling,
    /// Checkpoints, failures and metrics over time.
    pub history: History,
    /// Demand for slots, and the provisioner's progress.
    pub provisioning: Provisioning,
    /// The accumulators of Flink programs that have finished.
    pub program_results: crate::job::programs::Results,
    /// Checkpoints that queries of their state need. Lock it after the view of the log.
    pub holds: Mutex<crate::storage::holds::Holds>,
    jobs: RwLock<HashMap<String, JobHandle>>,
    /// Ids of task managers to which a call is open.
    watched: Mutex<HashSet<String>>,
    /// Claimed snapshots that are being deleted.
    deleting: Mutex<HashSet<String>>,
    /// Jobs whose last checkpoint was entered by this leader, which has deleted, or is deleting, all that the log had forgotten by then.
    tidied: Mutex<HashSet<String>>,
    /// Version of what there is for jobs.
    resources: watch::Sender<u64>,
    started: Instant,
    leases: Mutex<LeaseClock>,
    tasks: TaskTracker,
    stop: CancellationToken,
}

impl std::ops::Deref for Leadership {
    type Target = Surroundings;

    fn deref(&self) -> &Surroundings {
        &self.surroundings
    }
}

impl Leadership {
    /// Takes all jobs over.
    pub fn begin(surroundings: Surroundings, term: u64) -> Arc<Self> {
        let leader = Arc::new(Self {
            members: Mutex::new(crate::cluster::provisioning::members(&surroundings)),
            term,
            applications: Applications::default(),
            backups: Default::default(),
            application_monitor: ApplicationMonitor::default(),
            autoscaling: Autoscaling::default(),
            history: History::new(surroundings.connectors),
            surroundings,
            provisioning: Provisioning::default(),
            program_results: Default::default(),
            jobs: RwLock::new(HashMap::new()),
            holds: Mutex::default(),
            watched: Mutex::default(),
            deleting: Mutex::default(),
            tidied: Mutex::default(),
            resources: watch::Sender::new(0),
            started: Instant::now(),
            leases: Mutex::default(),
            tasks: TaskTracker::new(),
            stop: CancellationToken::new(),
        });
        let records: Vec<_> = leader.raft.view().read().jobs().cloned().collect();
        for record in records {
            if !has_ended(record.state()) {
                leader.open(&record);
                continue;
            }
            leader.delete_subsumed(&record);
            if record.cleaning {
                leader.clean(&record.job_id);
            }
        }
        crate::job::artifacts::adopt(&leader);
        crate::api::sql_sessions::cancel_orphaned_queries(&leader);
        leader.spawn(Arc::clone(&leader).watch_leases());
        leader.spawn(membership::keep(Arc::clone(&leader)));
        leader.spawn(supervise::task_managers(Arc::clone(&leader)));
        leader.spawn(supervise::storage(Arc::clone(&leader)));
        leader.spawn(crate::monitor::run(Arc::clone(&leader)));
        leader.spawn(crate::monitor::applications::run(Arc::clone(&leader)));
        leader.spawn(crate::storage::backup::run(Arc::clone(&leader)));
        leader.spawn(crate::application::run(Arc::clone(&leader)));
        leader.spawn(crate::application::autoscaling::run(Arc::clone(&leader)));
        leader.spawn(crate::cluster::provisioning::run(Arc::clone(&leader)));
        leader.spawn(crate::job::programs::delete_expired(Arc::clone(&leader)));
        leader
    }

    /// Ends all its tasks and waits for them.
    pub async fn end(&self) {
        self.stop.cancel();
        self.tasks.close();
        self.tasks.wait().await;
        self.jobs.write().clear();
        metrics::gauge!(metric_names::TASK_MANAGERS).set(0.0);
        metrics::gauge!(metric_names::AVOIDED_TASK_MANAGERS).set(0.0);
    }

    /// A token that is cancelled when this leadership ends.
    pub fn ended(&self) -> CancellationToken {
        self.stop.child_token()
    }

    /// Milliseconds of a clock that does not jump.
    pub fn monotonic_ms(&self) -> i64 {
        i64::try_from(self.started.elapsed().as_millis()).unwrap_or(i64::MAX)
    }

    /// By the clock of the leases.
    pub fn lease_ms(&self) -> i64 {
        self.leases.lock().at(self.monotonic_ms())
    }

    /// What every call about an attempt carries.
    pub fn fence(&self, job_id: &str, attempt: u64) -> v1::Fence {
        v1::Fence {
            cluster_id: self.cluster_id.clone(),
            job_id: job_id.to_owned(),
            attempt,
            leader_term: self.term,
        }
    }

    /// Enters a command into the log.
    pub async fn propose(&self, command: Command) -> Result<Outcome, ProposeError> {
        let mut entry = command::at(self.clock.now_ms(), command);
        entry.tenure = self.backups.token().unwrap_or(0);
        self.raft.propose(entry).await
    }

    /// Runs a task until it ends or the leadership does.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let stop = self.stop.clone();
        self.tasks.spawn(async move {
            stop.run_until_cancelled(task).await;
        });
    }

    /// Drives a job that has just come into the log, or that an earlier leader left.
    pub fn open(self: &Arc<Self>, record: &v1::JobRecord) {
        let Ok(job_id) = record.job_id.parse::<JobId>() else {
            tracing::error!(job = %record.job_id, "ignoring a job with an invalid ID");
            return;
        };
        crate::cluster::provisioning::admit(self, record);
        self.history.open(record);
        let mut jobs = self.jobs.write();
        if jobs.contains_key(job_id.as_str()) {
            return;
        }
        let (driver, handle) = Driver::new(Arc::clone(self), job_id.clone(), record);
        jobs.insert(record.job_id.clone(), handle);
        drop(jobs);
        let leader = Arc::clone(self);
        self.spawn(async move {
            driver.run().await;
            // If only this leader has ended, what runs of the job is not stale.
            let record = leader.raft.view().read().job(job_id.as_str());
            if record.is_none_or(|record| has_ended(record.state())) {
                leader.jobs.write().remove(job_id.as_str());
                leader.tidied.lock().remove(job_id.as_str());
            }
        });
    }

    /// A job that is being driven.
    pub fn job(&self, job_id: &str) -> Option<JobHandle> {
        self.jobs.read().get(job_id).cloned()
    }

    /// Changes when there may be more or less for jobs than before.
    pub fn resources(&self) -> watch::Receiver<u64> {
        self.resources.subscribe()
    }

    /// For a task manager that drains: whether no job has a slot there any more, and else why one cannot move, if there is one that
    /// cannot.
    pub fn drained(&self, task_manager_id: &str) -> (bool, String) {
        let holders = self.members.lock().holders(task_manager_id);
        let stuck = holders.iter().find_map(|job_id| {
            let why = self.job(job_id)?.status().stuck;
            let is_stuck =
                !why.is_empty() && !crate::cluster::provisioning::expects_slots(self, job_id);
            is_stuck.then(|| format!("job {job_id} {why}"))
        });
        (holders.is_empty(), stuck.unwrap_or_default())
    }

    /// Attempts among these, of a task manager, that nobody wants there any more. None once this leader has ended: it knows no jobs then.
    pub fn stale(
        &self,
        task_manager_id: &str,
        running: &[v1::RunningAttempt],
    ) -> Vec<v1::RunningAttempt> {
        let wanted = |attempt: &&v1::RunningAttempt| {
            self.job(&attempt.job_id)
                .is_some_and(|job| job.wants(task_manager_id, attempt.attempt))
        };
        let stale = running
            .iter()
            .filter(|attempt| !wanted(attempt))
            .map(|attempt| v1::RunningAttempt {
                job_id: attempt.job_id.clone(),
                attempt: attempt.attempt,
                ..Default::default()
            })
            .collect();
        // Asked after the look at the jobs, which are forgotten behind the end.
        match self.stop.is_cancelled() {
            true => Vec::new(),
            false => stale,
        }
    }

    /// Tells the jobs what a task manager runs.
    pub fn heard(
        &self,
        task_manager_id: &str,
        address: &str,
        running: &[v1::RunningAttempt],
        may_report: impl Fn(&str) -> bool,
    ) {
        for (job_id, job) in self.jobs.read().iter() {
            let Some(attempt) = job
                .concerned(task_manager_id, address)
                .filter(|_| may_report(job_id))
            else {
                continue;
            };
            let reports = running
                .iter()
                .filter(|r| r.job_id == *job_id && r.attempt == attempt);
            let subtasks = reports.clone().flat_map(|r| r.subtasks.clone()).collect();
            let cut_off = reports
                .flat_map(|report| &report.activity)
                .filter(|activity| {
                    activity
                        .contact
                        .as_ref()
                        .is_some_and(|contact| contact.outage.is_some())
                })
                .filter_map(|activity| activity.subtask.map(Into::into))
                .collect();
            job.offer(
                attempt,
                Input::Heard {
                    task_manager_id: task_manager_id.to_owned(),
                    address: address.to_owned(),
                    subtasks,
                    cut_off,
                },
            );
        }
    }

    /// Tells the jobs that task managers are gone. Nobody waits for a job that has no room to hear it: the next look at the leases tells it again.
    pub fn lost(&self, task_managers: &[String]) {
        for job in self.jobs.read().values() {
            job.lost(task_managers);
        }
    }

    /// Watches a task manager that has just registered; one that is watched already is not watched twice.
    pub fn watch(self: &Arc<Self>, id: &str, address: &str, profile: String) {
        if !self.watched.lock().insert(id.to_owned()) {
            return;
        }
        let (leader, id, address) = (Arc::clone(self), id.to_owned(), address.to_owned());
        self.spawn(async move {
            crate::cluster::watch::watch(Arc::clone(&leader), id.clone(), address, profile).await;
            leader.watched.lock().remove(&id);
        });
    }

    /// The process of a task manager is gone.
    pub fn dead(&self, id: &str, address: &str) {
        let (known, wanted_to_leave) = {
            let mut members = self.members.lock();
            let leaving = members.is_draining(id);
            (members.remove(id), leaving)
        };
        if !known {
            return;
        }
        if wanted_to_leave {
            tracing::info!(task_manager = %id, address, "task manager has left");
        } else {
            tracing::warn!(task_manager = %id, address, "lost task manager: its process exited");
        }
        self.task_managers.forget(address);
        self.lost(&[id.to_owned()]);
    }

    /// Calls to these failed.
    pub fn not_reached(&self, task_managers: &[String]) {
        let mut members = self.members.lock();
        task_managers.iter().for_each(|id| members.not_reached(id));
    }

    /// Counts failures of a job against the task managers that may have caused them.
    pub fn suspect(&self, job_id: &str, task_managers: &[String], failures: u32) {
        let now_ms = self.lease_ms();
        let mut members = self.members.lock();
        for id in members.suspect(task_managers, job_id, failures, now_ms) {
            tracing::warn!(
                job = %job_id, task_manager = %id,
                address = %members.address_of(&id).unwrap_or_default(),
                "avoiding the task manager for {} s after repeated failures",
                self.avoidance.duration_ms / 1000
            );
        }
    }

    async fn watch_leases(self: Arc<Self>) {
        let mut doubted = false;
        loop {
            tokio::time::sleep(LEASE_TICK).await;
            let interval_ms = LEASE_TICK.as_millis() as i64;
            let late_ms = self.leases.lock().look(self.monotonic_ms(), interval_ms);
            if late_ms > 0 {
                tracing::debug!(
                    "the leader was delayed by {late_ms} ms; extending all heartbeat timeouts"
                );
            }
            let now_ms = self.lease_ms();
            let lost = {
                let mut members = self.members.lock();
                let doubts = members.in_doubt(now_ms, self.heartbeat_timeout_ms);
                if std::mem::replace(&mut doubted, doubts) != doubts && doubts {
                    tracing::warn!(
                        "many task managers missed heartbeats at once; extending the heartbeat \
                         timeout"
                    );
                }
                if late_ms > self.heartbeat_timeout_ms / 2 {
                    tracing::warn!(
                        "this process was paused for {late_ms} ms; resetting all heartbeat \
                         timeouts"
                    );
                    members.renew_all(now_ms);
                }
                let lost = members.expire(now_ms, self.heartbeat_timeout_ms);
                metrics::gauge!(metric_names::TASK_MANAGERS).set(members.iter().count() as f64);
                let avoided = members.avoided().count();
                metrics::gauge!(metric_names::AVOIDED_TASK_MANAGERS).set(avoided as f64);
                let version = members.version();
                self.resources
                    .send_if_modified(|known| std::mem::replace(known, version) != version);
                lost
            };
            for id in &lost {
                tracing::warn!(
                    task_manager = %id,
                    "task manager heartbeat timed out after {} ms", self.heartbeat_timeout_ms
                );
            }
            self.lost(&lost);
            self.count_jobs();
        }
    }

    fn count_jobs(&self) {
        let mut counts: HashMap<&'static str, u32> = HashMap::new();
        for job in self.raft.view().read().jobs() {
            *counts.entry(state_name(job.state())).or_default() += 1;
        }
        for state in [
            "CREATED",
            "SCHEDULING",
            "RUNNING",
            "RESTARTING",
            "STOPPING",
            "CANCELLING",
            "FINISHED",
            "CANCELED",
            "FAILED",
        ] {
            let count = counts.get(state).copied().unwrap_or_default();
            metrics::gauge!(metric_names::JOBS, "state" => state).set(f64::from(count));
        }
    }

    /// Enters a complete checkpoint into the log, then deletes those that are retained no longer, and what is left of failed ones before it.
    pub async fn complete_checkpoint(
        self: &Arc<Self>,
        fence: &v1::Fence,
        mut info: v1::CheckpointInfo,
        base: &str,
    ) -> Result<(), ProposeError> {
        info.completed_ms = self.clock.now_ms();
        let before = self.checkpoint_ids(&fence.job_id);
        let job = self.raft.view().read().job(&fence.job_id);
        // Who entered the ones before may have gone before it had deleted what the log forgot with them.
        let settled = match self.tidied.lock().remove(&fence.job_id) {
            true => job.map_or(0, |job| newest_checkpoint_id(&job)),
            false => 0,
        };
        let given_up = retention::given_up(settled, info.checkpoint_id);
        let complete = v1::CompleteCheckpointCommand {
            job_id: fence.job_id.clone(),
            attempt: fence.attempt,
            checkpoint: Some(info.clone()),
        };
        self.propose(Command::CompleteCheckpoint(complete)).await?;
        self.tidied.lock().insert(fence.job_id.clone());
        report(&fence.job_id, fence.attempt, &info);
        self.history
            .update(&fence.job_id, |it| it.checkpoints.complete(&info));
        if let Some(job) = self.raft.view().read().job(&fence.job_id) {
            self.delete_subsumed(&job);
        }
        let retained = self.checkpoint_ids(&fence.job_id);
        let dropped = retention::dropped(&before, &retained);
        let is_tidy = dropped.is_empty() && given_up.is_empty();
        if !is_tidy && !base.is_empty() {
            let (leader, job_id, base) = (Arc::clone(self), fence.job_id.clone(), base.to_owned());
            self.spawn(async move { leader.collect(&job_id, &base, &dropped, &given_up).await });
        }
        Ok(())
    }

    /// The highest complete checkpoint or savepoint of a job that no attempt follows in, 0 for none; `None`: the job goes on.
    pub fn last_snapshot_of_ended(&self, job_id: &str) -> Option<u64> {
        let job = self.raft.view().read().job(job_id)?;
        let goes_on = job.state() != v1::JobState::Cancelling && !has_ended(job.state());
        let ids = job
            .checkpoints
            .iter()
            .map(|complete| complete.checkpoint_id);
        (!goes_on).then(|| ids.max().unwrap_or(0))
    }

    /// Ids of the retained checkpoints, without savepoints.
    fn checkpoint_ids(&self, job_id: &str) -> Vec<CheckpointId> {
        let job = self.raft.view().read().job(job_id);
        job.map_or_else(Vec::new, |job| retention::retained(&job))
    }
}

fn report(job_id: &str, attempt: u64, info: &v1::CheckpointInfo) {
    let job = || job_id.to_owned();
    metrics::counter!(metric_names::CHECKPOINTS_COMPLETED, "job" => job()).increment(1);
    metrics::histogram!(metric_names::CHECKPOINT_DURATION, "job" => job())
        .record(info.duration_ms as f64);
    metrics::gauge!(metric_names::CHECKPOINT_SIZE, "job" => job()).set(info.state_bytes as f64);
    metrics::gauge!(metric_names::CHECKPOINT_UPLOADED, "job" => job())
        .set(info.uploaded_bytes as f64);
    metrics::gauge!(metric_names::CHECKPOINT_IN_FLIGHT, "job" => job())
        .set(info.in_flight_bytes as f64);
    let what = if info.savepoint {
        "savepoint"
    } else {
        "checkpoint"
    };
    tracing::info!(
        job = %job_id, attempt, checkpoint = info.checkpoint_id, path = %info.path,
        duration_ms = info.duration_ms, state_bytes = info.state_bytes, uploaded_bytes = info.uploaded_bytes,
        in_flight_bytes = info.in_flight_bytes,
        "{what} is complete"
    );
}
