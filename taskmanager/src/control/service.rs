//! The gRPC services of a task manager: commands of the job manager, streams of other task managers.

use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::Arc;

use futures::StreamExt as _;
use futures::future::join_all;
use futures::stream::BoxStream;
use tokio::sync::mpsc;
use tokio_stream::Stream;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};
use weir_common::ids::CheckpointId;
use weir_dataflow::{Barrier, BarrierRole, Error, SnapshotTarget};
use weir_proto::v1;
use weir_proto::v1::exchange_server::Exchange;
use weir_proto::v1::task_manager_control_server::TaskManagerControl;
use weir_proto::v1::{HandoverStep, SnapshotKind};
use weir_state::Transfers;

use crate::control::fence::Refusal;
use crate::control::node::Node;
use crate::network::exchange::receive::StreamKey;
use crate::runtime::checkpoint::finish;
use crate::runtime::ending::Ending;
use crate::runtime::subtask::AttemptKey;
use crate::runtime::worker::{self, Hosting};

/// Credits on their way back to a producer.
const CREDIT_MESSAGES: usize = 256;

type Answer<T> = Result<Response<T>, Status>;

/// Both services.
#[derive(Clone)]
pub struct Service {
    node: Arc<Node>,
}

/// Transfers for a call: who hangs up may call again, and the files would come twice.
struct EndsWithCall(Transfers);

impl Drop for EndsWithCall {
    fn drop(&mut self) {
        self.0.give_up();
    }
}

fn status_of(error: &Error) -> Status {
    match error {
        Error::Config(message) => Status::invalid_argument(message),
        other => Status::internal(other.to_string()),
    }
}

fn not_here(key: &AttemptKey) -> Status {
    Status::not_found(format!(
        "attempt {} of job {} is not running on this task manager",
        key.attempt, key.job
    ))
}

fn refusal_status(refusal: &Refusal) -> Status {
    match refusal {
        Refusal::Malformed(_) => Status::invalid_argument(refusal.to_string()),
        _ => Status::failed_precondition(refusal.to_string()),
    }
}

impl Service {
    /// The permission may have been withdrawn since the job was submitted.
    fn check_user_code(&self, graph: &v1::JobGraph) -> Result<(), Status> {
        if let Hosting::Workers(config) = &self.node.options.hosting
            && let Ok(Some(rules)) = config.profiles.get(&graph.profile)
            && !rules.user_code
            && graph.has_user_code()
        {
            return Err(Status::failed_precondition(format!(
                "profile '{0}' no longer allows user code; deploy to another profile, or set profiles.{0}.user_code",
                graph.profile
            )));
        }
        Ok(())
    }

    /// A task manager of another profile can register under this one's address.
    fn check_profile(&self, profile: &str) -> Result<(), Status> {
        if self
            .node
            .options
            .config
            .profile
            .as_deref()
            .unwrap_or_default()
            == profile
        {
            return Ok(());
        }
        Err(Status::failed_precondition(format!(
            "refused: this is not a task manager of profile '{profile}'"
        )))
    }

    /// Of this node.
    pub fn new(node: Arc<Node>) -> Self {
        Self { node }
    }

    fn command(&self, fence: Option<&v1::Fence>, what: &'static str) -> Result<AttemptKey, Status> {
        let checked = self.node.fences.lock().command(fence);
        match checked {
            Ok((job, attempt)) => Ok(AttemptKey { job, attempt }),
            Err(refusal) => {
                self.node.refused(&refusal, what);
                Err(refusal_status(&refusal))
            }
        }
    }

    fn peer(&self, fence: Option<&v1::Fence>) -> Result<AttemptKey, Status> {
        let checked = self.node.fences.lock().peer(fence);
        let (job, attempt) = checked.map_err(|refusal| {
            self.node.refused(&refusal, "exchange");
            refusal_status(&refusal)
        })?;
        Ok(AttemptKey { job, attempt })
    }

    /// Passes the local copies of the job that wrote the restored snapshot on to this one.
    fn inherit_copies(&self, key: &AttemptKey, request: &v1::DeployRequest) {
        // A worker does not know which other jobs still use theirs.
        if matches!(self.node.options.hosting, Hosting::Worker { .. }) {
            return;
        }
        let manifest = request.restore.as_ref().and_then(|it| it.manifest.as_ref());
        if let Some(writer) = manifest.and_then(|it| it.job_id.parse().ok())
            && !self.node.has_job(&writer)
        {
            self.node.all_copies.inherit(&writer, &key.job);
        }
    }

