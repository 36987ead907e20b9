//! The HTTP gateway: the dashboard, the Connect endpoint, the MSF API, and Flink's REST and SQL Gateway APIs.
//!
//! It translates each request to calls of the gRPC API, made as the caller, and keeps no durable state.
//!
//! Each protocol module has `routes() -> Router<Gateway>` and `refuse(&Refusal) -> Response`. Before a handler runs,
//! the request is authenticated, its origin is checked, and its body is read within the protocol's limits.
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod admission;
mod artifacts;
mod assets;
mod body;
mod caller;
mod connect;
mod connections;
mod credentials;
mod dispatch;
mod flink_rest;
mod headers;
mod identify;
mod msf;
mod origin;
mod protocol;
mod refusal;
mod server;
mod sign_in;
mod sql_gateway;
mod state;

pub use assets::Files;
pub use caller::Caller;
pub use connect::routes as connect_routes;
pub use refusal::{Refusal, RefusalKind};
pub use server::{GatewayError, Listener, Server};
pub use state::Gateway;
