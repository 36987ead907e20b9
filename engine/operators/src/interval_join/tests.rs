use weir_dataflow::row_problems::ProblemKind;
use weir_dataflow::testing::Harness;
use weir_proto::v1::operator::Kind;

use super::*;
use crate::testing::conditions::{self, Condition};
use crate::testing::timed_join::{self, many, rows};
use crate::testing::{
    Fixture, after_restore, assert_frozen, join_spec, lines, rows_in, short, sorted, stored, time,
};

mod growth;
mod model;

/// Partners are from `lower` to `upper` seconds older than the left row.
fn fixture(kind: JoinKind, lower: i64, upper: i64, memory_bytes: usize) -> Fixture {
    let spec = v1::IntervalJoin {
        join: Some(join_spec(kind, false)),
        left_time: 2,
        right_time: 2,
        lower_ms: lower * 1000,
        upper_ms: upper * 1000,
        processing_time: false,
    };
    if kind.is_filter() {
        let side = rows("1 a 0").schema();
        let fixture = Fixture::new(
            Kind::IntervalJoin(spec),
            &[side.clone(), side.clone()],
            side,
        );
        return fixture.with_memory(memory_bytes);
    }
    timed_join::fixture(Kind::IntervalJoin(spec), memory_bytes)
}

/// A [`fixture`] for the rows of [`conditions`].
fn with_condition(kind: JoinKind, (lower, upper): (i64, i64), condition: Condition) -> Fixture {
    let spec = v1::IntervalJoin {
        join: Some(v1::Join {
            condition: condition.stored(),
            ..join_spec(kind, false)
        }),
        left_time: 3,
        right_time: 3,
        lower_ms: lower * 1000,
        upper_ms: upper * 1000,
        processing_time: false,
    };
    let inputs = [conditions::side(), conditions::side()];
    Fixture::new(Kind::IntervalJoin(spec), &inputs, conditions::output(kind))
}

/// As [`timed_join::script`], with each step's rows sorted and without `+I`.
fn run(fixture: &Fixture, steps: &[&str]) -> Vec<Vec<String>> {
    let seen = timed_join::script(fixture, steps).into_iter();
    seen.map(|rows| short(sorted(rows))).collect()
}

const MEMORY: usize = 1 << 20;

#[test]
fn only_rows_near_each_other_meet() {
    for memory in [MEMORY, 0] {
        let seen = run(
            &fixture(JoinKind::Inner, -1, 2, memory),
            &[
                "L:1 a 10; 2 b 10; null n 10",
                "R:1 w 7; 1 x 8; 1 y 11; 1 z 12; null m 10",
                "L:1 c 13",
            ],
        );
        assert_eq!(seen[0], Vec::<String>::new());
        assert_eq!(seen[1], ["1 a 10 1 x 08", "1 a 10 1 y 11"]);
        assert_eq!(seen[2], ["1 c 13 1 y 11", "1 c 13 1 z 12"]);
    }
}

#[test]
fn a_row_that_stays_alone_comes_when_nothing_can_join_it_any_more() {
    for memory in [MEMORY, 0] {
        let seen = run(
            &fixture(JoinKind::Full, -1, 2, memory),
            &[
                "L:1 a 10; 2 b 10; null n 10",
                "R:1 x 11; 3 y 10",
                "W:11",
                "W:12",
                "W:13",
            ],
        );
        assert_eq!(seen[0], Vec::<String>::new());
        assert_eq!(seen[1], ["1 a 10 1 x 11"]);
        assert_eq!(seen[2], Vec::<String>::new());
        assert_eq!(
            seen[3],
            ["2 b 10 null null null", "null n 10 null null null"]
        );
        assert_eq!(seen[4], ["null null null 3 y 10"]);
    }
}

