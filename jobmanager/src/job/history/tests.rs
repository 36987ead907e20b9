use weir_job::testing::two_vertices;
use weir_proto::v1::checkpoint_stats::Status;

use super::operations::TooManyOperations;
use super::*;
use crate::checkpoint::coordinator::Request;

fn trigger(history: &mut Checkpoints, id: u64) {
    let request = Request::Trigger {
        id,
        kind: v1::SnapshotKind::Checkpoint,
        savepoint_base: String::new(),
        stop_sources: false,
        drain: false,
        unaligned_after_ms: None,
        begins_journals: false,
        defers_errors: false,
    };
    assert_eq!(history.trigger(&request, &two_vertices(2), 1000), Some(id));
}

fn info(checkpoint_id: u64) -> v1::CheckpointInfo {
    v1::CheckpointInfo {
        checkpoint_id,
        path: format!("chk-{checkpoint_id}"),
        ..Default::default()
    }
}

#[test]
fn the_checkpoint_history_has_failures_and_counts_beyond_its_length() {
    let mut history = Checkpoints::default();
    for id in 1..=40 {
        trigger(&mut history, id);
        history.complete(&info(id));
        history.end(id, None, 1100);
    }
    trigger(&mut history, 41);
    let part = v1::SubtaskAcknowledgement {
        checkpoint_id: 41,
        subtask: Some(v1::SubtaskId {
            vertex: 2,
            index: 1,
        }),
        sync_ms: 7,
        ..Default::default()
    };
    history.acknowledge(&part, 1200);
    history.acknowledge(&part, 1300);
    history.end(41, Some("timed out"), 1500);
    let job = v1::JobRecord {
        checkpoints: vec![info(40)],
        ..Default::default()
    };
    let list = history.list(&job, 2000);
    assert_eq!(
        (list.completed, list.failed, history.failed_in_row),
        (40, 1, 1)
    );
    assert_eq!(list.checkpoints.len(), checkpoints::KEPT);
    let failed = &list.checkpoints[0];
    assert_eq!(
        (failed.status(), failed.failure.as_str(), failed.duration_ms),
        (Status::Failed, "timed out", 500)
    );
    assert_eq!(
        (
            failed.acknowledged_subtasks,
            failed.total_subtasks,
            failed.vertices[1].sync_ms
        ),
        (1, 4, 7)
    );
    assert!(!list.checkpoints[1].discarded && list.checkpoints[2].discarded);
}

#[test]
fn a_checkpoint_that_reaches_the_log_after_its_attempt_ended_is_complete() {
    let mut history = Checkpoints::default();
    trigger(&mut history, 1);
    history.end(1, None, 1100);
    history.complete(&info(1));
    let list = history.list(&v1::JobRecord::default(), 2000);
    assert_eq!(
        (list.completed, list.failed, list.latest_failed),
        (1, 0, None)
    );
}

#[test]
fn failures_are_bounded_and_keep_their_root_cause() {
    let mut history = Failures::default();
    let trace = format!("Outer: ü\n{}Caused by: Root", "\tat ü.Frame\n".repeat(5000));
    (1..=20).for_each(|attempt| history.add(&trace, attempt, false, 0));
    let list = history.list(&v1::JobRecord {
        restarts: 20,
        ..Default::default()
    });
    assert_eq!(
        (list.failures.len(), list.truncated),
        (failures::KEPT, true)
    );
    let newest = &list.failures[0];
    assert_eq!(newest.attempt, 20);
    assert_eq!(
        newest.failure.as_ref().unwrap().message,
        "Outer: ü; caused by Root"
    );
    assert!(newest.details.len() < 17_000 && newest.details.ends_with("Caused by: Root"));
}

#[test]
fn only_ended_operations_are_forgotten() {
    let mut history = Operations::default();
    let operation = |id: u32| v1::JobOperation {
        trigger_id: id.to_string(),
        ..Default::default()
    };
    (0..1000).for_each(|id| history.begin("job", operation(id)).unwrap());
    assert_eq!(
        history.begin("job", operation(1000)),
        Err(TooManyOperations)
    );
    history.end("job", operation(5), 10);
    history.end("job", operation(6), 20);
    history.begin("job", operation(1000)).unwrap();
    let mut is_known = |id, now_ms| history.get("job", id, now_ms).is_some();
    assert!(!is_known("5", 30) && is_known("6", 30));
    assert!(!is_known("6", 4_000_000) && is_known("7", 4_000_000));
}

#[test]
fn settings_are_masked() {
    let mut graph = two_vertices(1);
    graph
        .options
        .insert("s3.secret-key".to_owned(), "hunter2".to_owned());
    assert_eq!(
        config(&graph, crate::testing::CONNECTORS).settings["s3.secret-key"],
        "******"
    );
}
