//! What everything else says to the node, and what it sees of it.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::RwLock;
use prost::Message as _;
use raft::prelude::Message;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot, watch};
use weir_proto::v1;

use super::addresses::Addresses;
use super::membership::{self, Change};
use super::network::Target;
use super::node::Input;
use super::upgrade::{Build, Builds};
use crate::raft::meta::version::MAX_CLUSTER_VERSION;
use crate::raft::meta::{MetaState, Outcome, Refusal};

/// A proposal that is not applied in this time is given up; it may still be applied later.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(10);
/// A leader that does not hear from most members in this time does not lead any more.
const READ_TIMEOUT: Duration = Duration::from_secs(3);

/// Who leads, as this member knows it, and what this member is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct RaftStatus {
    /// Raft's term.
    pub term: u64,
    /// The leader's id, 0 if none is known.
    pub leader: u64,
    /// This member leads and its view is up to date.
    pub leading: bool,
    /// This member is a voter that follows a leader and has applied what the leader has committed.
    pub in_step: bool,
    /// Of its data folder; `None` as long as it is not known whether the cluster exists already.
    pub incarnation: Option<u64>,
    /// It has a state: it is, or was, a member.
    pub has_state: bool,
    /// It has voted for nobody and knows of no entry.
    pub blank: bool,
}

/// Why a command has no result.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ProposeError {
    /// Another member leads, or none does. The command was not taken.
    #[error("this job manager is not the leader")]
    NotLeader,
    /// Leadership was lost, or time ran out, with the command under way: it may or may not take effect.
    #[error("the outcome of the operation is unknown: {0}")]
    Unknown(String),
    /// It was applied, and the state refused it.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The members do not change like this.
    #[error(transparent)]
    Membership(#[from] membership::Refusal),
}

/// What the leader knows about the job managers, including itself.
#[derive(Debug, Clone)]
pub struct Peers {
    /// Those that sent a message within the last two seconds.
    pub active: BTreeSet<u64>,
    /// The versions that they last reported.
    pub builds: Builds,
}

/// How a proposal ended.
pub(super) type Reply<T> = oneshot::Sender<Result<T, ProposeError>>;

/// Everything else talks to the node through this.
#[derive(Clone)]
pub struct RaftHandle {
    pub(super) own: Arc<v1::JobManagerMember>,
    pub(super) input: mpsc::Sender<Input>,
    pub(super) status: watch::Receiver<RaftStatus>,
    pub(super) view: Arc<RwLock<MetaState>>,
    pub(super) addresses: Arc<Addresses>,
    pub(super) failure: Arc<OnceLock<String>>,
}

impl RaftHandle {
    /// Replicates a command and gives its result when it is applied here.
    pub async fn propose(&self, mut command: v1::MetaCommand) -> Result<Outcome, ProposeError> {
        // Only a leader's state is sure to have a version at which it can write.
        if !self.status.borrow().leading {
            return Err(ProposeError::NotLeader);
        }
        let stamped = self.view.read().stamp(&mut command);
        stamped.map_err(|error| Refusal(error.to_string()))?;
        let command = command.encode_to_vec();
        self.ask(PROPOSE_TIMEOUT, |reply| Input::Propose { command, reply })
            .await
    }

    /// Takes the next step of a change of the members, if there is one.
    pub async fn change(&self, change: Change) -> Result<(), ProposeError> {
        self.admit(change, MAX_CLUSTER_VERSION).await
    }

    /// Like [`change`](Self::change), for another job manager that is added or rejoins. It is
    /// refused if it does not support the cluster version.
    pub async fn admit(
        &self,
        change: Change,
        max_cluster_version: u32,
    ) -> Result<(), ProposeError> {
        let input = |reply| Input::Change {
            change,
            max_cluster_version,
            reply,
        };
        self.ask(PROPOSE_TIMEOUT, input).await.map(drop)
    }

    /// Comes back when this member has been the leader after the call, and has applied everything that was committed before it: what is
    /// read from the view then is linearizable.
    pub async fn read_barrier(&self) -> Result<(), ProposeError> {
        self.ask(READ_TIMEOUT, |reply| Input::Read { reply }).await
    }

    /// Only the leader answers.
    pub async fn peers(&self) -> Result<Peers, ProposeError> {
        self.ask(READ_TIMEOUT, |reply| Input::Peers { reply }).await
    }

    /// Waits until the Raft thread has ended, and returns the reason.
    pub async fn stopped(&self) -> String {
        let mut status = self.status.clone();
        while status.changed().await.is_ok() {}
        let failure = self.failure.get().cloned();
        failure.unwrap_or_else(|| "the Raft thread has stopped".to_owned())
    }

