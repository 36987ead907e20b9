//! The gRPC services of a task manager: commands of the job manager, streams of other task managers.
//!
//! Each call checks its fence, passes to the runtime, and turns the error into a status.

use std::collections::BTreeSet;

use futures::StreamExt as _;
use futures::stream::BoxStream;
use tonic::{Code, Request, Response, Status, Streaming};
use weir_common::ids::{AttemptId, CheckpointId, JobId};
use weir_common::metric_names::FENCED;
use weir_dataflow::{Barrier, BarrierRole, Error, SnapshotTarget};
use weir_proto::v1;
use weir_proto::v1::exchange_server::Exchange;
use weir_proto::v1::task_manager_control_server::TaskManagerControl;
use weir_proto::v1::{HandoverStep, SnapshotKind};

use super::fence::Refusal;
use super::inspection;
use super::node::Node;
use crate::network::exchange::receive::StreamKey;
use crate::runtime::events::AttemptKey;
use crate::runtime::events::Ending;
use crate::runtime::executions::predecessors::LocalPredecessors;
use crate::runtime::executions::registry::Registry;
use crate::runtime::executions::{CommandError, Credits};
use crate::runtime::worker::splice::read_header;

type Answer<T> = Result<Response<T>, Status>;

impl From<CommandError> for Status {
    fn from(error: CommandError) -> Self {
        let code = match error {
            CommandError::Answered(status) => return status,
            CommandError::Failed(Error::Config(message)) => return Self::invalid_argument(message),
            CommandError::NotRunning(_)
            | CommandError::SubtaskEnded { .. }
            | CommandError::UnexpectedStream(_) => Code::NotFound,
            CommandError::Commit { .. } | CommandError::Finish { .. } | CommandError::Failed(_) => {
                Code::Internal
            }
        };
        Self::new(code, error.to_string())
    }
}

fn refuse(refusal: &Refusal, what: &'static str) -> Status {
    metrics::counter!(FENCED, "what" => what).increment(1);
    tracing::warn!(what, "{refusal}");
    match refusal {
        Refusal::Malformed(_) => Status::invalid_argument(refusal.to_string()),
        _ => Status::failed_precondition(refusal.to_string()),
    }
}

impl Node {
    /// The permission may have been withdrawn since the job was submitted.
    fn check_user_code(&self, graph: &v1::JobGraph) -> Result<(), Status> {
        if let Some(config) = self.resources.options.hosting.worker_config()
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
        let own = self.resources.options.config.profile.as_deref();
        if own.unwrap_or_default() == profile {
            return Ok(());
        }
        Err(Status::failed_precondition(format!(
            "refused: this is not a task manager of profile '{profile}'"
        )))
    }

    fn registry(&self) -> &Registry {
        self.jobs.registry()
    }

    fn command(&self, fence: Option<&v1::Fence>, what: &'static str) -> Result<AttemptKey, Status> {
        let checked = self.fences.lock().command(fence);
        let (job, attempt) = checked.map_err(|refusal| refuse(&refusal, what))?;
        Ok(AttemptKey { job, attempt })
    }

    fn peer(&self, fence: Option<&v1::Fence>) -> Result<AttemptKey, Status> {
        let checked = self.fences.lock().peer(fence);
        let (job, attempt) = checked.map_err(|refusal| refuse(&refusal, "exchange"))?;
        Ok(AttemptKey { job, attempt })
    }
}

#[tonic::async_trait]
impl TaskManagerControl for Node {
    async fn deploy(&self, request: Request<v1::DeployRequest>) -> Answer<v1::DeployResponse> {
        let request = request.into_inner();
        let key = self.command(request.fence.as_ref(), "deploy")?;
        // This process has replaced another at its address. INVALID_ARGUMENT would fail the job for good.
        if request.task_manager_id != self.resources.id {
            return Err(Status::failed_precondition(format!(
                "refused: the deployment is for task manager {}, but this is {}",
                request.task_manager_id, self.resources.id
            )));
        }
        self.check_profile(request.graph.as_ref().map_or("", |graph| &graph.profile))?;
        if let Some(graph) = &request.graph {
            self.check_user_code(graph)?;
        }
        self.jobs.deploy(key, request).await?;
        Ok(Response::new(v1::DeployResponse {}))
    }

