//! The protocols that share the HTTP port, and their limits.

use axum::response::{IntoResponse, Response};
use http::Method;
use http::request::Parts;
use weir_common::config::Role;

use crate::{Refusal, RefusalKind, artifacts, connect, flink_rest, msf, sql_gateway};

/// The first path segments of the SQL Gateway API, after an optional version.
const SQL_GATEWAY_ROOTS: [&str; 4] = ["sessions", "info", "api_versions", "materialized-tables"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    Probes,
    Metrics,
    Dashboard,
    SignIn,
    Connect,
    Upload,
    Msf,
    FlinkRest,
    SqlGateway,
}

impl Protocol {
    /// A path that nothing else claims belongs to Flink's REST API, so it needs an identity.
    pub fn of(request: &Parts) -> Self {
        let path = request.uri.path();
        let is_aws = request.method == Method::POST || request.headers.contains_key("x-amz-target");
        let mut segments = path.split('/').skip(1);
        match (path, segments.next().unwrap_or_default()) {
            ("/healthz" | "/readyz", _) => Self::Probes,
            ("/metrics", _) => Self::Metrics,
            ("/", _) if is_aws => Self::Msf,
            ("/" | "/favicon.ico", _) | (_, "ui") => Self::Dashboard,
            (artifacts::PATH, _) => Self::Upload,
            (_, "api") => Self::Connect,
            (_, "auth") => Self::SignIn,
            (_, first) => {
                let root = match is_version(first) {
                    true => segments.next().unwrap_or_default(),
                    false => first,
                };
                match SQL_GATEWAY_ROOTS.contains(&root) {
                    true => Self::SqlGateway,
                    false => Self::FlinkRest,
                }
            }
        }
    }

    pub fn max_body_bytes(self) -> usize {
        match self {
            Self::Probes | Self::Metrics | Self::Dashboard | Self::SignIn => 16 << 10,
            Self::FlinkRest => 1 << 20,
            Self::SqlGateway => 8 << 20,
            Self::Connect => weir_common::limits::CONTROL_MESSAGE_BYTES,
            // 50 MiB of code in base64, and the rest of the request.
            Self::Msf => 72 << 20,
            Self::Upload => 512 << 20,
        }
    }

    /// The role without which a request is pointless, or `None` if it needs no identity. gRPC has the last word.
    pub fn minimum_role(self, request: &Parts) -> Option<Role> {
        match self {
            Self::Probes | Self::Dashboard | Self::SignIn => None,
            Self::Upload => Some(Role::Operator),
            Self::FlinkRest | Self::Metrics if !request.method.is_safe() => Some(Role::Operator),
            Self::Msf if !is_msf_read(request) => Some(Role::Operator),
            _ => Some(Role::Viewer),
        }
    }

    pub fn refuse(self, refusal: &Refusal) -> Response {
        match self {
            Self::Probes | Self::Metrics | Self::Dashboard => {
                (refusal.status(), format!("{refusal}\n")).into_response()
            }
            Self::SignIn | Self::Connect | Self::Upload => connect::refuse(refusal),
            Self::Msf => msf::refuse(refusal),
            Self::FlinkRest => flink_rest::refuse(&for_flink_clients(refusal)),
            Self::SqlGateway => sql_gateway::refuse(&for_flink_clients(refusal)),
        }
    }
}

/// Flink's clients have no option for a token.
fn for_flink_clients(refusal: &Refusal) -> Refusal {
    let mut refusal = refusal.clone();
    if refusal.kind == RefusalKind::Unauthenticated {
        refusal.message += "; for Flink's CLI, SQL client and JDBC driver, set the environment \
                            variable FLINK_REST_CLIENT_HEADERS='Authorization:Bearer TOKEN'";
    }
    refusal
}

fn is_msf_read(request: &Parts) -> bool {
    let target = request.headers.get("x-amz-target");
    let target = target.and_then(|it| it.to_str().ok()).unwrap_or_default();
    let operation = target.rsplit('.').next().unwrap_or_default();
    let reads = ["Describe", "List", "CreateApplicationPresignedUrl"];
    reads.iter().any(|start| operation.starts_with(start))
}

fn is_version(segment: &str) -> bool {
    let number = segment.strip_prefix(['v', 'V']);
    number.is_some_and(|it| it.parse::<u16>().is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_select_their_protocol() {
        for (method, path, expected) in [
            ("GET", "/", Protocol::Dashboard),
            ("POST", "/", Protocol::Msf),
            ("GET", "/ui/applications/a.b", Protocol::Dashboard),
            ("GET", "/uix", Protocol::FlinkRest),
            ("GET", "/healthz/../jobs", Protocol::FlinkRest),
            ("GET", "//ui", Protocol::FlinkRest),
            ("POST", "/api/artifacts", Protocol::Upload),
            ("POST", "/api/weir.v1.JobService/GetJob", Protocol::Connect),
            ("GET", "/v1/jobs/overview", Protocol::FlinkRest),
            ("POST", "/v3/sessions", Protocol::SqlGateway),
            ("GET", "/api_versions", Protocol::SqlGateway),
        ] {
            let request = http::Request::builder().method(method).uri(path).body(());
            assert_eq!(Protocol::of(&request.unwrap().into_parts().0), expected);
        }
    }
}
