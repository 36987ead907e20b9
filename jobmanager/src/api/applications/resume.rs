//! StartApplication and RollbackApplication, which run a stored version.

use tonic::Status;
use weir_application::reconcile::{Command, RecordExt as _, check_owned};
use weir_planning::resume::{self as planning, Rollback};
use weir_proto::v1;

use super::{Call, refused, snapshots};
use crate::api::errors::planning_status;
use crate::application::planning::context;
use crate::job::profile::Profile;

pub async fn start(
    call: &Call,
    request: v1::StartApplicationRequest,
) -> Result<Option<v1::ApplicationOperation>, Status> {
    let record = call.find()?;
    if call.is_retry(&record)? {
        return call.send(Command::Start(v1::Restore::default())).await;
    }
    check_owned(&record).map_err(refused)?;
    let restore = snapshots::resolve(call, record.target_profile(true), request.restore).await?;
    let context = context(&call.leader.applications, Some(&record));
    let restore = planning::start(context, &record, restore, request.defer_checks)
        .await
        .map_err(planning_status)?;
    call.send(Command::Start(restore)).await
}

pub async fn rollback(
    call: &Call,
    request: &v1::RollbackApplicationRequest,
) -> Result<v1::RollbackApplicationResponse, Status> {
    let record = call.find()?;
    let (to_version, mut rollback) = if call.is_retry(&record)? {
        (request.to_version, Rollback::default())
    } else {
        let version = planning::rollback_target(&record, request).map_err(planning_status)?;
        Profile::of_version(&call.leader.storage, version)?.check_caller(&call.caller)?;
        let context = context(&call.leader.applications, Some(&record));
        let checked = planning::rollback(context, &record, version, request).await;
        (version.number, checked.map_err(planning_status)?)
    };
    rollback.restore.stored_plan = request.stored_plan;
    let mut response = rollback.response;
    if request.dry_run {
        response.operation = Some(v1::ApplicationOperation {
            kind: v1::application_operation::Kind::Rollback.into(),
            from_version: record.target_version().map_or(0, |version| version.number),
            to_version,
            backfill: rollback.backfill.is_some(),
            ..Default::default()
        });
    } else {
        let command = Command::Rollback {
            to_version,
            restore: rollback.restore,
            always_new_version: request.always_new_version,
            backfill: rollback.backfill,
        };
        response.operation = call.send(command).await?;
    }
    Ok(response)
}
