//! The conditions that a client attaches to a request.

use weir_proto::v1;

use crate::reconcile::{RecordExt as _, Refusal};

/// A record at revision 0 does not exist yet.
pub fn check_precondition(
    record: &v1::ApplicationRecord,
    precondition: Option<&v1::Precondition>,
) -> Result<(), Refusal> {
    let Some(precondition) = precondition else {
        return Ok(());
    };
    let name = record.application_name();
    if record.revision == 0 || record.is_remainder() {
        return Err(Refusal::NoApplication(name.to_owned()));
    }
    if ![0, record.state().created_ms].contains(&precondition.created_ms) {
        return Err(Refusal::WrongCreationTime(format!("application '{name}'")));
    }
    let current = record.target_version().map_or(0, |it| it.number);
    let expected = precondition.version;
    if expected != 0 && expected != current {
        return Err(Refusal::VersionMismatch { expected, current });
    }
    let status = record.status();
    if precondition.statuses.is_empty() || precondition.statuses.contains(&status.into()) {
        return Ok(());
    }
    let allowed: Vec<_> = precondition.statuses().map(status_name).collect();
    Err(Refusal::WrongStatus {
        found: status_name(status).to_owned(),
        allowed: allowed.join(" or "),
    })
}

fn status_name(status: v1::ApplicationStatus) -> &'static str {
    status
        .as_str_name()
        .trim_start_matches("APPLICATION_STATUS_")
}
