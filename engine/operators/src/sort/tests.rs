use arrow::datatypes::{DataType, SchemaRef};
use proptest::prelude::*;
use weir_dataflow::testing::{Harness, batch, schema};
use weir_proto::v1::operator::Kind;

use super::*;
use crate::testing::{Fixture, TIME, lines, parse, short, stored};

fn input() -> SchemaRef {
    schema(&[("v", DataType::Int64), ("t", TIME)])
}

fn spec(columns: &[u32], time_column: Option<u32>) -> v1::Sort {
    let key = |column: &u32| v1::SortColumn {
        column: *column,
        ..v1::SortColumn::default()
    };
    v1::Sort {
        order: columns.iter().map(key).collect(),
        time_column,
    }
}

fn fixture(spec: &v1::Sort, memory_bytes: usize) -> Fixture {
    Fixture::new(Kind::Sort(spec.clone()), &[input()], input()).with_memory(memory_bytes)
}

fn restore(spec: &v1::Sort, memory_bytes: usize, from: &mut Harness) -> Harness {
    fixture(spec, memory_bytes).restore(&from.snapshot().unwrap())
}

/// `value second`
fn push(harness: &mut Harness, text: &str) {
    let text = text.replace(' ', " 1970-01-01T00:00:0");
    harness.push(0, parse(&input(), &text)).unwrap();
}

fn rows(harness: &mut Harness) -> Vec<String> {
    short(harness.rows().unwrap())
}

#[test]
fn by_time_rows_come_when_the_watermark_passes_them() {
    for memory_bytes in [1, usize::MAX] {
        let mut harness = fixture(&spec(&[1, 0], Some(1)), memory_bytes).open();
        push(&mut harness, "5 3\n9 1\n2 3\n7 2");
        harness.watermark(2000).unwrap();
        assert_eq!(rows(&mut harness), ["9 1", "7 2"]);
        harness.watermark(2900).unwrap();
        let mut harness = restore(&spec(&[1, 0], Some(1)), usize::MAX, &mut harness);
        // The first is late, the second only behind the watermark.
        push(&mut harness, "4 2\n6 2.5\n3 3");
        harness.watermark(2999).unwrap();
        assert_eq!(rows(&mut harness), ["6 2.500"]);
        harness.end().unwrap();
        assert_eq!(rows(&mut harness), ["2 3", "3 3", "5 3"]);
    }
}

#[test]
fn without_time_all_rows_come_at_the_end() {
    let mut harness = fixture(&spec(&[0], None), usize::MAX).open();
    push(&mut harness, "5 3\n9 1\n2 3");
    harness.watermark(9000).unwrap();
    assert!(rows(&mut harness).is_empty());
    let mut harness = restore(&spec(&[0], None), usize::MAX, &mut harness);
    push(&mut harness, "4 2");
    harness.end().unwrap();
    assert_eq!(rows(&mut harness), ["2 3", "4 2", "5 3", "9 1"]);
}

#[test]
fn what_was_taken_back_is_not_among_the_rows_at_the_end() {
    for memory_bytes in [1, usize::MAX] {
        let mut harness = fixture(&spec(&[0], None), memory_bytes).open();
        let time = "1970-01-01T00:00:01";
        let first = format!("+I 5 {time}\n+I 9 {time}\n+I 9 {time}\n-U 5 {time}\n+U 7 {time}");
        harness.push(0, batch(&input(), &first).unwrap()).unwrap();
        let mut harness = restore(&spec(&[0], None), usize::MAX, &mut harness);
        let second = format!("-D 9 {time}\n+I 1 {time}");
        harness.push(0, batch(&input(), &second).unwrap()).unwrap();
        harness.end().unwrap();
        assert_eq!(rows(&mut harness), ["1 1", "7 1", "9 1"]);
    }
}

#[test]
fn memory_and_restores_change_neither_rows_nor_their_order() {
    for spec in [spec(&[0], None), spec(&[1], Some(1))] {
        let line = |at: usize| {
            let is_retraction = spec.time_column.is_none() && at % 4 == 3;
            let (kind, at) = if is_retraction {
                ("-D", at - 2)
            } else {
                ("+I", at)
            };
            format!("{kind} {} 1970-01-01T00:00:{:02}", at * 7 % 5, at * 11 % 23)
        };
        let run = |memory_bytes| {
            let mut harness = fixture(&spec, memory_bytes).open();
            for first in (0..200).step_by(10) {
                let text = lines(first..first + 10, line);
                harness.push(0, parse(&input(), &text)).unwrap();
                if first % 70 == 0 {
                    harness = restore(&spec, memory_bytes, &mut harness);
                }
            }
            harness.end().unwrap();
            assert_eq!(stored(&mut harness), 0);
            rows(&mut harness)
        };
        let expected = run(usize::MAX);
        assert_eq!(
            expected.len(),
            if spec.time_column.is_some() { 200 } else { 100 }
        );
        [1, 3000, 20_000]
            .into_iter()
            .for_each(|bytes| assert_eq!(run(bytes), expected));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(60))]
    /// Snapshots and the budget decide which rows are stored by then.
    #[test]
    fn by_time_stored_and_recent_rows_come_in_one_order(
        steps in prop::collection::vec((prop::collection::vec(1i64..4, 1..6), any::<bool>()), 1..7),
        memory_bytes in prop::sample::select(vec![1, 4000, usize::MAX]),
    ) {
        let mut harness = fixture(&spec(&[1], Some(1)), memory_bytes).open();
        let mut all = Vec::new();
        for (now, (delays, snapshots)) in (0..).zip(&steps) {
            push(&mut harness, &lines(delays, |delay| {
                all.push((now + delay, all.len()));
                format!("{} {}", all.len() - 1, now + delay)
            }));
            if *snapshots {
                harness.snapshot().unwrap();
            }
            harness.watermark((now + 1) * 1000).unwrap();
        }
        harness.end().unwrap();
        all.sort_unstable();
        prop_assert_eq!(rows(&mut harness), Vec::from_iter(all.iter().map(|(time, v)| format!("{v} {time}"))));
    }
}
