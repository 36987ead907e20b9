//! Describes an application's operations and earlier versions.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use uuid::Uuid;
use weir_common::problem::{ErrorCode, Problem};
use weir_proto::v1;
use weir_proto::v1::application_operation::{Kind, Status};

use super::advice::{RunMember, reworded};
use super::error::shortened;
use super::wire::time;

const REQUEST_ID_PREFIX: &str = "msf/";
const ERROR_CHARACTERS_MAX: usize = 512;
/// The API operations that the job manager sees as an update like any other.
const OPTION_OPERATIONS: [&str; 4] = [
    "AddApplicationCloudWatchLoggingOption",
    "AddApplicationVpcConfiguration",
    "DeleteApplicationCloudWatchLoggingOption",
    "DeleteApplicationVpcConfiguration",
];

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum OperationStatus {
    InProgress,
    Cancelled,
    Successful,
    Failed,
}

impl From<Status> for OperationStatus {
    fn from(status: Status) -> Self {
        match status {
            Status::Unspecified | Status::InProgress => Self::InProgress,
            Status::Successful => Self::Successful,
            Status::Failed => Self::Failed,
            Status::Cancelled => Self::Cancelled,
        }
    }
}

/// Makes an SDK's retries idempotent, and records the name of the API operation.
pub fn request_id(operation: &str, invocation: Uuid) -> String {
    format!("{REQUEST_ID_PREFIX}{operation}/{invocation}")
}

pub fn operation_name(operation: &v1::ApplicationOperation) -> &'static str {
    let requested = operation.request_id.strip_prefix(REQUEST_ID_PREFIX);
    let requested = requested.and_then(|it| it.split('/').next());
    if let Some(name) = OPTION_OPERATIONS
        .into_iter()
        .find(|it| Some(*it) == requested)
    {
        return name;
    }
    match operation.kind() {
        Kind::Create => "CreateApplication",
        Kind::Start => "StartApplication",
        Kind::Stop => "StopApplication",
        Kind::Rescale if operation.requested_by == "autoscaler" => "Autoscaling",
        Kind::Unspecified | Kind::Update | Kind::Rescale => "UpdateApplication",
        Kind::Rollback => "RollbackApplication",
        Kind::Snapshot => "CreateApplicationSnapshot",
        Kind::DeleteSnapshot => "DeleteApplicationSnapshot",
        Kind::Delete => "DeleteApplication",
    }
}

pub fn operation_id(operation: Option<&v1::ApplicationOperation>) -> Option<String> {
    operation.map(|it| it.id.to_string())
}

/// `ApplicationOperationInfo`
pub fn operation_info(operation: &v1::ApplicationOperation) -> Value {
    json!({
        "Operation": operation_name(operation),
        "OperationId": operation.id.to_string(),
        "OperationStatus": OperationStatus::from(operation.status()),
        "StartTime": time(operation.started_ms),
        "EndTime": end_time(operation.ended_ms),
    })
}

/// `ApplicationOperationInfoDetails`
pub fn operation_details(operation: &v1::ApplicationOperation) -> Value {
    let (from, to) = (operation.from_version, operation.to_version);
    let member = match operation.kind() {
        Kind::Start => RunMember::OfStart,
        _ => RunMember::OfUpdate,
    };
    json!({
        "Operation": operation_name(operation),
        "OperationStatus": OperationStatus::from(operation.status()),
        "StartTime": time(operation.started_ms),
        // Required, even while the operation is in progress.
        "EndTime": time(operation.ended_ms.max(operation.started_ms)),
        "ApplicationVersionChangeDetails": (from > 0 && to > 0 && from != to).then(|| {
            json!({"ApplicationVersionUpdatedFrom": from, "ApplicationVersionUpdatedTo": to})
        }),
        "OperationFailureDetails": Problem::of_operation(operation).and_then(|problem| {
            let problem = reworded(problem, member);
            let mut details = error_info(&error_string(&problem))?;
            if let Some(id) = rollback_id(operation) {
                details["RollbackOperationId"] = Value::String(id);
            }
            Some(details)
        }),
    })
}

