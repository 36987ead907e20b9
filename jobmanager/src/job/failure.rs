//! The cause, place and time of a job's latest failure.

use weir_common::failure::FailureLocation;
use weir_common::problem::ErrorCode;
use weir_proto::v1;

use crate::checkpoint::coordinator::TOO_MANY_FAILURES;

/// `None` if the job has never failed.
pub fn last_failure(job: &v1::JobRecord) -> Option<v1::JobFailure> {
    if job.error.is_empty() {
        return None;
    }
    let time_ms = match job.state() {
        v1::JobState::Failed => job.ended_ms,
        _ => job.restarted_ms,
    };
    Some(locate_failure(&job.error, time_ms))
}

/// Splits an error into its message and its location.
pub fn locate_failure(error: &str, time_ms: i64) -> v1::JobFailure {
    let code = if error.contains(TOO_MANY_FAILURES) {
        ErrorCode::CheckpointsFailing
    } else {
        ErrorCode::JobFailed
    };
    let mut failure = v1::JobFailure {
        message: error.to_owned(),
        time_ms,
        code: code.name().to_owned(),
        ..Default::default()
    };
    if let Some((message, location)) = FailureLocation::split(error) {
        failure.message = message.to_owned();
        failure.operator = location.operator.to_owned();
        failure.subtask = Some(location.subtask);
        failure.address = location.address.to_owned();
    }
    failure
}
