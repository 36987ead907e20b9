//! The layer in front of an HTTP server.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::extract::{ConnectInfo, Request};
use axum::response::{IntoResponse, Response};
use futures::future::BoxFuture;
use http::header::{AUTHORIZATION, HOST, ORIGIN, WWW_AUTHENTICATE};
use http::request::Parts;
use http::{HeaderValue, StatusCode};
use tonic::{Code, Status};
use tower::{Layer, Service, ServiceExt};
use weir_common::config::{Config, Role};

use crate::audit::{ANONYMOUS, Entry};
use crate::client::is_loopback;
use crate::identity::{Authenticator, Denial, Evidence};
use crate::limits::Limit;
use crate::{AccessError, Principal};

/// Probes need no identity and are not limited.
const PROBE_PATHS: [&str; 2] = ["/healthz", "/readyz"];

/// Authentication, limits and the checks of `Host` and `Origin` for an axum router.
#[derive(Clone)]
pub struct HttpLayer(Arc<Gate>);

struct Gate {
    authenticator: Authenticator,
    on_loopback: bool,
    limit: Limit,
}

impl HttpLayer {
    /// For a server that listens at `bind`. Fails if that is beyond loopback and authentication is off.
    pub fn new(config: &Config, bind: SocketAddr) -> Result<Self, AccessError> {
        let on_loopback = bind.ip().to_canonical().is_loopback();
        if !on_loopback && !config.auth.is_enforced() {
            let problem = format!(
                "cannot serve HTTP on {bind} without authentication; configure auth.tokens or \
                 auth.oidc without auth.permissive, or listen on 127.0.0.1"
            );
            return Err(AccessError::config("auth", problem));
        }
        Ok(Self(Arc::new(Gate {
            authenticator: Authenticator::new(&config.auth)?,
            on_loopback,
            limit: Limit::new(256, Duration::from_secs(60)),
        })))
    }
}

impl<S> Layer<S> for HttpLayer {
    type Service = HttpService<S>;

    fn layer(&self, inner: S) -> Self::Service {
        let gate = Arc::clone(&self.0);
        HttpService { gate, inner }
    }
}

/// The service that [`HttpLayer`] produces.
#[derive(Clone)]
pub struct HttpService<S> {
    gate: Arc<Gate>,
    inner: S,
}

impl<S> Service<Request> for HttpService<S>
where
    S: Service<Request, Response = Response, Error = Infallible> + Clone + Send + 'static,
    S::Future: Send + 'static,
{
    type Response = Response;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request) -> Self::Future {
        let (gate, inner) = (Arc::clone(&self.gate), self.inner.clone());
        Box::pin(async move {
            let (mut parts, body) = request.into_parts();
            let principal = match gate.admit(&parts).await {
                Ok(Some(principal)) => principal,
                Ok(None) => return inner.oneshot(Request::from_parts(parts, body)).await,
                Err(denial) => return Ok(refusal(&denial)),
            };
            parts.extensions.insert(principal);
            let response = gate.limit.call(inner, Request::from_parts(parts, body));
            Ok(response.await.unwrap_or_else(|status| refusal(&status)))
        })
    }
}

impl Gate {
    /// The principal, or `None` for a probe.
    async fn admit(&self, request: &Parts) -> Result<Option<Principal>, Status> {
        if self.on_loopback
            && let Err(denial) = check_local(request)
        {
            entry(request, ANONYMOUS.to_owned()).denied(&denial);
            return Err(denial);
        }
        if PROBE_PATHS.contains(&request.uri.path()) {
            return Ok(None);
        }
        let denial = match self.authorize(request).await {
            Ok(principal) => return Ok(Some(principal)),
            Err(denial) => denial,
        };
        let entry = entry(request, denial.name);
        let tolerated = self.authenticator.tolerate(&entry, &denial.status);
        if tolerated.is_none() {
            entry.denied(&denial.status);
            return Err(denial.status);
        }
        Ok(tolerated)
    }

    async fn authorize(&self, request: &Parts) -> Result<Principal, Denial> {
        let evidence = Evidence {
            authorization: request.headers.get(AUTHORIZATION).cloned(),
            certificate: None,
        };
        let principal = self.authenticator.authenticate(&evidence).await?;
        let role = match request.method.is_safe() {
            true => Role::Viewer,
            false => Role::Operator,
        };
        // Metrics cover all applications.
        let verdict = (principal.check_role(role, request.method.as_str()))
            .and_then(|()| principal.check_unlimited("use the HTTP port"));
        match verdict {
            Ok(()) => Ok(principal),
            Err(status) => Err(Denial {
                name: principal.name,
                status,
            }),
        }
    }
}

