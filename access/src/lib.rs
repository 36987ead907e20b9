//! Access control: identities, roles, limits and the audit log, as `tower` layers for tonic and axum.
//!
//! Owns: who a caller is and which methods they may call. Must never know: how a call is carried out.
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod audit;
mod client;
mod error;
mod grpc;
mod identity;
mod limits;
mod policy;
mod principal;
pub mod relay;
mod server;
mod target;
mod web;

pub use audit::CreatedJobs;
pub use client::{client_credentials, plain_text_warning, tls_material};
pub use error::AccessError;
pub use grpc::GrpcLayer;
pub use principal::Principal;
pub use server::{ServerAccess, ensure_cluster_token};
pub use web::HttpLayer;
pub use weir_common::config::Role;
