//! Connect's error format.

use axum::Json;
use axum::response::{IntoResponse, Response};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use http::StatusCode;
use prost::Message as _;
use serde_json::json;
use tonic::{Code, Status};
use weir_common::problem::{DETAIL_TYPE, Problem};
use weir_proto::v1::ErrorRemedy;

use crate::{Refusal, RefusalKind};

pub fn refuse(refusal: &Refusal) -> Response {
    let code = match refusal.kind {
        RefusalKind::Unauthenticated | RefusalKind::Signature(_) => Code::Unauthenticated,
        RefusalKind::Denied => Code::PermissionDenied,
        RefusalKind::TooLarge => Code::ResourceExhausted,
        RefusalKind::TooSlow | RefusalKind::TimedOut => Code::DeadlineExceeded,
        RefusalKind::Overloaded => Code::Unavailable,
        RefusalKind::UnknownRoute | RefusalKind::WrongMethod => Code::Unimplemented,
        RefusalKind::WrongContentType | RefusalKind::Malformed => Code::InvalidArgument,
    };
    let mut response = failure(&Status::new(code, &refusal.message));
    *response.status_mut() = refusal.status();
    response
}

/// The response for a failed call. Weir's own metadata, such as `weir-leader`, becomes headers.
pub fn failure(status: &Status) -> Response {
    let (code, http_status) = describe(status.code());
    let http_status = StatusCode::from_u16(http_status).unwrap_or(StatusCode::BAD_GATEWAY);
    let detail = Problem::from(status).detail();
    let value = STANDARD_NO_PAD.encode(detail.encode_to_vec());
    // For clients without a Protobuf library.
    let remedy = |remedy: &ErrorRemedy| json!({"action": remedy.action, "text": remedy.text});
    let remedies: Vec<_> = detail.remedies.iter().map(remedy).collect();
    let debug = json!({"code": detail.code, "retryable": detail.retryable, "remedies": remedies});
    let details = [json!({"type": DETAIL_TYPE, "value": value, "debug": debug})];
    let body = Json(json!({"code": code, "message": status.message(), "details": details}));
    let mut response = (http_status, body).into_response();
    for (name, value) in &status.metadata().clone().into_headers() {
        if name.as_str().starts_with("weir-") {
            response.headers_mut().append(name, value.clone());
        }
    }
    response
}

fn describe(code: Code) -> (&'static str, u16) {
    match code {
        Code::Cancelled => ("canceled", 499),
        Code::Ok | Code::Unknown => ("unknown", 500),
        Code::InvalidArgument => ("invalid_argument", 400),
        Code::DeadlineExceeded => ("deadline_exceeded", 504),
        Code::NotFound => ("not_found", 404),
        Code::AlreadyExists => ("already_exists", 409),
        Code::PermissionDenied => ("permission_denied", 403),
        Code::ResourceExhausted => ("resource_exhausted", 429),
        Code::FailedPrecondition => ("failed_precondition", 400),
        Code::Aborted => ("aborted", 409),
        Code::OutOfRange => ("out_of_range", 400),
        Code::Unimplemented => ("unimplemented", 501),
        Code::Internal => ("internal", 500),
        Code::Unavailable => ("unavailable", 503),
        Code::DataLoss => ("data_loss", 500),
        Code::Unauthenticated => ("unauthenticated", 401),
    }
}
