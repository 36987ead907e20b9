use std::collections::BTreeMap;

use proptest::prelude::*;
use weir_dataflow::testing::schema;
use weir_proto::v1::operator::Kind;

use super::*;
use crate::testing::{
    Fixture, TIME, after_restore, assert_frozen, integers, parse, rows_in, rows_until, short,
    side_by_side, stored, time, window, window_spec,
};
use crate::testing::{timed_input as input, timed_rows as rows};

const GAP_MS: i64 = 10;

fn spec() -> v1::WindowAggregate {
    let sessions = window(v1::WindowKind::Session, GAP_MS, 0);
    let mut spec = window_spec(sessions, &["COUNT", "SUM 2", "COUNT DISTINCT 2"]);
    spec.phase = Phase::Single.into();
    spec
}

fn fixture(spec: &v1::WindowAggregate) -> Fixture {
    let bounds = schema(&[("window_start", TIME), ("window_end", TIME)]);
    let output = side_by_side(&[integers(4), bounds]);
    Fixture::new(Kind::WindowAggregate(spec.clone()), &[input()], output)
}

#[test]
fn a_session_ends_a_gap_behind_its_last_row() {
    let mut harness = fixture(&spec()).open();
    harness
        .push(0, rows(&[(1, 100, 1), (1, 105, 1), (2, 100, 7)]))
        .unwrap();
    assert!(rows_until(&mut harness, 108).is_empty());
    assert_eq!(
        short(rows_until(&mut harness, 109)),
        ["2 1 7 1 0.100 0.110"]
    );
    harness.push(0, rows(&[(2, 99, 7), (1, 98, 4)])).unwrap();
    assert_eq!(
        short(rows_until(&mut harness, 200)),
        ["1 3 6 2 0.098 0.115"],
        "one was late, one came to an open session"
    );
}

#[test]
fn a_row_that_was_late_before_a_restore_opens_no_session() {
    let spec = spec();
    let seen = after_restore(
        &fixture(&spec),
        &[rows_in(0, rows(&[(1, 100, 1)])), time(109)],
        &[rows_in(0, rows(&[(1, 95, 4), (2, 120, 7)])), time(200)],
    );
    assert_eq!(short(seen), ["2 1 7 1 0.120 0.130"]);
}

#[test]
fn a_row_between_two_sessions_makes_them_one() {
    for together in [true, false] {
        let mut harness = fixture(&spec()).open();
        let all = [(1, 100, 1), (1, 118, 2), (1, 109, 1)];
        if together {
            harness.push(0, rows(&all)).unwrap();
        } else {
            all.iter()
                .for_each(|row| harness.push(0, rows(&[*row])).unwrap());
        }
        assert_eq!(
            short(rows_until(&mut harness, 500)),
            ["1 3 4 2 0.100 0.128"]
        );
        harness.snapshot().unwrap();
        assert_eq!(stored(&mut harness), 0, "nothing of it is left");
    }
}

fn splitting() -> v1::WindowAggregate {
    v1::WindowAggregate {
        input_retracts: true,
        splits_sessions: true,
        ..spec()
    }
}

fn changes(lines: &[&str]) -> Batch {
    parse(
        &input(),
        &lines.join("\n").replace('@', "1970-01-01T00:00:00."),
    )
}

#[test]
fn a_retraction_ends_a_session_earlier() {
    let mut harness = fixture(&splitting()).open();
    let all = rows(&[(1, 100, 1), (1, 108, 2), (1, 116, 4), (1, 124, 8)]);
    harness.push(0, all).unwrap();
    assert!(rows_until(&mut harness, 112).is_empty());
    harness.push(0, changes(&["-D 1 @116 4"])).unwrap();
    assert_eq!(
        short(rows_until(&mut harness, 117)),
        ["1 2 3 2 0.100 0.118"]
    );
    // The first is emitted already, and the second is in an open session.
    let late = changes(&["-D 1 @108 2", "-U 1 @124 8", "+U 1 @125 9"]);
    harness.push(0, late).unwrap();
    assert_eq!(
        short(rows_until(&mut harness, 200)),
        ["1 1 9 1 0.125 0.135"]
    );
    harness.snapshot().unwrap();
    assert_eq!(stored(&mut harness), 0);
}

#[test]
fn a_retraction_shortens_a_session_across_a_restore() {
    let spec = splitting();
    let before = changes(&["+I 1 @100 4", "+I 1 @105 5", "+I 2 @100 7", "-U 1 @100 4"]);
    let behind = changes(&["-D 2 @100 7", "+U 1 @108 6"]);
    let seen = after_restore(
        &fixture(&spec),
        &[rows_in(0, before)],
        &[rows_in(0, behind), time(200)],
    );
    assert_eq!(short(seen), ["1 2 11 2 0.105 0.118"]);
}

