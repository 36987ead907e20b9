//! Why a directory cannot be backed up or recovered.

use weir_common::problem::{ErrorCode, Problem};
use weir_snapshot::SnapshotError;

#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// Describes the owner.
    #[error("the application belongs to {0}")]
    Taken(String),
    #[error("another job manager is writing the backup")]
    Contended,
    #[error("cannot access the backup: {0}")]
    Store(#[from] SnapshotError),
}

impl From<BackupError> for Problem {
    fn from(error: BackupError) -> Self {
        let code = match &error {
            BackupError::Taken(_) => ErrorCode::OtherCluster,
            BackupError::Store(cause)
                if cause.is_damage() || matches!(cause, SnapshotError::Local { .. }) =>
            {
                ErrorCode::FailedPrecondition
            }
            _ => ErrorCode::Unavailable,
        };
        Self::new(code, error.to_string())
    }
}