/// Weir rolls back within the failed update, whereas MSF's clients look for a second operation.
fn rollback_id(update: &v1::ApplicationOperation) -> Option<String> {
    update
        .rolled_back
        .then(|| format!("{}-rollback", update.id))
}

/// `ApplicationOperationInfoDetails` of the automatic rollback with this ID.
pub fn rollback_details(operations: &[v1::ApplicationOperation], id: &str) -> Option<Value> {
    let update = operations
        .iter()
        .find(|operation| rollback_id(operation).as_deref() == Some(id))?;
    let started_ms = update
        .steps
        .last()
        .map_or(update.started_ms, |step| step.started_ms);
    Some(json!({
        "Operation": "SystemRollbackApplication",
        "OperationStatus": OperationStatus::Successful,
        "StartTime": time(started_ms),
        "EndTime": time(update.ended_ms.max(started_ms)),
    }))
}

pub fn end_time(ended_ms: i64) -> Option<f64> {
    (ended_ms > 0).then(|| time(ended_ms))
}

pub fn error_info(error: &str) -> Option<Value> {
    let info = || json!({"ErrorInfo": {"ErrorString": shortened(error, ERROR_CHARACTERS_MAX)}});
    (!error.is_empty()).then(info)
}

/// A refusal of the state begins with a long path and ends with the remedy, so it loses its middle.
fn error_string(problem: &Problem) -> String {
    const START_CHARACTERS: usize = 18;
    let error = problem.to_string();
    let length = error.chars().count();
    if length <= ERROR_CHARACTERS_MAX || problem.code != ErrorCode::IncompatibleState {
        return error;
    }
    let kept = ERROR_CHARACTERS_MAX - START_CHARACTERS - 1;
    let start = error.chars().take(START_CHARACTERS);
    let end = error.chars().skip(length - kept);
    start.chain(['…']).chain(end).collect()
}

/// The status of a version that is no longer the latest.
pub fn earlier_status(number: u64, versions: &[v1::ApplicationVersion]) -> &'static str {
    match versions
        .iter()
        .any(|it| it.copy_of > 0 && it.updated_from == number)
    {
        true => "ROLLED_BACK",
        false => "READY",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_update_names_its_rollback() {
        for rolled_back in [false, true] {
            let update = v1::ApplicationOperation {
                id: 4,
                status: Status::Failed.into(),
                error: "division by zero".to_owned(),
                rolled_back,
                ..Default::default()
            };
            let details = operation_details(&update);
            let id = details["OperationFailureDetails"]["RollbackOperationId"].as_str();
            assert_eq!(id, rolled_back.then_some("4-rollback"));
            assert_eq!(
                rollback_details(&[update], "4-rollback").is_some(),
                rolled_back
            );
        }
    }

    #[test]
    fn a_long_refusal_of_the_state_keeps_its_remedy() {
        let message = format!("cannot start from {}: do this", "ä".repeat(600));
        let shown = error_string(&Problem::new(ErrorCode::IncompatibleState, message));
        assert_eq!(shown.chars().count(), ERROR_CHARACTERS_MAX);
        assert!(shown.ends_with("ä: do this"), "{shown}");
    }

    #[test]
    fn an_operation_has_the_name_of_the_call_that_began_it() {
        let name = |kind: Kind, request_id: String, requested_by: &str| {
            operation_name(&v1::ApplicationOperation {
                kind: kind.into(),
                request_id,
                requested_by: requested_by.to_owned(),
                ..Default::default()
            })
        };
        let id = request_id("AddApplicationVpcConfiguration", Uuid::nil());
        assert_eq!(
            name(Kind::Update, id, "ada"),
            "AddApplicationVpcConfiguration"
        );
        assert_eq!(
            name(Kind::Rescale, "msf/<b>/1".to_owned(), "ada"),
            "UpdateApplication"
        );
        assert_eq!(
            name(Kind::Rescale, String::new(), "autoscaler"),
            "Autoscaling"
        );
    }
}
