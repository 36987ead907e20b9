//! Ties the SQL sessions to this job manager's leadership.

use std::sync::Arc;

use tokio::sync::oneshot;
use weir_access::LocalApi;
use weir_common::config::Config;
use weir_connectors_api::ConnectorRegistry;
use weir_session::{QUERY_REQUEST_PREFIX, SqlApi};

use crate::cluster::leader::Leader;
use crate::cluster::leadership::Leadership;
use crate::job::driver::Message;

/// Its sessions end with the leadership under which they were opened.
pub fn service(
    leader: Leader,
    api: LocalApi,
    config: &Config,
    connectors: ConnectorRegistry,
) -> SqlApi {
    SqlApi::new(api, config, connectors, move || Ok(leader.get()?.ended()))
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
