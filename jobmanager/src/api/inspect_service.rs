//! InspectService: the rows, state, stacks and dead letters of jobs. Only the task managers of a job's profile read its data.

mod dead_letters;
mod sample;
mod state;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use tonic::{Request, Response, Status};
use weir_access::Principal;
use weir_application::reconcile::RecordExt as _;
use weir_proto::v1;
use weir_proto::v1::inspect_service_server::InspectService;

use super::job_service::{active, requested};
use super::{Answer, Api};
use crate::api::visibility::visible_application;
use crate::cluster::task_managers::call;
use crate::leadership::Layers;

/// In addition to the duration of a sample.
const PROBE_TIMEOUT: Duration = Duration::from_secs(15);
/// Of all workers together.
const STACKS_BYTES: usize = 16 << 20;

#[tonic::async_trait]
impl InspectService for Api {
    async fn sample_rows(
        &self,
        request: Request<v1::SampleRowsRequest>,
    ) -> Answer<v1::SampleRowsResponse> {
        let (leader, caller, request) = self.open(request).await?;
        let job = active_job(&leader, &caller, &request.application, &request.job_id)?;
        let samples = sample::take(&leader, &job, &request).await?;
        Ok(Response::new(v1::SampleRowsResponse { samples }))
    }

    async fn get_state_tables(
        &self,
        request: Request<v1::GetStateTablesRequest>,
    ) -> Answer<v1::GetStateTablesResponse> {
        let (leader, caller, request) = self.open(request).await?;
        let tables = state::tables(&leader, &caller, &request).await?;
        Ok(Response::new(tables))
    }

    async fn get_stacks(
        &self,
        request: Request<v1::GetStacksRequest>,
    ) -> Answer<v1::GetStacksResponse> {
        let (leader, caller, request) = self.open(request).await?;
        let job = active_job(&leader, &caller, &request.application, &request.job_id)?;
        let workers = stacks(&leader, &job).await;
        Ok(Response::new(v1::GetStacksResponse { workers }))
    }

    async fn read_dead_letters(
        &self,
        request: Request<v1::ReadDeadLettersRequest>,
    ) -> Answer<v1::ReadDeadLettersResponse> {
        let (leader, caller, request) = self.open(request).await?;
        let letters = dead_letters::read(&leader, &caller, &request).await?;
        Ok(Response::new(letters))
    }
}

fn active_job(
    leader: &Layers,
    caller: &Principal,
    name: &str,
    job_id: &str,
) -> Result<Arc<v1::JobRecord>, Status> {
    if !job_id.is_empty() {
        let job = requested(leader, caller, job_id)?;
        // The audit log has recorded the name.
        if !name.is_empty() && job.application != name {
            return Err(Status::invalid_argument(format!(
                "job {job_id} does not belong to application '{name}'"
            )));
        }
        return active(job);
    }
    if name.is_empty() {
        return Err(Status::invalid_argument(
            "specify an application or a job_id",
        ));
    }
    let record = visible_application(&leader.term.view(), caller, name)?;
    if !record.state().job_active {
        return Err(Status::failed_precondition(format!(
            "application '{name}' is not running; start it first"
        )));
    }
    active(requested(leader, caller, &record.state().job_id)?)
}

struct Probed {
    address: String,
    answer: Result<v1::ProbeResponse, Status>,
}

/// Asks all task managers of the job at once.
fn probe(
    leader: &Layers,
    job: &v1::JobRecord,
    tap: Option<v1::RowTap>,
) -> FuturesUnordered<BoxFuture<'static, Probed>> {
    let timeout = PROBE_TIMEOUT + Duration::from_millis(tap.map_or(0, |tap| tap.duration_ms));
    let ask = |address: String| -> BoxFuture<'static, Probed> {
        let client = leader.cluster.task_managers.client(&address, &job.profile);
        let request = v1::ProbeRequest {
            job_id: job.job_id.clone(),
            tap,
        };
        Box::pin(async move {
            let answer = match client {
                Ok(mut client) => call("Probe", timeout, client.probe(request)).await,
                Err(status) => Err(status),
            };
            Probed { address, answer }
        })
    };
    let addresses: BTreeSet<_> = job.slots.iter().map(|slot| slot.address.clone()).collect();
    addresses.into_iter().map(ask).collect()
}

async fn stacks(leader: &Layers, job: &v1::JobRecord) -> Vec<v1::WorkerStacks> {
    let (mut workers, mut bytes) = (Vec::new(), 0);
    let mut answers = probe(leader, job, None);
    while let Some(Probed { address, answer }) = answers.next().await {
        let found = match answer {
            Ok(response) => response.workers,
            Err(status) => vec![v1::WorkerStacks {
                worker: "Workers".to_owned(),
                error: status.message().to_owned(),
                ..Default::default()
            }],
        };
        for mut worker in found {
            worker.task_manager.clone_from(&address);
            bytes += worker.stacks.len();
            if bytes > STACKS_BYTES {
                worker.stacks = String::new();
                worker.error = format!(
                    "omitted, because the stacks exceed {} MiB",
                    STACKS_BYTES >> 20
                );
            }
            workers.push(worker);
        }
    }
    workers.sort_by_cached_key(|worker| (worker.task_manager.clone(), worker.worker.clone()));
    workers
}
