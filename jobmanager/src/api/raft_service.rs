//! RaftTransport: messages of the other job managers, and members that come in.

use std::sync::Once;

use protobuf::Message as _;
use raft::prelude::Message;
use tonic::{Request, Response, Status};
use weir_proto::v1;
use weir_proto::v1::raft_transport_server::RaftTransport;

use super::Answer;
use crate::api::errors::not_leader;
use crate::raft::RaftHandle;
use crate::raft::entry::INCARNATION_KEY;
use crate::raft::membership::Change;
use crate::raft::meta::version::MAX_CLUSTER_VERSION;
use crate::raft::upgrade::{self, Build, TooOld};

/// Gives what comes to the node, if it comes from a member of this cluster and is meant for this data folder.
pub struct RaftService {
    pub cluster_id: String,
    pub raft: RaftHandle,
}

#[tonic::async_trait]
impl RaftTransport for RaftService {
    async fn step(&self, request: Request<v1::RaftStepRequest>) -> Answer<v1::RaftStepResponse> {
        let request = request.into_inner();
        check_cluster(&self.cluster_id, &request.cluster_id, "job manager")?;
        self.check_ends(&request)?;
        self.check_version(request.from, request.from_max_cluster_version)?;
        let messages = std::iter::once(&request.message)
            .chain(&request.more_messages)
            .map(|bytes| decode(bytes, &request))
            .collect::<Result<Vec<_>, _>>()?;
        let known = self.raft.view().read().members.contains_key(&request.from);
        if known {
            self.raft.announce(
                request.from,
                &request.from_address,
                request.from_incarnation,
            );
        } else {
            self.raft
                .met(request.from, request.from_address, request.from_incarnation);
        }
        let sender = Build {
            version: request.from_version,
            max_cluster_version: request.from_max_cluster_version,
        };
        self.raft.step(messages, sender);
        Ok(Response::new(v1::RaftStepResponse {}))
    }

    async fn describe(
        &self,
        request: Request<v1::DescribeMemberRequest>,
    ) -> Answer<v1::DescribeMemberResponse> {
        let request = request.into_inner();
        check_cluster(&self.cluster_id, &request.cluster_id, "job manager")?;
        let status = *self.raft.status().borrow();
        Ok(Response::new(v1::DescribeMemberResponse {
            id: self.raft.own().id,
            blank: status.blank,
            incarnation: status.incarnation.unwrap_or_default(),
            max_cluster_version: MAX_CLUSTER_VERSION,
            joining: !status.has_state,
        }))
    }

    async fn join(&self, request: Request<v1::JoinRequest>) -> Answer<v1::JoinResponse> {
        let request = request.into_inner();
        check_cluster(&self.cluster_id, &request.cluster_id, "job manager")?;
        // Followers refuse as well, so that the caller logs this reason and not a redirect.
        self.check_version(request.id, request.max_cluster_version)?;
        let status = *self.raft.status().borrow();
        if !status.leading {
            let leader = self.raft.address_of(status.leader);
            return Err(not_leader(leader.as_deref()));
        }
        let member = v1::JobManagerMember {
            id: request.id,
            address: request.address,
            incarnation: request.incarnation,
            ..Default::default()
        };
        let rejoin = Change::Rejoin(member);
        let joined = self.raft.admit(rejoin, request.max_cluster_version).await;
        joined.map_err(|error| {
            let mut refusal = Status::from(error);
            let view = self.raft.view().read();
            let known = view.members.get(&request.id).map(|it| it.incarnation);
            if let Some(known) = known.filter(|known| *known > request.incarnation) {
                refusal.metadata_mut().insert(INCARNATION_KEY, known.into());
            }
            refusal
        })?;
        Ok(Response::new(v1::JoinResponse {}))
    }
}

impl RaftService {
    /// Every release stops when a peer answers its Raft message with PERMISSION_DENIED. So an older cluster, into which
    /// somebody rolls this release, gets another code and keeps running.
    fn check_version(&self, id: u64, max_cluster_version: u32) -> Result<(), Status> {
        static REPORTED: Once = Once::new();
        let admitted = upgrade::admit(&self.raft.view().read(), id, max_cluster_version);
        admitted.map_err(|error| match error {
            TooOld::ForLog { .. } => Status::permission_denied(error.to_string()),
            TooOld::ForRelease { .. } => {
                REPORTED.call_once(|| tracing::error!("{error}"));
                Status::failed_precondition(error.to_string())
            }
        })
    }

    fn check_ends(&self, request: &v1::RaftStepRequest) -> Result<(), Status> {
        let own = self.raft.own();
        if request.to != own.id {
            return Err(Status::failed_precondition(format!(
                "job manager {} received a message from {} addressed to {}; jobmanager.peers must \
                 have the same order on all job managers",
                own.id, request.from, request.to
            )));
        }
        let incarnation = self.raft.status().borrow().incarnation;
        if incarnation != Some(request.to_incarnation) {
            return Err(Status::failed_precondition(format!(
                "job manager {} has a new data directory and has not rejoined the cluster yet",
                own.id
            )));
        }
        let view = self.raft.view().read();
        let (identity, other) = (&view.cluster.identity, &request.from_identity);
        if !identity.is_empty() && !other.is_empty() && identity != other {
            return Err(Status::failed_precondition(format!(
                "job manager {} has the data of cluster {identity}, but job manager {} has that of cluster {other}, which was founded separately; empty the data directories of one of these clusters",
                own.id, request.from
            )));
        }
        let Some(from) = view.members.get(&request.from) else {
            // One that was added behind what is applied here.
            return Ok(());
        };
        let gone = matches!(
            from.role(),
            v1::JobManagerRole::Removed | v1::JobManagerRole::Absent
        );
        if request.from_incarnation < from.incarnation
            || (gone && request.from_incarnation == from.incarnation)
        {
            return Err(Status::permission_denied(format!(
                "job manager {} was removed from the cluster or replaced; empty its data \
                 directory, and run 'weir cluster jobmanager add' if it was removed",
                request.from
            )));
        }
        Ok(())
    }
}

fn decode(bytes: &[u8], request: &v1::RaftStepRequest) -> Result<Message, Status> {
    let mut message = Message::default();
    message
        .merge_from_bytes(bytes)
        .map_err(|error| Status::invalid_argument(format!("raft message: {error}")))?;
    if message.from != request.from || message.to != request.to {
        return Err(Status::invalid_argument(
            "raft message: sender or recipient does not match the request",
        ));
    }
    Ok(message)
}

/// Refuses a process of another cluster, naming both.
pub fn check_cluster(own: &str, other: &str, what: &str) -> Result<(), Status> {
    if own == other {
        return Ok(());
    }
    tracing::warn!("refused a {what} of cluster '{other}': this is cluster '{own}'");
    Err(Status::failed_precondition(format!(
        "the {what} belongs to cluster '{other}', this job manager to cluster '{own}'"
    )))
}
