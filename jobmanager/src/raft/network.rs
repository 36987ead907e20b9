//! Messages to the other job managers: a bounded queue and a task for each peer.
//!
//! One call is under way at a time, which keeps the order. It carries all that has queued up, so the round trip does not limit the rate.
//! Raft repeats what gets lost, so a full queue or a peer that cannot be reached drops messages instead of waiting.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::RwLock;
use protobuf::Message as _;
use raft::SnapshotStatus;
use raft::prelude::Message;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::Code;
use weir_common::limits;
use weir_proto::transport::{Channel, Credentials, TransportError};
use weir_proto::v1;
use weir_proto::v1::raft_transport_client::RaftTransportClient;

use super::batch;
use super::node::Input;
use crate::raft::meta::MetaState;
use crate::raft::meta::version::MAX_CLUSTER_VERSION;
use crate::threads::Threads;

/// Messages that wait for one peer.
const QUEUE: usize = 512;
/// A peer that does not take a message in this time is treated as unreachable.
const STEP_TIMEOUT: Duration = Duration::from_secs(2);
/// As above, for the whole state.
pub(super) const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(30);
/// Half of the election timeout. Beyond it, two calls in a row can start an election.
const SLOW_CALL: Duration = Duration::from_millis(500);
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// What links to peers are made with.
#[derive(Clone)]
pub struct Links {
    pub cluster_id: String,
    /// For calls to the other members.
    pub credentials: Credentials,
    /// The peers' tasks.
    pub tasks: TaskTracker,
    /// Ends them.
    pub stop: CancellationToken,
    /// Where they run: the node's thread blocks on the disk.
    pub runtime: tokio::runtime::Handle,
    /// Whether the node and other blocking work have threads of their own.
    pub threads: Threads,
}

impl Links {
    /// A client of the job manager at HOST:PORT; connects with the first call.
    pub fn client(&self, address: &str) -> Result<RaftTransportClient<Channel>, TransportError> {
        Ok(RaftTransportClient::new(self.channel(address)?)
            .max_encoding_message_size(limits::CONTROL_MESSAGE_BYTES)
            .max_decoding_message_size(limits::CONTROL_MESSAGE_BYTES))
    }

    /// A channel to the job manager at HOST:PORT; connects with the first call.
    pub fn channel(&self, address: &str) -> Result<Channel, TransportError> {
        let _inside = self.runtime.enter();
        self.credentials.connect(address)
    }
}

/// Where a peer is, and which data folder is meant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Target {
    /// Each HOST:PORT at which it may be. After a failed message, the next one is tried.
    pub addresses: Vec<String>,
    /// See [`v1::JobManagerMember`].
    pub incarnation: u64,
}

struct Link {
    target: Target,
    queue: mpsc::Sender<Message>,
    stop: CancellationToken,
}

/// This member, as the sender of messages.
#[derive(Clone)]
pub(super) struct Origin {
    pub cluster_id: String,
    pub incarnation: u64,
    pub address: String,
    pub node: mpsc::Sender<Input>,
    pub view: Arc<RwLock<MetaState>>,
}

/// Where the node puts what it has to say.
pub struct Outbox {
    links: Links,
    origin: Origin,
    peers: BTreeMap<u64, Link>,
}

impl Outbox {
    pub(super) fn new(links: Links, origin: Origin) -> Self {
        Self {
            links,
            origin,
            peers: BTreeMap::new(),
        }
    }

    /// Messages carry this incarnation from now on. Ends all links.
    pub(super) fn reincarnate(&mut self, incarnation: u64) {
        self.origin.incarnation = incarnation;
        self.set(BTreeMap::new());
    }

    /// Hands a message to its peer's queue; drops it if the queue is full.
    pub(super) fn send(&self, message: Message) {
        if let Some(link) = self.peers.get(&message.to) {
            let _ = link.queue.try_send(message);
        }
    }

    /// From now on the peers are these: links to others end, links to new ones begin.
    pub(super) fn set(&mut self, targets: BTreeMap<u64, Target>) {
        let is_outdated = |id: &u64, link: &mut Link| targets.get(id) != Some(&link.target);
        for (_, link) in self.peers.extract_if(.., is_outdated) {
            link.stop.cancel();
        }
        for (id, target) in targets {
            if self.peers.contains_key(&id) {
                continue;
            }
            match self.link(id, target) {
                Ok(link) => {
                    self.peers.insert(id, link);
                }
                Err(error) => tracing::error!(peer = id, "job manager is unreachable: {error}"),
            }
        }
    }

    /// A peer that the log has not named yet has spoken: it can be answered until the members are set anew.
    pub(super) fn meet(&mut self, id: u64, target: Target) {
        let is_known = self.peers.get(&id).map(|link| &link.target) == Some(&target);
        if !is_known
            && let Ok(link) = self.link(id, target)
            && let Some(former) = self.peers.insert(id, link)
        {
            former.stop.cancel();
        }
    }

