//! Calls to the gRPC API on behalf of a session's user.

use std::collections::BTreeMap;

use tonic::{Code, Response, Status};
use weir_access::{Identity, LocalApi, LocalChannel, Principal, Role};
use weir_common::backoff::Backoff;
use weir_common::ids::JobId;
use weir_common::limits::EXCHANGE_MESSAGE_BYTES;
use weir_proto::v1;
use weir_proto::v1::catalog_service_client::CatalogServiceClient;
use weir_proto::v1::job_service_client::JobServiceClient;

use super::error::StatementError;
use crate::catalog::{CatalogApi, Update};
use crate::jobs::{self, POLL_MAX, POLL_MIN};
use crate::results::ResultStream;

/// Begins the request ID of a query's job. Such a job is useless once its leader is gone.
pub const QUERY_REQUEST_PREFIX: &str = "weir-sql-session-query:";
/// For a call that meets an overloaded server or a leader change.
const ATTEMPTS: u32 = 10;

#[derive(Clone)]
pub struct Cluster {
    pub principal: Principal,
    channel: LocalChannel,
}

/// Makes an idempotent call with a new client until the server is available.
macro_rules! call {
    ($client:expr, $method:ident, $request:expr) => {{
        let mut failures = 0;
        loop {
            match $client.$method($request.to_owned()).await {
                Err(status) if status.code() == Code::Unavailable && failures + 1 < ATTEMPTS => {}
                answer => break answer.map(Response::into_inner),
            }
            failures += 1;
            tokio::time::sleep(Backoff::CALLS.delay_jittered(failures)).await;
        }
    }};
}

impl Cluster {
    pub fn new(api: &LocalApi, identity: Identity) -> Self {
        Self {
            principal: identity.principal().clone(),
            channel: api.channel(identity),
        }
    }

    /// Whether `SubmitJob` and `UpdateCatalog` are open to the user.
    pub fn is_operator(&self) -> bool {
        self.principal.has_role(Role::Operator) && !self.principal.is_limited()
    }

    fn jobs(&self) -> JobServiceClient<LocalChannel> {
        JobServiceClient::new(self.channel.clone())
            .max_decoding_message_size(EXCHANGE_MESSAGE_BYTES)
    }

    fn catalog(&self) -> CatalogServiceClient<LocalChannel> {
        CatalogServiceClient::new(self.channel.clone())
            .max_decoding_message_size(EXCHANGE_MESSAGE_BYTES)
    }

    pub async fn job_defaults(&self) -> Result<BTreeMap<String, String>, Status> {
        let request = v1::GetClusterRequest {};
        Ok(call!(self.jobs(), get_cluster, request)?.job_defaults)
    }

    pub async fn receive_results(&self) -> Result<ResultStream, Status> {
        let mut client = self.jobs();
        ResultStream::open(|requests| async move { client.receive_results(requests).await }).await
    }

    /// Returns the job's ID and warnings.
    pub async fn submit(
        &self,
        graph: v1::JobGraph,
        prefix: &str,
    ) -> Result<(String, Vec<String>), Status> {
        let request = v1::SubmitJobRequest {
            request_id: format!("{prefix}{}", uuid::Uuid::new_v4()),
            program: Some(v1::submit_job_request::Program::Graph(graph)),
            ..v1::SubmitJobRequest::default()
        };
        let mut answer = call!(self.jobs(), submit_job, request)?;
        let id = answer.job_ids.pop();
        let id = id.ok_or_else(|| Status::internal("the job manager returned no job ID"))?;
        Ok((id, answer.warnings))
    }

    pub async fn list_jobs(&self) -> Result<Vec<v1::JobSummary>, Status> {
        let request = v1::ListJobsRequest {};
        Ok(call!(self.jobs(), list_jobs, request)?.jobs)
    }

    pub async fn get_job(&self, id: &str) -> Result<v1::GetJobResponse, Status> {
        let request = v1::GetJobRequest {
            job_id: id.to_owned(),
        };
        call!(self.jobs(), get_job, request)
    }

    /// The full ID of the job that a user means.
    pub async fn resolve(&self, wanted: &str) -> Result<String, Status> {
        if wanted.parse::<JobId>().is_ok() {
            return Ok(wanted.to_owned());
        }
        let all = self.list_jobs().await?;
        let job =
            jobs::select(&all, wanted).map_err(|error| Status::not_found(error.to_string()))?;
        Ok(job.job_id.clone())
    }

    /// `waiting` is told why the job does not run yet.
    pub async fn wait_for_end(
        &self,
        id: &str,
        waiting: impl Fn(&str),
    ) -> Result<v1::JobSummary, Status> {
        let mut pause = POLL_MIN;
        loop {
            let answer = self.get_job(id).await?;
            if let Some(summary) = answer.job.filter(jobs::has_ended) {
                return Ok(summary);
            }
            waiting(&answer.waiting);
            tokio::time::sleep(pause).await;
            pause = (pause * 3 / 2).min(POLL_MAX);
        }
    }

    pub async fn cancel(&self, id: &str) -> Result<(), Status> {
        let request = v1::CancelJobRequest {
            job_id: id.to_owned(),
        };
        call!(self.jobs(), cancel_job, request).map(drop)
    }

    /// Cancels a job that nobody waits for any more, unless it has ended.
    pub async fn abandon(&self, id: &str) {
        match self.cancel(id).await {
            Err(status) if status.code() != Code::FailedPrecondition => {
                tracing::warn!(job = %id, "cannot cancel the job of a SQL session: {}", status.message());
            }
            _ => {}
        }
    }

    /// Returns the savepoint's path.
    pub async fn stop(
        &self,
        job_id: String,
        savepoint_directory: String,
    ) -> Result<String, Status> {
        let request = v1::StopJobRequest {
            job_id,
            savepoint_directory,
            request_id: uuid::Uuid::new_v4().to_string(),
        };
        Ok(call!(self.jobs(), stop_job, request)?.savepoint_path)
    }
}

impl CatalogApi for Cluster {
    type Error = StatementError;

    async fn get(
        &mut self,
        request: v1::GetCatalogRequest,
    ) -> Result<Option<v1::GetCatalogResponse>, StatementError> {
        Ok(Some(call!(self.catalog(), get_catalog, request)?))
    }

    async fn update(
        &mut self,
        request: v1::UpdateCatalogRequest,
    ) -> Result<Update, StatementError> {
        match call!(self.catalog(), update_catalog, request) {
            Ok(_) => Ok(Update::Stored),
            Err(status) => {
                let refusal = Update::refused(status.code(), status.message().to_owned());
                refusal.ok_or_else(|| status.into())
            }
        }
    }
}
