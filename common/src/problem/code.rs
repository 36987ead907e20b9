//! The stable codes of errors. docs/reference/errors.md describes each one.

use std::fmt;

use tonic::Code;

macro_rules! codes {
    ($($variant:ident = $name:literal, $status:ident;)*) => {
        /// The cause of an error, for programs to match on. A name never changes.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum ErrorCode {
            $(#[doc = concat!("`", $name, "`")] $variant,)*
        }

        impl ErrorCode {
            /// Every code.
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            /// Such as `sql-syntax`.
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }

            /// The gRPC status code that usually goes with it.
            pub fn status(self) -> Code {
                match self {
                    $(Self::$variant => Code::$status,)*
                }
            }
        }
    };
}

codes! {
    SqlSyntax = "sql-syntax", InvalidArgument;
    SqlUnknownName = "sql-unknown-name", InvalidArgument;
    SqlUnsupported = "sql-unsupported", InvalidArgument;
    SqlInvalid = "sql-invalid", InvalidArgument;

    NoJob = "no-job", NotFound;
    JobFailed = "job-failed", FailedPrecondition;
    JobCancelled = "job-cancelled", FailedPrecondition;
    ResultIncomplete = "result-incomplete", Aborted;
    CheckpointsFailing = "checkpoints-failing", FailedPrecondition;

    NoApplication = "no-application", NotFound;
    NoVersion = "no-version", NotFound;
    NoSnapshot = "no-snapshot", NotFound;
    ApplicationExists = "application-exists", AlreadyExists;
    SnapshotExists = "snapshot-exists", AlreadyExists;
    OtherOwner = "other-owner", AlreadyExists;
    RequestIdReused = "request-id-reused", AlreadyExists;
    WrongVersion = "wrong-version", Aborted;
    WrongCreationTime = "wrong-creation-time", Aborted;
    WrongStatus = "wrong-status", FailedPrecondition;
    Busy = "busy", Aborted;
    SnapshotNotReady = "snapshot-not-ready", FailedPrecondition;
    SnapshotInUse = "snapshot-in-use", FailedPrecondition;
    TooManyTags = "too-many-tags", ResourceExhausted;
    NoCode = "no-code", FailedPrecondition;
    InvalidCode = "invalid-code", InvalidArgument;
    IncompatibleState = "incompatible-state", FailedPrecondition;
    InexactBackfill = "inexact-backfill", FailedPrecondition;
    OtherCluster = "other-cluster", FailedPrecondition;
    StateExists = "state-exists", FailedPrecondition;
    NoPreviousVersion = "no-previous-version", FailedPrecondition;
    OperationFailed = "operation-failed", FailedPrecondition;

    Invalid = "invalid", InvalidArgument;
    NotFound = "not-found", NotFound;
    AlreadyExists = "already-exists", AlreadyExists;
    FailedPrecondition = "failed-precondition", FailedPrecondition;
    Conflict = "conflict", Aborted;
    Limit = "limit", ResourceExhausted;
    Unimplemented = "unimplemented", Unimplemented;
    Unauthenticated = "unauthenticated", Unauthenticated;
    PermissionDenied = "permission-denied", PermissionDenied;
    Unreachable = "unreachable", Unavailable;
    Unavailable = "unavailable", Unavailable;
    Timeout = "timeout", DeadlineExceeded;
    Cancelled = "cancelled", Cancelled;
    Internal = "internal", Internal;
    Other = "other", Unknown;
}

impl ErrorCode {
    /// `None` for the code of a newer release.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|code| code.name() == name)
    }

    /// The code of an error of which only the gRPC status code is known.
    pub fn of_status(status: Code) -> Self {
        match status {
            Code::InvalidArgument | Code::OutOfRange => Self::Invalid,
            Code::NotFound => Self::NotFound,
            Code::AlreadyExists => Self::AlreadyExists,
            Code::FailedPrecondition => Self::FailedPrecondition,
            Code::Aborted => Self::Conflict,
            Code::ResourceExhausted => Self::Limit,
            Code::Unimplemented => Self::Unimplemented,
            Code::Unauthenticated => Self::Unauthenticated,
            Code::PermissionDenied => Self::PermissionDenied,
            Code::Unavailable => Self::Unavailable,
            Code::DeadlineExceeded => Self::Timeout,
            Code::Cancelled => Self::Cancelled,
            Code::Internal | Code::DataLoss => Self::Internal,
            Code::Ok | Code::Unknown => Self::Other,
        }
    }

    /// Whether the same request can succeed later.
    pub fn is_retryable(self) -> bool {
        matches!(
            self,
            Self::ResultIncomplete
                | Self::Busy
                | Self::Conflict
                | Self::Unreachable
                | Self::Unavailable
                | Self::Timeout
        )
    }

    /// Whether the planner has refused a statement.
    pub fn is_sql(self) -> bool {
        matches!(
            self,
            Self::SqlSyntax | Self::SqlUnknownName | Self::SqlUnsupported | Self::SqlInvalid
        )
    }
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}
