//! Errors in the configuration of access control.

use std::path::PathBuf;

use weir_proto::transport::TransportError;

/// Why a server or client cannot start with its `auth` and `tls` settings.
#[derive(Debug, thiserror::Error)]
pub enum AccessError {
    /// A key is missing or has an unusable value.
    #[error("invalid configuration: {key}: {problem}")]
    Config { key: String, problem: String },
    /// A certificate or token cannot be loaded.
    #[error(transparent)]
    Transport(#[from] TransportError),
    /// The generated cluster token cannot be stored.
    #[error("cannot create the cluster token {}: {error}", path.display())]
    ClusterToken {
        path: PathBuf,
        error: std::io::Error,
    },
}

impl AccessError {
    pub(crate) fn config(key: impl Into<String>, problem: impl std::fmt::Display) -> Self {
        Self::Config {
            key: key.into(),
            problem: problem.to_string(),
        }
    }
}