#[test]
fn in_processing_time_the_clock_ends_sessions() {
    let mut spec = spec();
    spec.window.as_mut().unwrap().processing_time = true;
    let mut harness = fixture(&spec).open();
    harness.tick(1000).unwrap();
    harness.push(0, rows(&[(1, 0, 5)])).unwrap();
    harness.tick(1010).unwrap();
    assert_eq!(short(harness.rows().unwrap()), ["1 1 5 1 1 1.010"]);
}

#[test]
fn what_is_frozen_is_as_it_was_at_the_barrier() {
    let part = |from: i64| {
        rows(&[
            (1, from, 1),
            (2, from + 5, 2),
            (1, from + 14, 3),
            (3, from + 9, 1),
        ])
    };
    let spec = spec();
    assert_frozen(
        &fixture(&spec),
        &[rows_in(0, part(0)), time(12), rows_in(0, part(30))],
        &[
            rows_in(0, part(37)),
            time(48),
            rows_in(0, part(60)),
            time(90),
        ],
    );
}

/// All sessions by the definition.
fn model(all: &[(i64, i64, i64)]) -> Vec<String> {
    let mut by_key: BTreeMap<i64, Vec<(i64, i64)>> = BTreeMap::new();
    for (k, t, v) in all {
        by_key.entry(*k).or_default().push((*t, *v));
    }
    let mut out = Vec::new();
    for (k, mut rows) in by_key {
        rows.sort_unstable();
        for session in rows.chunk_by(|a, b| b.0 <= a.0 + GAP_MS) {
            let values: std::collections::BTreeSet<i64> = session.iter().map(|r| r.1).collect();
            out.push(format!(
                "{k} {} {} {}",
                session.len(),
                session.iter().map(|row| row.1).sum::<i64>(),
                values.len()
            ));
        }
    }
    out.sort();
    out
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(80))]
    #[test]
    fn sessions_are_those_of_the_definition(
        batches in prop::collection::vec(prop::collection::vec((0i64..3, 0i64..60, 0i64..4), 1..8), 1..8),
        memory in prop::sample::select(vec![usize::MAX, 1]),
        retracted in prop::option::of(prop::collection::vec(any::<prop::sample::Index>(), 16)),
    ) {
        let spec = if retracted.is_some() { splitting() } else { spec() };
        let mut cluster = fixture(&spec).with_memory(memory).cluster(&[0], 2);
        let (mut all, mut out) = (Vec::new(), Vec::new());
        for (number, rows_of) in batches.iter().enumerate() {
            let base = number as i64 * 30;
            let shifted: Vec<_> = rows_of.iter().map(|(k, t, v)| (*k, base + t, *v)).collect();
            cluster.push(&rows(&shifted));
            all.extend(shifted);
            for index in retracted.iter().flatten().skip(number * 2).take(2) {
                let open = Vec::from_iter((0..all.len()).filter(|at| all[*at].1 >= base));
                if !open.is_empty() {
                    let (k, t, v) = all.remove(*index.get(&open));
                    cluster.push(&changes(&[&format!("-D {k} @{t:03} {v}")]));
                }
            }
            // No row to come is in a session that has ended.
            cluster.watermark(base + 28);
            out.extend(cluster.rows());
            cluster.restart(1 + number as u32 % 3);
        }
        cluster.watermark(i64::MAX);
        out.extend(cluster.rows());
        let mut out: Vec<String> = out
            .iter()
            .map(|line| line.split(' ').skip(1).take(4).collect::<Vec<_>>().join(" "))
            .collect();
        out.sort();
        prop_assert_eq!(out, model(&all));
    }
}

#[test]
fn a_value_that_merged_sessions_have_many_times_stays_until_all_are_taken_back() {
    let mut spec = spec();
    spec.input_retracts = true;
    let mut harness = fixture(&spec).open();
    harness.push(0, rows(&[(1, 100, 1)])).unwrap();
    harness.push(0, rows(&[(1, 120, 7); 200])).unwrap();
    harness.push(0, rows(&[(1, 110, 1)])).unwrap();
    let taken_back = ["-D 1 1970-01-01T00:00:00.120 7"; 199].join("\n");
    harness.push(0, parse(&input(), &taken_back)).unwrap();
    assert_eq!(
        short(rows_until(&mut harness, 200)),
        ["1 3 9 2 0.100 0.130"]
    );
}
