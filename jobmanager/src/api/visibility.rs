//! Which applications and jobs a caller may see and change, by name prefix and by profile.

use std::sync::Arc;

use tonic::Status;
use weir_access::Principal;
use weir_application::reconcile::{RecordExt as _, Refusal};
use weir_proto::v1;

use super::errors::refused;
use crate::raft::meta::MetaState;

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

pub fn visible_application(
    view: &MetaState,
    caller: &Principal,
    name: &str,
) -> Result<Arc<v1::ApplicationRecord>, Status> {
    let record = view.application(name);
    let record = record.ok_or_else(|| refused(Refusal::NoApplication(name.to_owned())))?;
    check_application(caller, &record).map(|()| record)
}
