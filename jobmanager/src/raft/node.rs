//! Starts and ends the thread that takes part in Raft (see `driver.rs`).

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use parking_lot::RwLock;
use raft::prelude::Message;
use raft::{RawNode, SnapshotStatus};
use tokio::sync::mpsc::{self, Receiver, Sender};
use tokio::sync::watch;
use weir_proto::transport::TransportError;
use weir_proto::v1;

use super::addresses::Addresses;
use super::contact::Contact;
use super::driver::Driver;
use super::handle::{Peers, RaftHandle, RaftStatus, Reply};
use super::log_store::{Identity, LogStore, LogStoreError};
use super::logger;
use super::membership::{Change, Members};
use super::network::{Links, Origin, Outbox, Target};
use super::reads::Reads;
use super::snapshot;
use super::upgrade::{Build, Builds};
use crate::raft::meta::{MetaState, Outcome};
use crate::threads::Threads;

pub(super) const TICK: Duration = Duration::from_millis(100);
pub(super) const ELECTION_TICKS: usize = 10;
const HEARTBEAT_TICKS: usize = 2;
/// Inputs that wait for the thread; more are refused.
const INPUTS: usize = 4096;

/// What the thread is told.
pub(super) enum Input {
    /// From a peer.
    Step(Vec<Message>, Build),
    /// A peer that the log has not named here has spoken.
    Met { id: u64, target: Target },
    /// From this process.
    Propose {
        command: Vec<u8>,
        reply: Reply<Outcome>,
    },
    /// The members are to change.
    Change {
        change: Change,
        /// Of the job manager that is added or rejoins.
        max_cluster_version: u32,
        reply: Reply<Outcome>,
    },
    /// Somebody wants to read what is committed by now.
    Read { reply: Reply<()> },
    /// Somebody wants to know who was heard of lately.
    Peers { reply: Reply<Peers> },
    /// Another member is to lead: this one, or else the most up-to-date.
    Yield { successor: Option<u64> },
    /// A member has named another address.
    Moved,
    /// A message to the peer was not delivered.
    Unreachable { peer: u64 },
    /// How the transfer of a snapshot ended.
    SnapshotSent(u64, SnapshotStatus),
    /// A peer says that this member, or this data folder of it, does not belong to the cluster any more.
    Expelled { why: String },
    /// This member without data founds the cluster.
    Found,
    /// This member without data waits to be let in.
    Claim { incarnation: u64 },
    /// The process ends.
    Stop,
}

/// Why the node cannot start, or has to stop.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// The data folder.
    #[error(transparent)]
    Log(#[from] LogStoreError),
    /// An address of a peer or a certificate.
    #[error(transparent)]
    Transport(#[from] TransportError),
    /// raft-rs refuses the log.
    #[error("raft: {0}")]
    Raft(#[from] raft::Error),
    /// The data folder is of a member that was taken out.
    #[error(
        "job manager {0} was removed from the cluster; empty its data directory before adding it \
         again"
    )]
    Removed(u64),
    /// The thread cannot be made.
    #[error("raft thread: {0}")]
    Thread(std::io::Error),
    /// A peer has refused this member.
    #[error("{0}")]
    Expelled(String),
    /// The panic's message is in the log.
    #[error("the Raft thread panicked")]
    Panicked,
}

/// The running node; owns its thread.
pub struct RaftNode {
    input: Sender<Input>,
    /// Absent in a simulation.
    thread: Option<JoinHandle<Result<(), NodeError>>>,
}

/// Who this member is.
#[derive(Debug, Clone)]
pub struct Who {
    pub cluster_id: String,
    /// From 1.
    pub id: u64,
    /// HOST:PORT at which the others reach it.
    pub address: String,
    /// HOST:PORT of the first members by id, this one among them if it is one.
    pub configured: BTreeMap<u64, String>,
}

impl RaftNode {
    /// Starts the thread. With an empty data folder it takes part in nothing before it is told how it comes in (see `entry.rs`).
    pub fn start(log: LogStore, who: Who, links: Links) -> Result<(Self, RaftHandle), NodeError> {
        for address in who.configured.values() {
            links.client(address)?;
        }
        let state = if log.has_state() {
            snapshot::decode(log.last_snapshot())?
        } else {
            MetaState::default()
        };
        let removed = |member: &v1::JobManagerMember| {
            member.role() == v1::JobManagerRole::Removed
                && log.identity().map(|own| own.incarnation) == Some(member.incarnation)
        };
        if state.members.get(&who.id).is_some_and(removed) {
            return Err(NodeError::Removed(who.id));
        }
        let (input, inputs) = mpsc::channel(INPUTS);
        let (status, status_receiver) = watch::channel(RaftStatus::default());
        let handle = RaftHandle {
            own: Arc::new(v1::JobManagerMember {
                id: who.id,
                address: who.address.clone(),
                ..Default::default()
            }),
            input: input.clone(),
            status: status_receiver,
            view: Arc::new(RwLock::new(state)),
            addresses: Arc::new(Addresses::new(who.configured.clone())),
            failure: Arc::default(),
        };
        let seat = Seat {
            log,
            who,
            links,
            inputs,
            status,
            handle: handle.clone(),
        };
        seat.publish();
        let thread = match seat.links.threads {
            Threads::Dedicated => Some(spawn_thread(seat.run()).map_err(NodeError::Thread)?),
            Threads::Simulated => {
                tokio::spawn(seat.run());
                None
            }
        };
        Ok((Self { input, thread }, handle))
    }

