//! Tells the kinds of change apart. Pure.

use weir_application::reconcile::RecordExt as _;
use weir_application::spec::SpecExt as _;
use weir_common::problem::ErrorCode;
use weir_proto::v1;
use weir_proto::v1::application_operation::Kind;
use weir_proto::v1::deploy_application_response::Change;

use crate::context::Candidate;
use crate::error::{Error, Result};
use crate::version::Planned;

/// Compares plans and not text, so that a new comment or policy does not restart the job.
pub fn classify(
    candidate: Candidate<'_>,
    new: &v1::ApplicationVersion,
    planned: &Planned,
) -> Change {
    let Candidate { context, spec, .. } = candidate;
    let Some(record) = context.record else {
        return Change::Create;
    };
    if record.target_profile(!context.config.profiles.is_empty()) != candidate.profile() {
        return Change::Update;
    }
    let Some(target) = record.target_version() else {
        return Change::Create;
    };
    let old = target.spec.as_ref();
    let had_autoscaling = old.is_some_and(|old| old.autoscaling_policy().is_some());
    let leaves_autoscaling = had_autoscaling
        && spec.autoscaling_policy().is_none()
        && record.state().parallelism != planned.parallelism;
    if planned.same_plan_as.is_none() {
        Change::Update
    } else if planned.parallelism != target.parallelism || leaves_autoscaling {
        Change::Rescale
    } else if has_content(target, spec, &new.code_sha256)
        && target.annotations == new.annotations
        && (target.shared.is_none() || target.shared == planned.shared)
    {
        Change::None
    } else {
        Change::Policy
    }
}

/// The change of the operation that a request with the same ID has begun. Fails if that was another request.
pub fn of_operation(
    record: &v1::ApplicationRecord,
    operation: &v1::ApplicationOperation,
    spec: &v1::ApplicationSpec,
    code_sha256: &str,
) -> Result<Change> {
    let version = record.version(operation.to_version);
    let is_same = version.is_none_or(|version| has_content(version, spec, code_sha256));
    let both = record.version(operation.from_version).zip(version);
    let keeps_plan = both
        .is_some_and(|(from, to)| from.number != to.number && from.plan_sha256 == to.plan_sha256);
    match operation.kind() {
        Kind::Create if is_same => Ok(Change::Create),
        Kind::Update if is_same && keeps_plan && !operation.backfill => Ok(Change::Policy),
        Kind::Update if is_same => Ok(Change::Update),
        Kind::Rescale if is_same => Ok(Change::Rescale),
        Kind::Start if is_same => Ok(Change::None),
        _ => {
            let message = format!(
                "request ID '{}' was already used for a different request, which began operation \
                 {}; use a new request ID",
                operation.request_id, operation.id
            );
            Err(Error::rejected(ErrorCode::RequestIdReused, message))
        }
    }
}

/// The path that the code came from makes no difference.
fn has_content(
    version: &v1::ApplicationVersion,
    spec: &v1::ApplicationSpec,
    code_sha256: &str,
) -> bool {
    let without_path = |spec: &v1::ApplicationSpec| v1::ApplicationSpec {
        code: String::new(),
        code_version: String::new(),
        ..spec.clone()
    };
    version.spec.as_ref().map(without_path) == Some(without_path(spec))
        && version.code_sha256 == code_sha256
}
