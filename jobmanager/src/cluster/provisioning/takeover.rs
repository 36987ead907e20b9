//! Restarts jobs at once if their task managers ended while there was no leader, as after a
//! restart of the machine. The jobs would otherwise wait for `jobmanager.reattach_timeout_ms`.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::StreamExt;

use crate::cluster::Cluster;
use crate::cluster::watch::refuses_connections;
use crate::raft::meta::view::has_ended;

const PROBES_AT_ONCE: usize = 64;

pub(super) async fn report_dead_task_managers(cluster: Arc<Cluster>) {
    let expected: BTreeMap<String, String> = (cluster.term.view().jobs())
        .filter(|job| !has_ended(job.state()))
        .flat_map(|job| &job.slots)
        .map(|slot| (slot.task_manager_id.clone(), slot.address.clone()))
        .collect();
    let probe = |(id, address): (String, String)| {
        let cluster = Arc::clone(&cluster);
        async move {
            if refuses_connections(&address).await && !cluster.members.lock().knows(&id) {
                cluster.report_lost(&[id]);
            }
        }
    };
    let probes = futures::stream::iter(expected);
    probes.for_each_concurrent(PROBES_AT_ONCE, probe).await;
}
