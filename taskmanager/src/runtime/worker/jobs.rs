//! The only method of `JobService` that a worker may call: Kafka's sink looks up the jobs that have left transactions open.

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use tonic::body::Body;
use tonic::codegen::{Service, http};
use tonic::server::{Grpc, NamedService, UnaryService};
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;
use weir_proto::v1;

use crate::network::job_lookup;
use crate::runtime::resources::Resources;

#[derive(Clone)]
pub struct Jobs(pub Arc<Resources>);

impl NamedService for Jobs {
    const NAME: &'static str = "weir.v1.JobService";
}

impl Service<http::Request<Body>> for Jobs {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<http::Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let method = GetJob(Arc::clone(&self.0));
        Box::pin(async move {
            if request.uri().path() != "/weir.v1.JobService/GetJob" {
                return Ok(super::relay::forbidden().into_http::<Body>());
            }
            let mut grpc =
                Grpc::new(ProstCodec::<v1::GetJobResponse, v1::GetJobRequest>::default());
            Ok(grpc.unary(method, request).await)
        })
    }
}

struct GetJob(Arc<Resources>);

impl UnaryService<v1::GetJobRequest> for GetJob {
    type Response = v1::GetJobResponse;
    type Future = BoxFuture<'static, Result<Response<v1::GetJobResponse>, Status>>;

    fn call(&mut self, request: Request<v1::GetJobRequest>) -> Self::Future {
        Box::pin(get_job(Arc::clone(&self.0), request.into_inner()))
    }
}

/// Leaves out what the sink does not need, such as failures, which can quote rows.
async fn get_job(
    resources: Arc<Resources>,
    request: v1::GetJobRequest,
) -> Result<Response<v1::GetJobResponse>, Status> {
    let addresses = &resources.options.config.jobmanagers;
    let answer = job_lookup::get_job(addresses, &resources.credentials, request).await;
    // The metadata could redirect the worker to the leader.
    let answer = answer.map_err(|status| Status::new(status.code(), status.message()))?;
    Ok(Response::new(v1::GetJobResponse {
        job: answer.job.map(|job| v1::JobSummary {
            state: job.state,
            application: job.application,
            ..Default::default()
        }),
        restored_from: answer.restored_from,
        ..Default::default()
    }))
}
