//! Reads an application's record.

use std::sync::LazyLock;

use weir_common::config::effective_profile;
use weir_proto::v1;
use weir_proto::v1::application_operation::Kind;
use weir_proto::v1::application_snapshot::Status as SnapshotStatus;
use weir_proto::v1::restore::Kind as RestoreKind;

use super::uncertain::{choice_of_state, uncertain_checkpoint};
use super::{Refusal, layout};
use crate::spec::SpecExt as _;

/// Queries of a `v1::ApplicationVersion`.
pub trait VersionExt {
    fn is_planned(&self) -> bool;
    fn has_code(&self) -> bool;
    /// Of the Python functions of a script. Empty if it has none.
    fn python_sha256(&self) -> &str;
    /// Of the Java bundle of a native script. Empty if it has none.
    fn java_sha256(&self) -> &str;
    /// The version that was deployed, of which this one may be a copy. Its directory has the files.
    fn origin(&self) -> u64;
}

impl VersionExt for v1::ApplicationVersion {
    fn is_planned(&self) -> bool {
        !self.plan_sha256.is_empty()
    }

    fn python_sha256(&self) -> &str {
        self.code.as_ref().map_or("", |code| &code.python_sha256)
    }

    fn java_sha256(&self) -> &str {
        self.code.as_ref().map_or("", |code| &code.java_sha256)
    }

    fn has_code(&self) -> bool {
        self.is_planned() || !self.code_sha256.is_empty()
    }

    fn origin(&self) -> u64 {
        match self.files_of {
            0 => self.number,
            origin => origin,
        }
    }
}

/// Queries of a `v1::ApplicationRecord`. A `job` argument is the record of `state().job_id`.
pub trait RecordExt {
    fn state(&self) -> &v1::ApplicationState;
    /// Whether it only holds the standalone snapshots of a deleted application.
    fn is_remainder(&self) -> bool;
    /// Differs from the record's name for a remainder.
    fn application_name(&self) -> &str;
    fn status(&self) -> v1::ApplicationStatus;
    /// URL of the directory with a version's code and plan.
    fn directory_of(&self, version: &v1::ApplicationVersion) -> String;
    /// The checkpoints and savepoints that a job starts or may start from, apart from those of the active job.
    fn start_locations(&self) -> impl Iterator<Item = &str>;
    /// Whether all that is left to do is to delete its files.
    fn is_removing(&self) -> bool;
    fn version(&self, number: u64) -> Option<&v1::ApplicationVersion>;
    fn current_version(&self) -> Option<&v1::ApplicationVersion>;
    /// The version that is current once the operations in progress have succeeded.
    fn target_version(&self) -> Option<&v1::ApplicationVersion>;
    /// False if every operation in the history that has tried to run the version has failed or was cancelled.
    fn was_deployed(&self, version: u64) -> bool;
    /// Whether the version may have committed output, or may still do so.
    fn may_have_run(&self, version: u64) -> bool;
    fn operation(&self, id: u64) -> Option<&v1::ApplicationOperation>;
    /// An empty request ID matches none.
    fn operation_of_request(&self, request_id: &str) -> Option<&v1::ApplicationOperation>;
    /// The operation that runs now.
    fn active_operation(&self) -> Option<&v1::ApplicationOperation>;
    fn snapshot(&self, name: &str) -> Option<&v1::ApplicationSnapshot>;
    fn is_dedicated(&self) -> bool;
    /// The profile of its state, and those of the versions that it runs or is about to run. Empty stands for `default`.
    fn profiles(&self) -> impl Iterator<Item = &str>;
    /// The [effective profile](effective_profile) of the target version.
    fn target_profile(&self, has_profiles: bool) -> &str;
    /// See `GetApplicationResponse.uncommitted_tables`.
    fn uncommitted_tables(&self) -> &[String];
    /// The newest state that matches the committed output.
    fn latest_restore_point(&self, job: Option<&v1::JobRecord>) -> Option<v1::RestorePoint>;
    /// The state that a job would start from now. `None`: it would start empty.
    fn restore_point(
        &self,
        restore: &v1::Restore,
        job: Option<&v1::JobRecord>,
    ) -> Result<Option<v1::RestorePoint>, Refusal>;
}

impl RecordExt for v1::ApplicationRecord {
    fn state(&self) -> &v1::ApplicationState {
        static EMPTY: LazyLock<v1::ApplicationState> = LazyLock::new(Default::default);
        self.state.as_ref().unwrap_or(&EMPTY)
    }

    fn is_remainder(&self) -> bool {
        self.name.contains('/')
    }

    fn application_name(&self) -> &str {
        self.name.split('/').next().unwrap_or(&self.name)
    }

    fn directory_of(&self, version: &v1::ApplicationVersion) -> String {
        layout::version(&self.state().directory, version.origin())
    }

    fn start_locations(&self) -> impl Iterator<Item = &str> {
        start_locations(self.state(), &self.snapshots)
    }

