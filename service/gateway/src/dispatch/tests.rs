//! Access checks on every route, and the limits on requests.
//!
//! The routes are read from the routers, so that a new one cannot be forgotten.

mod limits;

use std::sync::Arc;

use sha2::{Digest, Sha256};
use weir_access::{HttpAccess, LocalApi};
use weir_common::config::Config;

use super::*;
use crate::origin::Site;

const VIEWER: &str = "viewer-token-0123456789";
const ADMIN: &str = "admin-token-0123456789";
const MEMBER: &str = "member-token-0123456789";
const METHODS: [&str; 6] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"];
/// All routes that need no identity.
const OPEN: [&str; 8] = [
    "/",
    "/auth/presigned",
    "/auth/session",
    "/favicon.ico",
    "/healthz",
    "/ui",
    "/ui/",
    "/ui/x",
];

fn dispatcher(directory: &std::path::Path) -> Dispatcher {
    let member = directory.join("member");
    std::fs::write(&member, MEMBER).unwrap();
    let token = |role: &str, token: &str| {
        let hash = hex::encode(Sha256::digest(token));
        serde_json::json!({"name": role, "role": role, "sha256": hash})
    };
    let auth = serde_json::json!({
        "cluster_token_file": member,
        "tokens": [token("viewer", VIEWER), token("admin", ADMIN)],
    });
    let config = Config {
        auth: serde_json::from_value(auth).unwrap(),
        ..Config::default()
    };
    let bind = "0.0.0.0:8081".parse().unwrap();
    let gateway = Gateway {
        access: Arc::new(HttpAccess::new(&config, bind).unwrap()),
        site: Arc::new(Site::new(&config.gateway, bind).unwrap()),
        config: Arc::new(config),
        api: LocalApi::default(),
    };
    let ok = axum::routing::get(async || "ok");
    let probes = Router::new()
        .route("/healthz", ok.clone())
        .route("/metrics", ok);
    Dispatcher::new(gateway, probes, |_| None, CancellationToken::new())
}

/// A path for each route. axum lists them only in its debug output.
fn routes(dispatcher: &Dispatcher) -> Vec<(Protocol, String)> {
    let quoted = regex::Regex::new(r#""(/[^"]*)""#).unwrap();
    let parameter = regex::Regex::new(r"\{[^}]*\}").unwrap();
    let mut all = vec![(Protocol::Upload, artifacts::PATH.to_owned())];
    for (protocol, router) in &dispatcher.routers {
        let text = format!("{router:?}");
        let (text, _) = text.split_once("fallback_router").unwrap();
        let before = all.len();
        for found in quoted.captures_iter(text) {
            let path = found[1].replace("{version}", "v1");
            all.push((*protocol, parameter.replace_all(&path, "x").into_owned()));
        }
        assert!(all.len() > before, "no routes of {protocol:?}");
    }
    all
}

fn request(method: &str, path: &str, headers: &[(&str, &str)]) -> Request {
    let mut request = http::Request::builder().method(method).uri(path);
    for (name, value) in [("host", "weir.test")].iter().chain(headers) {
        request = request.header(*name, *value);
    }
    request.body(Body::empty()).unwrap()
}

#[tokio::test]
async fn every_route_refuses_strangers_wrong_roles_and_other_origins() {
    let directory = tempfile::tempdir().unwrap();
    let dispatcher = dispatcher(directory.path());
    let [viewer, admin, member] = [VIEWER, ADMIN, MEMBER].map(|it| format!("Bearer {it}"));
    for (protocol, path) in routes(&dispatcher) {
        for method in METHODS {
            let status = async |headers: &[(&str, &str)]| {
                let response = dispatcher.handle(
                    request(method, &path, headers),
                    Peer::default(),
                    Waiting::default(),
                );
                response.await.status().as_u16()
            };
            let context = format!("{method} {path}");
            let foreign = [
                ("authorization", admin.as_str()),
                ("origin", "https://a.test"),
            ];
            let selected = Protocol::of(&request(method, &path, &[]).into_parts().0);
            if selected == Protocol::Msf {
                // The end-to-end tests check AWS's own statuses and errors.
                assert!((400..500).contains(&status(&[]).await), "{context}");
                assert!((400..500).contains(&status(&foreign).await), "{context}");
                continue;
            }
            assert_eq!(status(&foreign).await, 403, "{context}");
            if OPEN.contains(&path.as_str()) {
                continue;
            }
            assert!(
                selected == protocol || path == "/metrics",
                "{context} is unreachable"
            );
            assert_eq!(status(&[]).await, 401, "{context}");
            for invalid in ["Bearer x", "Basic eDp4", "AWS4-HMAC-SHA256 Signature=0"] {
                assert_eq!(
                    status(&[("authorization", invalid)]).await,
                    401,
                    "{context}"
                );
            }
            let by_cookie = status(&[("cookie", "weir-session=x")]).await;
            assert!([401, 403].contains(&by_cookie), "{context}");
            assert_eq!(
                status(&[("authorization", &member)]).await,
                403,
                "{context}"
            );
            let is_change = !matches!(method, "GET" | "HEAD");
            if is_change && matches!(protocol, Protocol::FlinkRest | Protocol::Upload) {
                assert_eq!(
                    status(&[("authorization", &viewer)]).await,
                    403,
                    "{context}"
                );
            }
        }
    }
}
