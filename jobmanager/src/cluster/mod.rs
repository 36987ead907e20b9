//! The processes of a cluster: the job managers, and the task managers with their slots.

mod lease_clock;
mod leases;
pub mod members;
mod membership;
pub mod provisioning;
pub mod reachability;
pub mod scheduler;
mod slots;
pub mod task_managers;
mod watch;

use std::collections::HashMap;
use std::ops::Deref;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use weir_common::metric_names;
use weir_provisioner::Backend;

use crate::environment::{Environment, signed_ms};
use crate::raft::Term;
use crate::raft::network::Links;
use crate::storage::Storage;
use lease_clock::LeaseClock;
use members::Members;
use provisioning::Provisioning;
use reachability::{Reach, supervise};
use task_managers::TaskManagers;

/// How this process reaches the others. They outlast a term.
#[derive(Clone)]
pub struct Connections {
    /// To job managers.
    pub links: Links,
    pub task_managers: Arc<TaskManagers>,
    pub reach: Arc<Reach>,
    /// Starts and stops task managers. Absent if they are all started by hand.
    pub backend: Option<Arc<dyn Backend>>,
}

/// The task managers that have registered with the leader of one term.
pub struct Cluster {
    pub env: Arc<Environment>,
    pub term: Arc<Term>,
    pub links: Links,
    pub task_managers: Arc<TaskManagers>,
    /// The silence after which a task manager is lost.
    pub heartbeat_timeout_ms: i64,
    storage: Arc<Storage>,
    reach: Arc<Reach>,
    backend: Option<Arc<dyn Backend>>,
    members: Mutex<Members>,
    provisioning: Provisioning,
    lease_clock: Mutex<LeaseClock>,
    /// Ends the task that keeps a call open, by the task manager's ID.
    watched: Mutex<HashMap<String, CancellationToken>>,
    /// Task managers whose loss nobody has taken yet.
    lost: Mutex<Vec<String>>,
    has_lost: Notify,
    /// A call to a task manager has been opened, or has failed.
    has_called: Notify,
    /// The version of the members.
    resources: tokio::sync::watch::Sender<u64>,
}

impl Cluster {
    pub fn new(storage: Arc<Storage>, connections: Connections) -> Arc<Self> {
        let env = Arc::clone(&storage.env);
        Arc::new(Self {
            term: Arc::clone(&storage.term),
            heartbeat_timeout_ms: signed_ms(env.config.jobmanager.heartbeat_timeout_ms),
            members: Mutex::new(provisioning::members(
                &env.config,
                connections.backend.is_some(),
            )),
            env,
            storage,
            links: connections.links,
            task_managers: connections.task_managers,
            reach: connections.reach,
            backend: connections.backend,
            provisioning: Provisioning::default(),
            lease_clock: Mutex::default(),
            watched: Mutex::default(),
            lost: Mutex::default(),
            has_lost: Notify::new(),
            has_called: Notify::new(),
            resources: tokio::sync::watch::Sender::new(0),
        })
    }

    /// Call once the jobs have claimed their slots, or the provisioner would find its task managers idle.
    pub fn start(self: &Arc<Self>) {
        self.term.spawn(Arc::clone(self).expire_leases());
        self.term.spawn(membership::keep(Arc::clone(self)));
        self.term.spawn(supervise::task_managers(Arc::clone(self)));
        self.term.spawn(provisioning::run(Arc::clone(self)));
    }

    /// Call after the end of the term.
    pub fn close(&self) {
        metrics::gauge!(metric_names::TASK_MANAGERS).set(0.0);
        metrics::gauge!(metric_names::AVOIDED_TASK_MANAGERS).set(0.0);
    }

    /// Locks the task managers for reading.
    pub fn members(&self) -> impl Deref<Target = Members> + '_ {
        self.members.lock()
    }

    pub fn has_provisioner(&self) -> bool {
        self.backend.is_some()
    }

    /// Changes when the slots that are open to a job may have changed.
    pub fn resources(&self) -> tokio::sync::watch::Receiver<u64> {
        self.resources.subscribe()
    }
}
