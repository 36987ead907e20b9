//! Asks the job managers about other jobs.

use std::time::Duration;

use tokio::runtime::Handle;
use tonic::{Code, Status};
use weir_common::ids::JobId;
use weir_connectors_api::JobManagers;
use weir_connectors_api::retry::Retry;
use weir_dataflow::{Error, Result};
use weir_proto::v1;
use weir_proto::v1::job_service_client::JobServiceClient;

/// Covers a leader election.
const RETRY: Retry = Retry::CALLS.timeout(Duration::from_secs(20));
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

pub struct Jobs {
    pub managers: JobManagers,
    pub runtime: Handle,
}

impl Jobs {
    /// The status of a job, or `None` if this cluster does not know it. Blocks.
    pub fn get(&self, job: &JobId) -> Result<Option<v1::GetJobResponse>> {
        let mut addresses = self.managers.addresses.iter().cycle();
        let mut leader = None;
        let attempt = || {
            let Some(address) = leader.take().or_else(|| addresses.next().cloned()) else {
                return Ok(None);
            };
            match self.runtime.block_on(self.call(&address, job)) {
                Ok(status) => Ok(Some(status)),
                Err(status) if status.code() == Code::NotFound => Ok(None),
                Err(status) => {
                    let named = status.metadata().get("weir-leader");
                    let named = named.and_then(|it| it.to_str().ok());
                    leader = named.filter(|it| *it != address).map(str::to_owned);
                    Err(Error::External {
                        system: "job manager",
                        message: format!(
                            "failed to look up job {job}, which is needed to clean up Kafka \
                             transactions: {}",
                            status.message()
                        ),
                    })
                }
            }
        };
        RETRY.run_blocking(attempt, |_| true)
    }

    async fn call(
        &self,
        address: &str,
        job: &JobId,
    ) -> std::result::Result<v1::GetJobResponse, Status> {
        let channel = (self.managers.credentials)
            .connect_with(address, |it| it.timeout(CALL_TIMEOUT))
            .map_err(|error| Status::unavailable(error.to_string()))?;
        let mut client = JobServiceClient::new(channel)
            .max_decoding_message_size(weir_common::limits::EXCHANGE_MESSAGE_BYTES);
        let job_id = job.to_string();
        Ok(client
            .get_job(v1::GetJobRequest { job_id })
            .await?
            .into_inner())
    }
}
