//! Requests to change an application, and the reasons to refuse them.

use std::collections::BTreeMap;

use weir_proto::v1;

use super::MetadataChange;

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
    /// Version 0 is the one that ran before the current one.
    Rollback {
        to_version: u64,
        restore: v1::Restore,
        always_new_version: bool,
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
    },
    UpdateMetadata(Box<MetadataChange>),
    /// The autoscaler's change of parallelism. It creates no version and waits for no operation.
    Rescale(u32),
    /// Gives the application task managers of its own. A later version with `isolation: shared`
    /// undoes that.
    Isolate,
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
}

/// A refused request has changed nothing.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("application '{0}' not found; 'weir app list' shows the applications")]
    NoApplication(String),
    #[error("application '{0}' already exists; choose another name, or update it")]
    ApplicationExists(String),
    #[error("application '{0}' already exists and is not managed by {1}")]
    OtherOwner(String, String),
    #[error("application '{0}' is being deleted")]
    Deleting(String),
    #[error("application '{0}' has operations in progress; try again when they have ended")]
    Busy(String),
    #[error("another deployment has changed the version from {expected} to {current}; try again")]
    VersionMismatch { expected: u64, current: u64 },
    #[error(
        "{0} was created at another time than the request states; it may have been deleted and \
         created again"
    )]
    WrongCreationTime(String),
    #[error("the application is {found}, but this request requires it to be {allowed}")]
    WrongStatus { found: String, allowed: String },
    #[error("application '{0}' has no code; deploy code before it runs")]
    NoCode(String),
    #[error("version {0} not found; 'weir app history' lists the versions that are kept")]
    NoVersion(u64),
    #[error("no other version has run before the current one; choose a version with '--to'")]
    NoPreviousVersion,
    #[error("application '{0}' is not running; start it with 'weir app start {0}'")]
    NotRunning(String),
    #[error(
        "application '{0}' is already running; stop it before starting it from different state"
    )]
    AlreadyRunning(String),
    #[error("snapshot '{0}' not found; 'weir app snapshots' lists the snapshots")]
    NoSnapshot(String),
    #[error("snapshot '{0}' already exists; choose another name or delete it first")]
    SnapshotExists(String),
    #[error("snapshot '{0}' is still being created, has failed or is being deleted")]
    SnapshotNotReady(String),
    #[error(
        "snapshot '{0}' is the state that the application starts from; it can be deleted after \
         the application has completed a checkpoint"
    )]
    SnapshotInUse(String),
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
    /// The cause for clients to match on. `ApplicationService` lists the values.
    pub fn reason(&self) -> &'static str {
        match self {
            Self::NoApplication(_) => "no-application",
            Self::ApplicationExists(_) => "application-exists",
            Self::OtherOwner(..) => "other-owner",
            Self::Deleting(_)
            | Self::WrongStatus { .. }
            | Self::NotRunning(_)
            | Self::AlreadyRunning(_) => "wrong-status",
            Self::Busy(_) => "busy",
            Self::VersionMismatch { .. } => "wrong-version",
            Self::WrongCreationTime(_) => "wrong-creation-time",
            Self::NoCode(_) => "no-code",
            Self::NoVersion(_) => "no-version",
            Self::NoPreviousVersion => "no-previous-version",
            Self::NoSnapshot(_) => "no-snapshot",
            Self::SnapshotExists(_) => "snapshot-exists",
            Self::SnapshotNotReady(_) => "snapshot-not-ready",
            Self::SnapshotInUse(_) => "snapshot-in-use",
            Self::TooManySnapshots(_) | Self::Limit(_) => "limit",
            Self::TooManyTags(..) => "too-many-tags",
            Self::RequestIdReused(_) => "request-id-reused",
            Self::Invalid(_) => "invalid",
        }
    }
}
