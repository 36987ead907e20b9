//! JobService: what users call.

mod lookup;
mod membership;
mod operations;

use std::collections::{BTreeMap, HashSet};

pub(super) use lookup::{active, requested};
use lookup::{check_plain, ended, record, running, savepoint_folder};
use tonic::{Request, Response, Status, Streaming};
use weir_access::Principal;
use weir_proto::v1;
use weir_proto::v1::job_service_server::JobService;
use weir_provisioner::PoolName;

use super::results::Parts;
use super::{Answer, Api, submit};
use crate::api::visibility::check_job;
use crate::checkpoint::retention;
use crate::cluster::provisioning;
use crate::leadership::Layers;
use crate::monitor::job_status;
use crate::raft::meta::view::has_ended;
use weir_job::rescale::Rescale;

#[tonic::async_trait]
impl JobService for Api {
    async fn submit_job(
        &self,
        request: Request<v1::SubmitJobRequest>,
    ) -> Answer<v1::SubmitJobResponse> {
        let leader = self.leader.get()?;
        let (caller, request) = (Principal::of(&request)?, request.into_inner());
        let (job_ids, verdict) = submit::submit(&leader, &caller, request).await?;
        let records: Vec<_> = {
            let view = leader.term.view();
            job_ids.iter().filter_map(|id| view.job(id)).collect()
        };
        let graphs = records.iter().filter_map(|record| record.graph.as_ref());
        let warnings = graphs.flat_map(|graph| graph.warnings.clone()).collect();
        let created = weir_access::CreatedJobs(job_ids.clone());
        let mut response = Response::new(v1::SubmitJobResponse {
            job_ids,
            warnings,
            verdict,
        });
        response.extensions_mut().insert(created);
        Ok(response)
    }

    async fn list_jobs(
        &self,
        request: Request<v1::ListJobsRequest>,
    ) -> Answer<v1::ListJobsResponse> {
        let (leader, caller, _) = self.open(request).await?;
        let records: Vec<_> = leader.term.view().jobs().cloned().collect();
        let jobs = records
            .iter()
            .filter(|record| check_job(&caller, record).is_ok())
            .map(|record| {
                let status = leader.jobs.get(&record.job_id).map(|job| job.status());
                job_status::summary(record, status.as_ref())
            })
            .collect();
        Ok(Response::new(v1::ListJobsResponse { jobs }))
    }

    async fn get_job(&self, request: Request<v1::GetJobRequest>) -> Answer<v1::GetJobResponse> {
        let (leader, caller, request) = self.open(request).await?;
        let record = record(&leader, &request.job_id)?;
        if let Some(profile) = caller.member_profile().filter(|own| *own != record.profile) {
            return former_job(&leader, &record, profile).map(Response::new);
        }
        check_job(&caller, &record)?;
        let details = job_status::details(&leader.jobs, &record);
        Ok(Response::new(job_status::shown_to(&caller, details)))
    }

    async fn cancel_job(
        &self,
        request: Request<v1::CancelJobRequest>,
    ) -> Answer<v1::CancelJobResponse> {
        let (leader, caller) = (self.leader.get()?, Principal::of(&request)?);
        let record = requested(&leader, &caller, &request.get_ref().job_id)?;
        check_plain(&record, |name| format!("`weir app stop {name} --force`"))?;
        if !has_ended(record.state()) {
            let job = running(&leader, &record)?;
            job.cancel().await?;
        } else if record.state() != v1::JobState::Canceled {
            return Err(ended(&record));
        }
        let cancelled = leader.term.view().job(&record.job_id);
        let checkpoint_path = cancelled.map(|job| retention::to_go_on_from(&job));
        Ok(Response::new(v1::CancelJobResponse {
            checkpoint_path: checkpoint_path.unwrap_or_default(),
        }))
    }

