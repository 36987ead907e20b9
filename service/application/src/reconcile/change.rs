//! Log entries hold the difference between two revisions of a record, not its histories.

use weir_proto::v1;

use super::RecordExt as _;

/// The record is not the one that a change was computed from.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("application '{0}' was changed concurrently")]
pub struct Conflict(pub String);

/// The change that turns `before` into `after`. A record at revision 0 does not exist yet.
pub fn between(
    before: &v1::ApplicationRecord,
    after: &v1::ApplicationRecord,
) -> v1::ApplicationChange {
    let (versions, removed_versions) = diff(&before.versions, &after.versions, |it| &it.number);
    let (operations, removed_operations) = diff(&before.operations, &after.operations, |it| &it.id);
    let (snapshots, removed_snapshots) = diff(&before.snapshots, &after.snapshots, |it| &it.name);
    v1::ApplicationChange {
        state: Some(after.state().clone()),
        versions,
        operations,
        snapshots,
        removed_versions,
        removed_operations,
        removed_snapshots,
        ..removal(before)
    }
}

pub fn removal(record: &v1::ApplicationRecord) -> v1::ApplicationChange {
    v1::ApplicationChange {
        name: record.name.clone(),
        revision: record.revision,
        directory: record.state().directory.clone(),
        ..Default::default()
    }
}

/// Returns the record after the change, or `None` if the change removes it.
pub fn apply(
    before: Option<&v1::ApplicationRecord>,
    change: &v1::ApplicationChange,
) -> Result<Option<v1::ApplicationRecord>, Conflict> {
    let is_expected = before.map_or(change.revision == 0, |record| {
        record.revision == change.revision && record.state().directory == change.directory
    });
    if !is_expected {
        return Err(Conflict(change.name.clone()));
    }
    let Some(state) = &change.state else {
        return Ok(None);
    };
    let mut record = before.cloned().unwrap_or_default();
    record.name.clone_from(&change.name);
    record.revision += 1;
    record.state = Some(state.clone());
    let (versions, removed) = (&change.versions, &change.removed_versions);
    patch(&mut record.versions, versions, removed, |it| &it.number);
    let (operations, removed) = (&change.operations, &change.removed_operations);
    patch(&mut record.operations, operations, removed, |it| &it.id);
    let (snapshots, removed) = (&change.snapshots, &change.removed_snapshots);
    patch(&mut record.snapshots, snapshots, removed, |it| &it.name);
    Ok(Some(record))
}

/// Whether the record refers to the job or to its checkpoints.
pub fn needs_job(record: &v1::ApplicationRecord, job_id: &str) -> bool {
    let state = record.state();
    state.job_id == job_id
        || state
            .replay
            .as_ref()
            .is_some_and(|replay| replay.job_id == job_id)
        || super::record::points(state).any(|point| point.job_id == job_id)
        || state.captures.iter().any(|it| it.job_id == job_id)
}

/// Returns the new or changed items, and the keys of the removed ones.
fn diff<T, K>(before: &[T], after: &[T], key: fn(&T) -> &K) -> (Vec<T>, Vec<K>)
where
    T: Clone + PartialEq,
    K: Clone + PartialEq,
{
    let changed = after.iter().filter(|item| !before.contains(item));
    let is_removed = |old: &&K| !after.iter().any(|item| key(item) == *old);
    let removed = before.iter().map(key).filter(is_removed);
    (changed.cloned().collect(), removed.cloned().collect())
}

fn patch<T: Clone, K: PartialEq>(
    items: &mut Vec<T>,
    changed: &[T],
    removed: &[K],
    key: fn(&T) -> &K,
) {
    items.retain(|item| !removed.contains(key(item)));
    for new in changed {
        match items.iter_mut().find(|item| key(item) == key(new)) {
            Some(item) => item.clone_from(new),
            None => items.push(new.clone()),
        }
    }
}
