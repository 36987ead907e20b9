//! The calls that move snapshots between Weir and other systems.

use std::time::Duration;

use tonic::Status;
use weir_application::reconcile::{Command, RecordExt as _, Refusal};
use weir_connectors_api::ConnectorRegistry;
use weir_dataflow::state::SPLITS_LIST;
use weir_layout::describe::JAR_SUFFIX;
use weir_proto::v1;
use weir_proto::v1::application_snapshot::Status as SnapshotStatus;
use weir_snapshot::{SnapshotError, Store, rescale};

use super::snapshots::{check_room, record_name};
use super::{Call, check_snapshot_name, refused};
use crate::application::canonical::Content;
use crate::job::profile::Profile;
use crate::storage::files::StorageError;

const PROBE_TIMEOUT: Duration = Duration::from_secs(15);

pub async fn export(
    call: &Call,
    request: v1::ExportSnapshotRequest,
) -> Result<v1::ExportSnapshotResponse, Status> {
    let record = record_name(call, &request.snapshot, request.standalone)?;
    if request.canonical
        && let Some(manifest) = sql_manifest(call, &record, &request.snapshot).await?
    {
        return positions(&manifest, call.leader.env.connectors);
    }
    let command = Command::ExportSnapshot {
        name: request.snapshot,
        destination: check_destination(call, &record, &request.destination).await?,
        is_canonical: request.canonical,
    };
    let snapshot = call.submit(&record, command, None).await?.snapshot;
    let mut operations = snapshot
        .into_iter()
        .flat_map(|snapshot| snapshot.operations);
    Ok(v1::ExportSnapshotResponse {
        operation: operations.rfind(|operation| operation.request_id == call.request_id),
        ..Default::default()
    })
}

/// `None` if the snapshot has Flink's state, or if the reconciler will refuse it.
async fn sql_manifest(
    call: &Call,
    record: &str,
    name: &str,
) -> Result<Option<v1::Manifest>, Status> {
    let record = call.leader.term.view().application(record);
    let snapshots = record.iter().flat_map(|record| &record.snapshots);
    let mut ready = snapshots.filter(|snapshot| snapshot.status() == SnapshotStatus::Ready);
    let Some(snapshot) = ready.find(|snapshot| snapshot.name == name) else {
        return Ok(None);
    };
    let content = probe(
        &snapshot.path,
        Content::read(&call.leader.env.s3, &snapshot.path),
    )
    .await?;
    Ok(match content.map_err(StorageError::from)? {
        Content::Sql(manifest) => Some(*manifest),
        Content::Program | Content::FlinkSavepoint => None,
    })
}

fn positions(
    manifest: &v1::Manifest,
    connectors: ConnectorRegistry,
) -> Result<v1::ExportSnapshotResponse, Status> {
    if manifest
        .operators
        .iter()
        .any(|part| part.in_flight.is_some())
    {
        return Err(Status::failed_precondition(
            "the snapshot is an unaligned checkpoint, so its positions lie after rows that were not \
             processed; start the application, stop it without --force, and export that snapshot",
        ));
    }
    let mut response = v1::ExportSnapshotResponse::default();
    for description in &manifest.descriptions {
        let parts = rescale::parts(manifest, &description.operator_uid);
        let name = &description.operator_name;
        if description.kind != "source" {
            let has_state = parts.iter().any(|part| part.keyed.is_some());
            response
                .unused_state
                .extend(has_state.then(|| name.clone()));
            continue;
        }
        if description.detail.ends_with(JAR_SUFFIX) {
            response.starts.push(v1::SourceStart {
                source: name.clone(),
                note: "The position of a connector from a jar cannot be exported.".to_owned(),
                ..Default::default()
            });
            continue;
        }
        let lists = parts.iter().flat_map(|part| &part.states);
        let lists = lists.filter(|list| list.name == SPLITS_LIST);
        let items = Vec::from_iter(lists.flat_map(|list| list.items.clone()));
        let starts = connectors.flink_starts(&description.detail, &items);
        let starts =
            starts.map_err(|error| Status::failed_precondition(format!("{name}: {error}")))?;
        response
            .starts
            .extend(starts.into_iter().map(|start| v1::SourceStart {
                source: name.clone(),
                ..start
            }));
    }
    Ok(response)
}

