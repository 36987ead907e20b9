//! Describes an application's state from its manifest. A job of the caller reads the rows.

use tonic::Status;
use weir_access::Principal;
use weir_application::reconcile::RecordExt as _;
use weir_proto::v1;
use weir_session::{StoredTable, declare_state};
use weir_state::reader::Contents;

use crate::api::errors::refused;
use crate::leadership::Layers;

pub async fn tables(
    leader: &Layers,
    caller: &Principal,
    request: &v1::GetStateTablesRequest,
) -> Result<v1::GetStateTablesResponse, Status> {
    let (point, profile) = hold(leader, caller, request)?;
    let located = weir_snapshot::locate(&point.path, &leader.env.s3).await;
    let manifest = located.map_err(unreadable)?.manifest;
    if weir_layout::hosted::is_hosted(&manifest) {
        return Err(Status::failed_precondition(
            "querying the state of a Flink program is not supported, because only its own serializers can read it",
        ));
    }
    let contents = Contents::of(&manifest).map_err(unreadable)?;
    let mut stored = Vec::new();
    for operator in &contents.operators {
        stored.extend(operator.tables.iter().map(|table| StoredTable {
            operator_uid: &operator.uid,
            operator_name: &operator.name,
            name: &table.name,
            schema: &table.schema,
        }));
    }
    declare_state(point, &profile, &stored)
}

fn unreadable(error: impl std::fmt::Display) -> Status {
    Status::failed_precondition(format!("cannot read the state: {error}"))
}

/// Returns the state and its profile.
fn hold(
    leader: &Layers,
    caller: &Principal,
    request: &v1::GetStateTablesRequest,
) -> Result<(v1::RestorePoint, String), Status> {
    let name = &request.application;
    // While the view is locked, no later checkpoint can replace this one.
    let view = leader.term.view();
    let record = super::visible_application(&view, caller, name)?;
    let point = if request.snapshot.is_empty() {
        record.latest_restore_point(view.job(&record.state().job_id).as_deref())
    } else {
        let restore = v1::Restore {
            kind: v1::restore::Kind::Snapshot.into(),
            source: request.snapshot.clone(),
            ..Default::default()
        };
        record.restore_point(&restore, None).map_err(refused)?
    };
    let point = point.ok_or_else(|| {
        Status::failed_precondition(format!(
            "application '{name}' has no checkpoint; wait for its first one, or take a snapshot"
        ))
    })?;
    leader.storage.hold(name, &point.path);
    Ok((point, record.state().profile.clone()))
}
