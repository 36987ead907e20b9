use proptest::prelude::*;
use weir_dataflow::testing::Harness;
use weir_proto::v1::operator::Kind;

use super::*;
use crate::state::Keyed;
use crate::testing::{
    Fixture, assert_frozen, cell, fold, integers, order_by, over_calls, parse, rows_in,
};

fn spec(rows: bool, retracts: bool) -> v1::OverAggregate {
    v1::OverAggregate {
        partition_columns: vec![0],
        rows,
        calls: over_calls(&["SUM 2", "ROW_NUMBER", "COUNT DISTINCT 2"]),
        order: Some(order_by(1, false)),
        input_retracts: retracts,
        emit_update_before: true,
        ..Default::default()
    }
}

/// The input has a key, a sort column and a value.
fn fixture(spec: &v1::OverAggregate, memory_bytes: usize) -> Fixture {
    let kind = Kind::OverAggregate(spec.clone());
    Fixture::new(kind, &[integers(3)], integers(6)).with_memory(memory_bytes)
}

fn push(harness: &mut Harness, rows: &str) -> Vec<String> {
    harness.push(0, parse(&integers(3), rows)).unwrap();
    harness.rows().unwrap()
}

#[test]
fn a_row_changes_the_results_of_those_behind_it() {
    let mut harness = fixture(&spec(false, true), usize::MAX).open();
    assert_eq!(
        push(&mut harness, "1 5 10\n1 9 20"),
        ["+I 1 5 10 10 1 1", "+I 1 9 20 30 2 2"]
    );
    assert_eq!(
        push(&mut harness, "1 5 1"),
        [
            "-U 1 5 10 10 1 1",
            "+U 1 5 10 11 2 2",
            "+I 1 5 1 11 2 2",
            "-U 1 9 20 30 2 2",
            "+U 1 9 20 31 3 3",
        ],
        "rows that sort the same share a result"
    );
    assert_eq!(
        push(&mut harness, "-D 1 5 10\n-D 1 5 99"),
        [
            "-D 1 5 10 11 2 2",
            "-U 1 5 1 11 2 2",
            "+U 1 5 1 1 1 1",
            "-U 1 9 20 31 3 3",
            "+U 1 9 20 21 2 2",
        ]
    );
    let mut of_rows = fixture(&spec(true, false), usize::MAX).open();
    assert_eq!(
        push(&mut of_rows, "1 5 10\n1 5 20\n1 null 0"),
        ["+I 1 null 0 0 1 1", "+I 1 5 10 10 2 2", "+I 1 5 20 30 3 3"]
    );
}

#[test]
fn an_order_is_needed() {
    let mut without = spec(false, false);
    without.order = None;
    assert!(Keyed::<SortedOver>::new(&without).is_err());
    let mut bounded = spec(false, false);
    bounded.preceding = Some(1);
    assert!(Keyed::<SortedOver>::new(&bounded).is_err(), "of a RANGE");
}

type Row = (i64, Option<i64>, i64);

fn text((k, o, v): &Row) -> String {
    format!("{k} {} {v}", cell(*o))
}

/// The results of all rows by the definition.
fn model(live: &[Row], spec: &v1::OverAggregate) -> Vec<String> {
    let mut sorted: Vec<&Row> = live.iter().collect();
    sorted.sort_by_key(|row| (row.0, row.1));
    let mut out = Vec::new();
    for (place, row) in sorted.iter().enumerate() {
        let start = sorted.partition_point(|other| other.0 < row.0);
        let frame = match spec.preceding {
            Some(rows) => start.max(place.saturating_sub(rows as usize))..place + 1,
            None if spec.rows => start..place + 1,
            None => start..sorted.partition_point(|other| (other.0, other.1) <= (row.0, row.1)),
        };
        let seen: Vec<i64> = sorted[frame].iter().map(|row| row.2).collect();
        let different: std::collections::BTreeSet<&i64> = seen.iter().collect();
        let sum: i64 = seen.iter().sum();
        out.push(format!(
            "{} {sum} {} {}",
            text(row),
            seen.len(),
            different.len()
        ));
    }
    out.sort();
    out
}

/// Batches of rows, some of them taken back: of equal rows the one that came first.
fn changelog(batches: Vec<Vec<(Row, bool)>>, live: &mut Vec<Row>) -> Vec<(Batch, Vec<Row>)> {
    let mut out = Vec::new();
    for rows in batches {
        let mut lines = Vec::new();
        for (row, remove) in rows {
            let known = live.iter().position(|known| *known == row);
            match known.filter(|_| remove) {
                Some(place) => {
                    live.remove(place);
                    lines.push(format!("-D {}", text(&row)));
                }
                None => {
                    live.push(row);
                    lines.push(format!("+I {}", text(&row)));
                }
            }
        }
        out.push((parse(&integers(3), &lines.join("\n")), live.clone()));
    }
    out
}

fn batches() -> impl Strategy<Value = Vec<Vec<(Row, bool)>>> {
    let row = (0i64..3, prop::option::weighted(0.9, 0i64..4), 0i64..3);
    prop::collection::vec(prop::collection::vec((row, any::<bool>()), 1..8), 1..8)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn results_are_those_of_the_rows_that_are_there(
        batches in batches(),
        frame in prop::sample::select(vec![(false, None), (true, None), (true, Some(0)), (true, Some(2))]),
        memory in prop::sample::select(vec![usize::MAX, 1]),
    ) {
        let mut spec = spec(frame.0, true);
        spec.preceding = frame.1;
        if frame.1.is_some() {
            spec.calls[1] = over_calls(&["COUNT"]).remove(0);
        }
        let mut cluster = fixture(&spec, memory).cluster(&[0], 2);
        let mut seen = Vec::new();
        for (number, (batch, live)) in changelog(batches, &mut Vec::new()).into_iter().enumerate() {
            cluster.push(&batch);
            seen.extend(cluster.rows());
            prop_assert_eq!(fold(&seen), model(&live, &spec));
            cluster.restart([3, 2, 1][number % 3]);
        }
    }

    #[test]
    fn what_is_frozen_is_as_it_was_at_the_barrier(
        batches in batches(),
        barrier in 0usize..8,
        memory in prop::sample::select(vec![usize::MAX, 1]),
    ) {
        let spec = spec(false, true);
        let changes = changelog(batches, &mut Vec::new()).into_iter();
        let mut before: Vec<_> = changes.map(|(batch, _)| rows_in(0, batch)).collect();
        let behind = before.split_off(barrier.min(before.len()));
        assert_frozen(&fixture(&spec, memory), &before, &behind);
    }
}
