//! Ties the SQL sessions to this job manager's leadership.

use std::sync::Arc;

use tokio::runtime::Handle;
use tokio::sync::{Semaphore, oneshot};
use tonic::Status;
use weir_access::{LocalApi, Principal};
use weir_common::config::Config;
use weir_connectors_api::ConnectorRegistry;
use weir_session::{JavaProvider, QUERY_REQUEST_PREFIX, SqlApi};
use weir_sql::java::JavaResolver;

use crate::job::driver::Message;
use crate::job::programs::java_resolver;
use crate::leadership::Leadership;
use crate::leadership::leader::Leader;

/// Fewer than the sessions have planner threads, so that slow JVMs cannot block all statements.
const JAVA_WAITERS: usize = 3;

/// Its sessions end with the leadership under which they were opened.
pub fn service(
    leader: Leader,
    api: LocalApi,
    config: &Config,
    connectors: ConnectorRegistry,
) -> SqlApi {
    let java = Arc::new(ClusterJava {
        leader: leader.clone(),
        runtime: Handle::current(),
        waiting: Arc::new(Semaphore::new(JAVA_WAITERS)),
    });
    SqlApi::new(api, config, connectors, java, move || {
        Ok(leader.get()?.ended())
    })
}

struct ClusterJava {
    leader: Leader,
    runtime: Handle,
    waiting: Arc<Semaphore>,
}

impl JavaProvider for ClusterJava {
    fn resolver(&self, caller: &Principal, profile: &str) -> Result<Arc<dyn JavaResolver>, Status> {
        let _context = self.runtime.enter();
        Ok(java_resolver(
            &self.leader.get()?,
            caller.clone(),
            profile.to_owned(),
            Arc::clone(&self.waiting),
        ))
    }
}

/// Cancels the queries of an earlier leader's sessions. Nobody can fetch their rows, and one on a
/// quiet stream would never notice.
pub fn cancel_orphaned_queries(leader: &Arc<Leadership>) {
    let queries: Vec<String> = {
        let view = leader.raft.view().read();
        let queries = view
            .jobs()
            .filter(|job| job.request_id.starts_with(QUERY_REQUEST_PREFIX));
        queries.map(|job| job.job_id.clone()).collect()
    };
    for id in queries {
        let Some(job) = leader.job(&id) else {
            continue;
        };
        tracing::info!(job = %id, "cancelling a query whose SQL session has ended with its leader");
        leader.spawn(async move {
            let (reply, cancelled) = oneshot::channel();
            // Either step fails only if the job has ended.
            if job.send(Message::Cancel(reply)).await.is_ok() {
                cancelled.await.ok();
            }
        });
    }
}
