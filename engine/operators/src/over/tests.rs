use std::collections::BTreeMap;

use proptest::prelude::*;
use weir_dataflow::testing::Harness;
use weir_proto::v1::operator::Kind;

use super::*;
use crate::testing::{
    Fixture, after_restore, assert_frozen, at, cell, integers, lines, parse, rows_in, rows_until,
    side_by_side, sorted, time,
};
use crate::testing::{over_spec as spec, timed_input as input, timed_rows as rows};

fn fixture(spec: &v1::OverAggregate) -> Fixture {
    let output = side_by_side(&[input(), integers(spec.calls.len())]);
    Fixture::new(Kind::OverAggregate(spec.clone()), &[input()], output)
}

/// What stands behind the input's columns.
fn results(lines: Vec<String>) -> Vec<String> {
    let behind = |line: &String| line.split(' ').skip(4).collect::<Vec<_>>().join(" ");
    lines.iter().map(behind).collect()
}

#[test]
fn rows_wait_for_the_watermark_and_come_in_the_order_of_time() {
    let mut harness = fixture(&spec(true, None, &["SUM 2", "ROW_NUMBER"])).open();
    harness
        .push(0, rows(&[(1, 30, 3), (1, 10, 1), (2, 20, 5)]))
        .unwrap();
    assert!(harness.rows().unwrap().is_empty());
    assert_eq!(results(rows_until(&mut harness, 20)), ["1 1", "5 1"]);
    harness.push(0, rows(&[(1, 20, 9), (1, 25, 2)])).unwrap();
    assert_eq!(
        results(rows_until(&mut harness, 40)),
        ["3 2", "6 3"],
        "the row of 20 was too late"
    );
}

#[test]
fn a_row_that_was_late_before_a_restore_has_no_result() {
    let spec = spec(true, None, &["SUM 2"]);
    let seen = after_restore(
        &fixture(&spec),
        &[rows_in(0, rows(&[(1, 10, 1)])), time(20)],
        &[rows_in(0, rows(&[(1, 15, 9), (1, 25, 2)])), time(40)],
    );
    assert_eq!(results(seen), ["3"]);
}

#[test]
fn a_reset_of_event_time_takes_a_future_row_out_of_bounded_frames() {
    const FUTURE_MS: i64 = 3_600_000;
    for is_rows_frame in [true, false] {
        let over = fixture(&spec(is_rows_frame, Some(20), &["SUM 2"]));
        let mut harness = over.open();
        let future = crate::testing::parse(&input(), "1 1970-01-01T01:00:00 100");
        harness.push(0, future).unwrap();
        assert_eq!(results(rows_until(&mut harness, FUTURE_MS)), ["100"]);
        // The partition gets its next row only after another restore.
        for reset in [Some(v1::EventTimeReset::default()), None] {
            let mut context = over.context(0, 1);
            context.event_time_reset = reset;
            let snapshot = harness.snapshot().unwrap();
            harness = Harness::restore(over.operator(), context, &snapshot).unwrap();
        }
        for (time_ms, sum) in [(10, "1"), (20, "2")] {
            harness.push(0, rows(&[(1, time_ms, 1)])).unwrap();
            assert_eq!(results(rows_until(&mut harness, time_ms)), [sum]);
        }
    }
}

#[test]
fn rows_of_one_time_see_each_other() {
    let all = [(1, 10, 1), (1, 20, 2), (1, 20, 3), (1, 30, 4)];
    let run = |spec: &v1::OverAggregate| {
        let mut harness = fixture(spec).open();
        harness.push(0, rows(&all)).unwrap();
        harness.watermark(99).unwrap();
        results(harness.rows().unwrap())
    };
    assert_eq!(run(&spec(false, None, &["SUM 2"])), ["1", "6", "6", "10"]);
    assert_eq!(
        run(&spec(
            false,
            Some(10),
            &["SUM 2", "FIRST_VALUE 2", "LAST_VALUE 2"]
        )),
        ["1 1 1", "6 1 3", "6 1 3", "9 2 4"]
    );
    assert_eq!(
        run(&spec(false, None, &["RANK", "DENSE_RANK"])),
        ["1 1", "2 2", "2 2", "4 3"]
    );
    assert_eq!(
        run(&spec(true, Some(2), &["LAG 2 BY 2", "MAX 2"])),
        ["null 1", "null 2", "1 3", "2 4"]
    );
}

