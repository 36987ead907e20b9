//! Follows Raft's elections: begins and ends this member's leadership.

use std::sync::Arc;

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use weir_common::metric_names;

use super::Layers;
use crate::cluster::Connections;
use crate::environment::Environment;
use crate::raft::{RaftHandle, RaftStatus};

#[derive(Debug, thiserror::Error)]
#[error("this job manager is not the leader")]
pub struct NotLeader {
    /// The leader's address, if it is known.
    pub leader: Option<String>,
}

/// Who leads, for the services.
#[derive(Clone)]
pub struct Leader {
    current: Arc<watch::Sender<Option<Arc<Layers>>>>,
    raft: RaftHandle,
}

impl Leader {
    /// Nobody yet.
    pub fn new(raft: RaftHandle) -> Self {
        Self {
            current: Arc::new(watch::Sender::new(None)),
            raft,
        }
    }

    /// The layers of the current term, if this job manager leads.
    pub fn get(&self) -> Result<Arc<Layers>, NotLeader> {
        if let Some(layers) = self.current.borrow().as_ref() {
            return Ok(Arc::clone(layers));
        }
        Err(NotLeader {
            leader: self.address_of_other(),
        })
    }

    /// Succeeds if this member leads or is in step with the leader; otherwise returns the reason.
    pub fn check_ready(&self) -> Result<(), &'static str> {
        let status = *self.raft.status().borrow();
        if status.in_step || (status.leading && self.current.borrow().is_some()) {
            Ok(())
        } else if !status.has_state {
            Err("waiting to form or join a cluster")
        } else if status.leader == 0 {
            Err("no leader is elected")
        } else {
            Err("not in step with the leader")
        }
    }

    /// Waits until this member leads, or another is known to.
    pub async fn known(&self) {
        let mut own = self.current.subscribe();
        let mut raft = self.raft.status();
        let other = |status: &RaftStatus| status.leader != 0 && !status.leading;
        loop {
            if own.borrow().is_some() || other(&raft.borrow_and_update()) {
                return;
            }
            let over = tokio::select! {
                changed = own.changed() => changed.is_err(),
                changed = raft.changed() => changed.is_err(),
            };
            if over {
                // Raft has ended: nobody will ever lead here.
                return std::future::pending().await;
            }
        }
    }

    /// The leader's address, unless it is this member's (which then is not ready yet).
    fn address_of_other(&self) -> Option<String> {
        let status = *self.raft.status().borrow();
        (!status.leading)
            .then(|| self.raft.address_of(status.leader))
            .flatten()
    }

    /// Leads whenever Raft says so, until `stop` is cancelled.
    pub async fn run(
        self,
        env: Arc<Environment>,
        connections: Connections,
        stop: CancellationToken,
    ) {
        let mut status = self.raft.status();
        let mut leadership: Option<Arc<Layers>> = None;
        loop {
            let seen = *status.borrow_and_update();
            let term = seen.leading.then_some(seen.term);
            self.end(leadership.take_if(|current| Some(current.term.number) != term))
                .await;
            if let Some(term) = term.filter(|_| leadership.is_none()) {
                tracing::info!(term, "this job manager leads");
                let begun = Layers::begin(
                    Arc::clone(&env),
                    self.raft.clone(),
                    connections.clone(),
                    term,
                );
                self.current.send_replace(Some(Arc::clone(&begun)));
                leadership = Some(begun);
            }
            metrics::gauge!(metric_names::RAFT_LEADER).set(f64::from(u8::from(seen.leading)));
            metrics::gauge!(metric_names::RAFT_TERM).set(seen.term as f64);
            tokio::select! {
                () = stop.cancelled() => break,
                changed = status.changed() => if changed.is_err() {
                    break;
                },
            }
        }
        self.end(leadership).await;
    }

    async fn end(&self, leadership: Option<Arc<Layers>>) {
        if let Some(leadership) = leadership {
            self.current.send_replace(None);
            let term = leadership.term.number;
            tracing::warn!(term, "this job manager lost leadership");
            leadership.end().await;
        }
    }
}