#[test]
fn a_late_row_meets_who_is_still_there() {
    for memory in [MEMORY, 0] {
        let seen = run(
            &fixture(JoinKind::Left, -1, 2, memory),
            &["R:1 x 8; 1 y 11", "W:11", "L:1 late 10", "L:1 later 9"],
        );
        // The row of second 8 could be met until second 10.
        assert_eq!(seen[2], ["1 late 10 1 y 11"]);
        assert_eq!(seen[3], ["1 later 09 null null null"]);
    }
}

#[test]
fn late_rows_do_not_wait_for_each_other_after_a_restore() {
    let seen = after_restore(
        &fixture(JoinKind::Left, -1, 2, MEMORY),
        &[time(11_000)],
        &[rows_in(1, rows("1 x 8")), rows_in(0, rows("1 late 9"))],
    );
    assert_eq!(seen, ["+I 1 late 1970-01-01T00:00:09 null null null"]);
}

#[test]
fn all_partners_may_be_earlier() {
    for memory in [MEMORY, 0] {
        let seen = run(
            &fixture(JoinKind::Full, 2, 3, memory),
            &["R:1 x 5; 1 y 9", "W:6", "L:1 a 8", "L:1 b 9", "W:10"],
        );
        assert_eq!(seen[2], ["1 a 08 1 x 05"]);
        // What can be a partner is two seconds older than the row, and may still come.
        assert_eq!(seen[3], Vec::<String>::new());
        assert_eq!(seen[4], ["1 b 09 null null null"]);
    }
}

#[test]
fn a_batch_meets_its_partners_among_many_rows_of_one_key() {
    for memory in [MEMORY, 3000, 0] {
        let waiting = format!("R:{}", lines(0..60, |second| format!("1 x {second}")));
        let seen = run(
            &fixture(JoinKind::Inner, 0, 0, memory),
            &[&waiting, "L:1 a 58; 1 b 59", "L:1 c 10; 1 d 50"],
        );
        assert_eq!(seen[1], ["1 a 58 1 x 58", "1 b 59 1 x 59"]);
        assert_eq!(seen[2], ["1 c 10 1 x 10", "1 d 50 1 x 50"]);
    }
}

#[test]
fn windows_behind_it_see_no_late_row() {
    let mut harness = fixture(JoinKind::Left, -5, 2, MEMORY).open();
    assert_eq!(harness.watermark(20_000).unwrap(), 15_000);
}

#[test]
fn nothing_is_left_in_the_state_when_all_has_ended() {
    for memory in [MEMORY, 0] {
        let mut harness = fixture(JoinKind::Full, -1, 2, memory).open();
        let many = |value: &str| lines(0..40, |k| format!("{k} {value} {}", k % 20));
        harness.push(0, rows(&many("a"))).unwrap();
        harness.snapshot().unwrap();
        harness.push(1, rows(&many("x"))).unwrap();
        assert!(stored(&mut harness) > 0);
        harness.end().unwrap();
        assert_eq!(harness.rows().unwrap().len(), 40);
        assert_eq!(stored(&mut harness), 0);
    }
}

#[test]
fn rows_that_wait_survive_a_restore_at_another_parallelism() {
    let fixture = fixture(JoinKind::Left, -1, 2, MEMORY);
    let mut harness = fixture.open();
    harness.push(0, many(50, "a", 10)).unwrap();
    harness.push(1, rows("7 x 10")).unwrap();
    let snapshot = harness.snapshot().unwrap();
    for memory in [MEMORY, 0] {
        let mut all = Vec::new();
        for mut part in fixture.with_memory(memory).rescale(&snapshot, 3) {
            part.end().unwrap();
            all.extend(part.rows().unwrap());
        }
        assert_eq!(all.len(), 49, "the matched row is not emitted again");
    }
}

#[test]
fn what_comes_behind_a_barrier_is_not_in_its_snapshot() {
    let before = [
        rows_in(0, many(20, "a", 1)),
        rows_in(1, many(20, "x", 2)),
        rows_in(0, many(20, "b", 9)),
    ];
    let behind = [
        rows_in(1, many(20, "y", 9)),
        time(8000),
        rows_in(0, many(20, "c", 10)),
        time(20_000),
    ];
    assert_frozen(&fixture(JoinKind::Full, -1, 2, MEMORY), &before, &behind);
}