#[test]
fn ranks_continue_after_evictions_and_restores() {
    for memory_bytes in [usize::MAX, 1] {
        let fixture = fixture(&spec(false, None, &["RANK", "DENSE_RANK", "COUNT"]));
        let mut cluster = fixture.with_memory(memory_bytes).cluster(&[0], 1);
        for step in 0..4 {
            cluster.push(&rows(&[(1, step, 0), (2, step, 0), (1, step, 0)]));
            cluster.watermark(step);
            let once = format!("{0} {0} {0}", step + 1);
            let twice = format!("{} {} {}", 2 * step + 1, step + 1, 2 * step + 2);
            assert_eq!(
                results(sorted(cluster.rows())),
                [twice.clone(), twice, once]
            );
            cluster.restart(1 + step as u32);
        }
    }
}

#[test]
fn a_bounded_frame_takes_what_its_partition_has_not_passed() {
    let mut harness = fixture(&spec(true, Some(1), &["SUM 2"])).open();
    harness.push(0, rows(&[(1, 10, 1)])).unwrap();
    harness.watermark(50).unwrap();
    harness
        .push(0, rows(&[(1, 10, 7), (1, 20, 2), (2, 5, 4)]))
        .unwrap();
    assert_eq!(results(rows_until(&mut harness, 60)), ["1", "4", "3"]);
}

#[test]
fn in_processing_time_rows_have_their_results_at_once() {
    let mut spec = spec(true, Some(1), &["SUM 2"]);
    spec.processing_time = true;
    let mut harness = fixture(&spec).open();
    harness.push(0, rows(&[(1, 30, 3), (1, 10, 1)])).unwrap();
    harness.push(0, rows(&[(1, 20, 5)])).unwrap();
    assert_eq!(results(harness.rows().unwrap()), ["3", "4", "6"]);
}

#[test]
fn rows_that_no_frame_reaches_leave_the_state() {
    let mut harness = fixture(&spec(false, Some(100), &["SUM 2"])).open();
    for second in 0..40 {
        let all: Vec<_> = (0..50)
            .map(|k| (second * 50 + k, second * 1000, 1))
            .collect();
        harness.push(0, rows(&all)).unwrap();
        harness.watermark(second * 1000).unwrap();
        harness.snapshot().unwrap();
    }
    // A search for expired rows comes every ten seconds, and its deletions go with the next snapshot.
    assert!(
        harness.state_entries() <= 600,
        "{}",
        harness.state_entries()
    );
}

#[test]
fn what_is_frozen_is_as_it_was_at_the_barrier() {
    let specs = [
        spec(true, None, &["SUM 2", "COUNT DISTINCT 2", "MAX 2"]),
        spec(true, Some(2), &["SUM 2"]),
        spec(false, Some(20), &["MIN 2", "LAST_VALUE 2"]),
    ];
    let part = |from: i64| {
        rows(&[
            (1, from, 1),
            (2, from + 5, 2),
            (1, from + 7, 3),
            (3, from + 9, 1),
        ])
    };
    for spec in &specs {
        assert_frozen(
            &fixture(spec),
            &[rows_in(0, part(0)), rows_in(0, part(10)), time(12)],
            &[
                rows_in(0, part(20)),
                time(18),
                rows_in(0, part(30)),
                time(60),
            ],
        );
    }
}

#[test]
fn rows_that_no_frame_reaches_leave_a_state_that_is_not_in_memory() {
    let spec = spec(false, Some(1000), &["SUM 2"]);
    let mut harness = fixture(&spec).with_memory(1).open();
    let old: Vec<_> = (0..100).map(|t| (t % 3, t, 1)).collect();
    harness.push(0, rows(&old)).unwrap();
    harness.watermark(100).unwrap();
    // Each partition also has a timer and cleanup times.
    assert_eq!(harness.state_entries(), 100 + 3 * 2);
    harness.push(0, rows(&[(7, 10_000, 1)])).unwrap();
    harness.watermark(10_000).unwrap();
    assert_eq!(harness.state_entries(), 1 + 2);
}

#[test]
fn waiting_rows_are_in_a_snapshot_during_which_another_partition_expires() {
    for preceding in [None, Some(2)] {
        let mut spec = spec(true, preceding, &["SUM 2"]);
        spec.state_ttl_ms = 1000;
        let mut harness = fixture(&spec).open();
        harness.push(0, rows(&[(1, 10, 1)])).unwrap();
        harness.watermark(10).unwrap();
        harness.snapshot().unwrap();
        harness.push(0, rows(&[(2, 20, 5)])).unwrap();
        harness.begin_snapshot().unwrap();
        harness.tick(60_000).unwrap();
        let snapshot = harness.finish_snapshot().unwrap();

        let mut restored = fixture(&spec).restore(&snapshot);
        assert_eq!(
            results(rows_until(&mut restored, 20)),
            ["5"],
            "{preceding:?}"
        );
    }
}

