//! Every unary method of the public gRPC API in the Connect protocol, as JSON or binary Protobuf.

mod codec;
mod errors;

use std::time::Duration;

use axum::response::{IntoResponse, Response};
use axum::routing::post;
use axum::{Extension, Router};
use bytes::Bytes;
use http::header::{CONTENT_ENCODING, CONTENT_TYPE};
use http::request::Parts;
use http_body_util::{BodyExt, Full};
use tonic::{Code, Status};
use tower::ServiceExt;
use weir_client::{Client, FRAME_HEADER_BYTES, Method};

use self::codec::Codec;
pub use self::errors::{failure, refuse};
use crate::{Refusal, RefusalKind, origin};

const PREFIX: &str = "/api";

/// A request is passed to the [`Client`] in its extensions.
pub fn routes() -> Router {
    Router::new().route("/api/{service}/{method}", post(serve))
}

pub fn is_long_poll(request: &Parts) -> bool {
    let path = request.uri.path().strip_prefix(PREFIX);
    path.is_some_and(weir_access::is_long_poll)
}

async fn serve(Extension(client): Extension<Client>, request: Parts, body: Bytes) -> Response {
    let path = request.uri.path().strip_prefix(PREFIX).unwrap_or_default();
    let Some(method) = Method::find(path).filter(|_| weir_access::is_user_method(path)) else {
        let message = format!("there is no method {path}");
        return refuse(&Refusal::new(RefusalKind::UnknownRoute, message));
    };
    let Some(codec) = Codec::of(&origin::media_type(&request)) else {
        let message = "expected the content type application/json or application/proto";
        return refuse(&Refusal::new(RefusalKind::WrongContentType, message));
    };
    let answered = async {
        let timeout = check(&method, &request)?;
        let input = codec.decode(method.input(), body).await?;
        let output = tokio::time::timeout(timeout, call(client, path, &input)).await;
        let output = output.map_err(|_| Status::deadline_exceeded("the call timed out"))??;
        codec.encode(method.output(), output).await
    };
    match answered.await {
        Ok(body) => ([(CONTENT_TYPE, codec.content_type())], body).into_response(),
        Err(status) => failure(&status),
    }
}

/// Refuses the parts of the protocol that are not supported, and returns the client's timeout.
fn check(method: &Method, request: &Parts) -> Result<Duration, Status> {
    if !method.is_unary() {
        let message = format!("{} is a stream; call it through gRPC", method.name());
        return Err(Status::unimplemented(message));
    }
    if (request.headers.get(CONTENT_ENCODING)).is_some_and(|it| it != "identity") {
        let message = "compressed requests are not supported; the only encoding is identity";
        return Err(Status::unimplemented(message));
    }
    let Some(timeout) = request.headers.get("connect-timeout-ms") else {
        // The gRPC layer bounds each call.
        return Ok(Duration::MAX);
    };
    let millis = timeout.to_str().ok().and_then(|it| it.parse().ok());
    let invalid = || Status::invalid_argument("Connect-Timeout-Ms must be a number");
    millis.map(Duration::from_millis).ok_or_else(invalid)
}

/// Makes a unary gRPC call with an encoded message.
async fn call(client: Client, path: &str, message: &[u8]) -> Result<Bytes, Status> {
    let length = u32::try_from(message.len()).unwrap_or(u32::MAX);
    let frame = Bytes::from([&[0][..], &length.to_be_bytes(), message].concat());
    let request = http::Request::post(path)
        .version(http::Version::HTTP_2)
        .header(CONTENT_TYPE, "application/grpc")
        .header("te", "trailers")
        .body(tonic::body::Body::new(Full::new(frame)))
        .map_err(|error| Status::internal(error.to_string()))?;
    let Ok(response) = client.oneshot(request).await;
    let (head, body) = response.into_parts();
    let status = Status::from_header_map(&head.headers);
    if let Some(status) = status.filter(|it| it.code() != Code::Ok) {
        return Err(status);
    }
    let body = body.collect().await?;
    let status = body.trailers().and_then(Status::from_header_map);
    let frame = body.to_bytes();
    match status {
        Some(status) if status.code() != Code::Ok => Err(status),
        Some(_) if frame.len() >= FRAME_HEADER_BYTES => Ok(frame.slice(FRAME_HEADER_BYTES..)),
        _ => Err(Status::unavailable("the response is incomplete; try again")),
    }
}
