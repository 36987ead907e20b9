//! The task of one application.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use weir_application::health::wording::HANDOVER;
use weir_application::reconcile::{self, Decision, Limits, Observation, RecordExt as _};
use weir_common::config::DEFAULT_PROFILE;
use weir_common::ids::JobId;
use weir_common::retry::Retry;
use weir_proto::v1;
use weir_proto::v1::meta_command::Command;

use super::Link;
use super::effects::Effects;
use crate::application::Applications;
use crate::job::status::JobStatus;
use crate::raft::meta::view::has_ended;
use crate::storage::backup::guard::{self, Check};
use crate::storage::backup::{BackupError, lease};

/// Events wake the task at once. These ticks serve only timeouts and the snapshot schedule.
const BUSY_TICK: Duration = Duration::from_millis(200);
const IDLE_TICK: Duration = Duration::from_secs(1);
/// A stopped application looks for another owner once in so many lease renewals.
const STOPPED_ROUNDS: u32 = 12;

/// Ends when the application is deleted.
pub(super) async fn run(applications: Arc<Applications>, name: String, link: Arc<Link>) {
    let mut driver = Driver {
        effects: Effects::new(Arc::clone(&applications), name.clone(), Arc::clone(&link)),
        applications: Arc::clone(&applications),
        name: name.clone(),
        link: Arc::clone(&link),
        revision: 0,
        pinned: BTreeSet::new(),
        failures: 0,
        owned_since_ms: None,
        running_since_ms: None,
    };
    tokio::select! {
        () = async { while driver.step().await {} } => {}
        () = keep_backup(&applications, &name, &link) => {}
    }
}

struct Driver {
    applications: Arc<Applications>,
    name: String,
    link: Arc<Link>,
    effects: Effects,
    /// The revision that watchers have been told of.
    revision: u64,
    /// The jobs that the application needed at that revision.
    pinned: BTreeSet<String>,
    /// Consecutive proposals that failed.
    failures: u32,
    /// Since when this leader has owned the application. The time before a recovery uses up no timeout.
    owned_since_ms: Option<i64>,
    running_since_ms: Option<i64>,
}

impl Driver {
    /// Returns false once the application is gone.
    async fn step(&mut self) -> bool {
        let applications = Arc::clone(&self.applications);
        let Applications {
            env, term, storage, ..
        } = &*applications;
        let outcomes = self.effects.outcomes();
        let (record, job) = super::prepare::read(&applications, &self.name);
        self.follow_revision(record.as_ref().map_or(0, |record| record.revision));
        let Some(record) = record else {
            return !self.retire();
        };
        let status = self.status_of(job.as_deref());
        let replay = super::backfill::replay_job(&applications, &record);
        let replay_status = self.status_of(replay.as_deref());
        let taken_by = storage.backups.taken_by(&record.state().directory);
        let monotonic_ms = term.monotonic_ms();
        let owned_since_ms = self.owned_since_ms.unwrap_or(monotonic_ms);
        self.owned_since_ms = record.state().taken_by.is_empty().then_some(owned_since_ms);
        let running_since_ms = self.running_since_ms.unwrap_or(monotonic_ms);
        let running = job
            .as_ref()
            .filter(|it| it.state() == v1::JobState::Running);
        self.running_since_ms = running.map(|_| running_since_ms);
        let new_job_id = JobId::random();
        let observation = Observation {
            now_ms: env.clock.now_ms(),
            term: term.number,
            leading_ms: monotonic_ms - owned_since_ms,
            limits: limits(&applications),
            job: job.as_deref(),
            job_waits: status.is_some_and(|status| {
                !status.attaching && !status.waiting.is_empty() && status.waiting != HANDOVER
            }),
            running_ms: running.map_or(0, |_| monotonic_ms - running_since_ms),
            replay: replay.as_deref(),
            completed_round: replay_status.map_or(0, |status| status.completed_round),
            follows_interruption: super::backfill::follows_interruption(
                &applications,
                &record,
                job.as_deref(),
            ),
            has_profiles: !env.config.profiles.is_empty(),
            has_default_profile: env.config.profiles.get(DEFAULT_PROFILE).is_ok(),
            outcomes: &outcomes,
            taken_by: taken_by.as_deref(),
            new_job_id: new_job_id.as_str(),
        };
        match reconcile::step(&record, &observation) {
            Decision::Write(command) => self.write(*command).await,
            Decision::Run(wanted) => {
                self.effects.run(wanted);
                let tick = match record.state().queue.is_empty() {
                    true => IDLE_TICK,
                    false => BUSY_TICK,
                };
                let _ = tokio::time::timeout(tick, self.link.wake.notified()).await;
            }
        }
        true
    }

