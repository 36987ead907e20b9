//! Requests that are refused at submission.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_request_id_cannot_be_reused_for_a_different_request() {
    let cluster = single().await;
    let request = submission("g1", graph(cluster.folder.path(), 0));
    let job_id = submit(&cluster.address, &request).await;
    let cancel = v1::CancelJobRequest {
        job_id: job_id.clone(),
    };
    jobs(&cluster.address).cancel_job(cancel).await.unwrap();
    assert_eq!(submit(&cluster.address, &request).await, job_id);

    let other_graph = submission("g1", graph(cluster.folder.path(), 1000));
    let from_savepoint = v1::SubmitJobRequest {
        from_savepoint: "/savepoint".to_owned(),
        ..request
    };
    for different in [other_graph, from_savepoint] {
        let refusal = jobs(&cluster.address).submit_job(different).await;
        let refusal = refusal.unwrap_err();
        assert_eq!(refusal.code(), Code::AlreadyExists);
        assert!(refusal.message().contains(&job_id), "{refusal}");
    }
    cluster.handle.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unwritable_checkpoint_directory_fails_the_submission() {
    let cluster = single().await;
    // Not even root can create a directory below a file.
    let file = cluster.folder.path().join("file");
    std::fs::write(&file, "").unwrap();
    let request = submission("r", graph(&file.join("checkpoints"), 100));
    let mut client = jobs(&cluster.address);
    let refusal = client.submit_job(request).await.unwrap_err();
    for part in ["file/checkpoints is not writable", "checkpointing.dir"] {
        assert!(refusal.message().contains(part), "{refusal}");
    }
    let listed = client.list_jobs(v1::ListJobsRequest {}).await.unwrap();
    assert_eq!(listed.into_inner().jobs, []);
    cluster.handle.shutdown().await;
}