    fn link(&self, id: u64, target: Target) -> Result<Link, TransportError> {
        let (queue, receiver) = mpsc::channel(QUEUE);
        let (mut routes, mut invalid) = (VecDeque::new(), None);
        for address in &target.addresses {
            match self.links.client(address) {
                Ok(client) => routes.push_back((address.clone(), client)),
                Err(error) => invalid = Some(error),
            }
        }
        if let Some(error) = invalid.filter(|_| routes.is_empty()) {
            return Err(error);
        }
        let peer = Peer {
            id,
            incarnation: target.incarnation,
            origin: self.origin.clone(),
            routes,
            reachable: true,
            warned_at: None,
        };
        let stop = self.links.stop.child_token();
        let work = stop.clone().run_until_cancelled_owned(peer.run(receiver));
        self.links.tasks.spawn_on(work, &self.links.runtime);
        Ok(Link {
            target,
            queue,
            stop,
        })
    }
}

struct Peer {
    id: u64,
    incarnation: u64,
    origin: Origin,
    /// Addresses with their clients; the first is in use.
    routes: VecDeque<(String, RaftTransportClient<Channel>)>,
    reachable: bool,
    warned_at: Option<Instant>,
}

impl Peer {
    async fn run(mut self, mut queue: mpsc::Receiver<Message>) {
        let mut waiting = Vec::new();
        loop {
            if waiting.is_empty() || !queue.is_empty() {
                let room = QUEUE.saturating_sub(waiting.len());
                queue.recv_many(&mut waiting, room).await;
            }
            if waiting.is_empty() {
                return;
            }
            batch::drop_superseded(&mut waiting);
            let length = batch::length(&waiting);
            let messages = Vec::from_iter(waiting.drain(..length));
            let is_snapshot = messages.iter().any(batch::is_snapshot);
            let started = Instant::now();
            let sent = self.deliver(&messages, is_snapshot).await;
            if is_snapshot && sent {
                self.tell(Input::SnapshotSent(self.id, SnapshotStatus::Finish));
            }
            if !sent {
                if let Some(failed) = self.routes.pop_front() {
                    self.routes.push_back(failed);
                }
                // What waited is as old as the failure: Raft sends anew.
                waiting.extend(std::iter::from_fn(|| queue.try_recv().ok()));
                // Raft sends nothing more until it hears how a snapshot has ended.
                if is_snapshot || waiting.iter().any(batch::is_snapshot) {
                    self.tell(Input::SnapshotSent(self.id, SnapshotStatus::Failure));
                }
                waiting.clear();
                self.tell(Input::Unreachable { peer: self.id });
            } else if !is_snapshot {
                self.warn_of_delay(started.elapsed(), waiting.len() + queue.len());
            }
        }
    }

    fn warn_of_delay(&mut self, elapsed: Duration, backlog: usize) {
        let is_due = (self.warned_at).is_none_or(|time| time.elapsed() >= WARNING_INTERVAL);
        if is_due && (elapsed > SLOW_CALL || backlog >= QUEUE) {
            self.warned_at = Some(Instant::now());
            tracing::warn!(
                peer = self.id,
                "a Raft call to a job manager took {} ms, and {backlog} messages are waiting; check the \
                 network latency and the CPU usage of the job managers",
                elapsed.as_millis()
            );
        }
    }

    async fn deliver(&mut self, messages: &[Message], is_snapshot: bool) -> bool {
        let encoded = messages
            .iter()
            .map(|message| message.write_to_bytes().map(Into::into));
        let (Some(first), Ok(mut encoded)) =
            (messages.first(), encoded.collect::<Result<Vec<_>, _>>())
        else {
            return false;
        };
        let mut request = tonic::Request::new(v1::RaftStepRequest {
            cluster_id: self.origin.cluster_id.clone(),
            from: first.from,
            to: first.to,
            message: encoded.remove(0),
            more_messages: encoded,
            from_incarnation: self.origin.incarnation,
            to_incarnation: self.incarnation,
            from_address: self.origin.address.clone(),
            from_version: weir_proto::WEIR_VERSION.to_owned(),
            from_max_cluster_version: MAX_CLUSTER_VERSION,
            from_identity: self.origin.view.read().cluster.identity.clone(),
        });
        request.set_timeout(if is_snapshot {
            SNAPSHOT_TIMEOUT
        } else {
            STEP_TIMEOUT
        });
        let Some((address, client)) = self.routes.front_mut() else {
            return false;
        };
        match client.step(request).await {
            Ok(_) => {
                if !self.reachable {
                    tracing::info!(peer = self.id, %address, "job manager is reachable again");
                }
                self.reachable = true;
                true
            }
            Err(status) => {
                if self.reachable {
                    tracing::warn!(
                        peer = self.id, %address,
                        "failed to send a Raft message to a job manager: {}", status.message()
                    );
                }
                self.reachable = false;
                if status.code() == Code::PermissionDenied {
                    self.tell(Input::Expelled {
                        why: status.message().to_owned(),
                    });
                }
                false
            }
        }
    }

    /// The node may be busy: then it learns it from the next message.
    fn tell(&self, input: Input) {
        let _ = self.origin.node.try_send(input);
    }
}
