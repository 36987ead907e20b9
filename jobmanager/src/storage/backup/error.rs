//! Why a directory cannot be backed up or recovered.

use tonic::Status;
use weir_common::problem::{ErrorCode, Problem};
use weir_snapshot::SnapshotError;

use crate::application::refusal_status;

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

impl From<BackupError> for Status {
    fn from(error: BackupError) -> Self {
        match &error {
            BackupError::Taken(_) => {
                refusal_status(Problem::new(ErrorCode::OtherCluster, error.to_string()))
            }
            BackupError::Store(cause)
                if cause.is_damage() || matches!(cause, SnapshotError::Local { .. }) =>
            {
                Self::failed_precondition(error.to_string())
            }
            _ => Self::unavailable(error.to_string()),
        }
    }
}
