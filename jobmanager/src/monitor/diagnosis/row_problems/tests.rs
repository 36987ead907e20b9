use weir_common::settings::TOLERATED_SHARE;

use super::*;

fn judged(problem: &v1::RowProblem, reporters: u32) -> Vec<v1::RowProblem> {
    judged_in(None, problem, reporters)
}

/// A source whose two subtasks read 500 rows per second each. The first `reporters` have the problem.
fn judged_in(
    graph: Option<&v1::JobGraph>,
    problem: &v1::RowProblem,
    reporters: u32,
) -> Vec<v1::RowProblem> {
    let mut job = v1::GetJobResponse {
        vertices: vec![v1::VertexInfo::default()],
        ..Default::default()
    };
    for index in 0..2 {
        let subtask = Some(v1::SubtaskId { vertex: 0, index });
        job.activity.push(v1::SubtaskActivity {
            subtask,
            records_in_per_second: 500.0,
            row_problems: Vec::from_iter((index < reporters).then(|| problem.clone())),
            ..Default::default()
        });
        let metrics = Some(v1::SubtaskMetrics {
            records_in: 1,
            ..Default::default()
        });
        let status = Some(v1::SubtaskStatus {
            subtask,
            metrics,
            ..Default::default()
        });
        job.subtasks.push(v1::SubtaskInfo {
            status,
            ..Default::default()
        });
    }
    let problems = take_row_problems(&mut job, graph);
    assert!(
        job.activity
            .iter()
            .all(|activity| activity.row_problems.is_empty())
    );
    problems
}

fn problem(kind: Kind) -> v1::RowProblem {
    v1::RowProblem {
        kind: kind.into(),
        operator: "Window".to_owned(),
        count: 20,
        per_second: 6.0,
        ..Default::default()
    }
}

#[test]
fn the_share_of_the_input_decides() {
    let late = problem(Kind::Late);
    assert_eq!(judged(&late, 1)[0].severity(), Severity::Minor);
    let both = &judged(&late, 2)[0];
    assert_eq!(both.severity(), Severity::Serious);
    assert_eq!(both.cause, "'Window' has dropped 40 late rows");
}

#[test]
fn a_future_event_time_blocks_at_any_rate() {
    let mut late = problem(Kind::Late);
    (late.per_second, late.event_time_ms) = (0.0, Some(2 * IMPLAUSIBLE_MS + 61_000));
    let found = &judged(&late, 1)[0];
    assert_eq!(found.severity(), Severity::Blocking);
    assert!(found.cause.ends_with("1970-01-03 00:01:01"), "{found:?}");
}

#[test]
fn a_column_must_be_null_in_every_subtask() {
    let mut column = problem(Kind::AlwaysNull);
    assert!(judged(&column, 1).is_empty());
    assert_eq!(judged(&column, 2)[0].severity(), Severity::Minor);
    column.reason = "the records have a field 'orderId'".to_owned();
    assert_eq!(judged(&column, 2)[0].severity(), Severity::Serious);
}

#[test]
fn a_job_sets_its_tolerated_share() {
    for (kind, per_second, share, expected) in [
        (Kind::Late, 6.0, "0", Severity::Serious),
        (Kind::Late, 150.0, "0.2", Severity::Minor),
        (Kind::Late, 250.0, "0.2", Severity::Serious),
        (Kind::Skipped, 9000.0, "0.95", Severity::Minor),
        (Kind::Skipped, 9000.0, "0.85", Severity::Serious),
        (Kind::Nulled, 9000.0, "1", Severity::Minor),
    ] {
        let graph = v1::JobGraph {
            options: [(TOLERATED_SHARE.key.to_owned(), share.to_owned())].into(),
            ..Default::default()
        };
        let reported = v1::RowProblem {
            per_second,
            ..problem(kind)
        };
        let found = &judged_in(Some(&graph), &reported, 1)[0];
        assert_eq!(found.severity(), expected, "{share}: {found:?}");
        assert_eq!(
            found.next_step.contains(TOLERATED_SHARE.key),
            expected == Severity::Serious
        );
    }
}

#[test]
fn dead_letters_are_as_serious_as_dropped_rows() {
    const SETTING: &str = "table.exec.dead-letter-table";
    assert!(
        judged(&problem(Kind::Late), 2)[0]
            .next_step
            .contains(SETTING)
    );
    let failed = v1::RowProblem {
        dead_lettered: true,
        ..problem(Kind::Failed)
    };
    let found = &judged(&failed, 2)[0];
    assert_eq!(found.severity(), Severity::Serious);
    assert_eq!(
        found.cause,
        "'Window' has sent 40 failed rows to the dead-letter table"
    );
    assert!(!found.next_step.contains(SETTING));
}
