//! The workers of a task manager: which job has one, and the deployment and end of their attempts.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use tokio::sync::{OwnedMutexGuard, Semaphore};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tonic::{Response, Status};
use weir_common::config::Config;
use weir_common::ids::JobId;
use weir_proto::v1;

use super::access::TableAccess;
use super::cause::Cause;
use super::supervisor::{Deployed, Worker};
use super::{Hosting, results};
use crate::control::node::Node;
use crate::runtime::alignment::Relayed;
use crate::runtime::subtask::AttemptKey;

/// A worker reports a stuck subtask itself, with its stack trace. This is for when it cannot.
const CANCEL_MARGIN: Duration = Duration::from_secs(3);

/// Empty unless the task manager hosts jobs in workers.
#[derive(Default)]
pub struct Workers {
    by_job: Mutex<HashMap<JobId, Arc<Worker>>>,
    /// The deployments and cancellations of a job happen one after the other.
    lifecycles: Mutex<HashMap<JobId, Weak<tokio::sync::Mutex<()>>>>,
    /// Limits the processes that run a `main()`.
    pub(crate) planners: OnceLock<Semaphore>,
    pub(crate) inspection: crate::user_code::java::IdleInspection,
}

impl Workers {
    pub fn of(&self, job: &JobId) -> Option<Arc<Worker>> {
        self.by_job.lock().get(job).cloned()
    }

    pub fn has_job(&self, job: &JobId) -> bool {
        self.by_job.lock().contains_key(job)
    }

    /// The attempts in workers, for heartbeats.
    pub fn running(&self) -> Vec<v1::RunningAttempt> {
        self.attempts()
            .filter_map(|attempt| attempt.status.lock().clone())
            .collect()
    }

    /// See [`crate::runtime::alignment::report`].
    pub fn aligned(&self) -> Vec<v1::AlignedGroup> {
        self.attempts()
            .flat_map(|attempt| attempt.alignment.lock().reported.clone())
            .collect()
    }

    /// See [`crate::runtime::alignment::hear`].
    pub fn hear_aligned(&self, groups: &[v1::AlignedGroup]) {
        for attempt in self.attempts() {
            attempt.alignment.lock().heard = attempt.own_groups(groups);
        }
    }

    /// See [`crate::runtime::alignment::update_interval`].
    pub fn alignment_interval(&self) -> Option<Duration> {
        self.attempts()
            .filter_map(|attempt| attempt.alignment.lock().interval)
            .min()
    }

    fn attempts(&self) -> impl Iterator<Item = Arc<Deployed>> {
        self.all().into_iter().filter_map(|worker| worker.attempt())
    }

    /// The latest Prometheus page of each worker.
    pub fn metrics(&self) -> Vec<Arc<str>> {
        self.all().iter().map(|worker| worker.metrics()).collect()
    }

    pub(super) fn remove(&self, worker: &Arc<Worker>) {
        let mut by_job = self.by_job.lock();
        if by_job
            .get(&worker.job)
            .is_some_and(|it| Arc::ptr_eq(it, worker))
        {
            by_job.remove(&worker.job);
        }
    }

    fn all(&self) -> Vec<Arc<Worker>> {
        self.by_job.lock().values().cloned().collect()
    }

    async fn lock(&self, job: &JobId) -> OwnedMutexGuard<()> {
        let lifecycle = {
            let mut all = self.lifecycles.lock();
            all.retain(|_, lock| lock.strong_count() > 0);
            let lock = all.get(job).and_then(Weak::upgrade).unwrap_or_default();
            all.insert(job.clone(), Arc::downgrade(&lock));
            lock
        };
        lifecycle.lock_owned().await
    }

    /// Ends a worker that has no attempt, and waits until its process is gone.
    async fn retire(&self, worker: &Arc<Worker>) {
        worker.retire_if_idle(Duration::ZERO);
        worker.ended().await;
        self.remove(worker);
    }

    /// Idle workers give up their memory once the slots that it stands for are needed.
    fn make_room(&self, slots: usize, all_slots: usize) {
        let all = self.all();
        if all.iter().map(|worker| worker.slots).sum::<usize>() + slots > all_slots {
            for worker in all {
                worker.retire_if_idle(Duration::ZERO);
            }
        }
    }
}

