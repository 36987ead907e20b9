//! Requests to change an application, and the reasons to refuse them.

use std::collections::BTreeMap;

use weir_common::problem::{Action, ErrorCode, Problem, Remedy};
use weir_proto::v1;

use super::MetadataChange;

const LIST_APPLICATIONS: &str = "`weir app list`";
const LIST_STANDALONE_SNAPSHOTS: &str = "`weir app standalone-snapshots`";
const ADD_CODE: &str = "deploy code before it runs";
const CHOOSE_VERSION: &str = "choose a version with `--to`";

#[derive(Debug, Clone, PartialEq)]
pub struct Request {
    /// A repeated ID returns the operation that it began. May be empty.
    pub request_id: String,
    pub requested_by: String,
    /// Why Weir itself makes the request.
    pub reason: String,
    pub precondition: Option<v1::Precondition>,
    pub command: Command,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Command {
    Deploy(Box<Deploy>),
    Start(v1::Restore),
    Stop {
        force: bool,
    },
    /// A stop that ends the job's data first.
    Drain,
    /// For version 0, see [`super::rollback_default`].
    Rollback {
        to_version: u64,
        restore: v1::Restore,
        always_new_version: bool,
        /// Set if the rollback replays the input.
        backfill: Option<v1::Backfill>,
    },
    Delete {
        keep_snapshots: bool,
    },
    /// Has only the fields that a user chooses. An empty name is generated.
    Snapshot(Box<v1::ApplicationSnapshot>),
    DeleteSnapshot {
        name: String,
        /// If not 0, the request is refused unless the snapshot was created at this time.
        created_ms: i64,
        /// The deletion is an operation of the snapshot alone, which also works after the
        /// application was deleted.
        standalone: bool,
    },
    ExportSnapshot {
        name: String,
        destination: String,
        is_canonical: bool,
    },
    /// For a new record that holds only this snapshot, which has the fields that a user chooses and its size.
    ImportSnapshot {
        snapshot: Box<v1::ApplicationSnapshot>,
        source: String,
        profile: String,
    },
    UpdateMetadata(Box<MetadataChange>),
    /// Operation 0 is the backfill in progress.
    CancelBackfill {
        operation: u64,
    },
    /// The autoscaler's change of parallelism. It creates no version and waits for no operation.
    Rescale(u32),
    /// Returns from the autoscaler's parallelism to the declared one, also while the application is stopped.
    SetParallelism(u32),
    /// Restarts the job from its latest state with the repair. A stopped application stays stopped.
    Repair(v1::repair::Kind),
    /// Gives the application task managers of its own. A later version with `isolation: shared`
    /// undoes that.
    Isolate,
}

impl Command {
    /// The profile that it names for a record that it creates.
    pub fn profile(&self) -> &str {
        match self {
            Self::Deploy(deploy) => {
                let spec = deploy
                    .version
                    .as_ref()
                    .and_then(|version| version.spec.as_ref());
                spec.map_or("", |spec| &spec.profile)
            }
            Self::ImportSnapshot { profile, .. } => profile,
            _ => "",
        }
    }

    /// The path of the state that it chooses, if it names one.
    pub fn savepoint(&self) -> Option<&str> {
        let restore = match self {
            Self::Deploy(deploy) => &deploy.restore,
            Self::Start(restore) => restore,
            _ => return None,
        };
        match restore.kind() {
            v1::restore::Kind::Savepoint => Some(&restore.source),
            v1::restore::Kind::StandaloneSnapshot => Some(&restore.resolved_path),
            _ => None,
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq)]
pub struct Deploy {
    /// `None` if the definition is unchanged. Its number, time and author are assigned.
    pub version: Option<v1::ApplicationVersion>,
    /// A version whose plan is the same apart from the parallelism, or 0.
    pub same_plan_as: u64,
    pub restore: v1::Restore,
    pub no_start: bool,
    /// If not 0, the request is refused unless this is the current version.
    pub expected_version: u64,
    /// See `DeployApplicationRequest.owner`.
    pub owner: String,
    pub create_only: bool,
    /// See `DeployApplicationRequest.always_new_version`.
    pub always_new_version: bool,
    /// Added to the application's tags.
    pub tags: BTreeMap<String, String>,
    /// Set if the deployment replays the input.
    pub backfill: Option<v1::Backfill>,
    /// Replaces `ApplicationState.identities`.
    pub identities: Option<Vec<v1::TableData>>,
}

/// A refused request has changed nothing.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("application '{0}' not found; {LIST_APPLICATIONS} shows the applications")]
    NoApplication(String),
    #[error("application '{0}' already exists; choose another name, or update it")]
    ApplicationExists(String),
    #[error("application '{0}' already exists and is not managed by {1}")]
    OtherOwner(String, String),
    #[error(
        "application '{name}' belongs to {owner}; `weir cluster recover` takes it over, and deleting it here leaves its files untouched"
    )]
    OtherCluster { name: String, owner: String },
    #[error("{user} starts from {location}; start it first, or choose other state for it")]
    Borrowed { user: String, location: String },
    #[error("application '{0}' is being deleted")]
    Deleting(String),
    #[error("application '{0}' has operations in progress; try again when they have ended")]
    Busy(String),
    #[error("application '{0}' is being backfilled; wait for that, or {cancel}", cancel = cancel_command(.0))]
    Backfilling(String),
    #[error("application '{0}' has no backfill in progress")]
    NoBackfill(String),
    #[error(
        "the backfill of application '{0}' is switching to the new version, and can no longer be cancelled"
    )]
    BackfillSwitching(String),
    #[error("another deployment has changed the version from {expected} to {current}; try again")]
    VersionMismatch { expected: u64, current: u64 },
    #[error(
        "{0} was created at another time than the request states; it may have been deleted and \
         created again"
    )]
    WrongCreationTime(String),
    #[error("the application is {found}, but this request requires it to be {allowed}")]
    WrongStatus { found: String, allowed: String },
    #[error("application '{0}' has no code; {ADD_CODE}")]
    NoCode(String),
    #[error("version {number} not found; {list} lists the versions that are kept", list = history_command(.application))]
    NoVersion { application: String, number: u64 },
    #[error("no earlier version has run; {CHOOSE_VERSION}")]
    NoPreviousVersion,
    #[error("application '{0}' is not running; start it with {start}", start = start_command(.0))]
    NotRunning(String),
    #[error(
        "application '{0}' is already running; stop it before starting it from different state"
    )]
    AlreadyRunning(String),
    #[error("snapshot '{snapshot}' not found; {list} lists the snapshots", list = snapshots_command(.application))]
    NoSnapshot {
        application: String,
        snapshot: String,
    },
    #[error("standalone snapshot '{0}' not found; {LIST_STANDALONE_SNAPSHOTS} lists the snapshots")]
    NoStandaloneSnapshot(String),
    #[error("snapshot '{0}' already exists; choose another name or delete it first")]
    SnapshotExists(String),
    #[error("snapshot '{0}' is still being created, has failed or is being deleted")]
    SnapshotNotReady(String),
    #[error(
        "snapshot '{0}' is the state that the application starts from; it can be deleted after \
         the application has completed a checkpoint"
    )]
    SnapshotInUse(String),
    #[error("the recovery could not tell whether the last checkpoint has completed; {choice}")]
    UncertainCheckpoint { choice: String },
    #[error("the application has reached the limit of {0} named snapshots; delete some first")]
    TooManySnapshots(usize),
    #[error("{0}")]
    Limit(String),
    #[error("there would be {0} tags, and the limit is {1}")]
    TooManyTags(usize, usize),
    #[error("request ID '{0}' was already used for a different request; use a new request ID")]
    RequestIdReused(String),
    #[error("{0}")]
    Invalid(String),
}

