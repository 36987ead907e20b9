//! Reads status over gRPC. Polling through the CLI would start a process for each poll.

use std::sync::{LazyLock, mpsc};

use serde_json::Value;
use tokio::runtime::Runtime;
use weir_client::Client;
use weir_proto::transport::Credentials;
use weir_proto::v1;

/// Has a thread of its own, so that a test may also call from inside another runtime.
static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    builder.worker_threads(1).enable_all().build().unwrap()
});

/// A client of job managers. Like the CLI, it searches for the leader anew for each call.
pub struct Api {
    pub addresses: Vec<String>,
    pub credentials: Credentials,
}

impl Api {
    /// Without TLS and without a token.
    pub fn at(address: &str) -> Self {
        Self {
            addresses: vec![address.to_owned()],
            credentials: Credentials::default(),
        }
    }

    pub fn cluster(&self) -> anyhow::Result<v1::GetClusterResponse> {
        let request = v1::GetClusterRequest {};
        self.call(|client| async move { client.jobs().get_cluster(request).await })
    }

    pub fn jobs(&self) -> anyhow::Result<Vec<v1::JobSummary>> {
        let request = v1::ListJobsRequest {};
        let response = self.call(|client| async move { client.jobs().list_jobs(request).await })?;
        Ok(response.jobs)
    }

    pub fn job(&self, job_id: &str) -> anyhow::Result<v1::GetJobResponse> {
        let job_id = job_id.to_owned();
        let request = v1::GetJobRequest { job_id };
        self.call(|client| async move { client.jobs().get_job(request).await })
    }

    /// Stops a job with a savepoint below `directory`, and returns its path.
    pub fn stop(&self, job_id: &str, directory: &str) -> anyhow::Result<String> {
        let request = v1::StopJobRequest {
            job_id: job_id.to_owned(),
            savepoint_directory: directory.to_owned(),
            ..Default::default()
        };
        let response = self.call(|client| async move { client.jobs().stop_job(request).await })?;
        Ok(response.savepoint_path)
    }

    /// What `weir job status JOB --format json` prints.
    pub fn job_status(&self, job_id: &str) -> anyhow::Result<Value> {
        Ok(weir_status::job::status(&self.job(job_id)?))
    }

    /// What `weir app status NAME --format json` prints.
    pub fn application_status(&self, name: &str) -> anyhow::Result<Value> {
        let name = name.to_owned();
        let request = v1::GetApplicationRequest {
            name,
            ..Default::default()
        };
        let response = self
            .call(|client| async move { client.applications().get_application(request).await })?;
        Ok(weir_status::application::status(&response))
    }

    /// The client limits the time of each attempt, and of all attempts together.
    fn call<T, F>(&self, send: impl FnOnce(Client) -> F) -> anyhow::Result<T>
    where
        T: Send + 'static,
        F: Future<Output = tonic::Result<tonic::Response<T>>> + Send + 'static,
    {
        let _runtime = RUNTIME.enter();
        let call = send(Client::new(&self.addresses, self.credentials.clone())?);
        let (sender, receiver) = mpsc::channel();
        RUNTIME.spawn(async move { sender.send(call.await).ok() });
        Ok(receiver.recv()??.into_inner())
    }
}