    async fn fetch_state(
        &self,
        request: Request<v1::FetchStateRequest>,
    ) -> Answer<v1::FetchStateResponse> {
        let request = request.into_inner();
        let key = self.command(request.fence.as_ref(), "fetch")?;
        let from = request.restore.unwrap_or_default();
        self.jobs.fetch_state(&key.job, from).await?;
        Ok(Response::new(v1::FetchStateResponse {}))
    }

    async fn hand_over(
        &self,
        request: Request<v1::HandOverRequest>,
    ) -> Answer<v1::HandOverResponse> {
        let request = request.into_inner();
        let key = self.command(request.fence.as_ref(), "handover")?;
        match request.step() {
            HandoverStep::CatchUp => self.registry().await_caught_up(&key).await?,
            HandoverStep::Switch => {
                self.registry()
                    .trigger(&key.before(), Barrier::HANDOVER)
                    .await?
            }
            HandoverStep::Release => {
                let (jobs, kept) = (&self.jobs, BTreeSet::new());
                jobs.end(key.before(), kept, Ending::Attempt).await?;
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
            is_caught_up: !request.defers_errors,
            audit: request.audit.map(|audit| audit.findings.into()),
            role: if request.begins_journals {
                BarrierRole::Journal
            } else {
                BarrierRole::Snapshot
            },
            overtakes_from_ms: request.unaligned_after_ms.map(|after| match after {
                0 => i64::MIN,
                after => {
                    let now_ms = self.resources.options.clock.steady_ms();
                    now_ms.saturating_add_unsigned(after)
                }
            }),
        };
        self.registry().trigger(&key, barrier).await?;
        Ok(Response::new(v1::TriggerCheckpointResponse {}))
    }

    async fn notify_checkpoint(
        &self,
        request: Request<v1::NotifyCheckpointRequest>,
    ) -> Answer<v1::NotifyCheckpointResponse> {
        let request = request.into_inner();
        let key = self.command(request.fence.as_ref(), "notify")?;
        let checkpoint = CheckpointId(request.checkpoint_id);
        let mut response = v1::NotifyCheckpointResponse::default();
        if request.completed {
            response.committed_subtasks = Some(self.registry().complete(&key, checkpoint).await?);
        } else {
            self.registry().abort(&key, checkpoint).await?;
        }
        Ok(Response::new(response))
    }

    async fn cancel(&self, request: Request<v1::CancelRequest>) -> Answer<v1::CancelResponse> {
        let request = request.into_inner();
        let key = self.command(request.fence.as_ref(), "cancel")?;
        let kept = request.kept_vertices.into_iter().collect();
        let last = request.last_snapshot.map(CheckpointId);
        let ending = last.map_or(Ending::Attempt, Ending::Job);
        self.jobs.end(key, kept, ending).await?;
        Ok(Response::new(v1::CancelResponse {}))
    }

    async fn finish(&self, request: Request<v1::FinishRequest>) -> Answer<v1::FinishResponse> {
        let request = request.into_inner();
        let key = self.command(request.fence.as_ref(), "finish")?;
        let ending = if request.keep_local_copies {
            Ending::Suspended
        } else {
            Ending::Finished
        };
        Ok(Response::new(self.jobs.finish(key, ending).await?))
    }

    async fn plan_program(
        &self,
        request: Request<v1::PlanProgramRequest>,
    ) -> Answer<v1::PlanProgramResponse> {
        self.check_profile(&request.get_ref().profile)?;
        let planned = inspection::plan(self, request.into_inner()).await?;
        Ok(Response::new(planned))
    }

    async fn probe(&self, request: Request<v1::ProbeRequest>) -> Answer<v1::ProbeResponse> {
        let request = request.into_inner();
        let job = request.job_id.parse::<JobId>();
        let job = job.map_err(|error| Status::invalid_argument(error.to_string()))?;
        let mut response = v1::ProbeResponse::default();
        if let Some(tap) = request.tap {
            let attempt = AttemptId(tap.attempt);
            response = self
                .registry()
                .sample(&AttemptKey { job, attempt }, tap)
                .await?;
        } else if let Some(execution) = self.registry().of_job(&job).first() {
            response.workers = execution.stacks().await?;
        }
        Ok(Response::new(response))
    }

    async fn call_hosted_job(
        &self,
        request: Request<v1::CallHostedJobRequest>,
    ) -> Answer<v1::CallProgramResponse> {
        let request = request.into_inner();
        let key = self.command(request.fence.as_ref(), "call")?;
        let calling = async { self.registry().first(&key)?.call(request.request).await };
        let response = calling.await.map_err(|error| match error {
            // The client repeats its request when the job runs again.
            CommandError::NotRunning(_) => Status::unavailable(error.to_string()),
            other => other.into(),
        })?;
        Ok(Response::new(v1::CallProgramResponse { response }))
    }

    async fn send_hosted_messages(
        &self,
        request: Request<v1::SendHostedMessagesRequest>,
    ) -> Answer<v1::SendHostedMessagesResponse> {
        let request = request.into_inner();
        let key = self.peer(request.fence.as_ref())?;
        self.registry().first(&key)?.deliver(request).await?;
        Ok(Response::new(v1::SendHostedMessagesResponse {}))
    }

    type WatchStream = BoxStream<'static, Result<v1::WatchResponse, Status>>;

    async fn watch(&self, request: Request<v1::WatchRequest>) -> Answer<Self::WatchStream> {
        let request = request.into_inner();
        if request.cluster_id != self.resources.options.cluster_id
            || request.task_manager_id != self.resources.id
        {
            return Err(Status::failed_precondition(format!(
                "this is task manager {} of cluster '{}'",
                self.resources.id, self.resources.options.cluster_id
            )));
        }
        self.resources.leader.has_called();
        // Ends with the process, or a moment before it.
        let until_shutdown = self.resources.shutdown.clone().cancelled_owned();
        let silence = futures::stream::pending().take_until(until_shutdown);
        Ok(Response::new(Box::pin(silence)))
    }
}

#[tonic::async_trait]
impl Exchange for Node {
    type OpenStream = Credits;