    async fn trigger(&self, key: &AttemptKey, barrier: Barrier) -> Result<(), Status> {
        let triggered = self.node.trigger(key, barrier).await;
        triggered.map_err(|error| match error {
            Error::Config(why) => {
                Status::not_found(format!("attempt {} of job {}: {why}", key.attempt, key.job))
            }
            error => status_of(&error),
        })
    }

    /// Runs the commits of a complete checkpoint side by side; one that fails, fails its subtask.
    /// Returns the number of subtasks that are known to have committed.
    async fn commit(&self, key: &AttemptKey, checkpoint: CheckpointId) -> Result<u32, Status> {
        let regions = self.node.regions(key);
        if regions.is_empty() {
            return Err(not_here(key));
        }
        let mut running = Vec::new();
        let mut committed = 0;
        for region in &regions {
            let was_started = region.is_started();
            let commits = self.node.completed(region, checkpoint).await;
            // Slots skip subtasks that have failed or have not started.
            if was_started && region.is_sound() {
                committed += region.members.len() as u32;
            }
            for (subtask, commit) in commits.map_err(|error| status_of(&error))? {
                running.push(async move { (region, subtask, region.beside(commit).await) });
            }
        }
        let mut failure = None;
        for (region, subtask, result) in join_all(running).await {
            if let Err(error) = result {
                failure = Some(Status::internal(format!(
                    "subtask {subtask} cannot commit checkpoint {checkpoint}: {error}"
                )));
                region.report_failed(subtask, error);
            }
        }
        failure.map_or(Ok(committed), Err)
    }

    /// A job without checkpoints makes its results visible when it ends.
    async fn commit_without_checkpoint(&self, key: &AttemptKey) -> Result<(), Status> {
        let mut regions = self.node.regions(key);
        regions.retain(|region| !region.takes_checkpoints());
        if regions.is_empty() {
            return Ok(());
        }
        let last = CheckpointId(u64::MAX);
        for region in regions {
            let cuts = self.node.last_cuts(&region, last).await;
            for (subtask, cut) in cuts.map_err(|error| status_of(&error))? {
                if let Err(error) = region.beside(move || finish(cut)).await {
                    let status =
                        Status::internal(format!("subtask {subtask} failed to finish: {error}"));
                    region.report_failed(subtask, error);
                    return Err(status);
                }
            }
        }
        self.commit(key, last).await.map(drop)
    }
}

#[tonic::async_trait]
impl TaskManagerControl for Service {
    async fn deploy(&self, request: Request<v1::DeployRequest>) -> Answer<v1::DeployResponse> {
        let request = request.into_inner();
        let key = self.command(request.fence.as_ref(), "deploy")?;
        // This process has replaced another at its address. INVALID_ARGUMENT would fail the job for good.
        if request.task_manager_id != self.node.id {
            return Err(Status::failed_precondition(format!(
                "refused: the deployment is for task manager {}, but this is {}",
                request.task_manager_id, self.node.id
            )));
        }
        self.check_profile(request.graph.as_ref().map_or("", |graph| &graph.profile))?;
        request
            .graph
            .iter()
            .try_for_each(|graph| self.check_user_code(graph))?;
        self.inherit_copies(&key, &request);
        let is_hosted = request
            .graph
            .as_ref()
            .is_some_and(v1::JobGraph::has_hosted_vertices);
        match &self.node.options.hosting {
            Hosting::Workers(config) if is_hosted => {
                self.node.deploy_to_worker(config, key, request).await?;
            }
            _ => {
                let deployed = self.node.deploy(key, request).await;
                deployed.map_err(|error| status_of(&error))?;
            }
        }
        Ok(Response::new(v1::DeployResponse {}))
    }

    async fn fetch_state(
        &self,
        request: Request<v1::FetchStateRequest>,
    ) -> Answer<v1::FetchStateResponse> {
        let request = request.into_inner();
        let key = self.command(request.fence.as_ref(), "fetch")?;
        if let Some(worker) = self.node.workers.of(&key.job) {
            return worker
                .forward(|mut it| async move { it.fetch_state(request).await })
                .await;
        }
        let (node, from) = (Arc::clone(&self.node), request.restore.unwrap_or_default());
        let call = EndsWithCall(self.node.transfers.of_one());
        let transfers = call.0.clone();
        let fetch = move || node.fetch_state(&key, &from, &transfers);
        let fetching = tokio::task::spawn_blocking(fetch);
        let fetched = fetching
            .await
            .unwrap_or_else(|error| Err(Error::Internal(error.to_string())));
        fetched.map_err(|error| status_of(&error))?;
        Ok(Response::new(v1::FetchStateResponse {}))
    }