impl Refusal {
    pub fn no_version(application: &str, number: u64) -> Self {
        Self::NoVersion {
            application: application.to_owned(),
            number,
        }
    }

    pub fn no_snapshot(application: &str, snapshot: &str) -> Self {
        Self::NoSnapshot {
            application: application.to_owned(),
            snapshot: snapshot.to_owned(),
        }
    }

    pub fn code(&self) -> ErrorCode {
        match self {
            Self::NoApplication(_) => ErrorCode::NoApplication,
            Self::ApplicationExists(_) => ErrorCode::ApplicationExists,
            Self::OtherOwner(..) => ErrorCode::OtherOwner,
            Self::OtherCluster { .. } => ErrorCode::OtherCluster,
            Self::Deleting(_)
            | Self::Backfilling(_)
            | Self::NoBackfill(_)
            | Self::BackfillSwitching(_)
            | Self::WrongStatus { .. }
            | Self::NotRunning(_)
            | Self::UncertainCheckpoint { .. }
            | Self::AlreadyRunning(_) => ErrorCode::WrongStatus,
            Self::Busy(_) => ErrorCode::Busy,
            Self::VersionMismatch { .. } => ErrorCode::WrongVersion,
            Self::WrongCreationTime(_) => ErrorCode::WrongCreationTime,
            Self::NoCode(_) => ErrorCode::NoCode,
            Self::NoVersion { .. } => ErrorCode::NoVersion,
            Self::NoPreviousVersion => ErrorCode::NoPreviousVersion,
            Self::NoSnapshot { .. } | Self::NoStandaloneSnapshot(_) => ErrorCode::NoSnapshot,
            Self::SnapshotExists(_) => ErrorCode::SnapshotExists,
            Self::SnapshotNotReady(_) => ErrorCode::SnapshotNotReady,
            Self::SnapshotInUse(_) | Self::Borrowed { .. } => ErrorCode::SnapshotInUse,
            Self::TooManySnapshots(_) | Self::Limit(_) => ErrorCode::Limit,
            Self::TooManyTags(..) => ErrorCode::TooManyTags,
            Self::RequestIdReused(_) => ErrorCode::RequestIdReused,
            Self::Invalid(_) => ErrorCode::Invalid,
        }
    }

    fn remedy(&self) -> Option<Remedy> {
        Some(match self {
            Self::NoApplication(_) => Action::ListApplications.worded(LIST_APPLICATIONS),
            Self::NoVersion { application, .. } => {
                Action::ListVersions.worded(history_command(application))
            }
            Self::NoSnapshot { application, .. } => {
                Action::ListSnapshots.worded(snapshots_command(application))
            }
            Self::NoStandaloneSnapshot(_) => {
                Action::ListSnapshots.worded(LIST_STANDALONE_SNAPSHOTS)
            }
            Self::NoCode(_) => Action::AddCode.worded(ADD_CODE),
            Self::NoPreviousVersion => Action::ChooseVersion.worded(CHOOSE_VERSION),
            Self::NotRunning(name) => Action::StartApplication.worded(start_command(name)),
            Self::Backfilling(name) => Action::CancelBackfill.worded(cancel_command(name)),
            _ => return None,
        })
    }
}

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Self {
        let problem = Self::new(refusal.code(), refusal.to_string());
        refusal.remedy().into_iter().fold(problem, Self::marking)
    }
}

fn history_command(name: &str) -> String {
    format!("`weir app history {name}`")
}

fn snapshots_command(name: &str) -> String {
    format!("`weir app snapshots {name}`")
}

fn start_command(name: &str) -> String {
    format!("`weir app start {name}`")
}

fn cancel_command(name: &str) -> String {
    format!("run `weir app cancel-backfill {name}`")
}
