//! What a job tells its task managers: each call goes to all that the attempt runs on, at the same time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use itertools::Itertools;
use tokio::sync::Semaphore;
use tonic::{Code, Status};
use weir_common::limits::CONTROL_CALL_TIMEOUT;
use weir_common::retry::Retry;
use weir_proto::transport::Channel;
use weir_proto::v1;
use weir_proto::v1::task_manager_control_client::TaskManagerControlClient;
use weir_snapshot::recovery::Verify;

use super::deployment::Deployment;
use super::placement::Placement;
use super::{Descriptions, Jobs};
use crate::checkpoint::storage::choose_restore;
use crate::cluster::task_managers::call;
use crate::storage::backup::BackupError;
use crate::storage::backup::guard::{self, Check};

/// A task manager that does not tear an attempt down in this time is not waited for; it is told again with its next heartbeat.
const TEAR_DOWN_TIMEOUT: Duration = Duration::from_secs(15);
/// Flink's operators get half a minute to react to a cancellation.
const HOSTED_TEAR_DOWN_TIMEOUT: Duration = Duration::from_secs(45);
const LEASE_POLL: Duration = Duration::from_millis(50);
/// Commits may have to wait for systems outside.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(120);
/// The job runs meanwhile.
const FETCH_TIMEOUT: Duration = Duration::from_secs(600);
/// Without checkpoints sinks write out and commit all that they still hold when the job finishes. They give that up themselves after ten minutes.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(900);
/// Calls of one kind that are under way: requests are made only then, they can be large.
const CALLS: usize = 256;
/// Tries of the notification that a checkpoint is complete.
const NOTIFY_TRIES: u32 = 3;
/// The same that it never will be. Who does not hear it holds back what stands behind its barriers until the next one, which may never come; and
/// no failure of the attempt follows that would end this.
const GIVE_UP_TRIES: u32 = 10;

/// An attempt and where it runs, for the calls that a job asks for.
#[derive(Clone)]
pub(super) struct Attempt {
    pub jobs: Arc<Jobs>,
    /// Carried by every call.
    pub fence: v1::Fence,
    /// Slot k has subtask k of every vertex.
    pub slots: Arc<Placement>,
    pub graph: Arc<v1::JobGraph>,
    /// See [`super::Context`].
    pub descriptions: Descriptions,
    pub is_transactional: bool,
    /// The job's checkpoint directory.
    pub base: String,
}

/// Why a call to the task managers of an attempt failed.
#[derive(Debug, thiserror::Error)]
#[error("{reason}")]
pub struct CallError {
    /// With the names of the task managers.
    pub reason: String,
    /// Another try may help.
    passing: bool,
    /// Those that did not answer at all.
    pub unreached: Vec<String>,
    /// All on which it failed.
    failed: Vec<String>,
}

