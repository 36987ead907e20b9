//! The leader's tasks that compare its connectivity with that of its followers.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use weir_proto::transport::Channel;
use weir_proto::v1;
use weir_proto::v1::presence_client::PresenceClient;

use super::choice::{self, Own};
use super::{CONNECT_TIMEOUT, STORAGE_TIMEOUT, reads_storage};
use crate::leadership::Leadership;
use crate::raft::meta::view::has_ended;

/// Task managers need this long to find a new leader.
const SETTLE: Duration = Duration::from_secs(3);
const COMPARE_EVERY: Duration = Duration::from_millis(250);
const STORAGE_EVERY: Duration = Duration::from_secs(3);
/// A follower must stay better connected for this long.
const CONFIRM: Duration = Duration::from_secs(1);
/// Added to the time that a follower spends on its probes.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(500);
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3);
/// The pause after a transfer that did not happen. Heartbeats time out as usual meanwhile.
const RETRY_AFTER: Duration = Duration::from_secs(10);

/// Transfers the leadership when a follower reaches task managers that this leader does not.
pub async fn task_managers(leader: Arc<Leadership>) {
    tokio::time::sleep(SETTLE).await;
    let mut followers = Followers::default();
    let mut better_since = None;
    loop {
        tokio::time::sleep(COMPARE_EVERY).await;
        let asked_at = Instant::now();
        let request = leader.members.lock().unconnectable();
        let answers = followers.ask(&leader, request).await;
        let Some(successor) = choice::successor(&own(&leader, asked_at), &answers) else {
            better_since = None;
            leader.members.lock().spare(BTreeSet::new());
            continue;
        };
        let count = successor.gained.len();
        // Their jobs would restart if their heartbeats timed out before the transfer.
        leader.members.lock().spare(successor.gained);
        if better_since.get_or_insert(asked_at).elapsed() >= CONFIRM {
            transfer(&leader, successor.id, &format!("{count} task manager(s)")).await;
            better_since = None;
            leader.members.lock().spare(BTreeSet::new());
            tokio::time::sleep(RETRY_AFTER).await;
        }
    }
}

fn own(leader: &Leadership, at: Instant) -> Own {
    let is_waiting = |job: &v1::JobRecord| {
        use v1::JobState::{Created, Restarting, Scheduling};
        matches!(job.state(), Created | Scheduling | Restarting)
    };
    let has_waiting_job = leader.raft.view().read().jobs().any(|job| is_waiting(job));
    let caller_ages_ms = leader.reach.caller_ages_ms(at);
    let members = leader.members.lock();
    Own {
        caller_ages_ms,
        registered: members.iter().map(|(id, _)| id.clone()).collect(),
        in_use: members.in_use(),
        has_waiting_job,
    }
}

/// Transfers the leadership when a job is in trouble and only a follower can read its checkpoint
/// directory.
pub async fn storage(leader: Arc<Leadership>) {
    let mut followers = Followers::default();
    let mut failed_checkpoints = HashMap::new();
    loop {
        tokio::time::sleep(STORAGE_EVERY).await;
        if leader.raft.members().len() < 2 {
            continue;
        }
        for (directory, job_id) in troubled(&leader, &mut failed_checkpoints) {
            if reads_storage(&leader.s3, &directory).await {
                continue;
            }
            let request = v1::GetReachRequest {
                storage_job_id: job_id,
                ..Default::default()
            };
            let answers = followers.ask(&leader, request).await;
            let mut answers = answers.into_iter();
            let better = answers.find(|(_, reach)| reach.reads_storage && !reach.has_stepped_down);
            // An outage of the storage itself may have ended between the two probes.
            if let Some((id, _)) = better
                && !reads_storage(&leader.s3, &directory).await
            {
                transfer(&leader, id, &directory).await;
                tokio::time::sleep(RETRY_AFTER).await;
            }
        }
    }
}

/// The checkpoint directories, with one job each, of the jobs that are not running or have failed a
/// checkpoint since the last call.
fn troubled(
    leader: &Leadership,
    failed_checkpoints: &mut HashMap<String, u64>,
) -> BTreeMap<String, String> {
    let before = std::mem::take(failed_checkpoints);
    let records: Vec<_> = leader.raft.view().read().jobs().cloned().collect();
    let mut troubled = BTreeMap::new();
    for record in records {
        if has_ended(record.state()) || record.checkpoint_directory.is_empty() {
            continue;
        }
        let job = leader.job(&record.job_id);
        let failed = job.map_or(0, |job| job.status().failed_checkpoints);
        failed_checkpoints.insert(record.job_id.clone(), failed);
        let has_failed = failed > before.get(&record.job_id).copied().unwrap_or(0);
        if has_failed || record.state() != v1::JobState::Running {
            troubled.insert(record.checkpoint_directory.clone(), record.job_id.clone());
        }
    }
    troubled
}

async fn transfer(leader: &Leadership, to: u64, unreached: &str) {
    tracing::warn!(
        "this job manager cannot reach {unreached}, but job manager {to} can; transferring \
         leadership to it"
    );
    leader.reach.step_down();
    leader.raft.yield_to(Some(to), TRANSFER_TIMEOUT).await;
}

/// Connections to the followers by address.
#[derive(Default)]
struct Followers(HashMap<String, PresenceClient<Channel>>);

impl Followers {
    /// Asks the active voters, and returns the answers that arrive in time by follower ID.
    async fn ask(
        &mut self,
        leader: &Leadership,
        mut request: v1::GetReachRequest,
    ) -> Vec<(u64, v1::GetReachResponse)> {
        let mut voters = leader.raft.members();
        voters.retain(|member| {
            member.id != leader.raft.own().id && member.role() == v1::JobManagerRole::Voter
        });
        if voters.is_empty() {
            return Vec::new();
        }
        let Ok(peers) = leader.raft.peers().await else {
            return Vec::new();
        };
        voters.retain(|member| peers.active.contains(&member.id));
        request.cluster_id.clone_from(&leader.cluster_id);
        let limit = ANSWER_TIMEOUT + probing_time(&request);

        let mut known = std::mem::take(&mut self.0);
        let mut calls = Vec::new();
        for voter in voters {
            let connect = || leader.links.channel(&voter.address).ok();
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
