//! Expires snapshots, and deletes the files that only they refer to. The `iceberg` crate selects the snapshots, but deletes nothing.
//!
//! The files of a pending commit are in no snapshot, so they are never deleted.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use iceberg::spec::{MAIN_BRANCH, ManifestFile, SnapshotRef, SnapshotRetention, TableProperties};
use iceberg::table::Table;
use iceberg::transaction::{ApplyTransactionAction as _, Transaction};
use iceberg::{ErrorKind, TableUpdate};
use weir_connectors_api::retry::Retry;

use crate::catalog::error::Fallible;
use crate::snapshot::{JOB_KEY, unchanged};
use crate::target::{Target, is_transient};
use crate::version::Version;
use crate::{PARALLEL_CALLS, catalog, pinned};

/// Iceberg's default of five days is 30 MB of metadata at a commit every 10 s. In its own tables, unless they set an age, Weir lets the snapshots before this many
/// expire after [`MIN_AGE_MS`].
const MAX_SNAPSHOTS: usize = 2000;
const MIN_AGE_MS: i64 = 3_600_000;
/// For each read after snapshots have left the metadata, because no later round can find their files.
const RETRY: Retry = Retry::CALLS.timeout(Duration::from_secs(60));

/// The time before which snapshots expire, unless a rule of a branch or tag keeps them.
pub(crate) fn cutoff_ms(version: &Version, now_ms: i64) -> iceberg::Result<i64> {
    let table = version.table.metadata();
    let by_age = now_ms.saturating_sub(table.table_properties().max_snapshot_age_ms()?);
    let has = |key: &str| table.properties().contains_key(key);
    let is_limited = has(super::PROPERTY) && !has(TableProperties::PROPERTY_MAX_SNAPSHOT_AGE_MS);
    let last_kept = version.timestamps_ms.get(MAX_SNAPSHOTS - 1);
    let last_kept = last_kept.filter(|_| is_limited);
    Ok(last_kept.map_or(by_age, |last| by_age.max(*last.min(&(now_ms - MIN_AGE_MS)))))
}

/// Finding the unneeded files reads all current manifests, so snapshots expire in batches.
fn batch(version: &Version) -> usize {
    (version.timestamps_ms.len() / 10).max(1)
}

/// Whether the history is worth loading. [`expire`] may still find too little.
fn may_be_due(version: &Version, now_ms: i64) -> iceberg::Result<bool> {
    let properties = version.table.metadata().table_properties();
    let mut cutoff_ms = cutoff_ms(version, now_ms)?;
    let mut kept = properties.min_snapshots_to_keep()?;
    let main = version.references.get(MAIN_BRANCH);
    if let Some(SnapshotRetention::Branch {
        min_snapshots_to_keep,
        max_snapshot_age_ms,
        ..
    }) = main.map(|main| &main.retention)
    {
        cutoff_ms = max_snapshot_age_ms.map_or(cutoff_ms, |age| now_ms.saturating_sub(age));
        kept = min_snapshots_to_keep.map_or(kept, |count| count as usize);
    }
    let candidates = version.timestamps_ms.iter().skip(kept);
    let older = candidates.filter(|time| **time < cutoff_ms).count();
    Ok(properties.gc_enabled()? && older >= batch(version))
}

pub(super) async fn expire(target: &Target, seen: &Version) -> Fallible<()> {
    let now_ms = chrono::Utc::now().timestamp_millis();
    if !may_be_due(seen, now_ms)? {
        return Ok(());
    }
    let turn = (target.turn.lock().await, target.loading.lock().await);
    let mut expired = remove_snapshots(target, now_ms).await?;
    drop(turn);
    if expired.is_empty() {
        return Ok(());
    }
    // Commits go on between the attempts.
    let load = || async {
        let _loading = target.loading.lock().await;
        target.load_whole().await
    };
    let after = RETRY.run(load, is_transient).await?;
    let metadata = after.metadata();
    expired.retain(|snapshot| metadata.snapshot_by_id(snapshot.snapshot_id()).is_none());
    let witnesses = witnesses(&after, &expired);
    drop(after);
    let table = &seen.table;
    let needed = manifests(table, &witnesses).await?;
    let mut unneeded = manifests(table, &expired).await?;
    unneeded.retain(|url, _| !needed.contains_key(url));
    let mut urls = HashSet::new();
    for_each_file(table, &unneeded, |url| _ = urls.insert(url)).await?;
    if !urls.is_empty() {
        for_each_file(table, &needed, |url| _ = urls.remove(&url)).await?;
    }
    urls.extend(unneeded.into_keys());
    let lists = expired.iter().map(|snapshot| snapshot.manifest_list());
    urls.extend(lists.map(str::to_owned));
    for snapshot in &witnesses {
        urls.remove(snapshot.manifest_list());
    }
    // An imported file may belong to another table too.
    let metadata = table.metadata();
    let own = [
        metadata.location(),
        &metadata.metadata_location()?,
        &target.layout.data_url,
    ]
    .map(|url| format!("{}/", url.trim_end_matches('/')));
    urls.retain(|url| own.iter().any(|directory| url.starts_with(directory)));
    target.discard(&urls).await;
    Ok(())
}

