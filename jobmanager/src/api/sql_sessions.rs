//! Ties the SQL sessions to this job manager's leadership.

use std::sync::Arc;

use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tonic::Status;
use weir_access::{LocalApi, Principal};
use weir_common::config::Config;
use weir_connectors_api::ConnectorRegistry;
use weir_session::{JavaProvider, SqlApi};
use weir_sql::java::JavaResolver;

use crate::job::programs::java_resolver;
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
        Ok(leader.get()?.term.ended())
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
            &self.leader.get()?.jobs,
            caller.clone(),
            profile.to_owned(),
            Arc::clone(&self.waiting),
        ))
    }
}
