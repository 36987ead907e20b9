//! Liveness and readiness probes.

use std::sync::{Arc, OnceLock};

use axum::Router;
use axum::extract::State;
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
        .route("/healthz", get(async || "ok\n"))
        .route("/readyz", get(ready))
        .with_state(readiness)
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
