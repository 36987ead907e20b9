//! Runs the reconciler's effects as background tasks.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio_util::sync::{CancellationToken, DropGuard};
use weir_application::reconcile::{Effect, Outcome, RecordExt as _, layout};
use weir_common::problem::{ErrorCode, Problem};
use weir_common::retry::Retry;
use weir_job::rescale::Rescale;
use weir_planning::replaced;

use super::planning::plan_stored;
use super::{Link, backfill, copy, prepare};
use crate::application::Applications;
use crate::cluster::members::Tenant;
use crate::cluster::provisioning::{self, Reservation};
use crate::job::action::Stop;
use crate::job::{JobError, JobHandle};
use crate::storage::backup::guard::{self, Check};
use crate::storage::files::StorageError;
use crate::storage::{Candidate, CollectError};

const RETRIES: Retry = Retry::new(Duration::from_millis(50), Duration::from_secs(10));

/// Why one try of an effect has not succeeded.
#[derive(Debug)]
pub(super) enum Setback {
    Transient(String),
    Final(Problem),
}

impl Setback {
    /// A final one that has no code of its own.
    pub(super) fn failed(message: impl Into<String>) -> Self {
        Self::Final(Problem::new(ErrorCode::OperationFailed, message))
    }

    /// For planning that calls task managers, which may be unavailable.
    pub(super) fn retrying_outages(error: weir_planning::Error) -> Self {
        match error {
            weir_planning::Error::Storage(error) => Problem::from(StorageError::from(error)).into(),
            other => Problem::from(other).into(),
        }
    }
}

impl From<StorageError> for Setback {
    fn from(error: StorageError) -> Self {
        match error.is_transient() {
            true => Self::Transient(error.to_string()),
            false => Self::failed(error.to_string()),
        }
    }
}

impl From<weir_planning::Error> for Setback {
    fn from(error: weir_planning::Error) -> Self {
        match error {
            weir_planning::Error::Storage(error) => StorageError::from(error).into(),
            other => Self::Final(other.into()),
        }
    }
}

impl From<Problem> for Setback {
    fn from(problem: Problem) -> Self {
        if problem.status == ErrorCode::Unavailable.status() {
            Self::Transient(problem.to_string())
        } else {
            Self::Final(problem)
        }
    }
}

impl From<JobError> for Setback {
    fn from(error: JobError) -> Self {
        Self::Transient(error.to_string())
    }
}

/// The effects of one application that have been started and are still wanted.
pub(super) struct Effects {
    site: Arc<Site>,
    started: Vec<(Effect, Arc<Mutex<Outcome>>, DropGuard)>,
}

struct Site {
    applications: Arc<Applications>,
    name: String,
    link: Arc<Link>,
}

impl Effects {
    pub fn new(applications: Arc<Applications>, name: String, link: Arc<Link>) -> Self {
        Self {
            site: Arc::new(Site {
                applications,
                name,
                link,
            }),
            started: Vec::new(),
        }
    }

    pub fn outcomes(&self) -> Vec<(Effect, Outcome)> {
        let started = self.started.iter();
        let outcomes = started.map(|(effect, outcome, _)| (effect.clone(), outcome.lock().clone()));
        outcomes.collect()
    }

    /// Starts the effects that are new, and abandons those that are not listed.
    pub fn run(&mut self, wanted: Vec<Effect>) {
        self.started.retain(|(effect, ..)| wanted.contains(effect));
        for effect in wanted {
            if self.started.iter().any(|(known, ..)| *known == effect) {
                continue;
            }
            let outcome = Arc::new(Mutex::new(Outcome::Pending(String::new())));
            let task = Arc::clone(&self.site).carry_out(effect.clone(), Arc::clone(&outcome));
            let (task, token) = (Box::pin(task), CancellationToken::new());
            let guard = token.clone().drop_guard();
            self.site.applications.term.spawn(async move {
                token.run_until_cancelled(task).await;
            });
            self.started.push((effect, outcome, guard));
        }
        let mut outcomes = self.started.iter();
        let cause = outcomes.find_map(|(_, outcome, _)| match &*outcome.lock() {
            Outcome::Pending(cause) if !cause.is_empty() => Some(cause.clone()),
            _ => None,
        });
        *self.site.link.waiting_for.lock() = cause.unwrap_or_default();
    }
}

impl Site {
    /// Retries until the effect has ended. The reconciler's timeouts abandon it.
    async fn carry_out(self: Arc<Self>, effect: Effect, shared: Arc<Mutex<Outcome>>) {
        let mut reservation = None;
        let mut failures = 0u32;
        let outcome = loop {
            match Box::pin(self.try_once(&effect, &shared, &mut reservation)).await {
                Ok(outcome) => break outcome,
                Err(Setback::Final(error)) => break Outcome::Failed(error),
                Err(Setback::Transient(cause)) => {
                    failures = failures.saturating_add(1);
                    if failures.is_multiple_of(10) {
                        tracing::warn!(application = %self.name, "retrying: {cause}");
                    }
                    *shared.lock() = Outcome::Pending(cause);
                    tokio::time::sleep(RETRIES.delay(failures)).await;
                }
            }
        };
        *shared.lock() = outcome;
        self.link.wake.notify_one();
        if reservation.is_some() {
            std::future::pending::<()>().await;
        }
    }

