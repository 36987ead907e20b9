use arrow::datatypes::DataType;
use weir_dataflow::testing::schema;
use weir_proto::v1::operator::Kind;

use super::*;
use crate::testing::{
    Fixture, TIME, after_restore, assert_frozen, create, integers, lines, order_by, rows_in,
    rows_until, short, side_by_side, sorted, stored, time, window_rows,
};

fn input() -> SchemaRef {
    schema(&[
        ("v", DataType::Int64),
        ("k", DataType::Int64),
        ("ws", TIME),
        ("we", TIME),
    ])
}

fn spec(start: u64, end: u64, output_rank: bool) -> v1::WindowRank {
    v1::WindowRank {
        partition_columns: vec![2, 3, 1],
        order: vec![order_by(0, true)],
        start,
        end,
        output_rank,
        window_start_column: 2,
        window_end_column: 3,
        ..Default::default()
    }
}

fn fixture(spec: &v1::WindowRank) -> Fixture {
    let output = side_by_side(&[input(), integers(spec.output_rank.into())]);
    Fixture::new(Kind::WindowRank(spec.clone()), &[input()], output)
}

/// `value key window`; windows are of a second.
fn rows(text: &str) -> Batch {
    window_rows(&input(), text)
}

#[test]
fn the_first_rows_come_at_the_end_of_the_window_with_their_numbers() {
    let mut harness = fixture(&spec(1, 2, true)).open();
    harness
        .push(0, rows("5 1 0\n9 1 0\n7 1 0\n1 2 0\n8 1 1"))
        .unwrap();
    assert!(rows_until(&mut harness, 998).is_empty());
    harness.watermark(999).unwrap();
    assert_eq!(
        short(harness.sorted_rows().unwrap()),
        ["1 2 0 1 1", "7 1 0 1 2", "9 1 0 1 1"]
    );
    // Late.
    harness.push(0, rows("10 1 0")).unwrap();
    harness.watermark(i64::MAX).unwrap();
    assert_eq!(short(harness.sorted_rows().unwrap()), ["8 1 1 2 1"]);
}

#[test]
fn a_window_that_has_fired_does_not_open_again_after_a_restore() {
    let spec = spec(1, 1, false);
    let seen = after_restore(
        &fixture(&spec),
        &[rows_in(0, rows("5 1 0")), time(999)],
        &[rows_in(0, rows("9 1 0\n7 1 1")), time(1999)],
    );
    assert_eq!(short(seen), ["7 1 1 2"]);
}

#[test]
fn each_key_has_one_result_if_subtasks_that_become_one_had_other_watermarks() {
    let mut cluster = fixture(&spec(1, 1, false)).cluster(&[2, 3, 1], 2);
    let all = |value: i64| rows(&lines(0..50, |k| format!("{value} {k} 0")));
    cluster.push(&all(1));
    cluster.subtasks[0].watermark(999).unwrap();
    let mut seen = cluster.rows();
    let fired = seen.len();
    assert!((1..50).contains(&fired), "{fired}");
    cluster.restart(1);
    cluster.push(&all(2));
    cluster.watermark(999);
    seen.extend(cluster.rows());
    assert_eq!(seen.len(), 50);
    assert!(seen[fired..].iter().all(|row| row.starts_with("+I 2 ")));
}

#[test]
fn memory_restores_and_dropping_rows_change_no_result() {
    for spec in [spec(1, 3, true), spec(2, 4, false)] {
        let run = |memory_bytes, restarts: bool| {
            let fixture = fixture(&spec).with_memory(memory_bytes);
            let mut cluster = fixture.cluster(&[2, 3, 1], 2);
            let mut seen = Vec::new();
            for step in 0..24i64 {
                let text = lines(0..12, |i| {
                    let value = (step * 31 + i * 17) % 101;
                    format!("{value} {} {}", i % 3, step / 4 + i % 2)
                });
                cluster.push(&rows(&text));
                if restarts && step % 5 == 2 {
                    cluster.restart(1 + (step % 3) as u32);
                }
                cluster.watermark(step / 4 * 1000 - 1);
                seen.extend(cluster.rows());
            }
            cluster.watermark(i64::MAX);
            seen.extend(cluster.rows());
            short(sorted(seen))
        };
        let expected = run(usize::MAX, false);
        assert_eq!(expected.len(), 7 * 9);
        for (memory_bytes, restarts) in [(1, false), (1, true), (usize::MAX, true)] {
            assert_eq!(run(memory_bytes, restarts), expected);
        }
    }
}