/// Keeps web pages out: `Host` reveals DNS rebinding, and `Origin` a cross-site request.
fn check_local(request: &Parts) -> Result<(), Status> {
    let host = match request.headers.get(HOST) {
        Some(host) => host.to_str().ok(),
        None => request.uri.authority().map(|it| it.as_str()),
    };
    // Browsers always send a host, but some HTTP/1.0 probes do not.
    let absent = host.is_none() && !request.headers.contains_key(HOST);
    if !absent && !host.is_some_and(is_loopback) {
        return Err(Status::permission_denied(
            "the Host header must be localhost or a loopback address",
        ));
    }
    let same_origin = |origin: &HeaderValue| {
        let authority = origin
            .to_str()
            .ok()
            .and_then(|it| it.strip_prefix("http://"));
        authority
            .zip(host)
            .is_some_and(|(it, host)| it.eq_ignore_ascii_case(host))
    };
    match request.headers.get_all(ORIGIN).iter().all(same_origin) {
        true => Ok(()),
        false => Err(Status::permission_denied(
            "cross-origin requests are not allowed",
        )),
    }
}

/// Leaves out the query, which may hold a token.
fn entry(request: &Parts, principal: String) -> Entry {
    let peer = request.extensions.get::<ConnectInfo<SocketAddr>>();
    Entry {
        principal,
        action: request.method.to_string(),
        target: request.uri.path().to_owned(),
        peer: peer.map(|peer| peer.0),
        via: None,
    }
}

fn refusal(status: &Status) -> Response {
    let text = format!("{}\n", status.message());
    let code = match status.code() {
        Code::Unauthenticated => {
            return (
                StatusCode::UNAUTHORIZED,
                [(WWW_AUTHENTICATE, "Bearer")],
                text,
            )
                .into_response();
        }
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    };
    (code, text).into_response()
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::body::Body;
    use axum::routing::get;

    use super::*;
    use crate::identity::tests::{auth, sha256};

    async fn status(layer: &HttpLayer, path: &str, headers: &[(&str, &str)]) -> u16 {
        let router = Router::new()
            .route("/healthz", get(async || "ok"))
            .route("/metrics", get(async || "metrics"))
            .layer(layer.clone());
        let mut request = http::Request::get(path);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let response = router.oneshot(request.body(Body::empty()).unwrap()).await;
        response.unwrap().status().as_u16()
    }

    #[tokio::test]
    async fn loopback_checks_host_and_origin() {
        let layer = HttpLayer::new(&Config::default(), "127.0.0.1:8081".parse().unwrap()).unwrap();
        for (host, origin, expected) in [
            ("127.0.0.1:8081", None, 200),
            ("localhost", None, 200),
            ("[::1]:8081", Some("http://[::1]:8081"), 200),
            ("rebound.test:8081", None, 403),
            ("127.0.0.1.rebound.test", None, 403),
            ("localhost:8081", Some("http://page.test"), 403),
            ("localhost:8081", Some("http://localhost:3000"), 403),
            ("localhost:8081", Some("null"), 403),
        ] {
            let mut headers = vec![("host", host)];
            headers.extend(origin.map(|origin| ("origin", origin)));
            assert_eq!(
                status(&layer, "/metrics", &headers).await,
                expected,
                "{headers:?}"
            );
        }
    }

    #[tokio::test]
    async fn beyond_loopback_everything_but_the_probe_needs_a_token() {
        let (mut config, any) = (Config::default(), "0.0.0.0:8081".parse().unwrap());
        assert!(HttpLayer::new(&config, any).is_err());
        config.auth = auth(&format!(
            r#"{{"tokens": [{{"name": "a", "role": "viewer", "sha256": "{}"}},
                {{"name": "b", "role": "admin", "sha256": "{}", "applications": ["b-"]}}]}}"#,
            sha256("viewer"),
            sha256("limited")
        ));
        let layer = HttpLayer::new(&config, any).unwrap();
        assert_eq!(
            status(&layer, "/healthz", &[("host", "weir.test")]).await,
            200
        );
        assert_eq!(status(&layer, "/metrics", &[]).await, 401);
        assert_eq!(status(&layer, "/other", &[]).await, 401);
        for (token, expected) in [
            ("Bearer viewer", 200),
            ("Bearer limited", 403),
            ("Bearer x", 401),
        ] {
            assert_eq!(
                status(&layer, "/metrics", &[("authorization", token)]).await,
                expected
            );
        }
        config.auth.permissive = true;
        assert!(HttpLayer::new(&config, any).is_err());
    }
}
