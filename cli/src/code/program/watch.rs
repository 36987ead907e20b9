//! Follows the jobs of a program, and tells the user about restarts and missing slots.

use std::cell::RefCell;
use std::time::{Duration, Instant};

use weir_proto::v1::{self, JobState};
use weir_session::Cluster;

use crate::client::jobs::has_ended;
use crate::output::terminal::notice;

const POLL_MIN: Duration = Duration::from_millis(5);
const POLL_MAX: Duration = Duration::from_millis(250);
/// A job that waits for less than this is merely starting.
const WAIT_NOTICE: Duration = Duration::from_secs(5);

#[derive(Debug, Clone)]
pub struct Job {
    pub id: String,
    pub name: String,
    /// Its last summary, once it has ended.
    pub end: Option<v1::JobSummary>,
    pub cancelled_by_program: bool,
    /// The program has received its result or its failure.
    pub result_delivered: bool,
    /// See [`crate::client::resume::directory`]. Only on the embedded cluster.
    pub resume_directory: Option<String>,
    submitted: Instant,
    restarts: u32,
    wait_reported: bool,
}

impl Job {
    pub fn new(id: &str, name: &str, resume_directory: Option<String>) -> Self {
        Self {
            resume_directory,
            id: id.to_owned(),
            name: name.to_owned(),
            end: None,
            cancelled_by_program: false,
            result_delivered: false,
            submitted: Instant::now(),
            restarts: 0,
            wait_reported: false,
        }
    }

    pub fn label(&self) -> String {
        format!("job {} ({})", self.id, self.name)
    }

    /// Returns news for the user.
    fn observe(&mut self, answer: &v1::GetJobResponse) -> Option<String> {
        let summary = answer.job.as_ref()?;
        if has_ended(summary) {
            self.end = Some(summary.clone());
            return None;
        }
        if summary.restarts > self.restarts {
            self.restarts = summary.restarts;
            let cause = headline(&summary.error);
            let label = self.label();
            return Some(format!("{label} restarts after a failure: {cause}"));
        }
        let waits = !answer.waiting.is_empty() && self.submitted.elapsed() > WAIT_NOTICE;
        (waits && !std::mem::replace(&mut self.wait_reported, true))
            .then(|| format!("{} is not running yet: {}", self.label(), answer.waiting))
    }
}

pub struct Watcher {
    pub client: Cluster,
    jobs: RefCell<Vec<Job>>,
    quiet: bool,
}

impl Watcher {
    pub fn new(client: Cluster, quiet: bool) -> Self {
        Self {
            client,
            jobs: RefCell::default(),
            quiet,
        }
    }

    pub fn add(&self, job: Job) {
        self.jobs.borrow_mut().push(job);
    }

    /// In the order of their submission.
    pub fn all(&self) -> Vec<Job> {
        self.jobs.borrow().clone()
    }

    pub fn update<T>(&self, id: &str, change: impl FnOnce(&mut Job) -> T) -> Option<T> {
        let mut jobs = self.jobs.borrow_mut();
        jobs.iter_mut().rfind(|job| job.id == id).map(change)
    }

    pub async fn poll(&self, id: &str) -> anyhow::Result<v1::GetJobResponse> {
        let answer = self.client.get_job(id).await?;
        let news = self.update(id, |job| job.observe(&answer)).flatten();
        if let Some(news) = news.filter(|_| !self.quiet) {
            notice(&format!("warning: {news}"));
        }
        Ok(answer)
    }

    /// The jobs that have not ended, as of now.
    pub async fn running(&self) -> anyhow::Result<Vec<Job>> {
        for job in self.all().iter().filter(|job| job.end.is_none()) {
            self.poll(&job.id).await?;
        }
        let all = self.all().into_iter();
        Ok(all.filter(|job| job.end.is_none()).collect())
    }

    /// Returns when the job has ended.
    pub async fn wait(&self, id: &str) -> anyhow::Result<v1::GetJobResponse> {
        let started = Instant::now();
        loop {
            let answer = self.poll(id).await?;
            if answer.job.as_ref().is_some_and(has_ended) {
                return Ok(answer);
            }
            self.pause(started).await;
        }
    }

    /// Returns when all jobs have ended, or when one has ended badly without the program's knowledge.
    pub async fn wait_for_all(&self) -> anyhow::Result<()> {
        let started = Instant::now();
        loop {
            let running = self.running().await?;
            for job in self.all().iter().filter(|job| !job.result_delivered) {
                match job.end.as_ref().map(|end| (end.state(), end)) {
                    Some((JobState::Failed, end)) => anyhow::bail!(failure_report(end)),
                    Some((JobState::Canceled, _)) if !job.cancelled_by_program => {
                        anyhow::bail!("{} was cancelled", job.label())
                    }
                    _ => {}
                }
            }
            if running.is_empty() {
                return Ok(());
            }
            self.pause(started).await;
        }
    }

    async fn pause(&self, started: Instant) {
        tokio::time::sleep((started.elapsed() / 20).clamp(POLL_MIN, POLL_MAX)).await;
    }
}

pub fn failure_report(job: &v1::JobSummary) -> String {
    let error = job.error.trim_end();
    format!("job {} ({}) failed: {error}", job.job_id, job.name)
}

/// The first line of a stack trace, with its root cause.
pub fn headline(trace: &str) -> String {
    let first = trace.lines().next().unwrap_or_default();
    let mut lines = trace.lines().rev();
    match lines.find_map(|line| line.strip_prefix("Caused by: ")) {
        Some(root) if !first.contains(root) => format!("{first}: {root}"),
        _ => first.to_owned(),
    }
}
