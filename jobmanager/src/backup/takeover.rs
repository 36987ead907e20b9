//! Records a takeover in the previous owner's cluster directory.
//!
//! Deleting an application also deletes its backups. A previous owner that returns afterwards would otherwise adopt the empty directory.

use weir_application::reconcile::layout;
use weir_common::config::S3Config;
use weir_proto::v1;
use weir_snapshot::{SnapshotError, Store};

use super::content::{self, BackupExt as _};
use super::journal;

/// The store and the path of the file that tells `owner` about an application's directory.
fn file(
    directory: &str,
    owner: &v1::Backup,
    s3: &S3Config,
) -> Result<(Store, String), SnapshotError> {
    let cluster = content::cluster_directory(layout::root(directory), &owner.owner().owner_id);
    let name = directory.rsplit('/').next().unwrap_or(directory);
    Ok((Store::open(&cluster, s3)?, format!("taken/{name}")))
}

/// Precedes the new owner's first backup. `signature` names that owner.
pub(super) async fn record(
    directory: &str,
    previous: &v1::Backup,
    signature: &v1::Backup,
    s3: &S3Config,
) -> Result<(), SnapshotError> {
    let (store, path) = file(directory, previous, s3)?;
    store.put(&path, journal::encode(signature)).await.map(drop)
}

/// The signature of the cluster that has taken the directory from the writer of `own`.
pub(super) async fn successor(
    directory: &str,
    own: &v1::Backup,
    s3: &S3Config,
) -> Result<Option<v1::Backup>, SnapshotError> {
    let (store, path) = file(directory, own, s3)?;
    journal::read_if_intact(&store, &path).await
}
