//! Liveness and readiness probes.

use std::sync::{Arc, OnceLock};

use axum::Router;
use axum::extract::{RawQuery, State};
use axum::http::StatusCode;
use axum::routing::get;

type Check = Box<dyn Fn() -> Result<(), &'static str> + Send + Sync>;

/// Whether the process is ready. It is not until its role has started and supplied a check.
#[derive(Clone, Default)]
pub struct Readiness(Arc<OnceLock<Check>>);

impl Readiness {
    /// From now on `check` decides. Its error is the reason for not being ready.
    pub fn follow(&self, check: impl Fn() -> Result<(), &'static str> + Send + Sync + 'static) {
        self.0.get_or_init(|| Box::new(check));
    }
}

pub(super) fn routes(readiness: Readiness) -> Router {
    Router::new()
        .route("/healthz", get(health))
        .route("/readyz", get(ready))
        .with_state(readiness)
}

/// The Helm chart probes `/healthz?ready`, which an older image answers too.
async fn health(readiness: State<Readiness>, RawQuery(query): RawQuery) -> (StatusCode, String) {
    match query.as_deref() {
        Some("ready") => ready(readiness).await,
        _ => (StatusCode::OK, "ok\n".to_owned()),
    }
}

async fn ready(State(readiness): State<Readiness>) -> (StatusCode, String) {
    match readiness.0.get().map_or(Err("starting"), |check| check()) {
        Ok(()) => (StatusCode::OK, "ok\n".to_owned()),
        Err(reason) => (
            StatusCode::SERVICE_UNAVAILABLE,
            format!("not ready: {reason}\n"),
        ),
    }
}
