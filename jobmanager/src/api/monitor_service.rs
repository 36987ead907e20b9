//! MonitorService: histories and memory usage.

use std::sync::Arc;

use futures::future::join_all;
use tonic::{Request, Response, Status};
use weir_common::platform::process_memory;
use weir_proto::v1;
use weir_proto::v1::get_metric_history_request::Subject;
use weir_proto::v1::monitor_service_server::MonitorService;
use weir_proto::v1::presence_client::PresenceClient;

use super::job_service::requested;
use super::{Answer, Api};
use crate::api::visibility::{check_application, check_job};
use crate::cluster::reachability::CONNECT_TIMEOUT;
use crate::leadership::Layers;
use crate::monitor::metrics::Metrics;
use crate::monitor::samples::{application_key, job_key};
use crate::raft::meta::view::has_ended;

const DEFAULT_WINDOW_MS: i64 = 300_000;
const MAX_RECENT_SAMPLES: u32 = 60;

#[tonic::async_trait]
impl MonitorService for Api {
    async fn list_checkpoints(
        &self,
        request: Request<v1::ListCheckpointsRequest>,
    ) -> Answer<v1::ListCheckpointsResponse> {
        let (leader, caller, request) = self.open(request).await?;
        let job = requested(&leader, &caller, &request.job_id)?;
        let list = leader
            .jobs
            .history
            .read(&job, |history| v1::ListCheckpointsResponse {
                config: history.config.checkpoint.clone(),
                ..history.checkpoints.list(&job, leader.env.clock.now_ms())
            });
        Ok(Response::new(list))
    }

    async fn list_failures(
        &self,
        request: Request<v1::ListFailuresRequest>,
    ) -> Answer<v1::ListFailuresResponse> {
        let (leader, caller, request) = self.open(request).await?;
        let job = requested(&leader, &caller, &request.job_id)?;
        let failures = leader.jobs.history.read(&job, |it| it.failures.list(&job));
        Ok(Response::new(failures))
    }

    async fn get_job_config(
        &self,
        request: Request<v1::GetJobConfigRequest>,
    ) -> Answer<v1::GetJobConfigResponse> {
        let (leader, caller, request) = self.open(request).await?;
        let job = requested(&leader, &caller, &request.job_id)?;
        let config = leader.jobs.history.read(&job, |it| it.config.clone());
        Ok(Response::new(config))
    }

    async fn get_metric_history(
        &self,
        request: Request<v1::GetMetricHistoryRequest>,
    ) -> Answer<v1::GetMetricHistoryResponse> {
        let (leader, caller, request) = self.open(request).await?;
        let (key, life) = match &request.subject {
            Some(Subject::JobId(id)) => {
                let job = requested(&leader, &caller, id)?;
                let end_ms = if has_ended(job.state()) {
                    job.ended_ms
                } else {
                    i64::MAX
                };
                (job_key(&leader.monitor, &job), job.submitted_ms..=end_ms)
            }
            Some(Subject::Application(name)) => {
                caller.check_access(name)?;
                let application = leader.term.view().application(name);
                let application = application
                    .ok_or_else(|| Status::not_found(format!("application '{name}' not found")))?;
                check_application(&caller, &application)?;
                (Some(application_key(&application)), 0..=i64::MAX)
            }
            None => {
                return Err(Status::invalid_argument(
                    "specify an application or a job_id",
                ));
            }
        };
        let window_ms = match request.window_ms {
            0 => DEFAULT_WINDOW_MS,
            ms => i64::try_from(ms).unwrap_or(i64::MAX),
        };
        let now_ms = leader.env.clock.now_ms();
        let read = |metrics: &Metrics| metrics.read(life.clone(), window_ms, now_ms);
        let history = key.and_then(|key| leader.monitor.read_metrics(&key, read));
        Ok(Response::new(
            history.unwrap_or_else(|| read(&Metrics::default())),
        ))
    }

    async fn list_recent_metrics(
        &self,
        request: Request<v1::ListRecentMetricsRequest>,
    ) -> Answer<v1::ListRecentMetricsResponse> {
        let (leader, caller, request) = self.open(request).await?;
        let count = request.samples.clamp(1, MAX_RECENT_SAMPLES) as usize;
        let mut records: Vec<_> = leader.term.view().jobs().cloned().collect();
        records.retain(|it| !has_ended(it.state()) && check_job(&caller, it).is_ok());
        let recent = |job: &Arc<v1::JobRecord>| {
            let key = job_key(&leader.monitor, job)?;
            let samples = leader
                .monitor
                .read_metrics(&key, |metrics| metrics.recent(count))?;
            Some(v1::RecentMetrics {
                job_id: job.job_id.clone(),
                application: job.application.clone(),
                samples,
            })
        };
        let jobs = records.iter().filter_map(recent).collect();
        Ok(Response::new(v1::ListRecentMetricsResponse { jobs }))
    }

    async fn get_cluster_memory(
        &self,
        request: Request<v1::GetClusterMemoryRequest>,
    ) -> Answer<v1::GetClusterMemoryResponse> {
        let (leader, caller, _) = self.open(request).await?;
        let members = leader.term.raft.members();
        let answers = join_all(members.iter().map(|it| job_manager_memory(&leader, it))).await;
        let task_managers = leader.cluster.members();
        let task_managers = task_managers
            .iter()
            .filter(|(_, member)| caller.profiles.includes(&member.profile));
        Ok(Response::new(v1::GetClusterMemoryResponse {
            job_managers: answers.into_iter().flatten().collect(),
            task_managers: task_managers
                .filter_map(|(id, it)| Some((id.clone(), it.memory.clone()?)))
                .collect(),
        }))
    }
}

async fn job_manager_memory(
    leader: &Layers,
    member: &v1::JobManagerMember,
) -> Option<(u64, v1::ProcessMemory)> {
    if member.id == leader.term.raft.own().id {
        return Some((member.id, process_memory::own()));
    }
    let mut client = PresenceClient::new(leader.cluster.links.channel(&member.address).ok()?);
    let cluster_id = leader.env.cluster_id.clone();
    let call = client.get_memory(v1::GetMemoryRequest { cluster_id });
    let answer = tokio::time::timeout(CONNECT_TIMEOUT, call)
        .await
        .ok()?
        .ok()?;
    Some((member.id, answer.into_inner().memory?))
}
