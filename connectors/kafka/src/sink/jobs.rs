//! Asks the job managers about other jobs.

use tokio::runtime::Handle;
use weir_client::Client;
use weir_common::ids::JobId;
use weir_connectors_api::JobManagers;
use weir_dataflow::{Error, Result};
use weir_proto::v1;

pub struct Jobs {
    pub managers: JobManagers,
    pub runtime: Handle,
}

impl Jobs {
    /// The status of a job, or `None` if this cluster does not know it. Blocks.
    pub fn get(&self, job: &JobId) -> Result<Option<v1::GetJobResponse>> {
        let JobManagers {
            addresses,
            credentials,
        } = &self.managers;
        if addresses.is_empty() {
            return Ok(None);
        }
        let failed = |cause: &str| Error::External {
            system: "job manager",
            message: format!(
                "failed to look up job {job}, which is needed to clean up Kafka transactions: {cause}"
            ),
        };
        self.runtime.block_on(async {
            let client = Client::new(addresses, credentials.clone());
            let mut jobs = client.map_err(|error| failed(&error.to_string()))?.jobs();
            let job_id = job.to_string();
            match jobs.get_job(v1::GetJobRequest { job_id }).await {
                Ok(answer) => Ok(Some(answer.into_inner())),
                Err(status) if status.code() == tonic::Code::NotFound => Ok(None),
                Err(status) => Err(failed(status.message())),
            }
        })
    }
}
