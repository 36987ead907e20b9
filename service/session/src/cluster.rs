//! The calls about jobs that statements and commands make.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::sync::oneshot;
use tonic::Code;
use weir_client::Client;
use weir_common::ids::JobId;
use weir_common::problem::{ErrorCode, Problem};
use weir_proto::v1;

use crate::jobs;

type Result<T> = std::result::Result<T, Problem>;

/// A cluster as one user sees it.
#[derive(Debug, Clone)]
pub struct Cluster {
    pub client: Client,
    /// Of a cluster that ends with this process: the checkpoint directory of jobs that set none. It is not a
    /// session setting, because that would turn on checkpoints and restarts.
    pub temporary_checkpoints: Option<String>,
    /// Set if graphs can name jars that the cluster does not have yet.
    pub jars: Option<Arc<dyn LocalJars>>,
}

/// Jars on the client's machine.
#[tonic::async_trait]
pub trait LocalJars: std::fmt::Debug + Send + Sync {
    /// Makes the jars of a job that is about to be submitted available to its cluster.
    async fn deliver(&self, environment: &mut v1::JavaEnvironment) -> Result<()>;
}

/// A job that the cluster has accepted.
#[derive(Debug)]
pub struct SubmittedJob {
    pub id: String,
    pub graph: v1::JobGraph,
    pub warnings: Vec<String>,
}

impl Cluster {
    pub fn new(client: Client) -> Self {
        Self {
            client,
            temporary_checkpoints: None,
            jars: None,
        }
    }

    /// It runs in this process and ends with it.
    pub fn is_embedded(&self) -> bool {
        self.temporary_checkpoints.is_some()
    }

    pub async fn describe(&self) -> Result<v1::GetClusterResponse> {
        let request = v1::GetClusterRequest {};
        Ok(self.client.jobs().get_cluster(request).await?.into_inner())
    }

    /// The leader's `job_defaults`.
    pub async fn job_defaults(&self) -> Result<BTreeMap<String, String>> {
        Ok(self.describe().await?.job_defaults)
    }

    pub async fn submit(&self, request: v1::SubmitJobRequest) -> Result<v1::SubmitJobResponse> {
        Ok(self.client.jobs().submit_job(request).await?.into_inner())
    }

    /// If this future is dropped, the job is cancelled, because nobody would know of it.
    pub async fn submit_graph(
        &self,
        mut graph: v1::JobGraph,
        id_prefix: &str,
    ) -> Result<SubmittedJob> {
        if let (Some(jars), Some(environment)) = (&self.jars, &mut graph.java) {
            jars.deliver(environment).await?;
        }
        let (cluster, (sender, receiver)) = (self.clone(), oneshot::channel());
        let request_id = format!("{id_prefix}{}", uuid::Uuid::new_v4());
        tokio::spawn(async move {
            if let Err(Ok(job)) = sender.send(cluster.send_graph(graph, request_id).await) {
                cluster.abandon(&job.id).await;
            }
        });
        let stopped = |_| Problem::new(ErrorCode::Cancelled, "the submission was interrupted");
        receiver.await.map_err(stopped)?
    }

    async fn send_graph(
        &self,
        mut graph: v1::JobGraph,
        request_id: String,
    ) -> Result<SubmittedJob> {
        if let (Some(checkpoint), Some(directory)) =
            (&mut graph.checkpoint, &self.temporary_checkpoints)
            && checkpoint.directory.is_empty()
        {
            checkpoint.directory.clone_from(directory);
        }
        let request = v1::SubmitJobRequest {
            request_id,
            program: Some(v1::submit_job_request::Program::Graph(graph.clone())),
            ..v1::SubmitJobRequest::default()
        };
        let mut answer = self.submit(request).await?;
        let missing = || Problem::new(ErrorCode::Internal, "the job manager returned no job ID");
        Ok(SubmittedJob {
            id: answer.job_ids.pop().ok_or_else(missing)?,
            graph,
            warnings: answer.warnings,
        })
    }

    /// Oldest first.
    pub async fn list_jobs(&self) -> Result<Vec<v1::JobSummary>> {
        let answer = self.client.jobs().list_jobs(v1::ListJobsRequest {}).await?;
        Ok(answer.into_inner().jobs)
    }

    pub async fn get_job(&self, id: &str) -> Result<v1::GetJobResponse> {
        let job_id = id.to_owned();
        let request = v1::GetJobRequest { job_id };
        Ok(self.client.jobs().get_job(request).await?.into_inner())
    }

    /// The full ID of the job that a user means by an ID, an ID prefix, its name or its application's name.
    pub async fn resolve(&self, wanted: &str) -> Result<String> {
        if wanted.parse::<JobId>().is_ok() {
            return Ok(wanted.to_owned());
        }
        Ok(jobs::select(&self.list_jobs().await?, wanted)?
            .job_id
            .clone())
    }

    /// Returns the path of the retained checkpoint, or an empty string.
    pub async fn cancel(&self, id: &str) -> Result<String> {
        let job_id = id.to_owned();
        let request = v1::CancelJobRequest { job_id };
        let answer = self.client.jobs().cancel_job(request).await?;
        Ok(answer.into_inner().checkpoint_path)
    }

    /// Cancels a job that nobody waits for any more, unless it has ended.
    pub async fn abandon(&self, id: &str) {
        match self.cancel(id).await {
            Err(problem) if problem.status != Code::FailedPrecondition => {
                tracing::warn!(job = %id, "cannot cancel the job of a SQL session: {problem}");
            }
            _ => {}
        }
    }

    /// Takes a savepoint in `directory` (empty: the default), and returns its path.
    pub async fn savepoint(&self, job_id: String, directory: String) -> Result<String> {
        let request = v1::TriggerSavepointRequest {
            job_id,
            directory,
            request_id: uuid::Uuid::new_v4().to_string(),
        };
        let answer = self.client.jobs().trigger_savepoint(request).await?;
        Ok(answer.into_inner().path)
    }

    /// Stops a job with a savepoint in `savepoint_directory` (empty: the default), and returns its path.
    pub async fn stop(
        &self,
        job_id: String,
        savepoint_directory: String,
        drain: bool,
    ) -> Result<String> {
        let request = v1::StopJobRequest {
            drain,
            job_id,
            savepoint_directory,
            request_id: uuid::Uuid::new_v4().to_string(),
        };
        let answer = self.client.jobs().stop_job(request).await?;
        Ok(answer.into_inner().savepoint_path)
    }
}
