//! The gRPC services, thin: they check, then hand over.

mod applications;
mod catalog_service;
mod control_service;
mod errors;
pub mod forward;
mod inspect_service;
mod job_service;
mod monitor_service;
mod presence_service;
pub mod program_service;
pub mod raft_service;
mod request_id;
pub mod results;
pub mod row_values;
pub mod sql_sessions;
mod submit;
mod visibility;

use std::sync::Arc;

use tonic::{Request, Status};
use weir_access::Principal;

use crate::cluster::Connections;
use crate::environment::Environment;
use crate::leadership::Layers;
use crate::leadership::departure::Departure;
use crate::leadership::leader::Leader;
use crate::raft::RaftHandle;
use results::Results;

type Answer<T> = Result<tonic::Response<T>, Status>;

/// Implements the services that have no state of their own.
pub struct Api {
    pub env: Arc<Environment>,
    pub raft: RaftHandle,
    pub connections: Connections,
    pub leader: Leader,
    pub departure: Departure,
    pub results: Arc<Results>,
}

impl Api {
    /// The leadership, confirmed by a quorum, so that reads are linearizable.
    async fn current(&self) -> Result<Arc<Layers>, Status> {
        let leader = self.leader.get()?;
        leader.term.raft.read_barrier().await?;
        Ok(leader)
    }

    /// Begins a user's call that is answered from the leader's state.
    async fn open<T>(&self, request: Request<T>) -> Result<(Arc<Layers>, Principal, T), Status> {
        let (caller, request) = (Principal::of(&request)?, request.into_inner());
        Ok((self.current().await?, caller, request))
    }

    fn check_cluster(&self, other: &str, what: &str) -> Result<(), Status> {
        raft_service::check_cluster(&self.env.cluster_id, other, what)
    }
}
