//! The conditions of a deployment that do not depend on its code.

use tonic::Status;
use weir_application::reconcile::{self, RecordExt, Refusal, check_tags};
use weir_common::problem::ErrorCode;
use weir_proto::v1;

use super::{Call, refused};
use crate::application::{storage, with_reason};

const OWNER_BYTES_MAX: usize = 1024;

/// The driver checks these again atomically. Here they fail early, and in a dry run too. Returns a
/// warning, if there is one.
pub fn check_preconditions(
    call: &Call,
    record: Option<&v1::ApplicationRecord>,
    request: &v1::DeployApplicationRequest,
) -> Result<Option<String>, Status> {
    let name = &call.name;
    if request.owner.len() > OWNER_BYTES_MAX {
        return Err(Status::invalid_argument(format!(
            "owner: must not be longer than {OWNER_BYTES_MAX} bytes"
        )));
    }
    check_tags(&request.tags).map_err(refused)?;
    match (record, &call.precondition) {
        (Some(_), _) if request.create_only => Err(Refusal::ApplicationExists(name.clone())),
        (Some(record), precondition) => {
            reconcile::check_precondition(record, precondition.as_ref())
        }
        (None, Some(_)) => Err(Refusal::NoApplication(name.clone())),
        (None, None) => Ok(()),
    }
    .map_err(refused)?;
    let current = record
        .and_then(RecordExt::target_version)
        .map_or(0, |it| it.number);
    let expected = request.expected_version;
    if expected != 0 && expected != current {
        let status = Status::aborted(format!(
            "expected_version: the version of application '{name}' is {current}, not {expected}"
        ));
        return Err(with_reason(status, ErrorCode::WrongVersion));
    }
    let Some(record) = record else {
        storage::root(&call.leader)?;
        return Ok(None);
    };
    reconcile::check_owned(record).map_err(refused)?;
    if record.status() == v1::ApplicationStatus::Deleting {
        return Err(refused(Refusal::Deleting(name.clone())));
    }
    match (record.state().owner.as_str(), request.owner.as_str()) {
        (owner, requester) if owner == requester => Ok(None),
        (owner, "") => Ok(Some(format!(
            "the application is managed by {owner}; the next change there overrides this deployment"
        ))),
        (_, requester) => {
            let status = Status::already_exists(format!(
                "application '{name}' already exists and is not managed by {requester}; choose \
                 another name, or delete it"
            ));
            Err(with_reason(status, ErrorCode::OtherOwner))
        }
    }
}
