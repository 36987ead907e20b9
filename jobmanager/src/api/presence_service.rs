//! Presence: what every job manager answers, whether it leads or not.

use std::time::Instant;

use futures::future::join_all;
use tonic::{Request, Response};
use weir_proto::v1;
use weir_proto::v1::presence_server::Presence;

use super::{Answer, Api};
use crate::cluster::reachability::{CONNECT_TIMEOUT, reads_storage};
use crate::raft::meta::view::has_ended;

#[tonic::async_trait]
impl Presence for Api {
    async fn announce(
        &self,
        request: Request<v1::AnnounceRequest>,
    ) -> Answer<v1::AnnounceResponse> {
        let (request, raft) = (request.into_inner(), &self.raft);
        self.check_cluster(&request.cluster_id, "task manager")?;
        self.connections.reach.called_by(&request.task_manager_id);
        let leader = raft.status().borrow().leader;
        let other = raft.address_of(leader).filter(|_| leader != raft.own().id);
        Ok(Response::new(v1::AnnounceResponse {
            other_leader: other.unwrap_or_default(),
        }))
    }

    async fn get_reach(
        &self,
        request: Request<v1::GetReachRequest>,
    ) -> Answer<v1::GetReachResponse> {
        let request = request.into_inner();
        self.check_cluster(&request.cluster_id, "job manager")?;
        let connecting = request.task_managers.into_iter().map(|to| {
            let profile = request.profiles.get(&to.task_manager_id);
            self.connect(to, profile.map_or("", String::as_str))
        });
        let connected = join_all(connecting).await.into_iter().flatten().collect();
        let job = self.raft.view().read().job(&request.storage_job_id);
        let reads_storage = match job {
            Some(job) => reads_storage(&self.env.s3, &job.checkpoint_directory).await,
            None => false,
        };
        Ok(Response::new(v1::GetReachResponse {
            caller_ages_ms: self.connections.reach.caller_ages_ms(Instant::now()),
            connected,
            reads_storage,
            has_stepped_down: self.connections.reach.has_stepped_down(),
        }))
    }

    async fn find_ended_jobs(
        &self,
        request: Request<v1::FindEndedJobsRequest>,
    ) -> Answer<v1::FindEndedJobsResponse> {
        let request = request.into_inner();
        self.check_cluster(&request.cluster_id, "task manager")?;
        let leader = self.leader.get()?;
        let view = leader.term.view();
        let mut job_ids = request.job_ids;
        job_ids.retain(|id| view.job(id).is_none_or(|job| has_ended(job.state())));
        Ok(Response::new(v1::FindEndedJobsResponse { job_ids }))
    }

    async fn get_memory(
        &self,
        request: Request<v1::GetMemoryRequest>,
    ) -> Answer<v1::GetMemoryResponse> {
        self.check_cluster(&request.get_ref().cluster_id, "job manager")?;
        let memory = Some(weir_common::platform::process_memory::own());
        Ok(Response::new(v1::GetMemoryResponse { memory }))
    }

    async fn leave(&self, request: Request<v1::LeaveRequest>) -> Answer<v1::LeaveResponse> {
        let request = request.into_inner();
        self.check_cluster(&request.cluster_id, "job manager")?;
        Ok(Response::new(self.departure.answer(request.ends_quorum)))
    }
}

impl Api {
    /// Returns the task manager's ID if that process answers at the address.
    async fn connect(&self, to: v1::TaskManagerLocation, profile: &str) -> Option<String> {
        let pool = &self.connections.task_managers;
        let mut client = pool.client(&to.address, profile).ok()?;
        // A follower would never learn that the task manager is gone.
        pool.forget(&to.address);
        let request = v1::WatchRequest {
            cluster_id: self.env.cluster_id.clone(),
            task_manager_id: to.task_manager_id.clone(),
        };
        let answer = tokio::time::timeout(CONNECT_TIMEOUT, client.watch(request)).await;
        matches!(answer, Ok(Ok(_))).then_some(to.task_manager_id)
    }
}
