//! Repeats a call until a leader answers, unless it could take effect twice.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use tokio::time::Instant;
use tonic::body::Body;
use tonic::metadata::MetadataValue;
use tonic::{Code, Status};
use tower::Service;
use weir_common::problem::{ErrorCode, Problem};
use weir_common::retry::Retry;

use crate::Attempts;
use crate::leader::{LeaderChange, leader_of};
use crate::methods::Method;

const PAUSE: Retry = Retry::new(Duration::from_millis(50), Duration::from_millis(650));
/// Retries are silent for this long, which covers a redirect and most leader elections.
const FIRST_REPORT: Duration = Duration::from_secs(1);
const REPORT_INTERVAL: Duration = Duration::from_secs(5);
/// A connection that hangs is closed before this, so an attempt that took longer had reached a leader.
const HANGS_FOR: Duration = Duration::from_secs(15);
/// Of leaders that may be lost in the middle of one call.
const LEADERS_MAX: u32 = 3;
const TIMED_OUT_KEY: &str = "weir-timed-out";

/// A call that is being repeated.
#[derive(Debug)]
pub struct Outage<'a> {
    /// The error of the last attempt.
    pub cause: &'a str,
    /// The leader has answered, but cannot serve the call, for example because its storage is down.
    pub has_leader: bool,
    /// Until the call fails.
    pub remaining: Duration,
}

type Report = Arc<dyn Fn(Outage<'_>) + Send + Sync>;

#[derive(Clone)]
pub struct Patience {
    /// From the first failure.
    pub limit: Duration,
    pub report: Option<Report>,
    /// `None` inside a job manager.
    addresses: Option<Arc<str>>,
}

impl Patience {
    pub fn new(limit: Duration, addresses: Option<Arc<str>>) -> Self {
        Self {
            limit,
            report: None,
            addresses,
        }
    }

    pub async fn repeat<T, F>(
        &self,
        is_idempotent: bool,
        mut attempt: impl FnMut() -> F,
    ) -> Result<T, Status>
    where
        F: Future<Output = Result<T, Status>>,
    {
        let mut deadline = None;
        let mut next_report = Instant::now() + FIRST_REPORT;
        let (mut failures, mut lost_leaders) = (0, 0);
        loop {
            let started = Instant::now();
            let status = match attempt().await {
                Err(status) if status.code() == Code::Unavailable => status,
                answer => return answer,
            };
            let (now, change) = (Instant::now(), LeaderChange::of(&status));
            if !is_idempotent && change != Some(LeaderChange::NotDelivered) {
                return Err(status);
            }
            if status.metadata().contains_key(TIMED_OUT_KEY) {
                // The leader may only be slow, so this attempt counts as waiting.
                deadline.get_or_insert(started + self.limit);
            } else if change.is_some() && now - started >= HANGS_FOR && lost_leaders < LEADERS_MAX {
                // The next leader gets as much time to appear as the first.
                lost_leaders += 1;
                deadline = None;
            }
            let deadline = *deadline.get_or_insert(now + self.limit);
            if now >= deadline {
                return Err(self.given_up(status));
            }
            // A redirect is progress, and the user cannot act on it.
            let is_due = now >= next_report && leader_of(&status).is_none();
            if let Some(report) = self.report.as_ref().filter(|_| is_due) {
                report(Outage {
                    cause: status.message(),
                    has_leader: change.is_none(),
                    remaining: deadline - now,
                });
                next_report = now + REPORT_INTERVAL;
            }
            failures += 1;
            tokio::time::sleep(PAUSE.delay(failures)).await;
        }
    }

    fn given_up(&self, status: Status) -> Status {
        let (Some(addresses), Some(_)) = (&self.addresses, LeaderChange::of(&status)) else {
            return status;
        };
        let problem = Problem {
            code: ErrorCode::Unreachable,
            ..Problem::from(status)
        };
        let wrap = |cause| format!("cannot reach a leading job manager at {addresses}: {cause}");
        problem.wrapped(wrap).into()
    }
}

pub async fn call(
    mut attempts: Attempts,
    patience: &Patience,
    request: Request<Body>,
) -> Result<Response<Body>, Status> {
    let Some(method) = Method::find(request.uri().path()).filter(Method::is_unary) else {
        return send(&mut attempts, request).await;
    };
    let (head, body) = request.into_parts();
    let frame = body.collect().await?.to_bytes();
    let is_idempotent = method.is_idempotent(&frame);
    let attempt = move || {
        let body = Body::new(Full::new(frame.clone()));
        send(&mut attempts, Request::from_parts(head.clone(), body))
    };
    patience.repeat(is_idempotent, attempt).await
}

/// The services below are always ready.
fn send(
    attempts: &mut Attempts,
    request: Request<Body>,
) -> BoxFuture<'static, Result<Response<Body>, Status>> {
    attempts.call(request)
}

/// The error of an attempt that the client has given up.
pub fn timed_out(address: &str, timeout: Duration) -> Status {
    let message = format!("the request to {address} timed out after {timeout:?}");
    let mut status = LeaderChange::Interrupted.mark(Status::unavailable(message));
    let marker = MetadataValue::from_static("true");
    status.metadata_mut().insert(TIMED_OUT_KEY, marker);
    status
}

/// Turns a response with the status `UNAVAILABLE` into an error.
pub fn available(response: Response<Body>) -> Result<Response<Body>, Status> {
    match Status::from_header_map(response.headers()) {
        Some(status) if status.code() == Code::Unavailable => Err(status),
        _ => Ok(response),
    }
}