    async fn try_once(
        &self,
        effect: &Effect,
        outcome: &Mutex<Outcome>,
        reservation: &mut Option<Reservation>,
    ) -> Result<Outcome, Setback> {
        let (applications, name) = (&self.applications, &self.name);
        let s3 = &applications.env.s3;
        if matches!(effect, Effect::Plan { .. } | Effect::Copy { .. }) {
            self.check_owner().await?;
        }
        match effect {
            Effect::Plan {
                version, restore, ..
            } => {
                let planned = plan_stored(applications, name, *version, restore);
                let planned = Box::pin(planned).await.map_err(Setback::retrying_outages)?;
                return Ok(Outcome::Planned(planned));
            }
            Effect::Prepare {
                version,
                parallelism,
                profile,
                restore,
                ..
            } => {
                let prepared =
                    prepare::job(applications, name, *version, *parallelism, profile, restore);
                return prepared.await;
            }
            Effect::BeginRound(round) => {
                return backfill::begin_round(applications, name, round).await;
            }
            Effect::FindUncommitted { path } => {
                return prepare::uncommitted_tables(applications, path).await;
            }
            Effect::Reserve {
                slots,
                slot_bytes,
                dedicated,
                profile,
                ..
            } => {
                let tenant = Tenant {
                    owner: name,
                    profile,
                    is_dedicated: *dedicated,
                };
                *reservation = Some(self.reserve(*slots as usize, *slot_bytes, tenant).await?);
            }
            Effect::Suspend { job_id, drain } if !self.is_batch(job_id) => {
                // Without a directory, the job stops at a checkpoint.
                let request = Stop {
                    base: String::new(),
                    request_id: self.name.clone(),
                    drain: *drain,
                };
                self.job(job_id)?.stop(request).await?;
            }
            Effect::Cancel { job_id } | Effect::Suspend { job_id, .. } => {
                self.job(job_id)?.cancel().await?;
            }
            Effect::Rescale {
                job_id,
                parallelism,
                ..
            } => match self
                .job(job_id)?
                .rescale(Rescale::whole(*parallelism))
                .await
            {
                Err(JobError::Failed { reason }) => return Err(Setback::failed(reason)),
                rescaled => drop(rescaled?),
            },
            Effect::Savepoint { job_id, path } => {
                // A directory is used for one try only.
                let job = self.job(job_id);
                let job = job.map_err(|_| Setback::failed("the job is not available"))?;
                let taken = job.savepoint(path.clone()).await;
                taken.map_err(|error| Setback::failed(error.to_string()))?;
            }
            Effect::Copy { from, to } => {
                let homes = layout::homes(self.record()?.state());
                let copied = if homes.iter().any(|home| layout::contains(home, to)) {
                    copy::to_own_snapshot(s3, from, to).await
                } else {
                    copy::to_savepoint(s3, from, to).await
                };
                copied.map_err(StorageError::from)?;
            }
            Effect::Convert { from, to } => {
                applications
                    .exports
                    .run(&applications.env, from, to)
                    .await?
            }
            Effect::Remove { path } => self.remove(path, None, outcome).await?,
            Effect::RemovePlan { origin, sha256 } => {
                self.remove_plan(*origin, sha256, outcome).await?;
            }
        }
        Ok(Outcome::Done)
    }

    fn record(&self) -> Result<Arc<weir_proto::v1::ApplicationRecord>, Setback> {
        let record = self.applications.term.view().application(&self.name);
        record.ok_or_else(|| Setback::failed("the application was deleted"))
    }

    fn directory(&self) -> Result<String, Setback> {
        Ok(self.record()?.state().directory.clone())
    }

    async fn remove_plan(
        &self,
        origin: u64,
        sha256: &str,
        outcome: &Mutex<Outcome>,
    ) -> Result<(), Setback> {
        let record = self.record()?;
        let own_files = replaced::own_files(&self.applications.env.s3, &record, origin, sha256);
        let own_files = own_files.await.map_err(StorageError::from)?;
        let directory = layout::version(&record.state().directory, origin);
        // The plan goes last, because only it names the other files.
        for names in [own_files, vec![sha256.to_owned()]] {
            self.remove(&directory, Some(names), outcome).await?;
        }
        Ok(())
    }

    async fn remove(
        &self,
        path: &str,
        names: Option<Vec<String>>,
        outcome: &Mutex<Outcome>,
    ) -> Result<(), Setback> {
        let files = Candidate::ApplicationFiles {
            application: self.name.clone(),
            directory: self.directory()?,
            path: path.to_owned(),
            names,
        };
        let report = |reason| *outcome.lock() = Outcome::Pending(reason);
        let collected = self.applications.storage.collect_reporting(&files, report);
        let failed = |error: CollectError| Setback::failed(error.to_string());
        collected.await.map(drop).map_err(failed)
    }

    /// The reconciler abandons the effect if another cluster is the owner.
    async fn check_owner(&self) -> Result<(), Setback> {
        let directory = self.directory()?;
        let secured = guard::secure(&self.applications.storage, &directory, Check::Always).await;
        secured.map_err(|error| Setback::Transient(error.to_string()))
    }

    /// Such a job has no checkpoint to stop at.
    fn is_batch(&self, job_id: &str) -> bool {
        let job = self.applications.term.view().job(job_id);
        job.is_some_and(|job| job.graph.as_ref().is_some_and(weir_job::hosted::is_batch))
    }

    async fn reserve(
        &self,
        slots: usize,
        slot_bytes: Option<u64>,
        tenant: Tenant<'_>,
    ) -> Result<Reservation, Setback> {
        let applications = &self.applications;
        let reserved = async {
            let reservation =
                provisioning::reserve(&applications.cluster, tenant, slots, slot_bytes)?;
            reservation.ready().await.map(|()| reservation)
        };
        // A new leader has not heard from all task managers yet.
        let is_new = applications.jobs.is_settling();
        reserved.await.map_err(|error| match is_new {
            true => Setback::Transient(error.to_string()),
            false => Setback::failed(error.to_string()),
        })
    }

    fn job(&self, job_id: &str) -> Result<JobHandle, JobError> {
        self.applications.jobs.get(job_id).ok_or(JobError::Gone)
    }
}