    async fn trigger_savepoint(
        &self,
        request: Request<v1::TriggerSavepointRequest>,
    ) -> Answer<v1::TriggerSavepointResponse> {
        let (caller, request) = (Principal::of(&request)?, request.into_inner());
        let leader = self.leader.get()?;
        let record = active(requested(&leader, &caller, &request.job_id)?)?;
        check_plain(&record, |name| format!("`weir app snapshot {name}`"))?;
        let suffix = weir_snapshot::paths::request_suffix(&request.request_id);
        let mut savepoints = record.checkpoints.iter().filter(|kept| kept.savepoint);
        if !suffix.is_empty()
            && let Some(taken) = savepoints.find(|kept| kept.path.ends_with(&suffix))
        {
            // The answer to the first try of the same request was lost.
            let path = taken.path.clone();
            return Ok(Response::new(v1::TriggerSavepointResponse { path }));
        }
        let base = savepoint_folder(&leader, &record, &request.directory).await? + &suffix;
        let job = running(&leader, &record)?;
        let path = job.savepoint(base).await?;
        Ok(Response::new(v1::TriggerSavepointResponse { path }))
    }

    async fn stop_job(&self, request: Request<v1::StopJobRequest>) -> Answer<v1::StopJobResponse> {
        let (caller, request) = (Principal::of(&request)?, request.into_inner());
        let leader = self.leader.get()?;
        let record = requested(&leader, &caller, &request.job_id)?;
        check_plain(&record, |name| format!("`weir app stop {name}`"))?;
        let savepoint_path = operations::stop(&leader, &record, request).await?;
        Ok(Response::new(v1::StopJobResponse { savepoint_path }))
    }

    async fn trigger_job_operation(
        &self,
        request: Request<v1::TriggerJobOperationRequest>,
    ) -> Answer<v1::TriggerJobOperationResponse> {
        let (leader, caller) = (self.leader.get()?, Principal::of(&request)?);
        let job = requested(&leader, &caller, &request.get_ref().job_id)?;
        let operation = Some(operations::trigger(&leader, job, request.into_inner()).await?);
        Ok(Response::new(v1::TriggerJobOperationResponse { operation }))
    }

    async fn get_job_operation(
        &self,
        request: Request<v1::GetJobOperationRequest>,
    ) -> Answer<v1::GetJobOperationResponse> {
        let (leader, caller, request) = self.open(request).await?;
        let job = requested(&leader, &caller, &request.job_id)?;
        let operation = Some(operations::get(&leader, &job, &request.trigger_id)?);
        Ok(Response::new(v1::GetJobOperationResponse { operation }))
    }

    async fn rescale_job(
        &self,
        request: Request<v1::RescaleJobRequest>,
    ) -> Answer<v1::RescaleJobResponse> {
        let (caller, request) = (Principal::of(&request)?, request.into_inner());
        let leader = self.leader.get()?;
        let record = active(requested(&leader, &caller, &request.job_id)?)?;
        check_plain(&record, |_| {
            "`weir app deploy` with another `parallelism`".to_owned()
        })?;
        let graph = record.graph.clone().unwrap_or_default();
        if graph.adaptive.is_some() {
            return Err(Status::failed_precondition(
                "cannot rescale a job that uses the adaptive scheduler ('jobmanager.scheduler', \
                 'scheduler-mode'); add or remove task managers, or stop the job with a savepoint \
                 and restart it with a different 'parallelism.default'",
            ));
        }
        let rescale = Rescale::of_operators(&graph, &request.operators, request.parallelism);
        let rescale = rescale.map_err(Status::invalid_argument)?;
        let wanted = rescale.applied(&graph).map_err(Status::invalid_argument)?;
        let needed = wanted.widest_parallelism().unwrap_or_default() as usize;
        let job = running(&leader, &record)?;
        // Its task managers are known then, too.
        job.attached().await;
        let _reservation = provisioning::acquire(&leader.cluster, &record.job_id, needed)
            .await
            .map_err(|error| Status::failed_precondition(format!("cannot rescale: {error}")))?;
        let restarted_because = job.rescale(rescale).await?;
        Ok(Response::new(v1::RescaleJobResponse { restarted_because }))
    }