/// All results by the definition.
fn model(rows_frame: bool, preceding: Option<i64>, all: &[(i64, i64, i64)]) -> Vec<String> {
    let mut partitions: BTreeMap<i64, Vec<(i64, i64)>> = BTreeMap::new();
    for (k, t, v) in all {
        partitions.entry(*k).or_default().push((*t, *v));
    }
    let mut out = Vec::new();
    for (k, mut rows) in partitions {
        rows.sort_by_key(|(t, _)| *t);
        for (place, (t, v)) in rows.iter().enumerate() {
            let frame: Vec<i64> = rows
                .iter()
                .enumerate()
                .filter(|(other, (time, _))| match (rows_frame, preceding) {
                    (true, Some(reach)) => *other <= place && *other + reach as usize >= place,
                    (true, None) => *other <= place,
                    (false, Some(reach)) => time <= t && *time >= *t - reach,
                    (false, None) => time <= t,
                })
                .map(|(_, (_, value))| *value)
                .collect();
            let distinct: std::collections::BTreeSet<_> = frame.iter().collect();
            out.push(format!(
                "{k} {v} {} {} {} {}",
                frame.iter().sum::<i64>(),
                distinct.len(),
                frame.iter().max().unwrap(),
                frame[0],
            ));
        }
    }
    out.sort();
    out
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(60))]
    #[test]
    fn results_are_those_of_the_definition(
        batches in prop::collection::vec(prop::collection::vec((0i64..4, 0i64..80, 0i64..9), 1..12), 1..8),
        rows_frame: bool,
        preceding in prop::option::of(0i64..30),
        memory in prop::sample::select(vec![usize::MAX, 1]),
    ) {
        let calls = ["SUM 2", "COUNT DISTINCT 2", "MAX 2", "FIRST_VALUE 2"];
        let spec = spec(rows_frame, preceding, &calls);
        let mut cluster = fixture(&spec).with_memory(memory).cluster(&[0], 2);
        let (mut all, mut out) = (Vec::new(), Vec::new());
        for (number, rows_of) in batches.iter().enumerate() {
            // Times rise, but rows of a batch come up to 40 ms behind the watermark's next step.
            let shifted: Vec<_> = rows_of
                .iter()
                .map(|(k, t, v)| (*k, number as i64 * 40 + t, *v))
                .collect();
            cluster.push(&rows(&shifted));
            all.extend(shifted);
            out.extend(cluster.rows());
            cluster.watermark(number as i64 * 40 + 39);
            out.extend(cluster.rows());
            cluster.restart(1 + number as u32 % 3);
        }
        cluster.watermark(i64::MAX);
        out.extend(cluster.rows());
        let mut out: Vec<String> = out
            .iter()
            .map(|line| {
                let cells: Vec<&str> = line.split(' ').collect();
                [&cells[1..2], &cells[3..]].concat().join(" ")
            })
            .collect();
        out.sort();
        prop_assert_eq!(out, model(rows_frame, preceding, &all));
    }

    /// Small steps continue a summary of the frame, and an operator without memory has none.
    #[test]
    fn long_frames_have_the_same_results_with_and_without_a_summary(
        steps in prop::collection::vec(prop::collection::vec((0i64..2, 0i64..3, prop::option::weighted(0.7, 0i64..9)), 1..4), 60),
        rows_frame: bool,
        processing_time: bool,
        preceding in 2i64..40,
    ) {
        let calls = ["SUM 2", "COUNT DISTINCT 2", "MAX 2", "MIN 2", "FIRST_VALUE 2", "LAST_VALUE 2"];
        let fixture = fixture(&v1::OverAggregate { processing_time, ..spec(rows_frame, Some(preceding), &calls) });
        let [summarized, whole] = [usize::MAX, 1].map(|memory_bytes| {
            let (mut harness, mut time_ms) = (fixture.with_memory(memory_bytes).open(), 0);
            for step in &steps {
                time_ms += 1;
                let text = lines(step, |(k, later_ms, v)| {
                    time_ms += later_ms;
                    format!("{k} {} {}", at(time_ms), cell(*v))
                });
                harness.tick(time_ms).unwrap();
                harness.push(0, parse(&input(), &text)).unwrap();
                harness.watermark(time_ms).unwrap();
            }
            harness.sorted_rows().unwrap()
        });
        prop_assert_eq!(summarized.len(), steps.concat().len());
        prop_assert_eq!(summarized, whole);
    }
}
