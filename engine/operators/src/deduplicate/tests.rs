use arrow::datatypes::DataType;
use weir_dataflow::testing::{Harness, schema};
use weir_proto::v1::operator::Kind;

use super::*;
use crate::testing::{
    Fixture, TIME, after_restore, assert_frozen, assert_unaffected, lines, parse, rows_in, tick,
    time,
};

fn input() -> SchemaRef {
    schema(&[("v", DataType::Utf8), ("k", DataType::Int64), ("t", TIME)])
}

fn spec(keep_last: bool, by_time: bool) -> v1::Deduplicate {
    v1::Deduplicate {
        key_columns: vec![1],
        time_column: by_time.then_some(2),
        keep_last,
        emit_update_before: true,
        state_ttl_ms: 0,
        holds_output: false,
    }
}

fn fixture(spec: &v1::Deduplicate) -> Fixture {
    Fixture::new(Kind::Deduplicate(spec.clone()), &[input()], input())
}

/// Times are milliseconds, below 1000.
fn rows(text: &str) -> Batch {
    let with_time = |line: &str| match line.rsplit_once(' ') {
        Some((rest, "null")) => format!("{rest} null"),
        Some((rest, time)) => format!("{rest} 1970-01-01T00:00:00.{time:0>3}"),
        None => line.to_owned(),
    };
    parse(&input(), &lines(text.lines(), with_time))
}

/// With times as [`rows`] takes them.
fn shown(harness: &mut Harness) -> Vec<String> {
    let short = |row: String| match row.rsplit_once(" 1970-01-01T00:00:00") {
        Some((rest, time)) => {
            let time = time.trim_start_matches(['.', '0']);
            format!("{rest} {time}")
        }
        None => row,
    };
    harness.rows().unwrap().into_iter().map(short).collect()
}

fn push(harness: &mut Harness, text: &str) -> Vec<String> {
    harness.push(0, rows(text)).unwrap();
    shown(harness)
}

#[test]
fn the_first_row_that_comes_stays() {
    let mut harness = fixture(&spec(false, false)).open();
    assert_eq!(
        push(&mut harness, "a 1 5\nb 1 4\nc 2 9"),
        ["+I a 1 5", "+I c 2 9"]
    );
    assert_eq!(push(&mut harness, "d 1 1\ne 3 1"), ["+I e 3 1"]);
}

#[test]
fn the_last_row_that_comes_takes_the_place_of_the_one_before() {
    let mut harness = fixture(&spec(true, false)).open();
    assert_eq!(
        push(&mut harness, "a 1 5\nb 1 4\nc 2 9"),
        ["+I b 1 4", "+I c 2 9"]
    );
    assert_eq!(
        push(&mut harness, "d 1 1\ne 3 1"),
        ["-U b 1 4", "+U d 1 1", "+I e 3 1"]
    );
    let mut without = spec(true, false);
    without.emit_update_before = false;
    let mut harness = fixture(&without).open();
    assert_eq!(push(&mut harness, "a 1 5"), ["+I a 1 5"]);
    assert_eq!(push(&mut harness, "b 1 5"), ["+U b 1 5"]);
}

#[test]
fn by_rowtime_a_row_of_the_same_time_is_a_later_one() {
    let mut harness = fixture(&spec(true, true)).open();
    assert_eq!(push(&mut harness, "a 1 5\nb 1 4\nc 1 5"), ["+I c 1 5"]);
    assert!(push(&mut harness, "d 1 4\ne 1 null").is_empty());
    assert_eq!(push(&mut harness, "f 1 5"), ["-U c 1 5", "+U f 1 5"]);
}

#[test]
fn the_first_row_by_rowtime_waits_for_the_watermark() {
    let mut harness = fixture(&spec(false, true)).open();
    assert!(push(&mut harness, "a 1 50\nb 1 40\nc 1 40\nd 2 30\ne 3 90").is_empty());
    assert!(push(&mut harness, "f 2 31").is_empty());
    harness.watermark(40).unwrap();
    assert_eq!(shown(&mut harness), ["+I d 2 30", "+I b 1 40"]);
    // A late row, one of a key that is done, and one of a new key.
    assert!(push(&mut harness, "g 3 39\nh 1 41\ni 4 40").is_empty());
    harness.watermark(i64::MAX).unwrap();
    assert_eq!(shown(&mut harness), ["+I i 4 40", "+I e 3 90"]);
}

#[test]
fn a_row_that_was_late_before_a_restore_is_not_the_first() {
    let spec = spec(false, true);
    let seen = after_restore(
        &fixture(&spec),
        &[rows_in(0, rows("a 1 50")), time(60)],
        &[rows_in(0, rows("b 2 55\nc 2 70")), time(100)],
    );
    assert_eq!(seen, ["+I c 2 1970-01-01T00:00:00.070"]);
}

#[test]
fn a_row_of_nulls_behind_its_key_waits_over_a_restore() {
    let mut spec = spec(false, true);
    spec.key_columns = vec![1, 2];
    let seen = after_restore(
        &fixture(&spec),
        &[rows_in(0, rows("null 1 50\nnull 2 70")), time(60)],
        &[rows_in(0, rows("null 2 70")), time(100)],
    );
    assert_eq!(seen, ["+I null 2 1970-01-01T00:00:00.070"]);
}

#[test]
fn memory_and_restores_change_no_result() {
    for (keep_last, by_time) in [(false, false), (true, false), (false, true), (true, true)] {
        let spec = spec(keep_last, by_time);
        let count = assert_unaffected(&fixture(&spec), 1, |cluster, step| {
            let line = |i: i64| {
                let (key, time) = ((step * 7 + i * 3) % 23, step * 10 + (i * 37) % 50);
                format!("r{step}.{i} {key} {time}\n")
            };
            cluster.push(&rows(&(0..10).map(line).collect::<String>()));
            cluster.watermark(step * 10);
        });
        assert!(count > 20);
    }
}

#[test]
fn rows_and_firings_behind_a_barrier_are_not_in_its_snapshot() {
    for (keep_last, by_time) in [(false, false), (true, true), (false, true)] {
        let spec = spec(keep_last, by_time);
        let many =
            |value: &str, at: i64| rows(&lines(0..20, |k| format!("{value} {k} {}", at + k)));
        let before = [
            rows_in(0, many("a", 100)),
            time(104),
            rows_in(0, many("b", 100)),
        ];
        let behind = [
            rows_in(0, many("c", 110)),
            time(112),
            rows_in(0, many("d", 90)),
        ];
        assert_frozen(&fixture(&spec), &before, &behind);
    }
}

#[test]
fn an_updating_input_is_refused() {
    let mut harness = fixture(&spec(true, false)).open();
    let error = harness.push(0, rows("-D a 1 5")).unwrap_err();
    assert!(error.to_string().contains("insert-only"), "{error}");
}

#[test]
fn the_last_rows_in_front_of_a_barrier_have_their_whole_life_after_a_restore() {
    let mut spec = spec(true, false);
    spec.state_ttl_ms = 800;
    let seen = after_restore(
        &fixture(&spec),
        &[
            rows_in(0, rows("a 1 1")),
            tick(800),
            rows_in(0, rows("b 1 2")),
        ],
        &[tick(900), rows_in(0, rows("c 1 3"))],
    );
    let changes: Vec<&str> = seen.iter().map(|row| &row[..4]).collect();
    assert_eq!(changes, ["+U c", "-U b"]);
}
