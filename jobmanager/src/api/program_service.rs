//! ProgramService: uploads, questions about Java code, and a client's requests to its Flink program.

use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::Semaphore;
use tokio_stream::StreamExt as _;
use tonic::{Code, Request, Response, Status, Streaming};
use weir_access::Principal;
use weir_proto::v1;
use weir_proto::v1::program_service_server::ProgramService;
use weir_proto::v1::upload_artifact_request::Part;

use super::Answer;
use super::job_service::{active, requested};
use crate::api::errors::planning_status;
use crate::cluster::task_managers::call;
use crate::job::programs::{Java, Uploads};
use crate::leadership::leader::Leader;
use crate::raft::meta::view::state_name;

/// Bounds the memory of uploads. Further ones wait.
const CONCURRENT_UPLOADS: usize = 8;
const CHUNK_BYTES_MAX: usize = 4 << 20;
/// The longest pause within an upload.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(60);
const CALL_TIMEOUT: Duration = Duration::from_secs(60);

/// The service on any job manager. Only the leader answers.
pub struct Programs {
    leader: Leader,
    uploads: Semaphore,
}

impl Programs {
    /// Leaves room for the framing of a chunk.
    pub const REQUEST_BYTES_MAX: usize = CHUNK_BYTES_MAX + 1024;

    pub fn new(leader: Leader) -> Self {
        Self {
            leader,
            uploads: Semaphore::new(CONCURRENT_UPLOADS),
        }
    }
}

#[tonic::async_trait]
impl ProgramService for Programs {
    async fn upload_artifact(
        &self,
        request: Request<Streaming<v1::UploadArtifactRequest>>,
    ) -> Answer<v1::UploadArtifactResponse> {
        let caller = Principal::of(&request)?;
        let uploads = Uploads::of(&self.leader.get()?.storage, &caller)?;
        // Never closed.
        let _permit = self.uploads.acquire().await;
        let messages = request.into_inner().timeout(CHUNK_TIMEOUT);
        let mut parts = pin!(messages.map(part_of));
        let Some(Some(Part::Artifact(artifact))) = parts.next().await.transpose()? else {
            return Err(out_of_order());
        };
        uploads
            .receive(&artifact, parts.map(|part| Ok(chunk_of(part)?)))
            .await?;
        Ok(Response::new(v1::UploadArtifactResponse {}))
    }

    async fn inspect_java(
        &self,
        request: Request<v1::InspectJavaRequest>,
    ) -> Answer<v1::InspectJavaResponse> {
        let caller = Principal::of(&request)?;
        let v1::InspectJavaRequest { question, profile } = request.into_inner();
        let leader = self.leader.get()?;
        let question = question.filter(|question| question.subject.is_some());
        let question = question
            .ok_or_else(|| Status::invalid_argument("question: set either 'call' or 'table'"))?;
        let java = Java::of_caller(&leader.jobs, &caller, &profile, v1::JavaBundle::default());
        let answer = Some(java.ask(question).await.map_err(planning_status)?);
        Ok(Response::new(v1::InspectJavaResponse { answer }))
    }

    async fn call_program(
        &self,
        request: Request<v1::CallProgramRequest>,
    ) -> Answer<v1::CallProgramResponse> {
        let caller = Principal::of(&request)?;
        let v1::CallProgramRequest { job_id, request } = request.into_inner();
        let leader = self.leader.get()?;
        let record = active(requested(&leader, &caller, &job_id)?)?;
        if record.graph.as_ref().is_none_or(|it| it.hosted.is_none()) {
            let message = format!("job {job_id} is not a Flink program");
            return Err(Status::invalid_argument(message));
        }
        let unavailable = |why: &str| Status::unavailable(format!("job {job_id} {why}; try again"));
        let status = leader.jobs.get(&record.job_id).map(|job| job.status());
        let status = status.unwrap_or_default();
        let (Some(attempt), Some(slot)) = (status.accepts, status.slots.first()) else {
            return Err(unavailable(&format!("is {}", state_name(record.state()))));
        };
        let fence = Some(leader.jobs.fence(&record.job_id, attempt));
        let mut client = leader
            .cluster
            .task_managers
            .client(&slot.address, &record.profile)?;
        let called = client.call_hosted_job(v1::CallHostedJobRequest { fence, request });
        match call("CallHostedJob", CALL_TIMEOUT, called).await {
            Ok(response) => Ok(Response::new(response)),
            Err(status) if matches!(status.code(), Code::InvalidArgument | Code::Internal) => {
                Err(Status::new(status.code(), status.message()))
            }
            // The attempt is starting or has ended. The next call finds out which.
            Err(status) => Err(unavailable(&format!(
                "did not answer: {}",
                status.message()
            ))),
        }
    }

    async fn get_program_result(
        &self,
        request: Request<v1::GetProgramResultRequest>,
    ) -> Answer<v1::GetProgramResultResponse> {
        let (leader, caller) = (self.leader.get()?, Principal::of(&request)?);
        let record = requested(&leader, &caller, &request.get_ref().job_id)?;
        let job_id = &record.job_id;
        if record.state() != v1::JobState::Finished {
            return Err(Status::failed_precondition(format!(
                "job {job_id} is {}; only a finished job has a result",
                state_name(record.state())
            )));
        }
        let accumulators = leader.jobs.program_results.get(job_id).ok_or_else(|| {
            Status::not_found(format!(
                "the accumulators of job {job_id} are not available: only the job manager that led \
                 when a Flink program finished keeps them, and only the most recent ones"
            ))
        })?;
        Ok(Response::new(v1::GetProgramResultResponse { accumulators }))
    }
}

fn part_of(
    message: Result<Result<v1::UploadArtifactRequest, Status>, tokio_stream::Elapsed>,
) -> Result<Option<Part>, Status> {
    let stalled = |_| {
        let seconds = CHUNK_TIMEOUT.as_secs();
        Status::deadline_exceeded(format!("the upload has sent nothing for {seconds} s"))
    };
    Ok(message.map_err(stalled)??.part)
}

fn chunk_of(part: Result<Option<Part>, Status>) -> Result<Bytes, Status> {
    match part? {
        Some(Part::Chunk(chunk)) => Ok(chunk.into()),
        _ => Err(out_of_order()),
    }
}

fn out_of_order() -> Status {
    Status::invalid_argument("an upload consists of one artifact, followed by its chunks")
}