    fn is_removing(&self) -> bool {
        let first = self.state().queue.first();
        let step = first.map(|progress| (progress.kind(), progress.step()));
        step == Some((Kind::Delete, v1::operation_progress::Step::Remove))
            || (self.is_remainder() && self.snapshots.is_empty())
    }

    fn status(&self) -> v1::ApplicationStatus {
        use v1::ApplicationStatus as Status;
        let state = self.state();
        let Some(progress) = state.queue.iter().find(|it| changes_job(it.kind())) else {
            return match state.job_active {
                true => Status::Running,
                false => Status::Ready,
            };
        };
        let operation = self.operation(progress.operation_id);
        let has_failed = operation.is_some_and(|it| !it.error.is_empty());
        match progress.kind() {
            Kind::Delete => Status::Deleting,
            Kind::Stop if progress.force => Status::ForceStopping,
            Kind::Stop => Status::Stopping,
            Kind::Create | Kind::Start => Status::Starting,
            Kind::Rescale if progress.background => Status::Autoscaling,
            Kind::Rollback => Status::RollingBack,
            _ if has_failed => Status::RollingBack,
            _ => Status::Updating,
        }
    }

    fn version(&self, number: u64) -> Option<&v1::ApplicationVersion> {
        self.versions.iter().find(|it| it.number == number)
    }

    fn current_version(&self) -> Option<&v1::ApplicationVersion> {
        self.version(self.state().version)
    }

    fn target_version(&self) -> Option<&v1::ApplicationVersion> {
        self.version(target_number(self.state()))
    }

    fn was_deployed(&self, version: u64) -> bool {
        let tries = self.operations.iter().filter(|operation| {
            operation.to_version == version
                && changes_job(operation.kind())
                && operation.kind() != Kind::Stop
        });
        let statuses = Vec::from_iter(tries.map(|operation| operation.status()));
        statuses.is_empty() || statuses.contains(&v1::application_operation::Status::Successful)
    }

    fn may_have_run(&self, version: u64) -> bool {
        let mut operations = self.operations.iter();
        self.was_deployed(version)
            || operations.any(|operation| operation.to_version == version && !operation.rolled_back)
    }

    fn operation(&self, id: u64) -> Option<&v1::ApplicationOperation> {
        self.operations.iter().find(|it| it.id == id)
    }

    fn operation_of_request(&self, request_id: &str) -> Option<&v1::ApplicationOperation> {
        let mut operations = self.operations.iter();
        operations.find(|it| !request_id.is_empty() && it.request_id == request_id)
    }

    fn active_operation(&self) -> Option<&v1::ApplicationOperation> {
        self.operation(self.state().queue.first()?.operation_id)
    }

    fn snapshot(&self, name: &str) -> Option<&v1::ApplicationSnapshot> {
        self.snapshots.iter().find(|it| it.name == name)
    }

    fn profiles(&self) -> impl Iterator<Item = &str> {
        let state = self.state();
        let queued = state.queue.iter().flat_map(|progress| {
            let fallback = progress.fallback.unwrap_or_default();
            [progress.version, fallback.version]
        });
        let specs = queued
            .chain([state.version])
            .filter_map(|number| self.version(number)?.spec.as_ref());
        specs
            .map(|spec| spec.profile.as_str())
            .chain([state.profile.as_str()])
    }

    fn target_profile(&self, has_profiles: bool) -> &str {
        let spec = self
            .target_version()
            .and_then(|version| version.spec.as_ref());
        effective_profile(spec.map_or("", |spec| &spec.profile), has_profiles)
    }

    fn is_dedicated(&self) -> bool {
        let spec = self.current_version().and_then(|it| it.spec.as_ref());
        self.state().dedicated || spec.is_some_and(|spec| spec.is_dedicated())
    }

    fn uncommitted_tables(&self) -> &[String] {
        let ledger = self.state().ledger.as_ref();
        let output = ledger.and_then(|ledger| ledger.uncommitted.as_ref());
        output.map_or(&[], |output| &output.tables)
    }

    fn latest_restore_point(&self, job: Option<&v1::JobRecord>) -> Option<v1::RestorePoint> {
        latest(self.state(), job)
    }

    fn restore_point(
        &self,
        restore: &v1::Restore,
        job: Option<&v1::JobRecord>,
    ) -> Result<Option<v1::RestorePoint>, Refusal> {
        resolve(&self.name, self.state(), &self.snapshots, restore, job)
    }
}

pub(super) fn target_number(state: &v1::ApplicationState) -> u64 {
    let mut queued = state.queue.iter().rev().map(|it| it.version);
    queued
        .find(|version| *version != 0)
        .unwrap_or(state.version)
}

pub(super) fn points(state: &v1::ApplicationState) -> impl Iterator<Item = &v1::RestorePoint> {
    let points = [&state.resume, &state.started_from, &state.replaced];
    points.into_iter().flatten()
}

