//! Access control: identities, roles, limits and the audit log, for the gRPC servers and the HTTP gateway.
//!
//! Owns: who a caller is and which methods they may call. Must never know: how a call is carried out.
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod audit;
mod client;
mod error;
mod grpc;
mod identity;
mod limits;
mod local;
mod local_users;
mod policy;
mod principal;
pub mod relay;
mod server;
mod sigv4;
mod target;
mod web;

pub use audit::CreatedJobs;
pub use client::{client_credentials, is_loopback, plain_text_warning, tls_material};
pub use error::AccessError;
pub use grpc::GrpcLayer;
pub use local::{Identity, LocalApi};
pub use policy::{is_long_poll, is_user_method};
pub use principal::Principal;
pub use server::{ServerAccess, ensure_cluster_token};
pub use sigv4::{Signature, SignatureError};
pub use web::{Attempt, HttpAccess, PresignedSession};
pub use weir_common::config::Role;
