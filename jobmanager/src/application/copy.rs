//! Copies a checkpoint or savepoint into a self-contained savepoint.

use std::collections::BTreeMap;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use weir_common::config::S3Config;
use weir_proto::v1;
use weir_snapshot::recovery::Verify;
use weir_snapshot::{Listed, Located, Publication, SnapshotError, Store, commit, manifest, paths};

use crate::checkpoint::storage::open_savepoint;

const PARALLEL_COPIES: usize = 4;

/// Safe to repeat: the result is the same, and the manifest is written last.
pub(super) async fn to_savepoint(s3: &S3Config, from: &str, to: &str) -> Result<(), SnapshotError> {
    let target = Store::open(to, s3)?;
    let source = match weir_snapshot::locate(from, s3).await {
        Err(error) if error.is_flink_snapshot() => {
            return copy_flink_savepoint(&Store::open(from, s3)?, &target).await;
        }
        located => located?,
    };
    // Subtasks may share a file.
    let files: BTreeMap<&str, &v1::FileRef> = manifest::files(&source.manifest)
        .map(|file| (file.path.as_str(), file))
        .collect();
    let copies: Vec<_> = files
        .into_values()
        .map(|file| copy_file(s3, &source, &target, file))
        .collect();
    let copies = stream::iter(copies).buffer_unordered(PARALLEL_COPIES);
    copies.try_collect::<()>().await?;

    let manifest_path = &source.candidate.manifest_path;
    let status = commit::read_status(&source.base, manifest_path, &source.manifest).await?;
    let savepoint = as_savepoint(source.manifest.clone());
    if status == v1::CommitStatus::Confirmed {
        let marker = commit::marker(&savepoint.job_id, savepoint.checkpoint_id);
        target.put(paths::COMMITTED, marker).await?;
    }
    match weir_snapshot::publish(&target, paths::METADATA, &savepoint).await? {
        Publication::Ours => Ok(()),
        Publication::Other(_) => Err(SnapshotError::Damaged {
            url: target.url_of(paths::METADATA),
            reason: "the directory contains another snapshot".to_owned(),
        }),
    }
}

/// The paths in a savepoint's `_metadata` are relative to its directory.
async fn copy_flink_savepoint(source: &Store, target: &Store) -> Result<(), SnapshotError> {
    let files = source.list("").await?;
    let files = files.iter().filter(|file| file.path != paths::METADATA);
    let copies = Vec::from_iter(files.map(|file| copy_flink_file(source, target, file)));
    let copies = stream::iter(copies).buffer_unordered(PARALLEL_COPIES);
    copies.try_collect::<()>().await?;
    source.copy_to(paths::METADATA, target).await
}

async fn copy_flink_file(
    source: &Store,
    target: &Store,
    file: &Listed,
) -> Result<(), SnapshotError> {
    let copy = target.head(&file.path).await?;
    if copy.is_some_and(|copy| copy.size_bytes == file.size_bytes) {
        return Ok(());
    }
    source.copy_to(&file.path, target).await
}

/// For a directory that only this copy writes to. After a recovery from an earlier backup, the copy can be complete and its source deleted.
pub(super) async fn to_own_snapshot(
    s3: &S3Config,
    from: &str,
    to: &str,
) -> Result<(), SnapshotError> {
    match to_savepoint(s3, from, to).await {
        Err(error @ (SnapshotError::NoSnapshot { .. } | SnapshotError::NotFound { .. })) => {
            match open_savepoint(s3, to, Verify::Checksums).await {
                Err(incomplete) if incomplete.is_damage() => Err(error),
                complete => complete.map(drop),
            }
        }
        copied => copied,
    }
}

async fn copy_file(
    s3: &S3Config,
    source: &Located,
    target: &Store,
    file: &v1::FileRef,
) -> Result<(), SnapshotError> {
    let path = path_in_savepoint(&file.path);
    let url = source.base.url_of(&file.path);
    let copy = target.head(&path).await?;
    if copy.is_some_and(|copy| copy.size_bytes == file.size_bytes) {
        return Ok(());
    }
    // A local checkpoint may be a hard link into a live database, so its bytes are copied.
    if let Some(folder) = source.base.local_folder() {
        if !source.base.exists(&file.path).await? {
            return Err(SnapshotError::NotFound { url });
        }
        let copied = target.put_file(&path, &folder.join(&file.path)).await?;
        return copied.expect(file, || url);
    }
    let to = target.url_of(&path);
    let (parent, from, to) = split_at_common_parent(&url, &to);
    if parent.starts_with("s3://") {
        return Store::open(parent, s3)?.copy(from, to).await;
    }
    // An export to another bucket or to a local directory.
    let content = source.base.read_from(&file.path, 0).await?;
    target.put_stream(&path, content).await
}

/// The longest directory that two URLs share, and their paths within it.
fn split_at_common_parent<'a>(left: &'a str, right: &'a str) -> (&'a str, &'a str, &'a str) {
    let same = left.bytes().zip(right.bytes()).take_while(|(a, b)| a == b);
    let slashes = same.enumerate().filter(|(_, (byte, _))| *byte == b'/');
    match slashes.last() {
        Some((at, _)) => (&left[..at], &left[at + 1..], &right[at + 1..]),
        None => ("", left, right),
    }
}

/// The names of a checkpoint's files are unique without their directory.
fn path_in_savepoint(path: &str) -> String {
    format!("files/{}", path.rsplit('/').next().unwrap_or(path))
}

fn as_savepoint(mut manifest: v1::Manifest) -> v1::Manifest {
    manifest.set_kind(v1::SnapshotKind::Savepoint);
    for operator in &mut manifest.operators {
        let keyed = operator.keyed.iter_mut().flat_map(|keyed| &mut keyed.files);
        let in_flight = match operator
            .in_flight
            .as_mut()
            .and_then(|it| it.content.as_mut())
        {
            Some(v1::in_flight::Content::File(file)) => Some(file),
            _ => None,
        };
        let files = keyed.chain(in_flight).chain(&mut operator.hosted_state);
        for file in files.filter(|file| !file.path.is_empty()) {
            file.path = path_in_savepoint(&file.path);
        }
    }
    manifest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_complete_snapshot_needs_its_source_no_longer() {
        let (dir, s3) = (tempfile::tempdir().unwrap(), S3Config::default());
        let store = Store::open(dir.path().to_str().unwrap(), &s3).unwrap();
        let [from, to, other] = ["chk-1", "snapshot", "other"].map(|name| store.url_of(name));
        let manifest = v1::Manifest {
            checkpoint_id: 1,
            kind: v1::SnapshotKind::Checkpoint.into(),
            ..Default::default()
        };
        weir_snapshot::publish(&store, "chk-1/_metadata", &manifest)
            .await
            .unwrap();
        to_own_snapshot(&s3, &from, &to).await.unwrap();
        std::fs::remove_dir_all(dir.path().join("chk-1")).unwrap();

        to_own_snapshot(&s3, &from, &to).await.unwrap();
        assert!(to_savepoint(&s3, &from, &to).await.is_err());
        let error = to_own_snapshot(&s3, &from, &other).await.unwrap_err();
        assert!(error.to_string().contains("chk-1"), "{error}");
    }

    #[test]
    fn urls_are_split_at_a_directory() {
        assert_eq!(
            split_at_common_parent("s3://b/app/state/a", "s3://b/app/snapshots/a"),
            ("s3://b/app", "state/a", "snapshots/a")
        );
    }
}