pub(super) fn start_locations<'a>(
    state: &'a v1::ApplicationState,
    snapshots: &'a [v1::ApplicationSnapshot],
) -> impl Iterator<Item = &'a str> {
    let queued = state
        .queue
        .iter()
        .filter_map(|progress| progress.restore.as_ref());
    let chosen = queued
        .chain(&state.pending_restore)
        .filter_map(|restore| match restore.kind() {
            RestoreKind::Savepoint if !restore.source.is_empty() => Some(&restore.source),
            RestoreKind::StandaloneSnapshot => Some(&restore.resolved_path),
            RestoreKind::Snapshot => snapshots
                .iter()
                .find(|snapshot| snapshot.name == restore.source)
                .map(|snapshot| &snapshot.path),
            _ => None,
        });
    let copied = state.captures.iter().map(|capture| &capture.checkpoint);
    let copied = copied.filter(|path| !path.is_empty());
    points(state)
        .map(|point| &point.path)
        .chain(chosen)
        .chain(copied)
        .map(String::as_str)
        .chain(uncertain_checkpoint(state))
}

/// Whether an operation of this kind may start, stop or rescale the job.
pub(super) fn changes_job(kind: Kind) -> bool {
    !matches!(kind, Kind::Snapshot | Kind::DeleteSnapshot)
}

/// Whether it asks for the application's own newest state.
pub fn is_latest(restore: &v1::Restore) -> bool {
    matches!(
        restore.kind(),
        RestoreKind::Unspecified | RestoreKind::Latest
    )
}

/// The job's newest checkpoint or savepoint. Sinks commit both.
pub(super) fn latest_of_job(job: &v1::JobRecord, version: u64) -> Option<v1::RestorePoint> {
    let newest = job.checkpoints.last()?;
    Some(v1::RestorePoint {
        path: newest.path.clone(),
        job_id: match newest.savepoint {
            true => String::new(),
            false => job.job_id.clone(),
        },
        version,
        created_ms: newest.completed_ms,
        state_bytes: newest.state_bytes,
        allow_non_restored_state: false,
        event_time_reset: None,
    })
}

pub(super) fn latest(
    state: &v1::ApplicationState,
    job: Option<&v1::JobRecord>,
) -> Option<v1::RestorePoint> {
    let active = job.filter(|job| state.job_active && job.job_id == state.job_id);
    let own = active.and_then(|job| latest_of_job(job, state.version));
    own.or_else(|| state.resume.clone())
}

/// Whether a job with this restore continues where the last one has ended.
pub(super) fn continues(state: &v1::ApplicationState, requested: &v1::Restore) -> bool {
    let starts_over = !state.job_id.is_empty() && !state.job_active && state.resume.is_none();
    is_latest(chosen(state, requested)) && !starts_over
}

fn chosen<'a>(state: &'a v1::ApplicationState, requested: &'a v1::Restore) -> &'a v1::Restore {
    match (requested.kind(), &state.pending_restore) {
        (RestoreKind::Unspecified, Some(pending)) => pending,
        _ => requested,
    }
}

pub(super) fn resolve(
    application: &str,
    state: &v1::ApplicationState,
    snapshots: &[v1::ApplicationSnapshot],
    requested: &v1::Restore,
    job: Option<&v1::JobRecord>,
) -> Result<Option<v1::RestorePoint>, Refusal> {
    if let Some(uncertain) = uncertain_checkpoint(state).filter(|_| is_latest(requested)) {
        let choice = choice_of_state(uncertain, latest(state, job).as_ref());
        return Err(Refusal::UncertainCheckpoint { choice });
    }
    let restore = chosen(state, requested);
    let mut point = match restore.kind() {
        RestoreKind::Unspecified | RestoreKind::Latest => latest(state, job),
        RestoreKind::None => None,
        RestoreKind::Snapshot => Some(of_snapshot(application, snapshots, &restore.source)?),
        RestoreKind::StandaloneSnapshot => Some(v1::RestorePoint {
            path: restore.resolved_path.clone(),
            ..Default::default()
        }),
        RestoreKind::Savepoint if restore.source.is_empty() => {
            return Err(Refusal::Invalid("the savepoint path is empty".to_owned()));
        }
        RestoreKind::Savepoint => {
            let own = state.resume.clone();
            let own = own.filter(|point| layout::is_same(&point.path, &restore.source));
            own.or(Some(v1::RestorePoint {
                path: restore.source.clone(),
                ..Default::default()
            }))
        }
    };
    if let Some(point) = &mut point {
        point.allow_non_restored_state |=
            requested.allow_non_restored_state || restore.allow_non_restored_state;
    }
    Ok(point)
}

fn of_snapshot(
    application: &str,
    snapshots: &[v1::ApplicationSnapshot],
    name: &str,
) -> Result<v1::RestorePoint, Refusal> {
    match snapshots.iter().find(|it| it.name == name) {
        None => Err(Refusal::no_snapshot(application, name)),
        Some(it) if it.status() != SnapshotStatus::Ready => {
            Err(Refusal::SnapshotNotReady(name.to_owned()))
        }
        Some(snapshot) => Ok(v1::RestorePoint {
            path: snapshot.path.clone(),
            version: snapshot.version,
            created_ms: snapshot.created_ms,
            state_bytes: snapshot.state_bytes,
            ..Default::default()
        }),
    }
}