    async fn open(
        &self,
        request: Request<Streaming<v1::ExchangeFrame>>,
    ) -> Answer<Self::OpenStream> {
        let mut inbound = request.into_inner();
        let header = read_header(&mut inbound).await?;
        let key = self.peer(header.fence.as_ref())?;
        let mut executions = self.registry().of(&key).into_iter();
        let stream = StreamKey {
            job: key.job,
            attempt: key.attempt,
            edge: header.edge,
            producer: header.producer_task_manager_id.clone(),
        };
        let Some(execution) = executions.find(|execution| execution.expects(&stream)) else {
            return Err(CommandError::UnexpectedStream(stream).into());
        };
        let credits = execution.receive(stream, header, inbound).await?;
        Ok(Response::new(credits))
    }

    type FollowStream = BoxStream<'static, Result<v1::JournalPart, Status>>;

    async fn follow(&self, request: Request<v1::FollowRequest>) -> Answer<Self::FollowStream> {
        let request = request.into_inner();
        let next = self.peer(request.fence.as_ref())?;
        let local = LocalPredecessors {
            resources: &self.resources,
            registry: self.registry(),
        };
        let parts = local
            .journal(&next, &request)
            .await
            .map_err(CommandError::from)?;
        let messages = parts.map(|part| match part {
            Ok(part) => Ok(v1::JournalPart { part: Some(part) }),
            Err(error) => Err(CommandError::from(error).into()),
        });
        Ok(Response::new(messages.boxed()))
    }
}
