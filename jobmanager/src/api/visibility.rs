//! Which applications and jobs a caller may see and change, by name prefix and by profile.

use tonic::Status;
use weir_access::Principal;
use weir_application::reconcile::RecordExt as _;
use weir_proto::v1;

pub fn check_job(caller: &Principal, job: &v1::JobRecord) -> Result<(), Status> {
    caller.check_access(&job.application)?;
    caller.check_profile(&job.profile)
}

/// While an application changes its profile, the caller needs both.
pub fn check_application(caller: &Principal, record: &v1::ApplicationRecord) -> Result<(), Status> {
    caller.check_access(record.application_name())?;
    record
        .profiles()
        .try_for_each(|profile| caller.check_profile(profile))
}
