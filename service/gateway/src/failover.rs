//! Repeats a gRPC call during a leader election, because HTTP clients know only one address and give up quickly.

use std::convert::Infallible;
use std::sync::LazyLock;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use prost_reflect::{DescriptorPool, DynamicMessage, MethodDescriptor};
use tokio::time::Instant;
use tonic::body::Body;
use tower::{Service, ServiceExt};
use weir_access::LocalChannel;
use weir_access::relay::LeaderChange;
use weir_common::backoff::Backoff;

use crate::connect::FRAME_HEADER_BYTES;

/// From the first failure. Shorter than the dashboard's timeout, so that it can show the cause.
const WAIT_MAX: Duration = Duration::from_secs(10);
const PAUSE: Backoff = Backoff {
    max: Duration::from_millis(500),
    ..Backoff::CALLS
};

/// A channel whose unary calls wait for a new leader, unless that could apply a change twice.
#[derive(Debug, Clone)]
pub struct FailoverChannel(pub(crate) LocalChannel);

impl Service<Request<Body>> for FailoverChannel {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let Some(method) = unary_method(request.uri().path()) else {
            return self.0.call(request);
        };
        let channel = self.0.clone();
        Box::pin(async move { Ok(call_leader(channel, method, request).await) })
    }
}

async fn call_leader(
    channel: LocalChannel,
    method: MethodDescriptor,
    request: Request<Body>,
) -> Response<Body> {
    let (head, body) = request.into_parts();
    let frame = match body.collect().await {
        Ok(body) => body.to_bytes(),
        Err(status) => return status.into_http(),
    };
    let (mut deadline, mut failures) = (None, 0);
    loop {
        let request = Request::from_parts(head.clone(), Body::new(Full::new(frame.clone())));
        let Ok(response) = channel.clone().oneshot(request).await;
        let may_repeat = match LeaderChange::of(response.headers()) {
            None => false,
            Some(LeaderChange::NotDelivered) => true,
            Some(LeaderChange::Interrupted) => is_idempotent(head.uri.path(), &method, &frame),
        };
        let now = Instant::now();
        if !may_repeat || now >= *deadline.get_or_insert(now + WAIT_MAX) {
            return response;
        }
        failures += 1;
        tokio::time::sleep(PAUSE.delay_jittered(failures)).await;
    }
}

fn unary_method(path: &str) -> Option<MethodDescriptor> {
    static POOL: LazyLock<Option<DescriptorPool>> =
        LazyLock::new(|| DescriptorPool::decode(weir_proto::DESCRIPTORS).ok());
    let (service, name) = path.strip_prefix('/')?.split_once('/')?;
    let service = POOL.as_ref()?.get_service_by_name(service)?;
    let method = service.methods().find(|it| it.name() == name)?;
    (!method.is_client_streaming()).then_some(method)
}

/// A method that takes a request ID has an effect, and is idempotent only with one.
fn is_idempotent(path: &str, method: &MethodDescriptor, frame: &Bytes) -> bool {
    let Some(field) = method.input().get_field_by_name("request_id") else {
        return weir_access::is_read(path);
    };
    let message = frame.get(FRAME_HEADER_BYTES..).unwrap_or_default();
    DynamicMessage::decode(method.input(), message).is_ok_and(|it| it.has_field(&field))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU32, Ordering};

    use prost::Message;
    use tonic::Status;
    use weir_access::{Attempt, HttpAccess, LocalApi};
    use weir_common::config::Config;
    use weir_proto::v1;

    use super::*;

    /// How often a call is sent if its first attempt fails because of `change`.
    async fn attempts(method: &str, message: &[u8], change: Option<LeaderChange>) -> u32 {
        let (api, count) = (LocalApi::default(), Arc::new(AtomicU32::new(0)));
        let counter = Arc::clone(&count);
        api.open(tower::service_fn(move |_: Request<Body>| {
            let status = Status::unavailable("try again");
            let status = match (counter.fetch_add(1, Ordering::SeqCst), change) {
                (0, Some(change)) => change.mark(status),
                _ => status,
            };
            std::future::ready(Ok::<_, Infallible>(status.into_http::<Body>()))
        }));
        let access = HttpAccess::new(&Config::default(), "127.0.0.1:1".parse().unwrap()).unwrap();
        let (request, ()) = Request::new(()).into_parts();
        let attempt = Attempt {
            request: &request,
            peer: None,
        };
        let identity = access.by_token(attempt, None).await.unwrap();
        let frame = Bytes::from([&[0; FRAME_HEADER_BYTES][..], message].concat());
        let call = Request::post(format!("/weir.v1.{method}")).body(Body::new(Full::new(frame)));
        let channel = FailoverChannel(api.channel(identity));
        channel.oneshot(call.unwrap()).await.unwrap();
        count.load(Ordering::SeqCst)
    }

    #[tokio::test]
    async fn a_call_is_repeated_only_if_it_cannot_take_effect_twice() {
        let with_id = v1::StopJobRequest {
            request_id: "a".to_owned(),
            ..Default::default()
        };
        let (with_id, empty) = (with_id.encode_to_vec(), Vec::new());
        // Attempts after: another failure, no delivery, an interruption.
        for (method, message, expected) in [
            ("JobService/GetJob", &empty, [1, 2, 2]),
            ("ApplicationService/ReadLogs", &empty, [1, 2, 2]),
            ("JobService/StopJob", &with_id, [1, 2, 2]),
            ("JobService/StopJob", &empty, [1, 2, 1]),
            ("JobService/RescaleJob", &empty, [1, 2, 1]),
            ("SqlService/ExecuteStatement", &empty, [1, 2, 1]),
            ("ProgramService/CallProgram", &empty, [1, 2, 1]),
            ("ProgramService/UploadArtifact", &empty, [1, 1, 1]),
        ] {
            let actual = [
                attempts(method, message, None).await,
                attempts(method, message, Some(LeaderChange::NotDelivered)).await,
                attempts(method, message, Some(LeaderChange::Interrupted)).await,
            ];
            assert_eq!(actual, expected, "{method}");
        }
    }
}
