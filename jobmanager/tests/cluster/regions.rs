//! Region failover when a call to a task manager fails before its loss is known.

use weir_proto::v1;

use super::{FakeTaskManager, eventually, graph, in_state, single, submission, submit};

#[tokio::test(flavor = "multi_thread")]
async fn a_task_manager_that_dies_during_a_commit_spares_other_pipelines() {
    let cluster = single().await;
    let job_managers = std::slice::from_ref(&cluster.address);
    let mut task_managers = [
        FakeTaskManager::start("tm-1", job_managers).await,
        FakeTaskManager::start("tm-2", job_managers).await,
    ];
    // Vertices 1 and 2 need only the first slot, and vertices 3 and 4 need both task managers.
    let mut pipelines = graph(&cluster.folder.path().join("checkpoints"), 50);
    let mut wide = pipelines.vertices.clone();
    for (narrow, wide) in pipelines.vertices.iter_mut().zip(&mut wide) {
        (narrow.parallelism, wide.parallelism) = (1, 4);
        wide.id += 2;
        wide.chain[0].uid = format!("uid-{}", wide.id);
    }
    pipelines.vertices.extend(wide);
    pipelines.edges.push(v1::Edge {
        id: 2,
        source_vertex: 3,
        target_vertex: 4,
        ..pipelines.edges[0].clone()
    });
    let job_id = submit(&cluster.address, &submission("r", pipelines)).await;
    in_state(&cluster.address, &job_id, v1::JobState::Running, 1).await;

    task_managers.sort_by_key(|task_manager| {
        task_manager.seen.lock().running[&(job_id.clone(), 1)].contains_key(&(1, 0))
    });
    let [victim, survivor] = &task_managers;
    victim.seen.lock().dies_in_commit = true;
    let kept = eventually("the cancellation", || async {
        survivor.seen.lock().kept_vertices.first().cloned()
    });
    assert_eq!(kept.await, [1, 2]);
    cluster.handle.shutdown().await;
}
