//! The calls about snapshots. A standalone snapshot is found by its name alone, in the record of
//! its application or in what the application's deletion has left.

use std::sync::Arc;

use futures::{StreamExt as _, stream};
use std::time::Duration;

use tonic::Status;
use weir_access::Principal;
use weir_application::reconcile::{Command, MetadataChange, RecordExt as _, Refusal, layout};
use weir_planning::state::check_restore;
use weir_proto::v1;
use weir_proto::v1::application_snapshot::Status as SnapshotStatus;

use super::{Call, check_snapshot_name, refused};
use crate::api::errors::planning_status;
use crate::api::visibility::check_application;
use crate::job::profile::Profile;
use crate::leadership::Layers;
use crate::raft::meta::references::Reference;
use crate::storage::backup::borrowers;

/// Bounds the records that deleted applications leave behind.
const REMAINDERS_MAX: usize = 1000;
const PARALLEL_READS: usize = 16;

pub async fn create(
    call: &Call,
    request: v1::CreateSnapshotRequest,
) -> Result<v1::CreateSnapshotResponse, Status> {
    if !request.snapshot.is_empty() {
        check_snapshot_name(&request.snapshot)?;
    }
    let snapshot = v1::ApplicationSnapshot {
        name: request.snapshot,
        standalone: request.standalone,
        keep_on_failure: request.keep_on_failure,
        description: request.description,
        tags: request.tags,
        annotations: request.annotations,
        ..Default::default()
    };
    let accepted = call
        .submit(&call.name, Command::Snapshot(Box::new(snapshot)), None)
        .await?;
    Ok(v1::CreateSnapshotResponse {
        operation: accepted.operation,
        snapshot: accepted.snapshot,
    })
}

pub async fn delete(
    call: &Call,
    request: v1::DeleteSnapshotRequest,
) -> Result<v1::DeleteSnapshotResponse, Status> {
    let record = record_name(call, &request.snapshot, request.standalone)?;
    check_unused(&call.leader, &record, &request.snapshot).await?;
    let command = Command::DeleteSnapshot {
        name: request.snapshot,
        created_ms: request.snapshot_created_ms,
        standalone: request.standalone,
    };
    let accepted = call.submit(&record, command, None).await?;
    Ok(v1::DeleteSnapshotResponse {
        operation: accepted.operation,
        snapshot: accepted.snapshot,
    })
}

/// A running job needs a snapshot only until its first checkpoint, and the deletion
/// waits for that. A stopped application would keep it waiting indefinitely.
async fn check_unused(leader: &Layers, record: &str, name: &str) -> Result<(), Status> {
    let Some(holder) = leader.term.view().application(record) else {
        return Ok(());
    };
    let Some(snapshot) = holder
        .snapshot(name)
        .filter(|snapshot| snapshot.status() == SnapshotStatus::Ready)
    else {
        return Ok(());
    };
    // The reconciler knows more about the application's own snapshots.
    let ignored = (!snapshot.standalone).then_some(record);
    refuse_waiting(references(leader, &holder, &snapshot.path, ignored).await)
}

/// Fails if the deletion of an application would take the state of another.
pub async fn check_not_borrowed(
    leader: &Layers,
    name: &str,
    keep_snapshots: bool,
) -> Result<(), Status> {
    let record = leader.term.view().application(name);
    let Some(record) = record.filter(|record| record.state().taken_by.is_empty()) else {
        return Ok(());
    };
    let mut found = Vec::new();
    for home in layout::homes(record.state()) {
        found.extend(references(leader, &record, &home, Some(name)).await);
    }
    for kept in record
        .snapshots
        .iter()
        .filter(|snapshot| keep_snapshots || snapshot.standalone)
    {
        found.retain(|reference| !layout::contains(&kept.path, &reference.location));
    }
    refuse_waiting(found)
}

/// Unreachable storage does not refuse a deletion, which checks again before it removes files.
async fn references(
    leader: &Layers,
    holder: &v1::ApplicationRecord,
    path: &str,
    ignored: Option<&str>,
) -> Vec<Reference> {
    let foreign = borrowers::references(
        &leader.storage,
        &holder.state().directory,
        path,
        Duration::ZERO,
    );
    let foreign = tokio::time::timeout(borrowers::TIMEOUT, foreign).await;
    let mut references = leader.term.view().references(path, ignored);
    if let Ok(Ok(foreign)) = foreign {
        references.extend(foreign);
    }
    references
}

fn refuse_waiting(references: Vec<Reference>) -> Result<(), Status> {
    match references
        .into_iter()
        .find(|reference| !reference.is_running)
    {
        Some(Reference { user, location, .. }) => {
            Err(refused(Refusal::Borrowed { user, location }))
        }
        None => Ok(()),
    }
}

pub async fn update_metadata(
    call: &Call,
    request: v1::UpdateMetadataRequest,
) -> Result<(), Status> {
    let record = match request.snapshot.as_str() {
        "" => call.name.clone(),
        snapshot => record_name(call, snapshot, request.standalone)?,
    };
    let change = MetadataChange {
        snapshot: request.snapshot,
        set_tags: request.set_tags,
        remove_tags: request.remove_tags,
        set_annotations: request.set_annotations,
        remove_annotations: request.remove_annotations,
    };
    let command = Command::UpdateMetadata(Box::new(change));
    call.submit(&record, command, None).await.map(drop)
}

