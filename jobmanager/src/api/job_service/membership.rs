//! Adds and removes job managers.

use std::time::Duration;

use tokio::time::Instant;
use tonic::Status;
use weir_common::problem::{ErrorCode, Problem};
use weir_proto::v1;
use weir_proto::v1::JobManagerRole as Role;

use crate::api::errors::not_leader;
use crate::cluster::Cluster;
use crate::raft::ProposeError;
use crate::raft::membership::{Change, Refusal};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a call waits for a new job manager to be ready, and then for it to vote.
const ADD_TIMEOUT: Duration = Duration::from_secs(30);
/// How long the next leader may take to come forward.
const YIELD_TIMEOUT: Duration = Duration::from_secs(3);

fn failed(code: ErrorCode, message: impl Into<String>) -> Status {
    Problem::new(code, message).into()
}

/// Lets a running job manager in; comes back when it votes.
pub async fn add(cluster: &Cluster, id: u64, address: &str) -> Result<(), Status> {
    if id == 0 {
        return Err(failed(ErrorCode::Invalid, "job manager IDs start at 1"));
    }
    let deadline = Instant::now() + ADD_TIMEOUT;
    let role = |id| {
        let view = cluster.term.view();
        let member = view.members.get(&id);
        member.map(|member| (member.role(), member.address.clone()))
    };
    if role(id) == Some((Role::Voter, address.to_owned())) {
        return Ok(());
    }
    let described = ready(cluster, id, address, deadline).await?;
    let member = v1::JobManagerMember {
        id,
        address: address.to_owned(),
        incarnation: described.incarnation,
        ..Default::default()
    };
    let add = Change::Add(member);
    let raft = &cluster.term.raft;
    raft.admit(add, described.max_cluster_version).await?;
    while !matches!(role(id), Some((Role::Voter, _))) {
        if Instant::now() >= deadline {
            return Err(failed(
                ErrorCode::Timeout,
                format!(
                    "job manager {id} was added as a learner but has not caught up within {} s; it \
                 becomes a voter when it catches up",
                    ADD_TIMEOUT.as_secs()
                ),
            ));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Waits until the process at the address asks to be let in.
async fn ready(
    cluster: &Cluster,
    id: u64,
    address: &str,
    deadline: Instant,
) -> Result<v1::DescribeMemberResponse, Status> {
    let client = cluster.links.client(address);
    let client = client.map_err(|error| failed(ErrorCode::Invalid, error.to_string()))?;
    loop {
        let request = v1::DescribeMemberRequest {
            cluster_id: cluster.env.cluster_id.clone(),
        };
        let mut asking = client.clone();
        let asked = tokio::time::timeout(DESCRIBE_TIMEOUT, asking.describe(request)).await;
        let why = match asked {
            Ok(Ok(answer)) => {
                let answer = answer.into_inner();
                if answer.id != id {
                    return Err(failed(
                        ErrorCode::FailedPrecondition,
                        format!("{address} is job manager {}, not {id}", answer.id),
                    ));
                }
                let known = cluster.term.view().members.get(&id).cloned();
                let is_about_to_change = answer.joining
                    && known.is_some_and(|known| known.incarnation > answer.incarnation);
                if !answer.blank && !is_about_to_change {
                    return Ok(answer);
                }
                "it has not discovered this cluster; check its jobmanager.peers".to_owned()
            }
            Ok(Err(status)) => status.message().to_owned(),
            Err(_) => "timed out".to_owned(),
        };
        if Instant::now() + DESCRIBE_TIMEOUT >= deadline {
            return Err(failed(
                ErrorCode::FailedPrecondition,
                format!(
                    "no job manager is ready at {address} ({why}); start it first, with \
                 jobmanager.id={id}, an empty data directory and the cluster's job managers as \
                 jobmanager.peers"
                ),
            ));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Takes a job manager out. If it is this one, another one leads first and the caller is sent there.
pub async fn remove(cluster: &Cluster, id: u64) -> Result<(), Status> {
    match cluster.term.raft.change(Change::Remove(id)).await {
        Err(ProposeError::Membership(Refusal::Leads)) => {
            cluster.term.raft.yield_to(None, YIELD_TIMEOUT).await;
            let successor = cluster.term.raft.status().borrow().leader;
            Err(not_leader(
                cluster.term.raft.address_of(successor).as_deref(),
            ))
        }
        changed => Ok(changed?),
    }
}
