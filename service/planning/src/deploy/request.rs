//! The checks of a deployment that do not depend on its code.

use weir_application::reconcile::{self, RecordExt, Refusal, check_tags};
use weir_application::spec;
use weir_common::problem::ErrorCode;
use weir_common::settings::PARALLELISM;
use weir_proto::v1;

use crate::error::{Error, Result};
use crate::{backfill, diff};

const OWNER_BYTES_MAX: usize = 1024;

/// What the request alone must fulfill.
pub fn check_request(
    spec: &v1::ApplicationSpec,
    request: &v1::DeployApplicationRequest,
    now_ms: i64,
) -> Result<()> {
    spec::validate(spec)?;
    backfill::check_request(request, now_ms)?;
    diff::check_request(request)?;
    for (field, is_set) in [
        ("defer_checks", request.defer_checks),
        ("skip_connection_checks", request.skip_connection_checks),
    ] {
        if request.require_connections && is_set {
            let message = format!("require_connections: cannot be combined with {field}");
            return Err(Error::invalid_request(message));
        }
    }
    if request.owner.len() > OWNER_BYTES_MAX {
        let message = format!("owner: must not be longer than {OWNER_BYTES_MAX} bytes");
        return Err(Error::failed(ErrorCode::Invalid, message));
    }
    Ok(check_tags(&request.tags)?)
}

/// The reconciler checks these again atomically. Here they fail early, and in a dry run too. Returns a warning, if there is one.
pub fn check_preconditions(
    name: &str,
    record: Option<&v1::ApplicationRecord>,
    precondition: Option<&v1::Precondition>,
    request: &v1::DeployApplicationRequest,
) -> Result<Option<String>> {
    match (record, precondition) {
        (Some(_), _) if request.create_only => Err(Refusal::ApplicationExists(name.to_owned())),
        (Some(record), _) => reconcile::check_precondition(record, precondition),
        (None, Some(_)) => Err(Refusal::NoApplication(name.to_owned())),
        (None, None) => Ok(()),
    }?;
    let current = record
        .and_then(RecordExt::target_version)
        .map_or(0, |version| version.number);
    let expected = request.expected_version;
    if expected != 0 && expected != current {
        let message = format!(
            "expected_version: the version of application '{name}' is {current}, not {expected}"
        );
        return Err(Error::rejected(ErrorCode::WrongVersion, message));
    }
    let Some(record) = record else {
        return Ok(None);
    };
    reconcile::check_owned(record)?;
    if record.status() == v1::ApplicationStatus::Deleting {
        return Err(Refusal::Deleting(name.to_owned()).into());
    }
    match (record.state().owner.as_str(), request.owner.as_str()) {
        (owner, requester) if owner == requester => Ok(None),
        (owner, "") => Ok(Some(format!(
            "the application is managed by {owner}; the next change there overrides this deployment"
        ))),
        (_, requester) => {
            let message = format!(
                "application '{name}' already exists and is not managed by {requester}; choose \
                 another name, or delete it"
            );
            Err(Error::rejected(ErrorCode::OtherOwner, message))
        }
    }
}

/// The deployment that changes only the parallelism of the target version.
pub fn rescale_request(
    record: &v1::ApplicationRecord,
    parallelism: u32,
) -> Result<(v1::ApplicationSpec, v1::DeployApplicationRequest)> {
    if parallelism == 0 {
        return Err(Error::invalid_request("parallelism: must be at least 1"));
    }
    let target = record.target_version().cloned().unwrap_or_default();
    let mut spec = target.spec.unwrap_or_default();
    // Naming the default that the version already has would only create another version.
    if spec.parallelism != 0 || target.parallelism != parallelism {
        spec.parallelism = parallelism;
        spec.settings.remove(PARALLELISM.key);
    }
    let request = v1::DeployApplicationRequest {
        no_start: true,
        // A rescale is often urgent, and changes no table.
        skip_connection_checks: true,
        expected_version: target.number,
        code_from_version: target.number,
        defer_checks: target.plan_sha256.is_empty(),
        ..Default::default()
    };
    Ok((spec, request))
}

/// Whether a job needs a rescale although its version already has this parallelism, because it was scaled automatically.
pub fn has_drifted(record: &v1::ApplicationRecord, parallelism: u32) -> bool {
    let state = record.state();
    let mut queue = state.queue.iter();
    let is_switching = queue.any(|progress| progress.version != 0 && !progress.background);
    !is_switching && state.parallelism != parallelism
}