pub async fn list_standalone(
    leader: &Layers,
    caller: &Principal,
    name: &str,
) -> v1::ListStandaloneSnapshotsResponse {
    let records: Vec<_> = leader.term.view().application_records().cloned().collect();
    let mut listed = Vec::new();
    for record in records
        .iter()
        .filter(|record| check_application(caller, record).is_ok())
    {
        let standalone = record.snapshots.iter().filter(|it| it.standalone);
        let wanted = standalone.filter(|it| name.is_empty() || it.name == name);
        listed.extend(wanted.map(|snapshot| describe(leader, record, snapshot)));
    }
    leader.applications.exports.retain(&records);
    let mut snapshots: Vec<_> = stream::iter(listed)
        .buffered(PARALLEL_READS)
        .collect()
        .await;
    snapshots.sort_by_key(|it| it.snapshot.as_ref().map(|it| it.created_ms));
    v1::ListStandaloneSnapshotsResponse { snapshots }
}

async fn describe(
    leader: &Layers,
    record: &v1::ApplicationRecord,
    snapshot: &v1::ApplicationSnapshot,
) -> v1::StandaloneSnapshot {
    let (exports, mut snapshot) = (&leader.applications.exports, snapshot.clone());
    exports.add_progress(&mut snapshot);
    v1::StandaloneSnapshot {
        has_flink_state: exports
            .has_flink_state(&leader.env.s3, record, &snapshot)
            .await,
        snapshot: Some(snapshot),
        application: record.application_name().to_owned(),
        application_created_ms: record.state().created_ms,
        application_deleted: record.is_remainder(),
    }
}

/// Checks a request's choice of state, and looks up a standalone snapshot.
pub async fn resolve(
    call: &Call,
    profile: &str,
    restore: Option<v1::Restore>,
) -> Result<v1::Restore, Status> {
    let profile = Profile::named(&call.leader.storage, profile)?;
    let mut restore = restore.unwrap_or_default();
    restore.resolved_path.clear();
    check_restore(&restore).map_err(planning_status)?;
    match restore.kind() {
        v1::restore::Kind::Savepoint => {
            profile.check_snapshot(&restore.source).await?;
            let retained = call.leader.term.view().check_retained(&restore.source);
            retained.map_err(refused)?;
        }
        v1::restore::Kind::StandaloneSnapshot => {
            let holder = holder(call, &restore.source, |_| true)?;
            // The caller can be the operator, which may access every profile.
            if holder.name != call.name && !profile.grant().includes(&holder.state().profile) {
                return Err(refused(Refusal::Invalid(format!(
                    "snapshot '{}' belongs to another profile; export it to a data location of this one, and start from that path",
                    restore.source
                ))));
            }
            let snapshot = holder.snapshot(&restore.source);
            let Some(ready) = snapshot.filter(|it| it.status() == SnapshotStatus::Ready) else {
                return Err(refused(Refusal::SnapshotNotReady(restore.source)));
            };
            restore.resolved_path.clone_from(&ready.path);
        }
        _ => {}
    }
    Ok(restore)
}

/// Fails if deleting the application would leave one record too many behind.
pub fn check_room_for_remainder(leader: &Layers, name: &str) -> Result<(), Status> {
    let record = leader.term.view().application(name);
    if record.is_some_and(|record| record.snapshots.iter().any(|snapshot| snapshot.standalone)) {
        check_room(leader)?;
    }
    Ok(())
}

/// Fails if there is no room for another record without an application.
pub(super) fn check_room(leader: &Layers) -> Result<(), Status> {
    let view = leader.term.view();
    let remainders = view.application_records().filter(|it| it.is_remainder());
    if remainders.count() >= REMAINDERS_MAX {
        return Err(refused(Refusal::Limit(format!(
            "{REMAINDERS_MAX} deleted applications and imports still have standalone snapshots; \
             delete those of one of them"
        ))));
    }
    Ok(())
}

/// The name of the record that has the snapshot.
pub(super) fn record_name(
    call: &Call,
    snapshot: &str,
    is_standalone: bool,
) -> Result<String, Status> {
    check_snapshot_name(snapshot)?;
    match is_standalone {
        // Access to the application that the call names has been checked.
        true => Ok(holder(call, snapshot, |it| it == call.name)?.name.clone()),
        false => Ok(call.find()?.name.clone()),
    }
}

/// The snapshot of an application that is not allowed counts as absent.
fn holder(
    call: &Call,
    snapshot: &str,
    is_allowed: impl Fn(&str) -> bool,
) -> Result<Arc<v1::ApplicationRecord>, Status> {
    let holder = call.leader.term.view().holder_of(snapshot);
    let allowed = holder.filter(|record| {
        is_allowed(record.application_name()) && check_application(&call.caller, record).is_ok()
    });
    allowed.ok_or_else(|| refused(Refusal::NoStandaloneSnapshot(snapshot.to_owned())))
}
