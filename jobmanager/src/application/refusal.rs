//! Why a request about applications has failed.

use weir_application::reconcile::Refusal;
use weir_common::problem::{ErrorCode, Problem};

use crate::raft::ProposeError;
use crate::storage::backup::BackupError;
use crate::storage::files::StorageError;

#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    /// The application's record does not allow the request.
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error(transparent)]
    Backup(#[from] BackupError),
    #[error(transparent)]
    Log(#[from] ProposeError),
    #[error(transparent)]
    Failed(#[from] Problem),
}

impl RequestError {
    pub(super) fn failed(code: ErrorCode, message: impl Into<String>) -> Self {
        Self::Failed(Problem::new(code, message))
    }

    /// Whether the same request may succeed later.
    pub fn may_pass(self) -> bool {
        let problem = match self {
            Self::Log(error) => {
                return matches!(error, ProposeError::NotLeader | ProposeError::Unknown(_));
            }
            Self::Refused(_) => return false,
            Self::Storage(error) => error.into(),
            Self::Backup(error) => error.into(),
            Self::Failed(problem) => problem,
        };
        problem.status == ErrorCode::Unavailable.status()
    }
}
