//! Flink's SQL Gateway REST API, versions 1 to 4, on top of `SqlService`.

mod error;
mod logical_type;
mod operations;
mod request;
mod results;
mod sessions;

use axum::response::{IntoResponse, Response};
use axum::routing::{any, delete, get, post};
use axum::{Json, Router};
use http::Uri;
use serde_json::{Value, json};

use crate::{Gateway, Refusal};
use error::Error;

/// A path without a version has the last one.
const VERSIONS: [&str; 4] = ["v1", "v2", "v3", "v4"];

type Answer = Result<Json<Value>, Error>;

pub fn routes() -> Router<Gateway> {
    let versioned = VERSIONS.iter().map(|it| routes_under(&format!("/{it}")));
    versioned.fold(routes_under(""), Router::merge)
}

pub fn refuse(refusal: &Refusal) -> Response {
    Error::new(refusal.status(), refusal.message.clone()).into_response()
}

fn routes_under(prefix: &str) -> Router<Gateway> {
    let session = |rest: &str| format!("{prefix}/sessions/{{session}}{rest}");
    let operation = |rest: &str| session(&format!("/operations/{{operation}}{rest}"));
    Router::new()
        .route(&format!("{prefix}/info"), get(info))
        .route(&format!("{prefix}/api_versions"), get(api_versions))
        .route(&format!("{prefix}/sessions"), post(sessions::open))
        .route(
            &session(""),
            get(sessions::settings).delete(sessions::close),
        )
        .route(&session("/heartbeat"), post(sessions::heartbeat))
        .route(&session("/configure-session"), post(operations::configure))
        // Flink's client sends GET with a body, which many HTTP libraries cannot.
        .route(
            &session("/complete-statement"),
            get(sessions::complete).post(sessions::complete),
        )
        .route(&session("/statements"), post(operations::execute))
        .route(&operation("/status"), get(operations::status))
        .route(&operation("/cancel"), post(operations::cancel))
        .route(&operation("/close"), delete(operations::close))
        .route(&operation("/result/{token}"), get(results::fetch))
        .route(
            &session("/materialized-tables/{*rest}"),
            any(materialized_tables),
        )
        .route(&session("/scripts"), any(scripts))
}

async fn info() -> Json<Value> {
    Json(json!({"productName": "Weir", "version": weir_proto::WEIR_VERSION}))
}

/// Flink's clients negotiate under `/v1`, and that of Flink 1.20 fails on a version that it does
/// not know. Version 4 adds only the deployment of scripts, so newer clients lose nothing.
async fn api_versions(uri: Uri) -> Json<Value> {
    let versions = VERSIONS.map(str::to_uppercase);
    match uri.path().starts_with("/v1/") {
        true => Json(json!({"versions": versions[..3]})),
        false => Json(json!({"versions": versions})),
    }
}

async fn materialized_tables() -> Error {
    Error::unsupported(
        "materialized tables are not supported; run an INSERT as an application with `weir app deploy`",
    )
}

async fn scripts() -> Error {
    Error::unsupported(
        "deploying a script through the SQL Gateway API is not supported; use `weir app deploy`, \
         the dashboard or the MSF API",
    )
}
