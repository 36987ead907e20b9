use std::sync::Arc;

use arrow::array::BinaryArray;
use arrow::datatypes::{DataType, Field, Schema};
use datafusion_expr::Operator as Comparison;
use datafusion_physical_expr::PhysicalExpr;
use datafusion_physical_expr::expressions::{BinaryExpr, Column};
use weir_dataflow::schema::encode_schema;
use weir_proto::v1::match_value::Pick;
use weir_proto::v1::operator::Kind;

use super::*;
use crate::testing::{
    Fixture, after_restore, assert_frozen, assert_unaffected, integers, rows_in, rows_until, time,
};
use crate::testing::{timed_input as input, timed_rows as rows};

fn expr(expr: Arc<dyn PhysicalExpr>) -> v1::Expr {
    weir_expr::codec::encode(&expr, "test").unwrap()
}

fn value(index: usize) -> Arc<dyn PhysicalExpr> {
    Arc::new(Column::new(&format!("${index}"), index))
}

fn compare(left: usize, operator: Comparison, right: usize) -> v1::Expr {
    expr(Arc::new(BinaryExpr::new(
        value(left),
        operator,
        value(right),
    )))
}

/// `PATTERN (TOP DOWN+ UP)`: each row is lower than the one before, and the last one is higher.
fn spec() -> v1::MatchRecognize {
    let variable = |name: &str, max, condition| v1::PatternVariable {
        name: name.to_owned(),
        min: 1,
        max,
        greedy: max.is_none(),
        condition,
    };
    let pick = |variable, offset| v1::MatchValue {
        variable,
        pick: Pick::Last.into(),
        offset,
        function: String::new(),
        columns: vec![2],
    };
    // The row, the one before it, and the last of each variable.
    let values = vec![
        pick(None, 0),
        pick(None, 1),
        pick(Some(0), 0),
        pick(Some(1), 0),
        pick(Some(2), 0),
    ];
    let fields: Vec<Field> = (0..values.len())
        .map(|i| Field::new(format!("${i}"), DataType::Int64, true))
        .collect();
    let measure = |name: &str, index| v1::NamedExpr {
        name: name.to_owned(),
        expr: Some(expr(value(index))),
    };
    v1::MatchRecognize {
        partition_columns: vec![0],
        time_column: 1,
        pattern: vec![
            variable("TOP", Some(1), None),
            variable("DOWN", None, Some(compare(0, Comparison::Lt, 1))),
            variable("UP", Some(1), Some(compare(0, Comparison::Gt, 1))),
        ],
        values,
        value_schema: encode_schema(&Schema::new(fields)),
        measures: vec![measure("top", 2), measure("bottom", 3), measure("up", 4)],
        skip: SkipKind::PastLastRow.into(),
        ..v1::MatchRecognize::default()
    }
}

/// The output has the key and the three measures.
fn fixture(spec: v1::MatchRecognize) -> Fixture {
    Fixture::new(Kind::MatchRecognize(spec), &[input()], integers(4))
}

#[test]
fn rows_are_matched_in_the_order_of_time_and_late_ones_are_dropped() {
    let mut harness = fixture(spec()).open();
    harness
        .push(0, rows(&[(1, 30, 4), (1, 10, 9), (2, 20, 7), (1, 20, 6)]))
        .unwrap();
    assert!(rows_until(&mut harness, 30).is_empty());
    harness
        .push(0, rows(&[(1, 25, 1), (1, 40, 5), (2, 40, 3)]))
        .unwrap();
    assert_eq!(
        rows_until(&mut harness, 50),
        ["+I 1 9 4 5"],
        "the row of 25 was too late"
    );
    harness.push(0, rows(&[(2, 60, 8)])).unwrap();
    assert_eq!(rows_until(&mut harness, i64::MAX), ["+I 2 7 3 8"]);
}

#[test]
fn a_row_that_was_late_before_a_restore_is_in_no_match() {
    let seen = after_restore(
        &fixture(spec()),
        &[rows_in(0, rows(&[(1, 10, 9), (1, 20, 6)])), time(20)],
        &[
            rows_in(0, rows(&[(1, 15, 1), (1, 30, 4), (1, 40, 5)])),
            time(50),
        ],
    );
    assert_eq!(seen, ["+I 1 9 4 5"]);
}

/// The pattern after a Calc that has postponed the failures of the value under `key`.
fn postponing(key: &str) -> Fixture {
    let mut spec = spec();
    spec.postponed.insert(2, key.to_owned());
    let failing = with_failure(&rows(&[]), 0);
    Fixture::new(
        Kind::MatchRecognize(spec),
        &[failing.data().schema()],
        integers(4),
    )
}