    async fn hand_over(
        &self,
        request: Request<v1::HandOverRequest>,
    ) -> Answer<v1::HandOverResponse> {
        let request = request.into_inner();
        let key = self.command(request.fence.as_ref(), "handover")?;
        match request.step() {
            HandoverStep::CatchUp => {
                let regions = self.node.regions(&key);
                let caught_up = join_all(regions.iter().map(|it| it.has_caught_up())).await;
                if regions.is_empty() || caught_up.contains(&false) {
                    return Err(not_here(&key));
                }
            }
            HandoverStep::Switch => self.trigger(&key.before(), Barrier::HANDOVER).await?,
            HandoverStep::Release => {
                let kept = BTreeSet::new();
                self.node.end(&key.before(), &kept, Ending::Attempt).await;
            }
            HandoverStep::Unspecified => return Err(Status::invalid_argument("an unknown step")),
        }
        Ok(Response::new(v1::HandOverResponse {}))
    }

    async fn trigger_checkpoint(
        &self,
        request: Request<v1::TriggerCheckpointRequest>,
    ) -> Answer<v1::TriggerCheckpointResponse> {
        let request = request.into_inner();
        let key = self.command(request.fence.as_ref(), "trigger")?;
        if let Some(worker) = self.node.workers.of(&key.job) {
            return worker
                .forward(|mut it| async move { it.trigger_checkpoint(request).await })
                .await;
        }
        let target = match request.kind() {
            SnapshotKind::Savepoint => SnapshotTarget::Savepoint(request.savepoint_base.into()),
            _ => SnapshotTarget::Checkpoint,
        };
        let barrier = Barrier {
            checkpoint: CheckpointId(request.checkpoint_id),
            timestamp_ms: request.timestamp_ms,
            target,
            stop_sources: request.stop_sources,
            drain: request.drain,
            role: match request.begins_journals {
                true => BarrierRole::Journal,
                false => BarrierRole::Snapshot,
            },
            overtakes_from_ms: request.unaligned_after_ms.map(|after| match after {
                0 => i64::MIN,
                after => {
                    let now_ms = self.node.options.clock.steady_ms();
                    now_ms.saturating_add_unsigned(after)
                }
            }),
        };
        self.trigger(&key, barrier).await?;
        Ok(Response::new(v1::TriggerCheckpointResponse {
            drain: request.drain,
        }))
    }

    async fn notify_checkpoint(
        &self,
        request: Request<v1::NotifyCheckpointRequest>,
    ) -> Answer<v1::NotifyCheckpointResponse> {
        let request = request.into_inner();
        let key = self.command(request.fence.as_ref(), "notify")?;
        if let Some(worker) = self.node.workers.of(&key.job) {
            return worker
                .forward(|mut it| async move { it.notify_checkpoint(request).await })
                .await;
        }
        let checkpoint = CheckpointId(request.checkpoint_id);
        let mut response = v1::NotifyCheckpointResponse::default();
        if request.completed {
            response.committed_subtasks = Some(self.commit(&key, checkpoint).await?);
        } else {
            let regions = self.node.regions(&key);
            if regions.is_empty() {
                return Err(not_here(&key));
            }
            for region in regions {
                let aborted = self.node.aborted(&region, checkpoint).await;
                aborted.map_err(|error| status_of(&error))?;
            }
        }
        Ok(Response::new(response))
    }

    async fn cancel(&self, request: Request<v1::CancelRequest>) -> Answer<v1::CancelResponse> {
        let request = request.into_inner();
        let key = self.command(request.fence.as_ref(), "cancel")?;
        self.node
            .cancel_in_worker(&key, request.last_snapshot)
            .await?;
        let kept = request.kept_vertices.into_iter().collect();
        let last = request.last_snapshot.map(CheckpointId);
        let ending = last.map_or(Ending::Attempt, Ending::Job);
        self.node.end(&key, &kept, ending).await;
        Ok(Response::new(v1::CancelResponse {}))
    }

    async fn finish(&self, request: Request<v1::FinishRequest>) -> Answer<v1::FinishResponse> {
        let request = request.into_inner();
        let key = self.command(request.fence.as_ref(), "finish")?;
        if let Some(worker) = self.node.workers.of(&key.job) {
            return self.node.finish_in_worker(worker, request).await;
        }
        let accumulators = crate::runtime::hosted::finish(&self.node, &key).await;
        let accumulators = accumulators.map_err(|error| status_of(&error))?;
        self.commit_without_checkpoint(&key).await?;
        let regions = self.node.regions(&key);
        let kept = BTreeSet::new();
        let ending = match request.keep_local_copies {
            true => Ending::Suspended,
            false => Ending::Finished,
        };
        self.node.end(&key, &kept, ending).await;
        let statuses = regions.iter().flat_map(|region| region.status().subtasks);
        let subtasks = statuses.collect();
        Ok(Response::new(v1::FinishResponse {
            subtasks,
            accumulators,
        }))
    }

