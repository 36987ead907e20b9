//! Carries out the requests of a running `main()` on a cluster, and keeps track of its jobs.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

use anyhow::{Context, bail};
use serde_json::json;
use weir_common::config::Config;
use weir_common::problem::Problem;
use weir_proto::jvm::program_request::Kind as Request;
use weir_proto::jvm::{JobDescription, ProgramReply};
use weir_proto::v1;

use super::engine::{self, Engine, HOSTED_STATE, hosting_warning};
use super::graph;
use super::launch::{Launched, artifacts};
use super::watch::{Job, Watcher, failure_report};
use crate::args::OutputFormat;
use crate::client::jobs::absolute;
use crate::code::files::upload;
use crate::output::errors::asks_for_hosting;
use crate::output::terminal::notice;

#[derive(Debug, Clone, Default)]
pub struct RunOptions {
    /// The default parallelism, unless the program's settings have one.
    pub parallelism: Option<u32>,
    pub name: Option<String>,
    pub request_id: Option<String>,
    pub claim_mode: v1::ClaimMode,
    /// Set if the cluster is in this process.
    pub local_slots: Option<u32>,
    /// `execute()` and the command wait for the jobs. Always so on the embedded cluster.
    pub wait: bool,
    /// Ctrl-C leaves the jobs on a remote cluster running.
    pub keep_on_interrupt: bool,
    /// No warnings and no job IDs on standard error.
    pub quiet: bool,
    /// Print job IDs on standard output, which otherwise belongs to the program.
    pub print_ids: Option<OutputFormat>,
}

pub struct Cluster<'a> {
    pub config: &'a Config,
    pub program: &'a Launched,
    pub options: &'a RunOptions,
    pub local: bool,
    pub jobs: Watcher,
    submissions: Cell<u32>,
    uploaded: RefCell<BTreeSet<String>>,
    native_jobs: RefCell<BTreeSet<String>>,
    warned: RefCell<BTreeSet<String>>,
}

impl<'a> Cluster<'a> {
    pub fn new(
        config: &'a Config,
        program: &'a Launched,
        client: weir_session::Cluster,
        options: &'a RunOptions,
    ) -> Self {
        Self {
            config,
            program,
            options,
            local: options.local_slots.is_some(),
            jobs: Watcher::new(client, options.quiet),
            submissions: Cell::new(0),
            uploaded: RefCell::default(),
            native_jobs: RefCell::default(),
            warned: RefCell::default(),
        }
    }

    pub async fn answer(&self, request: Request) -> anyhow::Result<ProgramReply> {
        let client = &self.jobs.client;
        let mut reply = ProgramReply::default();
        match request {
            Request::Artifact(path) => return self.program.register(path).await,
            Request::Explain(request) => return Ok(engine::explain(self.program, request).await),
            Request::AwaitEnd(job_id) => return self.result(&job_id).await,
            Request::Accumulators(job_id) if self.native_jobs.borrow().contains(&job_id) => {}
            Request::Accumulators(job_id) => reply.results = self.accumulators(job_id).await?,
            Request::Call(call) => {
                // It fails while the job starts or restarts. The program decides whether to try again.
                let answer = client.client.programs().call_program(call).await;
                reply.results = vec![answer.map_err(Problem::from)?.into_inner().response];
            }
            Request::Locate(path) => {
                reply.path = absolute(Some(&path))?;
                // The path may be readable only on the cluster, which reports a wrong one.
                let found = weir_snapshot::flink::checkpoint_id(&reply.path, &self.config.s3).await;
                reply.written_by_flink = matches!(found, Ok(Some(_)));
            }
            Request::Submit(job) => reply.job_id = self.submit(&job).await?,
            Request::Status(job_id) => {
                reply.state = self.jobs.poll(&job_id).await?.job.unwrap_or_default().state;
            }
            Request::Cancel(job_id) => {
                self.jobs
                    .update(&job_id, |job| job.cancelled_by_program = true);
                client.cancel(&job_id).await?;
            }
            Request::Savepoint(request) => {
                let directory = Some(&*request.directory).filter(|path| !path.is_empty());
                let (id, directory) = (request.job_id, absolute(directory)?);
                reply.path = if request.stop {
                    client.stop(id, directory, request.drain).await?
                } else {
                    client.savepoint(id, directory).await?
                };
            }
            Request::Launch(_) | Request::Returned(_) | Request::Failed(_) | Request::Exit(_) => {
                bail!("unexpected request from the JVM: {request:?}")
            }
        }
        Ok(reply)
    }

    async fn submit(&self, job: &JobDescription) -> anyhow::Result<String> {
        let request_id = self.next_request_id();
        match engine::choose(self.program, job, self.local).await? {
            Engine::Native(graph) => match self.submit_graph(job, *graph, &request_id).await {
                Ok(id) => {
                    self.native_jobs.borrow_mut().insert(id.clone());
                    return Ok(id);
                }
                // The savepoint may be readable only on the cluster.
                Err(error) if asks_for_hosting(&error) => {
                    self.warn([hosting_warning(HOSTED_STATE)])
                }
                Err(error) => return Err(error),
            },
            Engine::Hosted { warning } => self.warn(warning),
        }
        let graph = self.program.graph(job, self.local).await?;
        self.submit_graph(job, graph, &request_id).await
    }