/// Returns the destination as a URL. A bucket that is missing or read-only fails the call, because
/// the copy would keep retrying until its timeout.
async fn check_destination(call: &Call, record: &str, destination: &str) -> Result<String, Status> {
    let store = open(call, "destination", destination)?;
    let record = call
        .leader
        .term
        .view()
        .application(record)
        .unwrap_or_default();
    // The users of `default` also see what has no profile, but keep that profile's limits.
    let profile = if call.caller.profiles == weir_common::config::ProfileGrant::All {
        Profile::recorded(&call.leader.storage, &record.state().profile)?
    } else {
        Profile::named(&call.leader.storage, &record.state().profile)?
    };
    profile.check_directory("destination", store.url()).await?;
    let writable = probe(store.url(), store.check_writable()).await?;
    writable.map_err(|error| invalid("destination", &error))?;
    Ok(store.url().to_owned())
}

pub async fn import(
    call: &Call,
    request: v1::ImportSnapshotRequest,
) -> Result<v1::ImportSnapshotResponse, Status> {
    check_snapshot_name(&request.snapshot)?;
    let holder = call.leader.term.view().holder_of(&request.snapshot);
    let profile = Profile::named(&call.leader.storage, &request.profile)?;
    call.caller.check_profile(&profile.name)?;
    let holder = holder.filter(|record| record.state().profile == profile.name);
    let snapshots = holder.iter().flat_map(|record| &record.snapshots);
    let is_repeated = |snapshot: &&v1::ApplicationSnapshot| {
        let mut operations = snapshot.operations.iter();
        let is_own = operations.any(|operation| operation.request_id == call.request_id);
        is_own && !call.request_id.is_empty()
    };
    if let Some(snapshot) = snapshots.into_iter().find(is_repeated) {
        let snapshot = Some(snapshot.clone());
        return Ok(v1::ImportSnapshotResponse { snapshot });
    }
    check_room(&call.leader)?;
    let source = open(
        call,
        "source",
        weir_snapshot::locate::directory(&request.source),
    )?;
    profile.check_snapshot(source.url()).await?;
    let size = async {
        if let Content::FlinkSavepoint = Content::read(&call.leader.env.s3, source.url()).await? {
            weir_snapshot::flink::check_canonical(&source).await?;
        }
        let files = source.list("").await?;
        Ok::<_, SnapshotError>(files.iter().map(|file| file.size_bytes).sum())
    };
    let size = probe(source.url(), size).await?;
    let command = Command::ImportSnapshot {
        snapshot: Box::new(v1::ApplicationSnapshot {
            name: request.snapshot,
            description: request.description,
            tags: request.tags,
            state_bytes: size.map_err(|error| invalid("source", &error))?,
            ..Default::default()
        }),
        source: source.url().to_owned(),
        profile: profile.name,
    };
    let record = format!("{}/{}", call.name, crate::application::new_directory_id());
    let snapshot = call.submit(&record, command, None).await?.snapshot;
    Ok(v1::ImportSnapshotResponse { snapshot })
}

fn open(call: &Call, field: &str, location: &str) -> Result<Store, Status> {
    if !location.contains("://") && !location.starts_with('/') {
        return Err(invalid(field, &"expected an s3:// URL or an absolute path"));
    }
    let store =
        Store::open(location, &call.leader.env.s3).map_err(|error| invalid(field, &error))?;
    if store.local_folder().is_some() {
        call.caller.check_unlimited("export to a local directory")?;
    }
    Ok(store)
}

async fn probe<T>(url: &str, access: impl Future<Output = T>) -> Result<T, Status> {
    let seconds = PROBE_TIMEOUT.as_secs();
    let answer = tokio::time::timeout(PROBE_TIMEOUT, access).await;
    answer.map_err(|_| Status::unavailable(format!("access to {url} timed out after {seconds} s")))
}

fn invalid(field: &str, cause: &dyn std::fmt::Display) -> Status {
    refused(Refusal::Invalid(format!("{field}: {cause}")))
}
