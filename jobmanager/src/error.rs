//! Why a job manager cannot start or had to end, and how its refusals look on the wire.

use std::net::SocketAddr;

use tonic::Status;
use weir_client::{LeaderChange, name_leader};

use crate::raft::ProposeError;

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
        /// The system's error.
        source: std::io::Error,
    },
    /// Raft's log, thread or network.
    #[error(transparent)]
    Raft(#[from] crate::raft::node::StartError),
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

/// Why a message does not reach a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Undelivered {
    /// Its task has ended.
    #[error("the job is temporarily unavailable during a leader change; try again")]
    Gone,
    /// Its mailbox stays full.
    #[error("the job's request queue is full; try again")]
    Busy,
}

impl From<Undelivered> for Status {
    fn from(error: Undelivered) -> Self {
        match error {
            Undelivered::Gone => interrupted(error.to_string()),
            Undelivered::Busy => Self::deadline_exceeded(error.to_string()),
        }
    }
}

/// Refusal of a member that does not lead; names the leader if it is known.
pub fn not_leader(leader: Option<&str>) -> Status {
    let Some(leader) = leader else {
        return LeaderChange::NotDelivered.mark(Status::unavailable(
            "no leader is elected; check that a quorum of job managers is running, and try again",
        ));
    };
    let message = format!("this job manager is not the leader; the leader is {leader}");
    LeaderChange::NotDelivered.mark(name_leader(Status::unavailable(message), leader))
}

/// The error of a call that a leader change has interrupted, perhaps after it took effect.
fn interrupted(message: impl Into<String>) -> Status {
    LeaderChange::Interrupted.mark(Status::unavailable(message))
}

/// A proposal's error for a caller who can repeat the call.
pub fn propose_status(error: &ProposeError) -> Status {
    match error {
        ProposeError::NotLeader | ProposeError::Unknown(_) => interrupted(error.to_string()),
        ProposeError::Refused(refusal) => Status::failed_precondition(refusal.0.clone()),
        ProposeError::Membership(refusal) => Status::failed_precondition(refusal.to_string()),
    }
}
