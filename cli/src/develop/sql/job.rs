//! Shows the rows and the progress of a job, and cancels it on Ctrl-C.

use std::collections::BTreeMap;
use std::os::fd::AsFd;

use tokio::io::Interest;
use tokio::net::unix::pipe;
use weir_proto::v1;
use weir_session::running::{Event, JobWatch, RunningQuery};
use weir_session::{Cluster, SubmittedJob, jobs};
use weir_sql::PlannedQuery;

use super::progress::Progress;
use super::render::{Display, Renderer};
use super::view::View;
use crate::client::jobs::has_ended;
use crate::client::resume;
use crate::output::errors::{Interrupted, of_job};
use crate::output::terminal::notice;
use crate::process::Interrupts;

/// Shows the jobs of one cluster.
pub struct JobRunner {
    pub client: Cluster,
    pub interrupts: Interrupts,
    pub quiet: bool,
}

/// A submitted job.
pub struct Job {
    pub id: String,
    pub name: String,
    pub bounded: bool,
    /// It writes to the standard output of this process.
    pub prints: bool,
    pub progress: Progress,
    /// See [`resume::directory`]. Only on the embedded cluster.
    resume_directory: Option<String>,
}

impl Job {
    pub fn new(job: SubmittedJob, cluster: &Cluster) -> Self {
        let prints = job.graph.operators().any(|operator| {
            matches!(&operator.kind, Some(v1::operator::Kind::Sink(sink)) if sink.connector == "print")
        });
        let temporary = cluster.temporary_checkpoints.as_deref();
        Self {
            prints: prints && temporary.is_some(),
            progress: Progress::new(&job.graph),
            resume_directory: temporary
                .and_then(|temporary| resume::directory(&job.graph, temporary)),
            bounded: job.graph.finishes(),
            name: job.graph.name,
            id: job.id,
        }
    }
}

impl JobRunner {
    /// The `job_defaults` of a remote cluster. The embedded one has the client's.
    pub async fn cluster_defaults(&mut self) -> anyhow::Result<BTreeMap<String, String>> {
        if self.client.is_embedded() {
            return Ok(BTreeMap::new());
        }
        let (message, defaults) = ("interrupted while connecting", self.client.job_defaults());
        Ok(self.interrupts.guard(message, defaults).await??)
    }

    pub fn warn(&self, warnings: &[String]) {
        for warning in warnings.iter().filter(|_| !self.quiet) {
            notice(&format!("warning: {warning}"));
        }
    }

    /// Waits for the end of an INSERT.
    pub async fn wait(&mut self, job: &mut Job) -> anyhow::Result<()> {
        let mut view = View::new(None, !self.quiet && !job.prints);
        let mut watch = JobWatch::new(&self.client, &job.id);
        loop {
            let status = tokio::select! {
                status = watch.next() => status?,
                () = self.interrupts.next() => {
                    drop(view);
                    if self.stop_for_resume(job).await {
                        anyhow::bail!(Interrupted("interrupted; the job was stopped"));
                    }
                    return self.interrupt(&job.id).await;
                }
            };
            if status.job.as_ref().is_some_and(has_ended) {
                drop(view);
                return self.conclude(job, &status);
            }
            view.refresh(None, &mut job.progress, &status)?;
        }
    }

    /// Runs a SELECT and prints its rows.
    pub async fn run_query(&mut self, query: PlannedQuery, display: Display) -> anyhow::Result<()> {
        let mut renderer = Renderer::for_query(&query, display)?;
        let started = RunningQuery::start(&self.client, query.graph, query.row_limit, "");
        let message = "interrupted while the job was being submitted";
        let Some(mut running) = self.interrupts.guard(message, started).await?? else {
            return renderer.finish();
        };
        self.warn(&running.job.warnings);
        let result = self.follow(&mut running, &mut renderer).await;
        running.close().await;
        // An empty table after a failure would look like an empty result.
        if result.is_ok() || !renderer.is_empty() {
            renderer.finish()?;
        }
        result
    }

    /// Returns when the result is complete.
    async fn follow(
        &mut self,
        running: &mut RunningQuery,
        renderer: &mut Renderer,
    ) -> anyhow::Result<()> {
        let (id, bounded) = (running.job.id.clone(), running.job.graph.bounded);
        let mut progress = Progress::new(&running.job.graph);
        let mut view = View::new(Some(renderer), !self.quiet);
        let mut closed = std::pin::pin!(stdout_closed());
        let mut last_status = None;
        let ended = loop {
            let event = tokio::select! {
                event = running.next() => event,
                // A query on a quiet stream would notice a closed pipe only with its next row.
                error = &mut closed, if !bounded => return Err(error.into()),
                () = self.interrupts.next() => return self.interrupt(&id).await,
            };
            match event {
                Ok(Some(Event::Rows(rows))) => {
                    if renderer.streams() {
                        view.erase()?;
                    }
                    renderer.add(&rows.batches)?;
                }
                Ok(Some(Event::Status(status))) if status.job.as_ref().is_some_and(has_ended) => {
                    last_status = Some(status);
                }
                Ok(Some(Event::Status(status))) => {
                    view.refresh(Some(renderer), &mut progress, &status)?;
                }
                Ok(None) => break Ok(()),
                Err(problem) => break Err(of_job(&id, problem)),
            }
        };
        drop(view);
        if let Some(status) = last_status.filter(|_| !self.quiet) {
            progress.summarize(&status);
        }
        ended
    }

    /// Prints the summary of a job that has ended. An error unless it has finished.
    pub fn conclude(&self, job: &Job, answer: &v1::GetJobResponse) -> anyhow::Result<()> {
        if !self.quiet {
            job.progress.summarize(answer);
        }
        let summary = answer.job.clone().unwrap_or_default();
        jobs::failure(&summary).map_or(Ok(()), |failure| Err(of_job(&job.id, failure)))
    }

    /// See [`resume::stop`].
    pub async fn stop_for_resume(&mut self, job: &Job) -> bool {
        let stop = resume::stop(&self.client, &job.id, job.resume_directory.as_deref());
        self.interrupts.guard("", stop).await.unwrap_or(false)
    }

    async fn interrupt(&mut self, job: &str) -> anyhow::Result<()> {
        match self.client.cancel(job).await {
            Ok(_) => anyhow::bail!(Interrupted("interrupted; the job was cancelled")),
            // It may have ended just now.
            Err(error) => anyhow::bail!("interrupted; {error:#}"),
        }
    }
}

/// Completes when standard output is a pipe whose reader has gone.
async fn stdout_closed() -> std::io::Error {
    // The checked constructor would make standard output non-blocking. Registration fails for a
    // regular file, which no reader can close.
    let copy = std::io::stdout().as_fd().try_clone_to_owned();
    if let Ok(stdout) = copy.and_then(pipe::Sender::from_owned_fd_unchecked)
        && stdout.ready(Interest::ERROR).await.is_ok()
    {
        return std::io::ErrorKind::BrokenPipe.into();
    }
    std::future::pending().await
}
