//! Processes of an older release, which report no version.

use weir_jobmanager::meta::version::MAX_CLUSTER_VERSION;
use weir_proto::{JOB_GRAPH_VERSION, WEIR_VERSION};

use super::*;

fn newest_graph(checkpoints: &Path) -> v1::JobGraph {
    v1::JobGraph {
        format_version: JOB_GRAPH_VERSION,
        ..graph(checkpoints, 0)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_waits_for_a_task_manager_that_can_run_it() {
    let cluster = single().await;
    let address = &cluster.address;
    let _old = FakeTaskManager::start("old", std::slice::from_ref(address)).await;
    let request = submission("new", newest_graph(cluster.folder.path()));
    // The first call succeeds: a new cluster starts at the newest version.
    let response = jobs(address).submit_job(request).await.unwrap();
    let waiting = &response.get_ref().job_ids[0];
    eventually("the reason", || async {
        let reason = job(address, waiting).await?.job?.error;
        reason.contains("too old to run this job").then_some(())
    })
    .await;

    let request = submission("old", graph(cluster.folder.path(), 0));
    let running = submit(address, &request).await;
    in_state(address, &running, v1::JobState::Running, 0).await;
    let status = job(address, waiting).await.unwrap().job.unwrap();
    assert_eq!(status.attempt, 0);

    let described = jobs(address).get_cluster(v1::GetClusterRequest {}).await;
    let described = described.unwrap().into_inner();
    assert_eq!(described.cluster_version, MAX_CLUSTER_VERSION);
    assert_eq!(described.job_manager_infos[0].version, WEIR_VERSION);
    assert_eq!(described.task_managers[0].max_job_graph_version, 1);
    cluster.handle.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_older_job_manager_can_neither_join_nor_send_raft_messages() {
    let cluster = single().await;
    let mut raft = RaftTransportClient::new(connect(&cluster.address, None).unwrap());
    let step = v1::RaftStepRequest {
        cluster_id: "test".to_owned(),
        from: 2,
        to: 1,
        ..Default::default()
    };
    let join = v1::JoinRequest {
        cluster_id: "test".to_owned(),
        id: 2,
        ..Default::default()
    };
    for refusal in [
        raft.step(step).await.unwrap_err(),
        raft.join(join).await.unwrap_err(),
    ] {
        assert_eq!(refusal.code(), Code::PermissionDenied);
        assert!(refusal.message().contains("upgrade it"), "{refusal}");
    }
    cluster.handle.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_cluster_accepts_jobs_with_two_of_three_job_managers() {
    let folder = tempfile::tempdir().unwrap();
    let peers = addresses(3);
    let mut handles = Vec::new();
    for id in 1..=2 {
        let started = JobManager::start(config(folder.path(), id, &peers), CONNECTORS).await;
        handles.push(started.unwrap());
    }
    let leader = eventually("a leader", || async {
        handles.iter().position(JobManagerHandle::is_leader)
    })
    .await;
    let request = submission("r", newest_graph(folder.path()));
    let response = jobs(&peers[leader]).submit_job(request).await.unwrap();
    assert_eq!(response.into_inner().job_ids.len(), 1);
    for handle in handles {
        handle.shutdown().await;
    }
}