impl Node {
    /// Deploys an attempt to the job's worker, which is started if necessary. A repeated command
    /// changes nothing.
    pub async fn deploy_to_worker(
        self: &Arc<Self>,
        config: &Arc<Config>,
        key: AttemptKey,
        request: v1::DeployRequest,
    ) -> Result<(), Status> {
        let (node, config) = (Arc::clone(self), Arc::clone(config));
        self.to_completion(async move { deploy(&node, &config, key, request).await })
            .await?
    }

    /// Cancels the attempt in the job's worker, unless it is newer. With `last_snapshot`, the job
    /// has ended and so does the worker.
    pub async fn cancel_in_worker(
        self: &Arc<Self>,
        key: &AttemptKey,
        last_snapshot: Option<u64>,
    ) -> Result<(), Status> {
        let (node, key) = (Arc::clone(self), key.clone());
        self.to_completion(async move {
            let _lifecycle = node.workers.lock(&key.job).await;
            let Some(worker) = node.workers.of(&key.job) else {
                return;
            };
            match worker.attempt() {
                Some(attempt) if attempt.fence.attempt > key.attempt.0 => return,
                Some(attempt) => cancel(&node, &worker, &attempt, last_snapshot).await,
                None => {}
            }
            if last_snapshot.is_some() {
                node.workers.retire(&worker).await;
            }
        })
        .await
    }

    /// Lets the job's subtasks finish, and ends the worker.
    pub async fn finish_in_worker(
        self: &Arc<Self>,
        worker: Arc<Worker>,
        request: v1::FinishRequest,
    ) -> Result<Response<v1::FinishResponse>, Status> {
        let node = Arc::clone(self);
        self.to_completion(async move {
            // The lock is not held yet, so that a cancellation can interrupt a slow commit.
            let attempt = worker.attempt();
            let finishing = worker.forward(|mut it| async move { it.finish(request).await });
            let response = finishing.await?;
            let _lifecycle = node.workers.lock(&worker.job).await;
            if let Some(attempt) = attempt {
                worker.release(&attempt);
            }
            if worker.attempt().is_none() {
                node.workers.retire(&worker).await;
            }
            Ok(response)
        })
        .await?
    }

    /// Begins to cancel the workers' attempts that are among these.
    pub fn cancel_in_workers(self: &Arc<Self>, attempts: &[v1::RunningAttempt]) {
        let keys = attempts.iter().filter_map(|attempt| {
            let job: JobId = attempt.job_id.parse().ok()?;
            let attempt = weir_common::ids::AttemptId(attempt.attempt);
            self.workers
                .has_job(&job)
                .then_some(AttemptKey { job, attempt })
        });
        let (node, keys): (_, Vec<_>) = (Arc::clone(self), keys.collect());
        if !keys.is_empty() {
            self.tracker.spawn(async move {
                join_all(keys.iter().map(|key| node.cancel_in_worker(key, None))).await;
            });
        }
    }

    /// Runs `work` even if the caller hangs up, which would otherwise leave a worker half-changed.
    async fn to_completion<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, Status> {
        let done = self.tracker.spawn(work).await;
        done.map_err(|error| Status::internal(error.to_string()))
    }
}

async fn deploy(
    node: &Arc<Node>,
    config: &Arc<Config>,
    key: AttemptKey,
    mut request: v1::DeployRequest,
) -> Result<(), Status> {
    let _lifecycle = node.workers.lock(&key.job).await;
    let slots = renumber_slots(&mut request.subtasks, node.slots.len())?;
    let attempt = Arc::new(deployed(&request)?);
    let previous = node.workers.of(&key.job);
    if let Some(worker) = &previous
        && let Some(running) = worker.attempt()
    {
        if running.fence.attempt >= key.attempt.0 {
            return Ok(());
        }
        cancel(node, worker, &running, None).await;
    }
    let access = table_access(config, &request).await?;
    let worker = match previous {
        // The heap cannot grow with the number of slots, and a rotated secret needs a new process too.
        Some(worker)
            if worker.slots == slots && worker.access == access && worker.assign(&attempt) =>
        {
            worker
        }
        unusable => {
            if let Some(worker) = unusable {
                node.workers.retire(&worker).await;
            }
            node.workers.make_room(slots, node.slots.len());
            let graph = request.graph.as_ref();
            let worker = Worker::start(
                node,
                config,
                key.job.clone(),
                graph,
                slots,
                access,
                Arc::clone(&attempt),
            );
            let mut by_job = node.workers.by_job.lock();
            by_job.insert(key.job, Arc::clone(&worker));
            worker
        }
    };
    let deploying = worker.forward(|mut it| async move { it.deploy(request).await });
    let answer = deploying.await.map(drop);
    if answer.is_err() {
        cancel(node, &worker, &attempt, None).await;
    }
    answer
}