#[test]
fn rows_and_firings_behind_a_barrier_are_not_in_its_snapshot() {
    let spec = spec(1, 1, true);
    let many = |value: i64, window: u32| rows(&lines(0..9, |k| format!("{value} {k} {window}")));
    let before = [
        rows_in(0, many(1, 0)),
        rows_in(0, many(2, 1)),
        rows_in(0, many(3, 2)),
    ];
    let behind = [
        rows_in(0, many(4, 1)),
        time(999),
        rows_in(0, many(5, 2)),
        time(1999),
    ];
    assert_frozen(&fixture(&spec), &before, &behind);
}

#[test]
fn updates_are_refused() {
    let mut harness = fixture(&spec(1, 1, true)).open();
    let error = harness.push(0, rows("-D 5 1 0")).unwrap_err();
    assert!(error.to_string().contains("insert-only"), "{error}");
    assert!(create(Kind::WindowRank(spec(0, 1, true))).is_err());
}

#[test]
fn many_windows_keep_few_rows_in_memory_and_in_their_snapshots() {
    let mut harness = fixture(&spec(1, 3, false)).with_memory(1 << 20).open();
    let mut most = (0, 0);
    for value in 0..300 {
        // Each row displaces a stored one.
        harness
            .push(
                0,
                rows(&lines(0..50, |window| format!("{value} 1 {window}"))),
            )
            .unwrap();
        most = (
            most.0.max(harness.memory_bytes()),
            most.1.max(stored(&mut harness)),
        );
    }
    assert!(most.0 < 200_000 && most.1 <= 50 * 6, "{most:?}");
    let mut restored = fixture(&spec(1, 3, false)).restore(&harness.snapshot().unwrap());
    let found = rows_until(&mut restored, i64::MAX);
    let values = found.iter().map(|row| row.split(' ').nth(1).unwrap());
    assert_eq!(Vec::from_iter(values), ["299", "298", "297"].repeat(50));
}

#[test]
fn evicted_windows_drop_their_displaced_rows_too() {
    let mut harness = fixture(&spec(1, 3, false)).with_memory(30_000).open();
    let mut most = 0;
    for value in 0..300 {
        let copies = lines(0..50, |window| format!("{value} 1 {window}"));
        harness.push(0, rows(&copies)).unwrap();
        most = most.max(stored(&mut harness));
    }
    assert!(most <= 50 * 20, "{most} entries");
    let found = rows_until(&mut harness, i64::MAX);
    let values = found.iter().map(|row| row.split(' ').nth(1).unwrap());
    assert_eq!(Vec::from_iter(values), ["299", "298", "297"].repeat(50));
}

#[test]
fn ties_and_late_rows_are_the_same_however_long_rows_stay_undivided() {
    for (last_of_equal, expected) in [(false, [0, 1]), (true, [299, 298])] {
        let spec = v1::WindowRank {
            partition_columns: Vec::new(),
            last_of_equal,
            ..spec(1, 2, false)
        };
        for memory_bytes in [1, 50_000, usize::MAX] {
            let mut harness = fixture(&spec).with_memory(memory_bytes).open();
            let mut seen = Vec::new();
            for arrival in 0..300 {
                let copies = lines(0..20, |window| format!("7 {arrival} {window}"));
                harness.push(0, rows(&copies)).unwrap();
                if arrival == 0 {
                    seen = rows_until(&mut harness, 999);
                }
            }
            seen.extend(rows_until(&mut harness, i64::MAX));
            let arrivals = seen
                .iter()
                .map(|row| row.split(' ').nth(2).unwrap().parse::<u32>().unwrap());
            assert_eq!(
                Vec::from_iter(arrivals),
                [vec![0], expected.repeat(19)].concat()
            );
        }
    }
}
