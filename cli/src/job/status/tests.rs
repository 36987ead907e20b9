use super::*;

/// A job with long names and large numbers in every column.
fn large_job() -> v1::GetJobResponse {
    let name = "Source: a_table_with_a_rather_long_name_for_the_orders".to_owned();
    let id = Some(v1::SubtaskId {
        vertex: 12,
        index: 4095,
    });
    let subtask = v1::SubtaskInfo {
        status: Some(v1::SubtaskStatus {
            subtask: id,
            state: v1::SubtaskState::EndOfData.into(),
            metrics: Some(v1::SubtaskMetrics {
                records_in: 9_999_999_999,
                records_out: 123_456_789_012_345,
                state_bytes: 1023 << 30,
                watermark_ms: -1000,
                ..Default::default()
            }),
        }),
        address: "weir-taskmanager-10.weir-taskmanager.prod.svc:6122".to_owned(),
        ..Default::default()
    };
    v1::GetJobResponse {
        failure: Some(v1::JobFailure {
            message: "a long explanation ".repeat(10),
            ..Default::default()
        }),
        vertices: vec![v1::VertexInfo {
            parallelism: 4096,
            own_parallelism: true,
            operators: vec![v1::OperatorInfo {
                uid: "f".repeat(32),
                name,
                ..Default::default()
            }],
            ..Default::default()
        }],
        activity: vec![v1::SubtaskActivity {
            subtask: id,
            records_in_per_second: 12_345_678.0,
            records_out_per_second: 999_000.0,
            busy: 1.0,
            pending_records: Some(98_765_432_109),
            ..Default::default()
        }],
        subtasks: vec![subtask],
        checkpoints: vec![v1::CheckpointInfo::default()],
        ..Default::default()
    }
}

#[test]
fn everything_fits_into_80_columns() {
    let text = text(&large_job(), Some(80));
    assert!(text.lines().all(|line| line.len() <= 80), "{text}");
    for part in [
        "12.3M",
        "98.8G records",
        "1969-12-31T23:59:59Z",
        &"f".repeat(32),
    ] {
        assert!(text.contains(part), "no {part} in:\n{text}");
    }
}

#[test]
fn sentences_stay_whole_in_a_pipe() {
    assert!(text(&large_job(), None).contains(&"a long explanation ".repeat(10)));
}
