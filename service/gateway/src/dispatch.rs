//! The path of a request: user and origin checks, identity, body, concurrency limit, and its protocol's router.

#[cfg(test)]
mod tests;

use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::{DefaultBodyLimit, Request};
use axum::response::Response;
use http::header::{CONNECTION, CONTENT_TYPE};
use http::request::Parts;
use http::{HeaderValue, Method, StatusCode, Uri};
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;
use weir_access::Attempt;
use weir_proto::transport::Peer;

use crate::admission::Lanes;
use crate::body::{Budget, Reader, Waiting};
use crate::protocol::Protocol;
use crate::{
    Files, Gateway, Refusal, RefusalKind, artifacts, assets, connect, flink_rest, headers, msf,
    sign_in, sql_gateway,
};

/// Longer than gRPC lets a long poll wait.
const HANDLER_TIMEOUT: Duration = Duration::from_secs(130);
const REJECTION_BYTES_MAX: usize = 64 << 10;

pub struct Dispatcher {
    gateway: Gateway,
    routers: Vec<(Protocol, Router)>,
    budget: Budget,
    lanes: Lanes,
    stop: CancellationToken,
}

impl Dispatcher {
    /// `probes` serves `/healthz`, `/readyz` and `/metrics`.
    pub fn new(gateway: Gateway, probes: Router, files: Files, stop: CancellationToken) -> Self {
        let stateful = |routes: Router<Gateway>| routes.with_state::<()>(gateway.clone());
        let routers = [
            (Protocol::Probes, probes.clone()),
            (Protocol::Metrics, probes),
            (Protocol::Dashboard, assets::routes(files)),
            (Protocol::SignIn, stateful(sign_in::routes())),
            (Protocol::Connect, connect::routes()),
            (Protocol::Msf, stateful(msf::routes())),
            (Protocol::FlinkRest, stateful(flink_rest::routes())),
            (Protocol::SqlGateway, stateful(sql_gateway::routes())),
        ];
        let routers = routers.map(|(protocol, routes)| (protocol, complete(protocol, routes)));
        Self {
            routers: routers.into(),
            budget: Budget::default(),
            lanes: Lanes::new(gateway.config.gateway.max_connections as usize),
            gateway,
            stop,
        }
    }

    pub async fn handle(&self, request: Request, peer: Peer, waiting: Waiting) -> Response {
        let (request, body) = request.into_parts();
        let protocol = Protocol::of(&request);
        let timeout = Duration::from_millis(self.gateway.config.gateway.read_timeout_ms);
        let mut reader = Reader::new(body, protocol.max_body_bytes(), timeout, waiting);
        let response = self.serve(protocol, request, &mut reader, peer).await;
        let mut response = response.unwrap_or_else(|refusal| protocol.refuse(&refusal));
        headers::add(&mut response);
        if !reader.is_finished() {
            let close = HeaderValue::from_static("close");
            response.headers_mut().insert(CONNECTION, close);
        }
        response
    }

    async fn serve(
        &self,
        protocol: Protocol,
        mut request: Parts,
        reader: &mut Reader,
        peer: Peer,
    ) -> Result<Response, Refusal> {
        let attempt = Attempt {
            request: &request,
            peer: peer.address,
            user: peer.user,
        };
        if protocol != Protocol::Probes {
            let verdict = self.gateway.access.check_local_user(attempt);
            verdict.map_err(|denial| Refusal::of_denial(&denial))?;
        }
        self.gateway.check_site(protocol, attempt)?;
        self.check_enabled(protocol)?;
        let identified = (self.gateway).identify(protocol, attempt, reader, &self.budget);
        let (caller, content) = identified.await?;
        if let (Protocol::Upload, Some(caller)) = (protocol, &caller) {
            let _permit = self.lanes.enter(protocol, false)?;
            return artifacts::receive(caller, &request, reader).await;
        }
        // Slow senders occupy no lane.
        let content = match content {
            Some(content) => content,
            None => reader.collect(&self.budget).await?,
        };
        let is_long_poll = connect::is_long_poll(&request);
        let _permit = self.lanes.enter(protocol, is_long_poll)?;
        request.extensions.insert(peer);
        if let Some(caller) = caller {
            request.extensions.insert(caller.client.clone());
            request.extensions.insert(caller);
        }
        let routed = self.route(protocol, Request::from_parts(request, Body::from(content)));
        tokio::select! {
            response = routed => response,
            () = self.stop.cancelled(), if is_long_poll => {
                Err(Refusal::new(RefusalKind::Overloaded, "the job manager is shutting down"))
            }
            // A Connect call, such as a savepoint, may take as long as it would through gRPC.
            () = tokio::time::sleep(HANDLER_TIMEOUT), if protocol != Protocol::Connect => {
                let message = format!("the request timed out after {HANDLER_TIMEOUT:?}");
                Err(Refusal::new(RefusalKind::TimedOut, message))
            }
        }
    }

    fn check_enabled(&self, protocol: Protocol) -> Result<(), Refusal> {
        let is_probe = matches!(protocol, Protocol::Probes | Protocol::Metrics);
        if is_probe || self.gateway.config.serves_gateway() {
            return Ok(());
        }
        let message = "the dashboard and the HTTP APIs are turned off; see gateway.enabled";
        Err(Refusal::new(RefusalKind::UnknownRoute, message))
    }

    async fn route(&self, protocol: Protocol, request: Request) -> Result<Response, Refusal> {
        let Some((_, router)) = self.routers.iter().find(|(it, _)| *it == protocol) else {
            return Err(unknown_route(request.uri()));
        };
        let Ok(response) = router.clone().oneshot(request).await;
        let content_type = response.headers().get(CONTENT_TYPE);
        let is_text = content_type.is_some_and(|it| it.as_bytes().starts_with(b"text/plain"));
        if response.status() != StatusCode::BAD_REQUEST || !is_text {
            return Ok(response);
        }
        // An extractor of axum has rejected the path or the query.
        let text = axum::body::to_bytes(response.into_body(), REJECTION_BYTES_MAX).await;
        let text = text.unwrap_or_default();
        Err(Refusal::malformed(String::from_utf8_lossy(&text)))
    }
}

fn unknown_route(uri: &Uri) -> Refusal {
    let message = format!("not found: {}", uri.path());
    Refusal::new(RefusalKind::UnknownRoute, message)
}

/// Adds the protocol's own errors for unknown paths and methods.
fn complete(protocol: Protocol, routes: Router) -> Router {
    let unknown = move |uri: Uri| async move { protocol.refuse(&unknown_route(&uri)) };
    let wrong_method = move |method: Method, uri: Uri| async move {
        let message = format!("{} does not accept the method {method}", uri.path());
        protocol.refuse(&Refusal::new(RefusalKind::WrongMethod, message))
    };
    routes
        .fallback(unknown)
        .method_not_allowed_fallback(wrong_method)
        .layer(DefaultBodyLimit::disable())
}
