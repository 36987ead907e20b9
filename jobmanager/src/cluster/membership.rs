//! The changes of the job managers that need no request.

use std::sync::Arc;
use std::time::Duration;

use weir_proto::v1;
use weir_proto::v1::JobManagerRole as Role;

use crate::cluster::Cluster;
use crate::raft::membership::Change;

const KEEP_EVERY: Duration = Duration::from_millis(200);

/// As long as this member leads: learners that have caught up become voters, and the log learns where members have moved.
pub async fn keep(cluster: Arc<Cluster>) {
    loop {
        tokio::time::sleep(KEEP_EVERY).await;
        let changes: Vec<Change> = {
            let view = cluster.term.view();
            let due = view.members.values().filter_map(|member| {
                if member.role() == Role::Learner {
                    return Some(Change::Promote(member.id));
                }
                Some(Change::Rejoin(v1::JobManagerMember {
                    address: cluster.term.raft.moved_to(member)?,
                    ..member.clone()
                }))
            });
            due.collect()
        };
        for change in changes {
            if let Err(error) = cluster.term.raft.change(change.clone()).await {
                tracing::debug!(?change, "not yet: {error}");
            }
        }
    }
}