    async fn plan_program(
        &self,
        request: Request<v1::PlanProgramRequest>,
    ) -> Answer<v1::PlanProgramResponse> {
        self.check_profile(&request.get_ref().profile)?;
        let planned = super::inspection::plan(&self.node, request.into_inner()).await?;
        Ok(Response::new(planned))
    }

    async fn probe(&self, request: Request<v1::ProbeRequest>) -> Answer<v1::ProbeResponse> {
        crate::runtime::probe::serve(&self.node, request.into_inner()).await
    }

    async fn call_hosted_job(
        &self,
        request: Request<v1::CallHostedJobRequest>,
    ) -> Answer<v1::CallProgramResponse> {
        let request = request.into_inner();
        let key = self.command(request.fence.as_ref(), "call")?;
        if let Some(worker) = self.node.workers.of(&key.job) {
            return worker
                .forward(|mut it| async move { it.call_hosted_job(request).await })
                .await;
        }
        let response = crate::runtime::hosted::call(&self.node, &key, request.request).await?;
        Ok(Response::new(v1::CallProgramResponse { response }))
    }

    async fn send_hosted_messages(
        &self,
        request: Request<v1::SendHostedMessagesRequest>,
    ) -> Answer<v1::SendHostedMessagesResponse> {
        let request = request.into_inner();
        let key = self.peer(request.fence.as_ref())?;
        if let Some(worker) = self.node.workers.of(&key.job) {
            return worker
                .forward(|mut it| async move { it.send_hosted_messages(request).await })
                .await;
        }
        crate::runtime::hosted::deliver(&self.node, &key, request).await?;
        Ok(Response::new(v1::SendHostedMessagesResponse {}))
    }

    type WatchStream = Pin<Box<dyn Stream<Item = Result<v1::WatchResponse, Status>> + Send>>;

    async fn watch(&self, request: Request<v1::WatchRequest>) -> Answer<Self::WatchStream> {
        let request = request.into_inner();
        if request.cluster_id != self.node.options.cluster_id
            || request.task_manager_id != self.node.id
        {
            return Err(Status::failed_precondition(format!(
                "this is task manager {} of cluster '{}'",
                self.node.id, self.node.options.cluster_id
            )));
        }
        // Ends with the process, or a moment before it.
        let until_shutdown = self.node.shutdown.clone().cancelled_owned();
        let silence = futures::stream::pending().take_until(until_shutdown);
        Ok(Response::new(Box::pin(silence)))
    }
}

#[tonic::async_trait]
impl Exchange for Service {
    type OpenStream = ReceiverStream<Result<v1::ExchangeCredit, Status>>;

    async fn open(
        &self,
        request: Request<Streaming<v1::ExchangeFrame>>,
    ) -> Answer<Self::OpenStream> {
        let mut inbound = request.into_inner();
        let header = worker::splice::read_header(&mut inbound).await?;
        let AttemptKey { job, attempt } = self.peer(header.fence.as_ref())?;
        if let Some(worker) = self.node.workers.of(&job) {
            return worker
                .accept_stream(header, inbound)
                .await
                .map(Response::new);
        }
        let key = StreamKey {
            job,
            attempt,
            edge: header.edge,
            producer: header.producer_task_manager_id,
        };
        let Some((attempt, stream)) = self.node.take_stream(&key) else {
            return Err(Status::not_found(format!(
                "no stream of edge {} of attempt {} is expected from {} (yet)",
                key.edge, key.attempt, key.producer
            )));
        };
        let (credits, outbound) = mpsc::channel(CREDIT_MESSAGES);
        let (node, own) = (Arc::clone(&self.node), Arc::clone(&attempt));
        attempt.spawn(async move {
            let consumers = stream.consumers().to_vec();
            if let Err(error) = stream.run(inbound, credits).await
                && !own.have_ended(&consumers)
            {
                node.fail_subtasks(&own, consumers, &error).await;
            }
        });
        Ok(Response::new(ReceiverStream::new(outbound)))
    }

    type FollowStream = BoxStream<'static, Result<v1::JournalPart, Status>>;

    async fn follow(&self, request: Request<v1::FollowRequest>) -> Answer<Self::FollowStream> {
        let request = request.into_inner();
        let next = self.peer(request.fence.as_ref())?;
        let parts = self.node.journal(&next, &request).await;
        let parts = parts.map_err(|error| status_of(&error))?;
        let messages = parts.map(|part| match part {
            Ok(part) => Ok(v1::JournalPart { part: Some(part) }),
            Err(error) => Err(status_of(&error)),
        });
        Ok(Response::new(messages.boxed()))
    }
}