/// Why the sinks have not committed.
#[derive(Debug, thiserror::Error)]
pub(super) enum CommitError {
    #[error(transparent)]
    Backup(#[from] BackupError),
    #[error(transparent)]
    Call(#[from] CallError),
    #[error("{count} subtasks are not running")]
    MissingSubtasks { count: usize },
}

impl CallError {
    /// `Ok` if there are no errors. `prefix` starts the reason.
    fn check(prefix: &str, errors: &[(String, Status)]) -> Result<(), Self> {
        if errors.is_empty() {
            return Ok(());
        }
        let fatal = |status: &Status| status.code() == Code::InvalidArgument;
        let silent =
            |status: &Status| matches!(status.code(), Code::Unavailable | Code::DeadlineExceeded);
        let unreached = errors.iter().filter(|(_, status)| silent(status));
        let reasons = errors
            .iter()
            .map(|(id, status)| format!("task manager {id}: {}", status.message()));
        Err(Self {
            reason: format!("{prefix}{}", reasons.format("; ")),
            passing: !errors.iter().any(|(_, status)| fatal(status)),
            unreached: unreached.map(|(id, _)| id.clone()).collect(),
            failed: errors.iter().map(|(id, _)| id.clone()).collect(),
        })
    }
}

impl Attempt {
    fn client(&self, address: &str) -> Result<TaskManagerControlClient<Channel>, Status> {
        let pool = &self.jobs.cluster.task_managers;
        pool.client(address, &self.graph.profile)
    }

    /// Calls all task managers, so many at a time. Returns the answers, and the errors with their names.
    async fn on_all<'a, T, R>(
        &'a self,
        each: impl Fn(&'a str, &'a str) -> R,
    ) -> (Vec<T>, Vec<(String, Status)>)
    where
        R: Future<Output = Result<T, Status>>,
    {
        let task_managers: BTreeMap<&str, &str> = (self.slots.iter())
            .map(|slot| (slot.task_manager_id.as_str(), slot.address.as_str()))
            .collect();
        let (each, permits) = (&each, &Semaphore::new(CALLS));
        let call = |(id, address)| async move {
            // Never closed.
            let _permit = permits.acquire().await;
            each(id, address)
                .await
                .map_err(|status| (id.to_owned(), status))
        };
        let results = join_all(task_managers.into_iter().map(call)).await;
        results.into_iter().partition_result()
    }

    /// Counts a failure of the job against these task managers.
    pub fn suspect(&self, task_managers: &[String]) {
        let cluster = &self.jobs.cluster;
        cluster.suspect(&self.fence.job_id, task_managers, 1);
    }

    /// `common`: see [`Deployment::new`]. The error says whether another try may help.
    pub async fn deploy(&self, common: v1::DeployRequest) -> Result<(), (String, bool)> {
        let deployment = &Deployment::new(common, &self.slots);
        let deploy = |id, address| async move {
            let request = deployment.for_task_manager(id);
            let mut client = self.client(address)?;
            call("Deploy", CONTROL_CALL_TIMEOUT, client.deploy(request)).await
        };
        let (_, errors) = self.on_all(deploy).await;
        CallError::check("deployment failed: ", &errors).map_err(|error| {
            self.jobs.cluster.not_reached(&error.unreached);
            if error.passing {
                self.suspect(&error.failed);
            }
            (error.reason, error.passing)
        })
    }

    /// Before a rescale, has the task managers of these slots download what they will need for `graph`, while the job runs.
    /// A failure is only logged, because the next attempt downloads what is missing.
    pub async fn fetch_state(&self, graph: v1::JobGraph) {
        let (env, job_id) = (&self.jobs.env, &self.fence.job_id);
        let Some(job) = self.jobs.term.view().job(job_id) else {
            return;
        };
        let chosen = choose_restore(&env.s3, env.connectors, &job, &self.base, Verify::Sizes);
        let common = match chosen.await {
            Ok(restore) => v1::DeployRequest {
                graph: Some(graph),
                restore: restore.from,
                ..Default::default()
            },
            Err((reason, _)) => {
                return tracing::info!(job = %job_id, "failed to prefetch state for the next attempt: {reason}");
            }
        };
        let deployment = &Deployment::new(common, &self.slots);
        let fetch = |id, address| async move {
            let request = v1::FetchStateRequest {
                fence: Some(self.fence.clone()),
                restore: Some(deployment.restore_of(id).unwrap_or_default()),
            };
            let mut client = self.client(address)?;
            call("FetchState", FETCH_TIMEOUT, client.fetch_state(request)).await
        };
        for (id, status) in self.on_all(fetch).await.1 {
            tracing::info!(
                job = %job_id,
                "task manager {id} failed to prefetch state for the next attempt: {}", status.message()
            );
        }
    }

    /// Takes a step of the handover to the attempt of the fence. The slots are those of the attempt that the step concerns.
    pub async fn hand_over(&self, step: v1::HandoverStep) -> Result<(), CallError> {
        tracing::info!(job = %self.fence.job_id, "handover to attempt {}: {step:?}", self.fence.attempt);
        let timeout = match step {
            v1::HandoverStep::CatchUp => FETCH_TIMEOUT,
            v1::HandoverStep::Release => TEAR_DOWN_TIMEOUT,
            v1::HandoverStep::Switch | v1::HandoverStep::Unspecified => CONTROL_CALL_TIMEOUT,
        };
        let hand_over = |_, address| async move {
            let request = v1::HandOverRequest {
                fence: Some(self.fence.clone()),
                step: step.into(),
            };
            call(
                "HandOver",
                timeout,
                self.client(address)?.hand_over(request),
            )
            .await
        };
        CallError::check("", &self.on_all(hand_over).await.1)
    }

    /// Starts a checkpoint on all task managers.
    pub async fn trigger(&self, request: &v1::TriggerCheckpointRequest) -> Result<(), CallError> {
        let trigger = |_, address| async move {
            let mut client = self.client(address)?;
            let triggered = client.trigger_checkpoint(request.clone());
            call("TriggerCheckpoint", CONTROL_CALL_TIMEOUT, triggered).await
        };
        let (_, errors) = self.on_all(trigger).await;
        CallError::check("failed to trigger the checkpoint: ", &errors)
    }

    /// Says that a checkpoint is complete, or never will be. Returns the number of subtasks that have
    /// committed it.
    pub async fn notify(&self, checkpoint_id: u64, completed: bool) -> Result<usize, CallError> {
        let request = &v1::NotifyCheckpointRequest {
            fence: Some(self.fence.clone()),
            checkpoint_id,
            completed,
        };
        let notify = |_, address| self.notify_one(address, request);
        let (answers, errors) = self.on_all(notify).await;
        CallError::check("", &errors)?;
        let counts = answers.iter().map(|answer| answer.committed_subtasks());
        Ok(counts.sum::<u32>() as usize)
    }

    async fn notify_one(
        &self,
        address: &str,
        request: &v1::NotifyCheckpointRequest,
    ) -> Result<v1::NotifyCheckpointResponse, Status> {
        let tries = match request.completed {
            true => NOTIFY_TRIES,
            false => GIVE_UP_TRIES,
        };
        let notify = || async {
            let mut client = self.client(address)?;
            let notified = client.notify_checkpoint(request.clone());
            call("NotifyCheckpoint", COMMIT_TIMEOUT, notified).await
        };
        // Commits are idempotent: a lost answer is asked for again.
        let is_lost = |status: &Status| status.code() == Code::Unavailable;
        let retry = Retry::CALLS.max_retries(tries - 1);
        retry.run(notify, is_lost).await
    }

    /// Tears the attempt down, except for the subtasks of some vertices. `last_snapshot` is the highest complete one of a job that
    /// has ended, or 0. A task manager whose lease ends meanwhile is not waited for: if it returns, it is first told to tear down.
    pub async fn tear_down(&self, kept_vertices: &[u32], last_snapshot: Option<u64>) {
        let timeout = match self.graph.has_hosted_vertices() {
            true => HOSTED_TEAR_DOWN_TIMEOUT,
            false => TEAR_DOWN_TIMEOUT,
        };
        let cancel = |id, address| async move {
            let request = v1::CancelRequest {
                fence: Some(self.fence.clone()),
                kept_vertices: kept_vertices.to_vec(),
                last_snapshot,
            };
            let mut client = self.client(address)?;
            tokio::select! {
                answer = call("Cancel", timeout, client.cancel(request)) => answer.map(drop),
                () = self.until_gone(id) => Ok(()),
            }
        };
        for (id, status) in self.on_all(cancel).await.1 {
            tracing::info!(
                job = %self.fence.job_id, attempt = self.fence.attempt,
                "task manager {id} failed to cancel the attempt: {}", status.message()
            );
            self.jobs.cluster.not_reached(&[id]);
        }
    }

    async fn until_gone(&self, id: &str) {
        while self.jobs.cluster.members().knows(id) {
            tokio::time::sleep(LEASE_POLL).await;
        }
    }

    /// Lets all subtasks end, and returns their last figures. `flushes`: the sinks may still have output to write.
    pub async fn finish(
        &self,
        flushes: bool,
        keep_local_copies: bool,
    ) -> Result<Vec<v1::SubtaskStatus>, CommitError> {
        let (jobs, job_id) = (&self.jobs, &self.fence.job_id);
        let timeout = if flushes {
            guard::before_commit(&jobs.storage, job_id, Check::Always).await?;
            FLUSH_TIMEOUT
        } else {
            CONTROL_CALL_TIMEOUT
        };
        let finish = |_, address| async move {
            let request = v1::FinishRequest {
                fence: Some(self.fence.clone()),
                keep_local_copies,
            };
            call("Finish", timeout, self.client(address)?.finish(request)).await
        };
        let (answers, errors) = self.on_all(finish).await;
        CallError::check("", &errors)?;
        let (mut subtasks, mut accumulators) = (Vec::new(), Vec::new());
        for answer in answers {
            subtasks.extend(answer.subtasks);
            accumulators.extend(answer.accumulators);
        }
        if self.graph.has_hosted_vertices() {
            jobs.program_results.insert(job_id, accumulators);
        }
        Ok(subtasks)
    }
}