async fn table_access(
    config: &Arc<Config>,
    request: &v1::DeployRequest,
) -> Result<Option<TableAccess>, Status> {
    let Some(graph) = request.graph.as_ref().filter(|graph| graph.is_mixed()) else {
        return Ok(None);
    };
    let (config, graph) = (Arc::clone(config), graph.clone());
    let read = tokio::task::spawn_blocking(move || TableAccess::read(&config, &graph)).await;
    read.map(Some)
        .map_err(|error| Status::internal(error.to_string()))
}

/// The attempt is gone afterwards: a worker that does not cancel it in time is killed.
async fn cancel(node: &Node, worker: &Worker, attempt: &Arc<Deployed>, last_snapshot: Option<u64>) {
    attempt.status.lock().take();
    let request = v1::CancelRequest {
        fence: Some(v1::Fence {
            leader_term: node.fences.lock().term().0,
            ..attempt.fence.clone()
        }),
        kept_vertices: Vec::new(),
        last_snapshot,
    };
    let limit = match &node.options.hosting {
        Hosting::Workers(config) => Duration::from_millis(config.worker.cancel_timeout_ms),
        _ => Duration::ZERO,
    };
    let cancelling = worker.forward(|mut it| async move { it.cancel(request).await });
    let cause = match timeout(limit + CANCEL_MARGIN, cancelling).await {
        Ok(Ok(_)) => None,
        Ok(Err(status)) => Some(Cause::internal(status.message())),
        Err(_) if worker.silence() >= CANCEL_MARGIN => Some(Cause::unresponsive()),
        Err(_) => Some(Cause::stuck()),
    };
    if let Some(cause) = cause {
        worker.kill(cause);
        worker.ended().await;
    }
    worker.release(attempt);
}

/// Numbers the job's slots from 0, as the worker does. Returns how many there are.
fn renumber_slots(
    subtasks: &mut [v1::SubtaskDeployment],
    all_slots: usize,
) -> Result<usize, Status> {
    let used: BTreeSet<u32> = subtasks.iter().map(|subtask| subtask.slot).collect();
    if let Some(slot) = used.last().filter(|slot| **slot as usize >= all_slots) {
        let message = format!("invalid deployment: there is no slot {slot}");
        return Err(Status::invalid_argument(message));
    }
    let numbers: HashMap<u32, u32> = used.iter().copied().zip(0..).collect();
    for subtask in subtasks {
        subtask.slot = numbers[&subtask.slot];
    }
    Ok(used.len())
}

fn deployed(request: &v1::DeployRequest) -> Result<Deployed, Status> {
    let fence = request.fence.clone().unwrap_or_default();
    let first = request.subtasks.iter().find_map(|it| it.subtask);
    let first = first.ok_or_else(|| Status::invalid_argument("invalid deployment: no subtasks"))?;
    let mut vertices = request.graph.iter().flat_map(|graph| &graph.vertices);
    let vertex = vertices.find(|vertex| vertex.id == first.vertex);
    let deploying = |it: &v1::SubtaskDeployment| v1::SubtaskStatus {
        subtask: it.subtask,
        state: v1::SubtaskState::Deploying.into(),
        metrics: None,
    };
    let status = v1::RunningAttempt {
        job_id: fence.job_id.clone(),
        attempt: fence.attempt,
        subtasks: request.subtasks.iter().map(deploying).collect(),
        activity: Vec::new(),
    };
    let gone = CancellationToken::new();
    let graph = request.graph.as_ref();
    Ok(Deployed {
        result_addresses: graph.map(results::addresses).unwrap_or_default(),
        alignment: Mutex::new(graph.map(Relayed::new).unwrap_or_default()),
        fence,
        task_managers: request.task_managers.clone(),
        first_subtask: (first, vertex.map(|it| it.name.clone()).unwrap_or_default()),
        status: Mutex::new(Some(status)),
        stopped: gone.child_token(),
        gone,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_workers_slots_are_numbered_from_zero() {
        let at = |slot| v1::SubtaskDeployment {
            subtask: None,
            slot,
        };
        let mut subtasks = [5, 2, 5, 7].map(at);
        assert!(renumber_slots(&mut subtasks, 7).is_err());
        assert_eq!(renumber_slots(&mut subtasks, 8).unwrap(), 3);
        assert_eq!(subtasks, [1, 0, 1, 2].map(at));
    }
}