/// The row at `time_ms` has failed under the key `k`.
fn with_failure(rows: &Batch, time_ms: i64) -> Batch {
    let times = millis(rows.data().column(1)).unwrap();
    let failures = times
        .values()
        .iter()
        .map(|time| (*time == time_ms).then_some(b"\x01k\x03bad"));
    let failures: ArrayRef = Arc::new(BinaryArray::from_iter(failures));
    let fields = [&input().fields()[..], &[Arc::new(postponed::field())]].concat();
    let columns = [rows.data().columns(), &[failures]].concat();
    Batch::inserts(RecordBatch::try_new(Arc::new(Schema::new(fields)), columns).unwrap())
}

#[test]
fn a_postponed_failure_survives_a_restore_unless_its_expression_is_edited() {
    let (first, rest) = (rows(&[(1, 10, 9), (1, 20, 6)]), rows(&[(1, 40, 7)]));
    // The failed row waits for the watermark, or is in a partial match.
    for watermark_ms in [0, 10] {
        let mut harness = postponing("k").open();
        harness.push(0, with_failure(&first, 10)).unwrap();
        rows_until(&mut harness, watermark_ms);
        let snapshot = harness.snapshot().unwrap();
        let error = postponing("k")
            .restore(&snapshot)
            .watermark(50)
            .unwrap_err();
        assert_eq!(error.to_string(), "bad");
        for (edited, rest) in [
            (postponing("other"), with_failure(&rest, 0)),
            (fixture(spec()), rest.clone()),
        ] {
            let mut harness = edited.restore(&snapshot);
            harness.push(0, rest).unwrap();
            assert_eq!(rows_until(&mut harness, 50), ["+I 1 9 6 7"]);
        }
    }
}

#[test]
fn rows_that_were_stored_without_failures_are_restored() {
    let mut harness = fixture(spec()).open();
    harness.push(0, rows(&[(1, 10, 9), (1, 20, 6)])).unwrap();
    rows_until(&mut harness, 10);
    let mut harness = postponing("k").restore(&harness.snapshot().unwrap());
    harness
        .push(0, with_failure(&rows(&[(1, 40, 7)]), 0))
        .unwrap();
    assert_eq!(rows_until(&mut harness, 50), ["+I 1 9 6 7"]);
}

#[test]
fn processing_time_takes_rows_as_they_come() {
    let mut spec = spec();
    spec.processing_time = true;
    let mut harness = fixture(spec).open();
    harness
        .push(0, rows(&[(1, 50, 9), (1, 10, 3), (1, 40, 5)]))
        .unwrap();
    assert_eq!(harness.rows().unwrap(), ["+I 1 9 3 5"]);
}

#[test]
fn restarts_at_other_parallelisms_and_little_memory_change_nothing() {
    // Zigzags of many keys: each falls for some rows and rises for one.
    let row = |n: i64| {
        let (key, step) = (n % 17, n / 17);
        let rises = step % (3 + key % 4) == 0;
        (key, n * 10, if rises { 1000 + step } else { 500 - step })
    };
    let count = assert_unaffected(&fixture(spec()), 0, |cluster, part| {
        cluster.push(&rows(&Vec::from_iter((part * 25..part * 25 + 25).map(row))));
        cluster.watermark(part * 250 + 205);
    });
    assert!(count > 50, "{count}");
}

#[test]
fn a_snapshot_holds_what_the_barrier_saw() {
    let before = [
        rows_in(
            0,
            rows(&[(1, 10, 9), (2, 10, 9), (3, 10, 9), (1, 20, 5), (2, 30, 4)]),
        ),
        time(20),
    ];
    let behind = [
        rows_in(0, rows(&[(1, 40, 2), (3, 40, 1)])),
        time(40),
        rows_in(0, rows(&[(1, 50, 7), (2, 60, 6)])),
        time(60),
    ];
    assert_frozen(&fixture(spec()), &before, &behind);
}

#[test]
fn rows_of_one_time_keep_their_order_when_a_batch_spans_a_long_time() {
    let mut harness = fixture(spec()).open();
    harness.push(0, rows(&[(1, 10, 9), (1, 300, 3)])).unwrap();
    harness
        .push(0, rows(&[(1, 300, 5), (2, 20_000, 0)]))
        .unwrap();
    assert_eq!(rows_until(&mut harness, 1000), ["+I 1 9 3 5"]);
}

#[test]
fn rows_of_one_time_keep_their_order_when_two_subtasks_become_one() {
    // Some of these keys are on the other subtask.
    for other in 2..10 {
        let mut cluster = fixture(spec()).with_memory(usize::MAX).cluster(&[0], 2);
        cluster.push(&rows(&[
            (1, 20, 9),
            (1, 100, 3),
            (other, 5, 0),
            (other, 200, 0),
        ]));
        cluster.watermark(10);
        cluster.restart(1);
        cluster.push(&rows(&[(1, 100, 5)]));
        cluster.watermark(50);
        cluster.watermark(300);
        assert_eq!(cluster.rows(), ["+I 1 9 3 5"], "beside key {other}");
    }
}