    async fn get_cluster(
        &self,
        request: Request<v1::GetClusterRequest>,
    ) -> Answer<v1::GetClusterResponse> {
        let (leader, caller, _) = self.open(request).await?;
        let job_managers = leader.term.raft.members();
        let peers = leader.term.raft.peers().await?;
        let cluster_version = leader.term.view().cluster_version();
        Ok(Response::new(v1::GetClusterResponse {
            cluster_id: self.env.cluster_id.clone(),
            leader: self.raft.own().address.clone(),
            leader_term: leader.term.number,
            cluster_version,
            job_defaults: match caller.is_limited() {
                true => BTreeMap::new(),
                false => self.env.config.job_defaults.clone(),
            },
            task_managers: task_managers(&leader, &caller),
            job_managers: job_managers.iter().map(|m| m.address.clone()).collect(),
            job_manager_infos: job_managers
                .into_iter()
                .map(|member| {
                    let build = peers.builds.get(&member.id);
                    v1::JobManagerInfo {
                        id: member.id,
                        voter: member.role() == v1::JobManagerRole::Voter,
                        active: peers.active.contains(&member.id),
                        address: member.address,
                        version: build.map(|it| it.version.clone()).unwrap_or_default(),
                        max_cluster_version: build.map_or(0, |it| it.max_cluster_version),
                    }
                })
                .collect(),
        }))
    }

    async fn add_job_manager(
        &self,
        request: Request<v1::AddJobManagerRequest>,
    ) -> Answer<v1::AddJobManagerResponse> {
        let request = request.into_inner();
        let leader = self.leader.get()?;
        membership::add(&leader.cluster, request.id, &request.address).await?;
        Ok(Response::new(v1::AddJobManagerResponse {}))
    }

    async fn remove_job_manager(
        &self,
        request: Request<v1::RemoveJobManagerRequest>,
    ) -> Answer<v1::RemoveJobManagerResponse> {
        let leader = self.leader.get()?;
        membership::remove(&leader.cluster, request.into_inner().id).await?;
        Ok(Response::new(v1::RemoveJobManagerResponse {}))
    }

    type ReceiveResultsStream = Parts;

    async fn receive_results(
        &self,
        request: Request<Streaming<v1::ReceiveResultsRequest>>,
    ) -> Answer<Parts> {
        let parts = self.results.receive(request.into_inner())?;
        Ok(Response::new(parts))
    }
}

/// All that a Kafka sink needs in order to end the transactions that its application has left in a former profile.
fn former_job(
    leader: &Layers,
    job: &v1::JobRecord,
    profile: &str,
) -> Result<v1::GetJobResponse, Status> {
    let application = leader.term.view().application(&job.application);
    if application.is_none_or(|record| provisioning::tenant(&record).profile != profile) {
        return Err(Status::not_found(format!("job {} not found", job.job_id)));
    }
    Ok(v1::GetJobResponse {
        job: Some(v1::JobSummary {
            job_id: job.job_id.clone(),
            state: job.state,
            ..Default::default()
        }),
        ..Default::default()
    })
}

fn task_managers(leader: &Layers, caller: &Principal) -> Vec<v1::TaskManagerInfo> {
    let visible_jobs: HashSet<String> = {
        let view = leader.term.view();
        let visible = view.jobs().filter(|job| check_job(caller, job).is_ok());
        visible.map(|it| it.job_id.clone()).collect()
    };
    let members = leader.cluster.members();
    let granted = members
        .iter()
        .filter(|(_, member)| !member.is_connecting() && caller.profiles.includes(&member.profile));
    let infos = granted.map(|(id, member)| {
        let pool = PoolName::parse(&member.pool).pool;
        // An instance's name can contain that of its application.
        let is_visible = pool.is_empty() || caller.may_access(pool);
        let shown = |name: &str| if is_visible { name } else { "" }.to_owned();
        v1::TaskManagerInfo {
            task_manager_id: id.clone(),
            address: member.address.clone(),
            slots: member.slots,
            free_slots: members.free_slots(id),
            last_heartbeat_ms: member.heard_wall_ms,
            draining: member.is_leaving(),
            version: member.version.clone(),
            max_job_graph_version: member.max_job_graph_version,
            profile: member.profile.clone(),
            pool: shown(pool),
            instance: shown(&member.instance),
            jobs: (member.running.iter())
                .filter(|it| visible_jobs.contains(&it.job_id))
                .map(local_part)
                .collect(),
        }
    });
    infos.collect()
}

fn local_part(attempt: &v1::RunningAttempt) -> v1::TaskManagerJob {
    // Subtasks with the same index share a slot.
    let mut slots: BTreeMap<u32, u32> = BTreeMap::new();
    for subtask in attempt.subtasks.iter().filter_map(|it| it.subtask) {
        *slots.entry(subtask.index).or_default() += 1;
    }
    v1::TaskManagerJob {
        job_id: attempt.job_id.clone(),
        slot_subtasks: slots.into_values().collect(),
    }
}