    async fn submit_graph(
        &self,
        job: &JobDescription,
        mut graph: v1::JobGraph,
        request_id: &str,
    ) -> anyhow::Result<String> {
        let needed = graph.widest_parallelism().unwrap_or(0);
        if let Some(slots) = self.options.local_slots.filter(|slots| *slots < needed) {
            bail!(
                "the job has parallelism {needed}, but the embedded cluster has {slots} slots; \
                 pass --parallelism {needed}"
            );
        }
        self.provide_artifacts(&mut graph).await?;
        let resume_directory = crate::client::resume::directory(&graph, "").filter(|_| self.local);
        let restore = graph::own_restore(job);
        let request = v1::SubmitJobRequest {
            request_id: request_id.to_owned(),
            program: Some(v1::submit_job_request::Program::Graph(graph)),
            from_savepoint: restore.map(|it| it.path.clone()).unwrap_or_default(),
            allow_non_restored_state: restore.is_some_and(|it| it.allow_non_restored_state),
            claim_mode: self.options.claim_mode.into(),
            job_name: self.options.name.clone().unwrap_or_default(),
            ..Default::default()
        };
        let answer = self.jobs.client.submit(request).await?;
        let id = answer.job_ids.into_iter().next();
        let id = id.context("the job manager returned no job ID")?;
        let name = self.options.name.as_ref().unwrap_or(&job.name);
        self.jobs.add(Job::new(&id, name, resume_directory));
        self.warn(answer.warnings);
        let actual = job.parallelism;
        let overridden = self.options.parallelism.filter(|flag| *flag != actual);
        self.warn(overridden.map(|flag| {
            format!(
                "the job runs with parallelism {actual}, because the program or a setting overrides \
                 --parallelism {flag}"
            )
}));
        match self.options.print_ids {
            Some(format) => format.print(&id, json!({"job_id": id}))?,
            None if self.options.quiet || self.local => {}
            None => notice(&format!("Submitted job {id} ({name}).")),
        }
        Ok(id)
    }

    fn warn(&self, warnings: impl IntoIterator<Item = String>) {
        for warning in warnings.into_iter().filter(|_| !self.options.quiet) {
            if self.warned.borrow_mut().insert(warning.clone()) {
                notice(&format!("warning: {warning}"));
            }
        }
    }

    /// Repeating the command with the same ID finds each of the program's jobs again.
    fn next_request_id(&self) -> String {
        let earlier = self.submissions.replace(self.submissions.get() + 1);
        match (&self.options.request_id, earlier) {
            (None, _) => uuid::Uuid::new_v4().to_string(),
            (Some(id), 0) => id.clone(),
            (Some(id), _) => format!("{id}-job-{}", earlier + 1),
        }
    }

    async fn provide_artifacts(&self, graph: &mut v1::JobGraph) -> anyhow::Result<()> {
        let files = self.program.files.borrow().clone();
        if self.local {
            let location = self.program.scratch().join("artifacts");
            let url = format!("file://{}", location.display());
            if let Some(hosted) = &mut graph.hosted {
                hosted.location = url;
            } else if let Some(java) = &mut graph.java {
                java.location = url;
            }
            return artifacts(graph).try_for_each(|artifact| files.link(artifact, &location));
        }
        for artifact in artifacts(graph) {
            if !self.uploaded.borrow().contains(&artifact.sha256) {
                upload(&self.jobs.client.client, &files, artifact).await?;
                self.uploaded.borrow_mut().insert(artifact.sha256.clone());
            }
        }
        Ok(())
    }

    async fn result(&self, job_id: &str) -> anyhow::Result<ProgramReply> {
        let answer = self.jobs.wait(job_id).await?;
        self.jobs.update(job_id, |job| job.result_delivered = true);
        // The cluster keeps unused uploads for a limited time only.
        self.uploaded.borrow_mut().clear();
        let job = answer.job.clone().unwrap_or_default();
        let failure = answer.failure.as_ref().map_or(&job.error, |it| &it.message);
        Ok(ProgramReply {
            state: job.state,
            runtime_ms: u64::try_from(job.ended_ms - job.submitted_ms).unwrap_or(0),
            failure: failure.clone(),
            report: failure_report(&job),
            ..Default::default()
        })
    }

    async fn accumulators(&self, job_id: String) -> anyhow::Result<Vec<Vec<u8>>> {
        let request = v1::GetProgramResultRequest { job_id };
        let mut programs = self.jobs.client.client.programs();
        match programs.get_program_result(request).await {
            Ok(answer) => Ok(answer.into_inner().accumulators),
            // The job has finished all the same, and most programs read no accumulators.
            Err(status) if status.code() == tonic::Code::NotFound => {
                let reason = status.message();
                self.warn([format!("the job's accumulators are lost: {reason}")]);
                Ok(Vec::new())
            }
            Err(status) => Err(Problem::from(status).into()),
        }
    }
}
