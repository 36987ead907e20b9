//! `Probe`: samples rows, or collects the stacks of workers. Neither waits for a slot's thread, which may be stuck.

mod jvm;

use tonic::{Response, Status};
use weir_common::ids::{AttemptId, JobId};
use weir_proto::v1;

use crate::control::node::Node;
use crate::network::tap;
use crate::runtime::subtask::AttemptKey;

pub async fn serve(
    node: &Node,
    request: v1::ProbeRequest,
) -> Result<Response<v1::ProbeResponse>, Status> {
    let job = request.job_id.parse::<JobId>();
    let job = job.map_err(|error| Status::invalid_argument(error.to_string()))?;
    if let Some(worker) = node.workers.of(&job) {
        return worker
            .forward(|mut client| async move { client.probe(request).await })
            .await;
    }
    if let Some(wanted) = request.tap {
        return sample(node, job, wanted).await.map(Response::new);
    }
    let mut workers = crate::user_code::function::stacks::of_job(&job).await;
    workers.extend(jvm::stacks().await);
    Ok(Response::new(v1::ProbeResponse {
        workers,
        ..Default::default()
    }))
}

async fn sample(node: &Node, job: JobId, wanted: v1::RowTap) -> Result<v1::ProbeResponse, Status> {
    let attempt = AttemptId(wanted.attempt);
    let taps: Vec<_> = {
        let regions = node.regions(&AttemptKey { job, attempt });
        if regions.is_empty() {
            return Err(Status::not_found("the job is no longer running here"));
        }
        let members = regions.iter().flat_map(|region| &region.members);
        members
            .filter(|(subtask, _)| subtask.vertex.0 == wanted.vertex)
            .map(|(_, member)| member.meter.tap())
            .collect()
    };
    if taps.is_empty() {
        return Ok(v1::ProbeResponse::default());
    }
    tap::Sampling::start(taps, wanted)?.finish().await
}
