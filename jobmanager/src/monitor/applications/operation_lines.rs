//! Renders an operation's record as log lines.

use weir_proto::v1;
use weir_proto::v1::application_operation::Status;

use super::{ORIGIN, bare_name};

/// The request, the steps and the result so far. Later calls only add lines at the end.
pub fn of(operation: &v1::ApplicationOperation) -> Vec<v1::LogLine> {
    let kind = bare_name(operation.kind().as_str_name(), "KIND_");
    let line = |time_ms, level: &str, text: &str| v1::LogLine {
        time_ms,
        level: level.to_owned(),
        origin: ORIGIN.to_owned(),
        job_id: String::new(),
        message: format!("operation {} ({kind}): {text}", operation.id),
    };
    let mut requested = format!("requested by {}", operation.requested_by);
    if !operation.reason.is_empty() {
        requested = format!("{requested}: {}", operation.reason);
    }
    let mut lines = vec![line(operation.started_ms, "INFO", &requested)];
    let steps = operation.steps.iter();
    lines.extend(steps.map(|step| line(step.started_ms, "INFO", &step.description)));
    let (level, result) = match operation.status() {
        Status::Unspecified | Status::InProgress => return lines,
        Status::Successful => ("INFO", "succeeded".to_owned()),
        Status::Cancelled => ("WARN", "cancelled".to_owned()),
        Status::Failed if operation.rolled_back => (
            "ERROR",
            format!("failed and was rolled back: {}", operation.error),
        ),
        Status::Failed => ("ERROR", format!("failed: {}", operation.error)),
    };
    lines.push(line(operation.ended_ms, level, &result));
    lines
}
