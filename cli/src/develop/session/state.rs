//! What the requests of a session share.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::Context;
use tokio::sync::Mutex;
use weir_session::Cluster;
use weir_sql::PlannedQuery;

use crate::client::embedded::EmbeddedCluster;
use crate::develop::sql::{self, SqlShell};

pub struct State {
    /// Locked while a statement is planned, but not while its job runs.
    pub shell: Mutex<SqlShell>,
    pub cluster: Cluster,
    /// Planned queries that the client still refers to.
    queries: Mutex<HashMap<u64, Arc<PlannedQuery>>>,
    next_query: AtomicU64,
    embedded: Option<Embedded>,
}

struct Embedded {
    address: String,
    savepoints: String,
}

impl State {
    pub fn new(mut shell: SqlShell, embedded: Option<&EmbeddedCluster>) -> Self {
        shell.session.expose_result_order();
        Self {
            cluster: shell.runner.client.clone(),
            shell: Mutex::new(shell),
            queries: Mutex::default(),
            next_query: AtomicU64::default(),
            embedded: embedded.map(|cluster| Embedded {
                address: cluster.address(),
                savepoints: cluster.savepoint_directory(),
            }),
        }
    }

    pub fn embedded_address(&self) -> Option<&str> {
        self.embedded.as_ref().map(|it| it.address.as_str())
    }

    pub async fn keep(&self, query: PlannedQuery) -> u64 {
        let id = self.next_query.fetch_add(1, Ordering::Relaxed);
        self.queries.lock().await.insert(id, Arc::new(query));
        id
    }

    pub async fn query(&self, id: Option<u64>) -> anyhow::Result<Arc<PlannedQuery>> {
        let queries = self.queries.lock().await;
        let query = id.and_then(|id| queries.get(&id)).cloned();
        query.context("the query is no longer known; execute it again")
    }

    pub async fn release(&self, id: u64) {
        self.queries.lock().await.remove(&id);
    }

    /// Lets the INSERT jobs of the embedded cluster commit their output. Those of a service keep running.
    pub async fn finish_jobs(&self) -> anyhow::Result<()> {
        let Some(embedded) = &self.embedded else {
            return Ok(());
        };
        let shell = &mut *self.shell.lock().await;
        shell.detached.forget_completed(&mut shell.runner).await;
        sql::close_shell(shell, Some(&embedded.savepoints)).await
    }
}