    /// Starts the job's task if it has none. `None` if the job has ended.
    fn status_of(&self, job: Option<&v1::JobRecord>) -> Option<JobStatus> {
        let job = job.filter(|job| !has_ended(job.state()))?;
        if self.applications.jobs.get(&job.job_id).is_none() {
            self.applications.jobs.open(job);
        }
        Some(self.applications.jobs.get(&job.job_id)?.status())
    }

    /// A change that fails, or takes effect later, does no harm: it is a compare-and-set.
    async fn write(&mut self, command: v1::ChangeApplicationCommand) {
        let command = Command::ChangeApplication(command);
        match self.applications.term.propose(command).await {
            Ok(_) => self.failures = 0,
            Err(error) => {
                tracing::debug!(application = %self.name, "failed to record a step: {error}");
                if self.failures > 0 {
                    tokio::time::sleep(Retry::CALLS.delay(self.failures)).await;
                }
                self.failures = self.failures.saturating_add(1);
            }
        }
    }

    /// Tells watchers of a new revision, and deletes the checkpoints of the jobs that it released.
    fn follow_revision(&mut self, revision: u64) {
        if std::mem::replace(&mut self.revision, revision) == revision {
            return;
        }
        let pinned: BTreeSet<String> = {
            let view = self.applications.term.view();
            let own = view.jobs().filter(|job| job.application == self.name);
            let pinned = own.filter(|job| job.pinned);
            pinned.map(|job| job.job_id.clone()).collect()
        };
        for job_id in self.pinned.difference(&pinned) {
            self.applications.jobs.clean(job_id);
        }
        self.pinned = pinned;
        self.link.revised.notify_one();
        self.applications.announce_change();
    }

    /// Returns false if an application with the same name has been created meanwhile.
    fn retire(&mut self) -> bool {
        self.effects.run(Vec::new());
        let mut drivers = self.applications.drivers.lock();
        let record = self.applications.term.view().application(&self.name);
        let is_gone = record.is_none();
        if is_gone {
            drivers.remove(&self.name);
        }
        is_gone
    }
}

/// Backs up each revision, and looks for another owner.
async fn keep_backup(applications: &Applications, name: &str, link: &Link) {
    let mut has_failed = false;
    for round in (0..STOPPED_ROUNDS).cycle() {
        let mut pause = lease::RENEWAL;
        if let Some(record) = super::prepare::read(applications, name).0 {
            let (storage, state) = (&applications.storage, record.state());
            // A checkpoint may have checked the owner meanwhile.
            let check = if state.job_active || round == 0 {
                Check::IfOlderThan(lease::RENEWAL)
            } else {
                Check::IfChanged
            };
            let secured = guard::secure(storage, &state.directory, check).await;
            match &secured {
                Err(BackupError::Taken(_)) => link.wake.notify_one(),
                Err(error) if !has_failed => {
                    tracing::warn!(application = %name, "retrying: {error}")
                }
                _ => {}
            }
            has_failed = secured.is_err();
            let age = storage.backups.unconfirmed_for(&state.directory);
            if age < lease::RENEWAL {
                pause -= age;
            }
        }
        let _ = tokio::time::timeout(pause, link.revised.notified()).await;
    }
}

fn limits(applications: &Applications) -> Limits {
    let config = &applications.env.config.applications;
    let ms = |value: u64| i64::try_from(value).unwrap_or(i64::MAX);
    Limits {
        rollback_window_ms: config.rollback_window_ms,
        stop_timeout_ms: ms(config.stop_timeout_ms),
        step_timeout_ms: ms(config.step_timeout_ms),
    }
}