/// Returns the snapshots that it has removed from the metadata.
async fn remove_snapshots(target: &Target, now_ms: i64) -> Fallible<Vec<SnapshotRef>> {
    let table = target.load_whole().await?;
    let version = Version::of(&table)?;
    let transaction = Transaction::new(&table);
    let action = transaction
        .expire_snapshots()
        .expire_older_than_ms(cutoff_ms(&version, now_ms)?);
    let mut request = pinned::request(&table, action.apply(transaction)?).await?;
    let ids = request.updates.iter().flat_map(|update| match update {
        TableUpdate::RemoveSnapshots { snapshot_ids } => &snapshot_ids[..],
        _ => &[],
    });
    let expired =
        Vec::from_iter(ids.filter_map(|id| table.metadata().snapshot_by_id(*id).cloned()));
    if expired.len() < batch(&version) {
        return Ok(Vec::new());
    }
    let others = version
        .references
        .iter()
        .filter(|(name, _)| *name != MAIN_BRANCH);
    let others = others.map(|(name, reference)| unchanged(name, Some(reference.snapshot_id)));
    request.requirements.extend(others);
    drop(table);
    match target.catalog.update(&version.table, request).await {
        Err(error) if error.kind() == ErrorKind::CatalogCommitConflicts => Ok(Vec::new()),
        outcome => Ok(outcome.map(|()| expired)?),
    }
}

/// Retained snapshots that together have every retained file of the expired ones.
///
/// A snapshot of Weir adds only new files to those of its parent. It needs no check if that parent is retained, and all expired ones are older.
fn witnesses(table: &Table, expired: &[SnapshotRef]) -> Vec<SnapshotRef> {
    let metadata = table.metadata();
    let sequences = expired.iter().map(|snapshot| snapshot.sequence_number());
    let newest = sequences.max();
    let needs_check = |snapshot: &&SnapshotRef| {
        let summary = &snapshot.summary().additional_properties;
        let parent = snapshot.parent_snapshot_id();
        !summary.contains_key(JOB_KEY)
            || parent.is_none_or(|id| metadata.snapshot_by_id(id).is_none())
            || Some(snapshot.sequence_number()) <= newest
    };
    metadata.snapshots().filter(needs_check).cloned().collect()
}

fn may_pass(error: &iceberg::Error) -> bool {
    is_transient(&catalog::failure("", error))
}

async fn manifests(
    table: &Table,
    snapshots: &[SnapshotRef],
) -> iceberg::Result<HashMap<String, ManifestFile>> {
    let load = |snapshot| {
        let read = move || async move { table.manifest_list_reader(snapshot).load().await };
        RETRY.run(read, may_pass)
    };
    let mut lists = stream::iter(snapshots).map(load).buffered(PARALLEL_CALLS);
    let mut all = HashMap::new();
    while let Some(list) = lists.try_next().await? {
        for file in list.consume_entries() {
            all.insert(file.manifest_path.clone(), file);
        }
    }
    Ok(all)
}

async fn for_each_file(
    table: &Table,
    manifests: &HashMap<String, ManifestFile>,
    mut visit: impl FnMut(String),
) -> iceberg::Result<()> {
    let read = stream::iter(manifests.values()).map(|file| async {
        let read = || async { table.manifest_reader().read(file).await };
        let manifest = RETRY.run(read, may_pass).await?;
        let alive = manifest.entries().iter().filter(|entry| entry.is_alive());
        let urls = alive.map(|entry| entry.file_path().to_owned());
        iceberg::Result::Ok(Vec::from_iter(urls))
    });
    let mut read = read.buffered(PARALLEL_CALLS);
    while let Some(urls) = read.try_next().await? {
        urls.into_iter().for_each(&mut visit);
    }
    Ok(())
}
