use arrow::datatypes::{DataType, SchemaRef};
use weir_dataflow::testing::schema;
use weir_proto::v1::operator::Kind;

use super::*;
use crate::testing::{
    Fixture, TIME, after_restore, assert_frozen, lines, rows_in, rows_until, short, side_by_side,
    stored, time, window_join_spec, window_rows,
};

fn side() -> SchemaRef {
    schema(&[
        ("k", DataType::Int64),
        ("v", DataType::Utf8),
        ("ws", TIME),
        ("we", TIME),
    ])
}

fn fixture(kind: v1::JoinKind) -> Fixture {
    let spec = window_join_spec(kind, 2, 3);
    let output = match kind {
        v1::JoinKind::Semi | v1::JoinKind::Anti => side(),
        _ => side_by_side(&[side(), side()]),
    };
    Fixture::new(Kind::WindowJoin(spec), &[side(), side()], output)
}

/// `key value window`; windows are of a second.
fn rows(text: &str) -> Batch {
    window_rows(&side(), text)
}

fn joined(kind: v1::JoinKind) -> Vec<String> {
    let mut harness = fixture(kind).open();
    harness
        .push(0, rows("1 a 0\n2 b 0\nnull n 0\n1 c 1"))
        .unwrap();
    harness
        .push(1, rows("1 x 0\n1 y 0\n3 z 0\nnull m 0"))
        .unwrap();
    assert!(rows_until(&mut harness, 998).is_empty());
    harness.watermark(999).unwrap();
    short(harness.sorted_rows().unwrap())
}

#[test]
fn only_rows_of_one_window_and_key_meet() {
    assert_eq!(
        joined(v1::JoinKind::Inner),
        ["1 a 0 1 1 x 0 1", "1 a 0 1 1 y 0 1"]
    );
    assert_eq!(joined(v1::JoinKind::Semi), ["1 a 0 1"]);
    assert_eq!(joined(v1::JoinKind::Anti), ["2 b 0 1", "null n 0 1"]);
    assert_eq!(joined(v1::JoinKind::Left).len(), 4);
    assert_eq!(joined(v1::JoinKind::Right).len(), 4);
    assert_eq!(joined(v1::JoinKind::Full).len(), 6);
}

#[test]
fn rows_for_a_fired_window_are_dropped() {
    let mut harness = fixture(v1::JoinKind::Inner).open();
    harness.push(0, rows("1 a 0")).unwrap();
    harness.watermark(999).unwrap();
    harness.push(1, rows("1 x 0")).unwrap();
    harness.end().unwrap();
    assert!(harness.rows().unwrap().is_empty());
}

#[test]
fn a_window_that_has_fired_does_not_open_again_after_a_restore() {
    let kind = v1::JoinKind::Left;
    let seen = after_restore(
        &fixture(kind),
        &[rows_in(0, rows("1 a 0")), time(999)],
        &[rows_in(0, rows("1 late 0\n1 b 1")), time(1999)],
    );
    assert_eq!(short(seen), ["1 b 1 2 null null null null"]);
}

#[test]
fn waiting_rows_survive_a_restore_at_another_parallelism_and_leave_nothing_behind() {
    let kind = v1::JoinKind::Inner;
    let mut harness = fixture(kind).open();
    let left = lines(0..50, |k| format!("{k} a 0"));
    let right = lines(0..50, |k| format!("{k} x 0"));
    harness.push(0, rows(&left)).unwrap();
    harness.snapshot().unwrap();
    harness.push(1, rows(&right)).unwrap();
    let snapshot = harness.snapshot().unwrap();
    let mut all = Vec::new();
    for mut part in fixture(kind).rescale(&snapshot, 3) {
        part.end().unwrap();
        let mine = part.rows().unwrap();
        assert!(mine.len() < 40, "one subtask took {}", mine.len());
        all.extend(mine);
        assert_eq!(stored(&mut part), 0);
    }
    assert_eq!(all.len(), 50);
}

#[test]
fn without_memory_the_rows_wait_in_the_state() {
    use v1::JoinKind::{Anti, Full, Inner, Semi};
    for kind in [Inner, Full, Semi, Anti] {
        let run = |memory_bytes: usize, restores: bool| {
            let fixture = fixture(kind).with_memory(memory_bytes);
            let mut harness = fixture.open();
            // So many that a restore leaps over entries, more than once.
            for round in 0..14 {
                let left = lines(0..10, |k| format!("{k} a{round} {}", k % 3));
                let right = lines(5..15, |k| format!("{k} x{round} {}", k % 3));
                harness.push(0, rows(&left)).unwrap();
                harness.push(1, rows(&right)).unwrap();
                let snapshot = harness.snapshot().unwrap();
                if restores {
                    harness = fixture.restore(&snapshot);
                }
            }
            harness.watermark(1999).unwrap();
            harness.end().unwrap();
            assert_eq!(stored(&mut harness), 0);
            harness.sorted_rows().unwrap()
        };
        let expected = run(usize::MAX, false);
        // With some memory a part is in the state only, and what a snapshot wrote since then is in memory, too.
        for memory_bytes in [1, 2000, 4000, 6000, 8000, 12_000, usize::MAX] {
            assert_eq!(run(memory_bytes, false), expected, "{memory_bytes} bytes");
            assert_eq!(run(memory_bytes, true), expected, "{memory_bytes} bytes");
        }
    }
}

#[test]
fn rows_and_firings_behind_a_barrier_are_not_in_its_snapshot() {
    let many = |value: &str, window: u32| rows(&lines(0..20, |k| format!("{k} {value} {window}")));
    let before = [
        rows_in(0, many("a", 0)),
        rows_in(1, many("x", 0)),
        rows_in(0, many("b", 1)),
        rows_in(0, many("c", 2)),
    ];
    let behind = [
        rows_in(1, many("y", 1)),
        time(999),
        rows_in(0, many("d", 1)),
        rows_in(0, many("e", 2)),
        time(1999),
    ];
    assert_frozen(&fixture(v1::JoinKind::Full), &before, &behind);
}

#[test]
fn a_semi_join_with_a_condition_finds_a_late_partner_among_many() {
    use datafusion_physical_expr::expressions::{BinaryExpr, Column};
    let column = |index: usize| std::sync::Arc::new(Column::new("v", index));
    let equal = BinaryExpr::new(column(1), datafusion_expr::Operator::Eq, column(5));
    let condition = weir_expr::codec::encode(&(std::sync::Arc::new(equal) as _), "l.v = r.v");
    let spec = v1::WindowJoin {
        condition: Some(condition.unwrap()),
        ..window_join_spec(v1::JoinKind::Semi, 2, 3)
    };
    let mut harness = Fixture::new(Kind::WindowJoin(spec), &[side(), side()], side()).open();
    let numbered = |numbers: Vec<i32>| rows(&lines(numbers, |number| format!("1 {number} 0")));
    harness
        .push(0, numbered(vec![0, 31, 32, 500, 199]))
        .unwrap();
    harness.push(1, numbered((0..200).collect())).unwrap();
    let found = short(rows_until(&mut harness, 1000));
    assert_eq!(found, ["1 0 0 1", "1 31 0 1", "1 32 0 1", "1 199 0 1"]);
}
