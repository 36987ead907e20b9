//! Starts the layers when this job manager becomes the leader, and stops them when its term ends.
//!
//! The next leader rebuilds their state from the log and from the reports of task managers.

pub mod departure;
pub mod leader;

use std::sync::Arc;

use crate::application::Applications;
use crate::cluster::{Cluster, Connections};
use crate::environment::Environment;
use crate::job::Jobs;
use crate::monitor::Monitor;
use crate::raft::{RaftHandle, Term};
use crate::storage::Storage;

/// The handles of one term, from the lowest layer to the highest. Only the API gets all of them.
pub struct Layers {
    pub env: Arc<Environment>,
    pub term: Arc<Term>,
    pub storage: Arc<Storage>,
    pub cluster: Arc<Cluster>,
    pub jobs: Arc<Jobs>,
    pub applications: Arc<Applications>,
    pub monitor: Arc<Monitor>,
}

impl Layers {
    fn begin(
        env: Arc<Environment>,
        raft: RaftHandle,
        connections: Connections,
        term: u64,
    ) -> Arc<Self> {
        let has_peers = env.config.jobmanager.peers.len() > 1;
        let runtime = env.threads.leader_runtime(has_peers);
        let term = Arc::new(Term::new(raft, term, env.clock.clone(), runtime));
        let storage = Storage::start(Arc::clone(&env), Arc::clone(&term));
        let cluster = Cluster::new(Arc::clone(&storage), connections);
        let jobs = Jobs::start(Arc::clone(&storage), Arc::clone(&cluster));
        cluster.start();
        let applications = Applications::start(Arc::clone(&jobs));
        let monitor = Monitor::start(Arc::clone(&applications));
        Arc::new(Self {
            env,
            term,
            storage,
            cluster,
            jobs,
            applications,
            monitor,
        })
    }

    async fn end(&self) {
        self.term.end().await;
        self.jobs.close();
        self.cluster.close();
    }
}
