//! INSERT jobs that run while the session executes further statements.

use std::time::{Duration, Instant};

use weir_proto::v1::JobState;
use weir_session::jobs::POLL_MAX;

use super::job::{Job, JobRunner};
use crate::client::jobs::has_ended;
use crate::output::errors::Interrupted;
use crate::output::terminal::notice;

/// An unreachable cluster must not delay the prompt for longer than this.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);
const START_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Default)]
pub struct BackgroundJobs {
    jobs: Vec<Job>,
}

impl BackgroundJobs {
    pub fn add(&mut self, job: Job) {
        self.jobs.push(job);
    }

    /// Stops tracking a job that the user has stopped.
    pub fn forget(&mut self, id: &str) {
        self.jobs.retain(|job| job.id != id);
    }

    /// Stops tracking the jobs that have finished or were cancelled, without a notice.
    pub async fn forget_completed(&mut self, runner: &mut JobRunner) {
        for at in (0..self.jobs.len()).rev() {
            let answer = runner.client.get_job(&self.jobs[at].id).await;
            let state = answer.ok().and_then(|it| it.job).map(|job| job.state());
            if matches!(state, Some(JobState::Finished | JobState::Canceled)) {
                self.jobs.remove(at);
            }
        }
    }

    /// Waits until all jobs have finished or one has failed.
    pub async fn wait(&mut self, runner: &mut JobRunner) -> anyhow::Result<()> {
        while self.jobs.len() > 1 {
            for at in (0..self.jobs.len()).rev() {
                let answer = runner.client.get_job(&self.jobs[at].id).await?;
                if answer.job.as_ref().is_some_and(has_ended) {
                    runner.conclude(&self.jobs.remove(at), &answer)?;
                }
            }
            tokio::select! {
                () = tokio::time::sleep(POLL_MAX) => {}
                () = runner.interrupts.next() => return self.interrupt(runner).await,
            }
        }
        match self.jobs.pop() {
            Some(mut job) => runner.wait(&mut job).await,
            None => Ok(()),
        }
    }

    /// The caller cancels the jobs that remain.
    async fn interrupt(&mut self, runner: &mut JobRunner) -> anyhow::Result<()> {
        let mut message = "interrupted; the jobs were cancelled";
        for job in std::mem::take(&mut self.jobs) {
            if runner.stop_for_resume(&job).await {
                message = "interrupted; the jobs were stopped";
            } else {
                self.jobs.push(job);
            }
        }
        anyhow::bail!(Interrupted(message))
    }

    pub async fn cancel(&mut self, runner: &mut JobRunner) {
        for job in std::mem::take(&mut self.jobs) {
            // Refused if the job has ended in the meantime.
            if runner.client.cancel(&job.id).await.is_ok() {
                notice(&format!("Cancelled job {} ({}).", job.id, job.name));
            }
        }
    }

    /// Tells the user about jobs that have ended since the last call.
    pub async fn report_ended(&mut self, runner: &mut JobRunner) {
        for at in (0..self.jobs.len()).rev() {
            let status = runner.client.get_job(&self.jobs[at].id);
            let Ok(answer) = tokio::time::timeout(REPORT_TIMEOUT, status).await else {
                return;
            };
            let summary = answer.ok().and_then(|answer| answer.job);
            let Some(summary) = summary.filter(has_ended) else {
                continue;
            };
            let Job { id, name, .. } = self.jobs.remove(at);
            notice(&match summary.state() {
                JobState::Finished => format!("Job {id} ({name}) finished."),
                JobState::Canceled => format!("Job {id} ({name}) was cancelled."),
                _ => format!("error: job {id} ({name}) failed: {}", summary.error),
            });
        }
    }

    /// On exit, for a cluster that outlives the session.
    pub async fn leave_running(&mut self, runner: &mut JobRunner) {
        self.report_ended(runner).await;
        for Job { id, name, .. } in std::mem::take(&mut self.jobs) {
            if !runner.quiet {
                notice(&format!("Job {id} ({name}) keeps running on the cluster."));
            }
        }
    }

    /// On exit, for the embedded cluster. Bounded jobs finish. The others stop with a savepoint,
    /// which makes their sinks commit. `keep`: `directory` outlives the session.
    pub async fn shut_down(
        &mut self,
        runner: &mut JobRunner,
        directory: &str,
        keep: bool,
    ) -> anyhow::Result<()> {
        self.report_ended(runner).await;
        let mut incomplete = Vec::new();
        for mut job in std::mem::take(&mut self.jobs) {
            let label = format!("job {} ({})", job.id, job.name);
            let ended = if job.bounded {
                notice(&format!(
                    "Waiting for {label} to finish. Press Ctrl-C to cancel it."
                ));
                runner.wait(&mut job).await
            } else {
                notice(&format!(
                    "Stopping {label}, because the embedded cluster exits."
                ));
                stop(runner, &job, directory).await.map(|path| match keep {
                    true => notice(&format!("Savepoint: {path}")),
                    false => notice("Its output is committed and its state is discarded."),
                })
            };
            if let Err(error) = ended {
                incomplete.push(format!(
                    "the output of {label} may be incomplete: {error:#}"
                ));
            }
        }
        anyhow::ensure!(incomplete.is_empty(), incomplete.join("\n"));
        Ok(())
    }
}

async fn stop(runner: &mut JobRunner, job: &Job, directory: &str) -> anyhow::Result<String> {
    let client = &runner.client;
    let stopped = async {
        // A job that was submitted a moment ago cannot take a savepoint yet.
        let deadline = Instant::now() + START_TIMEOUT;
        while Instant::now() < deadline {
            let summary = client.get_job(&job.id).await?.job.unwrap_or_default();
            if !matches!(summary.state(), JobState::Created | JobState::Scheduling) {
                break;
            }
            tokio::time::sleep(POLL_MAX).await;
        }
        let path = client.stop(job.id.clone(), directory.to_owned(), false);
        anyhow::Ok(path.await?)
    };
    runner.interrupts.guard("interrupted", stopped).await?
}
