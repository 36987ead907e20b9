//! Notices the death of a task manager at once: an open call to it ends when its process does, and its address then refuses connections. A task
//! manager that is only silent (its machine or network is gone) is left to its lease.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use tonic::{Code, Status};
use weir_common::retry::Retry;
use weir_proto::v1;

use crate::cluster::Cluster;

const OPEN_TIMEOUT: Duration = Duration::from_secs(5);
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// A call that stayed open for longer than this says nothing about the next one.
const CALM: Duration = Duration::from_secs(10);

/// Until the task manager is dead, or unknown to this leader for another reason.
pub async fn watch(cluster: Arc<Cluster>, id: String, address: String, profile: String) {
    let mut failures = 0;
    while cluster.members.lock().knows(&id) {
        let opened = tokio::time::Instant::now();
        let refusal = stay_open(&cluster, &id, &address, &profile).await;
        if is_dead(refusal.as_ref(), &address).await {
            cluster.dead(&id, &address);
            return;
        }
        if let Some(refusal) = refusal {
            if failures == 0 {
                tracing::warn!(
                    task_manager = %id, address,
                    "cannot connect to the task manager, retrying: {}", refusal.message()
                );
            }
            cluster.set_connectable(&id, false);
        }
        if opened.elapsed() > CALM {
            failures = 0;
        }
        failures += 1;
        tokio::time::sleep(Retry::CALLS.delay(failures)).await;
    }
}

/// Until the call ends; the error if it could not even be opened.
async fn stay_open(cluster: &Cluster, id: &str, address: &str, profile: &str) -> Option<Status> {
    let request = v1::WatchRequest {
        cluster_id: cluster.env.cluster_id.clone(),
        task_manager_id: id.to_owned(),
    };
    let mut client = match cluster.task_managers.client(address, profile) {
        Ok(client) => client,
        Err(status) => return Some(status),
    };
    match tokio::time::timeout(OPEN_TIMEOUT, client.watch(request)).await {
        Ok(Ok(answer)) => {
            cluster.set_connectable(id, true);
            let mut open = answer.into_inner();
            while let Ok(Some(_)) = open.message().await {}
            None
        }
        Ok(Err(status)) => Some(status),
        Err(_) => Some(Status::deadline_exceeded("timed out")),
    }
}

/// Of a process whose call has ended.
async fn is_dead(refusal: Option<&Status>, address: &str) -> bool {
    let is_replaced = refusal.map(Status::code) == Some(Code::FailedPrecondition);
    is_replaced || refuses_connections(address).await
}

/// Whether no process listens at a task manager's address any more.
pub async fn refuses_connections(address: &str) -> bool {
    let connected =
        tokio::time::timeout(PROBE_TIMEOUT, weir_proto::transport::probe(address)).await;
    matches!(connected, Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_refused_connection_or_another_process_means_death() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let ended = Status::unavailable("the connection was reset");
        assert!(!is_dead(Some(&ended), &address).await);
        assert!(!is_dead(None, &address).await);
        let other = Status::failed_precondition("this is task manager b");
        assert!(is_dead(Some(&other), &address).await);
        drop(listener);
        assert!(is_dead(None, &address).await);
    }
}