#[test]
fn a_row_whose_range_has_expired_is_reported() {
    let fixture = fixture(JoinKind::Inner, -1, 2, MEMORY);
    let context = fixture.context(0, 1);
    let problems = context.info.row_problems.clone();
    let mut harness =
        weir_dataflow::testing::Harness::open_with(fixture.operator(), context).unwrap();
    harness.push(1, rows("1 x 19")).unwrap();
    harness.watermark(20_000).unwrap();
    harness.push(0, rows("1 a 10; 1 b 18; 1 c 30")).unwrap();
    harness.end().unwrap();
    let late = &problems.list()[0];
    assert_eq!((late.count, late.event_time_ms), (1, Some(20_000)));
}

#[test]
fn only_a_late_row_that_is_not_emitted_counts_as_dropped() {
    let fixture = fixture(JoinKind::Left, -1, 1, MEMORY);
    let context = fixture.context(0, 1);
    let problems = context.info.row_problems.clone();
    let mut harness = Harness::open_with(fixture.operator(), context).unwrap();
    harness.watermark(30_000).unwrap();
    harness.push(0, rows("1 a 10; 1 b 10")).unwrap();
    harness.push(1, rows("1 x 10")).unwrap();
    assert_eq!(harness.rows().unwrap().len(), 2);
    let counts = Vec::from_iter(problems.list().iter().map(|late| (late.kind(), late.count)));
    assert_eq!(counts, [(ProblemKind::Late, 1), (ProblemKind::Padded, 2)]);
}

#[test]
fn an_anti_join_emits_only_what_the_watermark_proves_and_then_keeps_nothing() {
    let fixture = fixture(JoinKind::Anti, -5, 0, MEMORY);
    let context = fixture.context(0, 1);
    let problems = context.info.row_problems.clone();
    let mut harness = Harness::open_with(fixture.operator(), context).unwrap();
    harness.push(1, rows("1 x 8")).unwrap();
    assert_eq!(harness.watermark(10_000).unwrap(), 4999);
    harness.push(1, rows("2 y 10")).unwrap();
    harness.push(0, rows("1 late 7; 2 a 10; 3 b 10")).unwrap();
    assert_eq!(harness.watermark(15_000).unwrap(), 9999);
    assert!(harness.rows().unwrap().is_empty());
    harness.watermark(15_001).unwrap();
    assert_eq!(harness.rows().unwrap(), ["+I 3 b 1970-01-01T00:00:10"]);
    let late = &problems.list()[0];
    assert_eq!((late.kind(), late.count), (ProblemKind::Late, 1));
    harness.watermark(59_000).unwrap();
    assert_eq!(stored(&mut harness), 0);
}

#[test]
fn a_late_row_of_a_semi_or_anti_join_is_reported_if_it_finds_no_partner() {
    for (kind, input) in [
        (JoinKind::Semi, 0),
        (JoinKind::Semi, 1),
        (JoinKind::Anti, 1),
    ] {
        let fixture = fixture(kind, -5, 0, MEMORY);
        let context = fixture.context(0, 1);
        let problems = context.info.row_problems.clone();
        let mut harness = Harness::open_with(fixture.operator(), context).unwrap();
        let stored = ["1 forgotten 9; 2 kept 11", "1 forgotten 4; 2 kept 8"][input];
        harness.push(1 - input, rows(stored)).unwrap();
        harness.watermark(10_000).unwrap();
        let late = rows("1 a 9; 2 b 9; null c 9; 3 punctual 10");
        harness.push(input, late).unwrap();
        let late = &problems.list()[0];
        assert_eq!((late.kind(), late.count), (ProblemKind::Late, 1));
    }
}
