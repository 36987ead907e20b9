//! The leader's tasks that compare its connectivity with that of its followers.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use weir_proto::transport::Channel;
use weir_proto::v1;
use weir_proto::v1::presence_client::PresenceClient;

use super::choice::{self, Own};
use super::{CONNECT_TIMEOUT, STORAGE_TIMEOUT, reads_storage};
use crate::cluster::Cluster;

/// Task managers need this long to find a new leader.
const SETTLE: Duration = Duration::from_secs(3);
const COMPARE_EVERY: Duration = Duration::from_millis(250);
/// A follower must stay better connected for this long.
const CONFIRM: Duration = Duration::from_secs(1);
/// Added to the time that a follower spends on its probes.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(500);
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3);
/// The pause after a transfer that did not happen. Heartbeats time out as usual meanwhile.
const RETRY_AFTER: Duration = Duration::from_secs(10);

/// Transfers the leadership when a follower reaches task managers that this leader does not.
pub async fn task_managers(cluster: Arc<Cluster>) {
    tokio::time::sleep(SETTLE).await;
    let mut followers = Followers::default();
    let mut better_since = None;
    loop {
        tokio::time::sleep(COMPARE_EVERY).await;
        let asked_at = Instant::now();
        let request = cluster.members.lock().unconnectable();
        let answers = followers.ask(&cluster, request).await;
        let Some(successor) = choice::successor(&own(&cluster, asked_at), &answers) else {
            better_since = None;
            cluster.members.lock().spare(BTreeSet::new());
            continue;
        };
        let count = successor.gained.len();
        // Their jobs would restart if their heartbeats timed out before the transfer.
        cluster.members.lock().spare(successor.gained);
        if better_since.get_or_insert(asked_at).elapsed() >= CONFIRM {
            transfer(&cluster, successor.id, &format!("{count} task manager(s)")).await;
            better_since = None;
            cluster.members.lock().spare(BTreeSet::new());
            tokio::time::sleep(RETRY_AFTER).await;
        }
    }
}

fn own(cluster: &Cluster, at: Instant) -> Own {
    let is_waiting = |job: &v1::JobRecord| {
        use v1::JobState::{Created, Restarting, Scheduling};
        matches!(job.state(), Created | Scheduling | Restarting)
    };
    let has_waiting_job = cluster.term.view().jobs().any(|job| is_waiting(job));
    let caller_ages_ms = cluster.reach.caller_ages_ms(at);
    let members = cluster.members.lock();
    Own {
        caller_ages_ms,
        registered: members.iter().map(|(id, _)| id.clone()).collect(),
        in_use: members.in_use(),
        has_waiting_job,
    }
}

/// Compares the leader's access to checkpoint directories with that of its followers.
#[derive(Default)]
pub struct StorageProbe(Followers);

impl StorageProbe {
    /// Transfers the leadership if only a follower can read the job's checkpoint directory.
    pub async fn check(&mut self, cluster: &Cluster, job_id: String, directory: &str) {
        if reads_storage(&cluster.env.s3, directory).await {
            return;
        }
        let request = v1::GetReachRequest {
            storage_job_id: job_id,
            ..Default::default()
        };
        let mut answers = self.0.ask(cluster, request).await.into_iter();
        let better = answers.find(|(_, reach)| reach.reads_storage && !reach.has_stepped_down);
        // An outage of the storage itself may have ended between the two probes.
        if let Some((id, _)) = better
            && !reads_storage(&cluster.env.s3, directory).await
        {
            transfer(cluster, id, directory).await;
            tokio::time::sleep(RETRY_AFTER).await;
        }
    }
}

async fn transfer(cluster: &Cluster, to: u64, unreached: &str) {
    tracing::warn!(
        "this job manager cannot reach {unreached}, but job manager {to} can; transferring \
         leadership to it"
    );
    cluster.reach.step_down();
    cluster.term.raft.yield_to(Some(to), TRANSFER_TIMEOUT).await;
}

/// Connections to the followers by address.
#[derive(Default)]
struct Followers(HashMap<String, PresenceClient<Channel>>);

impl Followers {
    /// Asks the active voters, and returns the answers that arrive in time by follower ID.
    async fn ask(
        &mut self,
        cluster: &Cluster,
        mut request: v1::GetReachRequest,
    ) -> Vec<(u64, v1::GetReachResponse)> {
        let mut voters = cluster.term.raft.members();
        voters.retain(|member| {
            member.id != cluster.term.raft.own().id && member.role() == v1::JobManagerRole::Voter
        });
        if voters.is_empty() {
            return Vec::new();
        }
        let Ok(peers) = cluster.term.raft.peers().await else {
            return Vec::new();
        };
        voters.retain(|member| peers.active.contains(&member.id));
        request.cluster_id.clone_from(&cluster.env.cluster_id);
        let limit = ANSWER_TIMEOUT + probing_time(&request);

        let mut known = std::mem::take(&mut self.0);
        let mut calls = Vec::new();
        for voter in voters {
            let connect = || cluster.links.channel(&voter.address).ok();
            let client = known.remove(&voter.address);
            let Some(mut client) = client.or_else(|| connect().map(PresenceClient::new)) else {
                continue;
            };
            let (id, request) = (voter.id, request.clone());
            self.0.insert(voter.address, client.clone());
            calls.push(async move {
                let answer = tokio::time::timeout(limit, client.get_reach(request)).await;
                Some((id, answer.ok()?.ok()?.into_inner()))
            });
        }
        join_all(calls).await.into_iter().flatten().collect()
    }
}

fn probing_time(request: &v1::GetReachRequest) -> Duration {
    if !request.storage_job_id.is_empty() {
        STORAGE_TIMEOUT
    } else if !request.task_managers.is_empty() {
        CONNECT_TIMEOUT
    } else {
        Duration::ZERO
    }
}
