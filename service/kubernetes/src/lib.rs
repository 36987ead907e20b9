//! Weir on Kubernetes: the custom resources, their operator, and task managers as pods.
//!
//! The operator only translates resources into calls of the gRPC `ApplicationService`. This crate
//! must not depend on the job manager or the planner.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod error;
mod operator;
mod pods;
pub mod resources;

pub use error::Error;
pub use operator::{Operator, OperatorOptions};
pub use pods::PodBackend;

use sha2::{Digest, Sha256};

/// Uses the kubeconfig if there is one, and otherwise the pod's service account.
async fn connect() -> Result<kube::Client, Error> {
    kube::Client::try_default()
        .await
        .map_err(|error| Error::NoCluster(error.to_string()))
}

/// A short hash that is the same in every release.
fn fingerprint(parts: &[&[u8]]) -> String {
    let mut hash = Sha256::new();
    for part in parts {
        hash.update((part.len() as u64).to_le_bytes());
        hash.update(part);
    }
    hex::encode(&hash.finalize()[..8])
}