    /// Ends the thread and waits for it. The error is why it ended by itself before.
    pub fn stop(self) -> Result<(), NodeError> {
        // Blocking: the thread takes inputs all the time, so there is room soon; an ended one has hung up.
        let _ = futures::executor::block_on(self.input.send(Input::Stop));
        let Some(thread) = self.thread else {
            return Ok(());
        };
        thread.join().unwrap_or(Err(NodeError::Panicked))
    }
}

fn spawn_thread<T: Send + 'static>(
    work: impl Future<Output = T> + Send + 'static,
) -> std::io::Result<JoinHandle<T>> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .build()?;
    std::thread::Builder::new()
        .name("raft".to_owned())
        .spawn(move || runtime.block_on(work))
}

fn raft_config(id: u64, applied: u64) -> raft::Config {
    raft::Config {
        id,
        election_tick: ELECTION_TICKS,
        heartbeat_tick: HEARTBEAT_TICKS,
        applied,
        max_size_per_msg: 4 << 20,
        max_inflight_msgs: 64,
        check_quorum: true,
        pre_vote: true,
        ..raft::Config::default()
    }
}

/// What the thread has before it takes part.
struct Seat {
    log: LogStore,
    who: Who,
    links: Links,
    inputs: Receiver<Input>,
    status: watch::Sender<RaftStatus>,
    handle: RaftHandle,
}

impl Seat {
    async fn run(mut self) -> Result<(), NodeError> {
        // The status channel signals the end, so it stays open until the failure is stored.
        let (_status, failure) = (self.status.clone(), Arc::clone(&self.handle.failure));
        let result = match self.take().await {
            Ok(true) => self.drive().await,
            Ok(false) => Ok(()),
            Err(error) => Err(error.into()),
        };
        result.inspect_err(|error| {
            tracing::error!("Raft stopped: {error}");
            failure.get_or_init(|| error.to_string());
        })
    }

    /// Until this member has founded the cluster or waits to be let in; false: the process ends before that.
    async fn take(&mut self) -> Result<bool, LogStoreError> {
        let identity = |incarnation| Identity {
            cluster_id: self.who.cluster_id.clone(),
            id: self.who.id,
            incarnation,
        };
        let waits = |own: &Identity| own.incarnation > 0;
        while !self.log.has_state() && !self.log.identity().is_some_and(waits) {
            match self.inputs.recv().await {
                Some(Input::Found) => {
                    let first = MetaState::of_members(first_members(&self.who.configured));
                    let voters = first.members.keys().copied().collect();
                    self.log.found(identity(0), voters, first.encode())?;
                    *self.handle.view.write() = first;
                }
                Some(Input::Claim { incarnation }) => self.log.claim(identity(incarnation))?,
                Some(Input::Stop) | None => return Ok(false),
                // Whoever waits for an answer finds its channel closed.
                Some(_) => {}
            }
        }
        self.publish();
        Ok(true)
    }

    fn publish(&self) {
        self.status.send_modify(|status| {
            status.has_state = self.log.has_state();
            status.incarnation = match self.log.identity() {
                Some(own) if status.has_state || own.incarnation > 0 => Some(own.incarnation),
                _ => None,
            };
            status.blank = match status.incarnation {
                Some(0) | None => self.log.is_blank(),
                Some(_) => false,
            };
        });
    }

    async fn drive(self) -> Result<(), NodeError> {
        let metadata = self.log.last_snapshot().get_metadata();
        let (applied, conf_state) = (metadata.index, metadata.get_conf_state().clone());
        let incarnation = self.log.identity().map_or(0, |own| own.incarnation);
        let config = raft_config(self.who.id, applied);
        let alone = conf_state.voters == [self.who.id];
        let raft = RawNode::new(&config, self.log, &logger::logger())?;
        let origin = Origin {
            cluster_id: self.who.cluster_id.clone(),
            incarnation,
            address: self.who.address.clone(),
            node: self.handle.input,
            view: Arc::clone(&self.handle.view),
        };
        let mut driver = Driver {
            raft,
            inputs: self.inputs,
            outbox: Outbox::new(self.links, origin),
            builds: Builds::from([(self.who.id, Build::own())]),
            raise: None,
            who: self.who,
            incarnation,
            status: self.status,
            view: self.handle.view,
            addresses: self.handle.addresses,
            conf_state,
            waiting: HashMap::new(),
            reads: Reads::default(),
            heard: HashMap::new(),
            contact: Contact::default(),
            run: rand::random(),
            next_proposal: 0,
            applied,
            applied_term: 0,
            snapshot_wanted: false,
            election_timeout: None,
            transfers: Default::default(),
            alone,
        };
        driver.link_peers();
        let result = driver.drive().await;
        driver.forget_proposals("the job manager is shutting down");
        result
    }
}

fn first_members(configured: &BTreeMap<u64, String>) -> Members {
    let member = |(id, address): (&u64, &String)| v1::JobManagerMember {
        id: *id,
        address: address.clone(),
        incarnation: 0,
        role: v1::JobManagerRole::Voter.into(),
    };
    configured
        .iter()
        .map(|peer| (*peer.0, member(peer)))
        .collect()
}
