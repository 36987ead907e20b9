//! Why a job manager cannot start or had to end.

use std::net::SocketAddr;

/// Why a job manager cannot start, or had to end.
#[derive(Debug, thiserror::Error)]
pub enum JobManagerError {
    /// The configuration contradicts itself.
    #[error("configuration: {0}")]
    Config(String),
    /// The address is taken, or is not this machine's.
    #[error("cannot listen on {address}: {source}")]
    Bind {
        /// `jobmanager.bind`
        address: SocketAddr,
        source: std::io::Error,
    },
    /// Raft's log, thread or network.
    #[error(transparent)]
    Raft(#[from] crate::raft::node::NodeError),
    /// Certificates, tokens or roles.
    #[error(transparent)]
    Access(#[from] weir_access::AccessError),
    /// The gRPC server.
    #[error("gRPC server: {0}")]
    Server(String),
    /// Raft stopped: the log cannot be written or applied, or this member was refused.
    #[error("{0}")]
    Stopped(String),
}
