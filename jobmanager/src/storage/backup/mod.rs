//! Keeps enough in the applications' storage to rebuild the cluster, and decides which cluster owns a directory there.
//!
//! Nothing is committed, restored or deleted until the backup has the state of the log that asks for it. The newest backup
//! therefore matches the committed output, and a cluster that cannot replace it can do no harm.

pub mod borrowers;
pub mod content;
mod error;
pub mod guard;
pub mod journal;
pub mod lease;
pub mod scan;
pub mod selection;
mod tombstone;

use std::sync::Arc;

pub use error::BackupError;
pub use guard::Backups;

use crate::storage::Storage;

/// Runs until the term ends.
pub(super) async fn run(storage: Arc<Storage>) {
    lease::begin_tenure(&storage).await;
    lease::keep(&storage).await;
}