    async fn ask<T>(
        &self,
        limit: Duration,
        input: impl FnOnce(Reply<T>) -> Input,
    ) -> Result<T, ProposeError> {
        if !self.status.borrow().leading {
            return Err(ProposeError::NotLeader);
        }
        let (reply, result) = oneshot::channel();
        match self.input.try_send(input(reply)) {
            Ok(()) => {}
            Err(TrySendError::Full(_)) => {
                let reason = "the Raft proposal queue is full".to_owned();
                return Err(ProposeError::Unknown(reason));
            }
            Err(TrySendError::Closed(_)) => return Err(ProposeError::NotLeader),
        }
        Err(ProposeError::Unknown(
            match tokio::time::timeout(limit, result).await {
                Ok(Ok(result)) => return result,
                Ok(Err(_)) => "the job manager is shutting down".to_owned(),
                Err(_) => format!(
                    "replication timed out after {} s; check that a quorum of job managers is running",
                    limit.as_secs()
                ),
            },
        ))
    }

    /// Lets `successor` lead, or without one any member that can. Waits until it does, at most for `limit`.
    pub async fn yield_to(&self, successor: Option<u64>, limit: Duration) {
        let mut status = self.status.clone();
        if !status.borrow().leading || self.members().len() < 2 {
            return;
        }
        if self.input.try_send(Input::Yield { successor }).is_err() {
            return;
        }
        let yielded = status.wait_for(|status| !status.leading && status.leader != 0);
        if tokio::time::timeout(limit, yielded).await.is_err() {
            tracing::info!("leadership transfer timed out");
        }
    }

    /// The cluster does not exist yet: this member founds it together with those in the configuration.
    pub(super) fn found(&self) {
        let _ = self.input.try_send(Input::Found);
    }

    /// The cluster exists: this data folder waits to be let in. Until it has a state, a later
    /// claim replaces an earlier one.
    pub(super) fn claim(&self, incarnation: u64) {
        let _ = self.input.try_send(Input::Claim { incarnation });
    }

    /// A peer that is not among the members here can be answered from now on.
    pub fn met(&self, id: u64, address: String, incarnation: u64) {
        let target = Target {
            addresses: vec![address],
            incarnation,
        };
        let _ = self.input.try_send(Input::Met { id, target });
    }

    /// A member has named its address in a message. It is called there if the others fail.
    pub fn announce(&self, id: u64, address: &str, incarnation: u64) {
        if self.addresses.announce(id, incarnation, address) {
            let _ = self.input.try_send(Input::Moved);
        }
    }

    /// Where a member says that it is, if the log has another address.
    pub fn moved_to(&self, member: &v1::JobManagerMember) -> Option<String> {
        let current = match member.id == self.own.id {
            true => Some(self.own.address.clone()),
            false => self.addresses.announced(member),
        };
        current.filter(|address| takes_part(member) && *address != member.address)
    }

    /// Gives messages of a peer to Raft; dropped if the thread is far behind.
    pub fn step(&self, messages: Vec<Message>, sender: Build) {
        let _ = self.input.try_send(Input::Step(messages, sender));
    }

    /// The newest status; changes can be awaited.
    pub fn status(&self) -> watch::Receiver<RaftStatus> {
        self.status.clone()
    }

    /// The replicated state as far as it is applied here.
    pub fn view(&self) -> &RwLock<MetaState> {
        &self.view
    }

    /// This member's id and address.
    pub fn own(&self) -> &v1::JobManagerMember {
        &self.own
    }

    /// HOST:PORT of a member.
    pub fn address_of(&self, id: u64) -> Option<String> {
        if id == self.own.id {
            return Some(self.own.address.clone());
        }
        match self.view.read().members.get(&id) {
            Some(member) => Some(self.addresses.best(member)),
            None => self.addresses.configured.get(&id).cloned(),
        }
    }

    /// The members that take part, with the addresses at which they are called.
    pub fn members(&self) -> Vec<v1::JobManagerMember> {
        let view = self.view.read();
        let there = view.members.values().filter(|member| takes_part(member));
        there
            .map(|member| v1::JobManagerMember {
                address: if member.id == self.own.id {
                    self.own.address.clone()
                } else {
                    self.addresses.best(member)
                },
                ..member.clone()
            })
            .collect()
    }
}

/// Whether Raft speaks with it.
pub(super) fn takes_part(member: &v1::JobManagerMember) -> bool {
    matches!(
        member.role(),
        v1::JobManagerRole::Voter | v1::JobManagerRole::Learner
    )
}
