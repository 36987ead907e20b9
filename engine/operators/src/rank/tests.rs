use arrow::datatypes::DataType;
use proptest::prelude::*;
use weir_dataflow::RowKind;
use weir_dataflow::testing::{Harness, batch, schema};
use weir_proto::v1::operator::Kind;

use super::*;
use crate::testing::{
    Fixture, assert_frozen, fold, integers, lines, order_by, rows_in, side_by_side, stored,
};

fn input() -> SchemaRef {
    schema(&[
        ("v", DataType::Int64),
        ("k", DataType::Int64),
        ("name", DataType::Utf8),
    ])
}

/// By `v`, in each `k`.
fn spec(start: u64, end: u64, output_rank: bool, retracts: bool) -> v1::Rank {
    v1::Rank {
        partition_columns: vec![1],
        order: vec![order_by(0, true)],
        start,
        end,
        end_column: None,
        output_rank,
        input_retracts: retracts,
        emit_update_before: true,
        state_ttl_ms: 0,
        upsert_key: None,
        ends_output: false,
        holds_output: false,
    }
}

fn fixture(spec: &v1::Rank) -> Fixture {
    let output = side_by_side(&[input(), integers(spec.output_rank.into())]);
    Fixture::new(Kind::Rank(spec.clone()), &[input()], output)
}

fn rows(text: &str) -> Batch {
    batch(&input(), text).unwrap()
}

fn push(harness: &mut Harness, text: &str) -> Vec<String> {
    harness.push(0, rows(text)).unwrap();
    harness.rows().unwrap()
}

#[test]
fn a_limit_is_complete_with_its_last_row_also_after_a_restore() {
    let fixture = fixture(&v1::Rank {
        partition_columns: Vec::new(),
        order: Vec::new(),
        ends_output: true,
        ..spec(2, 3, false, false)
    });
    let restored = |harness: &mut Harness| {
        let mut restored = fixture.restore(&harness.snapshot().unwrap());
        restored.tick(0).unwrap();
        restored
    };
    let mut harness = fixture.open();
    assert_eq!(push(&mut harness, "1 1 a\n2 2 b"), ["+I 2 2 b"]);
    let mut harness = restored(&mut harness);
    assert!(!harness.is_complete());
    assert_eq!(push(&mut harness, "3 1 c\n4 1 d"), ["+I 3 1 c"]);
    assert!(harness.is_complete());
    assert!(restored(&mut harness).is_complete());
}

#[test]
fn numbers_of_later_rows_move_up() {
    let mut harness = fixture(&spec(1, 2, true, false)).open();
    assert_eq!(
        push(&mut harness, "5 1 a\n7 1 b\n1 2 c"),
        ["+I 7 1 b 1", "+I 5 1 a 2", "+I 1 2 c 1"]
    );
    assert_eq!(
        push(&mut harness, "6 1 d\n4 1 e"),
        ["-U 5 1 a 2", "+U 6 1 d 2"]
    );
    assert_eq!(
        push(&mut harness, "9 1 f"),
        ["-U 7 1 b 1", "+U 9 1 f 1", "-U 6 1 d 2", "+U 7 1 b 2"]
    );
    // The same order, but later; and NULL is last here.
    assert!(push(&mut harness, "7 1 g\nnull 1 h").is_empty());
    assert_eq!(harness.state_entries(), 0);
    assert_eq!(stored(&mut harness), 3);
}

#[test]
fn without_numbers_rows_come_and_go() {
    let mut harness = fixture(&spec(1, 2, false, false)).open();
    assert_eq!(push(&mut harness, "5 1 a\n7 1 b"), ["+I 7 1 b", "+I 5 1 a"]);
    assert_eq!(push(&mut harness, "6 1 d"), ["-D 5 1 a", "+I 6 1 d"]);
    // One row is updated in its place.
    let mut harness = fixture(&spec(1, 1, false, false)).open();
    assert_eq!(push(&mut harness, "5 1 a\n7 1 b"), ["+I 7 1 b"]);
    assert_eq!(push(&mut harness, "8 1 d"), ["-U 7 1 b", "+U 8 1 d"]);
    let mut one = spec(1, 1, false, false);
    one.emit_update_before = false;
    let mut harness = fixture(&one).open();
    push(&mut harness, "5 1 a");
    assert_eq!(push(&mut harness, "8 1 d"), ["+U 8 1 d"]);
}

#[test]
fn rows_behind_come_forward_when_others_are_taken_away() {
    let mut harness = fixture(&spec(2, 3, true, true)).open();
    assert_eq!(
        push(&mut harness, "9 1 a\n8 1 b\n7 1 c\n6 1 d"),
        ["+I 8 1 b 2", "+I 7 1 c 3"]
    );
    assert_eq!(
        push(&mut harness, "-D 9 1 a\n-D 0 1 nobody"),
        ["-U 8 1 b 2", "+U 7 1 c 2", "-U 7 1 c 3", "+U 6 1 d 3"]
    );
    assert_eq!(push(&mut harness, "-U 6 1 d\n+U 6 2 d"), ["-D 6 1 d 3"]);
    // Taken away in the batch in which it came.
    assert!(push(&mut harness, "9 1 x\n-D 9 1 x").is_empty());
}

#[test]
fn a_limit_has_no_order_and_keeps_what_came_first() {
    let mut limit = spec(2, 3, false, false);
    (limit.partition_columns, limit.order) = (Vec::new(), Vec::new());
    let mut harness = fixture(&limit).open();
    assert_eq!(push(&mut harness, "5 1 a\n7 1 b"), ["+I 7 1 b"]);
    assert_eq!(push(&mut harness, "9 1 c\n1 1 d"), ["+I 9 1 c"]);
}

#[test]
fn the_end_can_be_a_column_of_the_partition() {
    let mut variable = spec(1, 0, false, false);
    variable.end_column = Some(1);
    let mut harness = fixture(&variable).open();
    assert_eq!(
        push(&mut harness, "5 1 a\n7 1 b\n5 2 c\n7 2 d\n1 0 e"),
        ["+I 7 1 b", "+I 7 2 d", "+I 5 2 c"]
    );
}

/// The result from scratch.
fn model(spec: &v1::Rank, batches: &[Vec<(RowKind, i64, i64)>]) -> Vec<String> {
    let mut all: Vec<(i64, i64)> = Vec::new();
    for (kind, v, k) in batches.iter().flatten() {
        if !kind.is_retraction() {
            all.push((*v, *k));
        } else if let Some(at) = all.iter().position(|row| row == &(*v, *k)) {
            all.remove(at);
        }
    }
    let mut out = Vec::new();
    for key in 0..4 {
        let mut rows: Vec<_> = all.iter().filter(|row| row.1 == key).collect();
        rows.sort_by_key(|row| std::cmp::Reverse(row.0 / 3));
        for number in spec.start..=spec.end.min(rows.len() as u64) {
            let (v, k) = rows[number as usize - 1];
            let rank = if spec.output_rank {
                format!(" {number}")
            } else {
                String::new()
            };
            out.push(format!("{} {k} n{v}{rank}", v / 3));
        }
    }
    out.sort();
    out
}

fn change() -> impl Strategy<Value = (RowKind, i64, i64)> {
    let kind = prop_oneof![3 => Just(RowKind::Insert), 2 => Just(RowKind::Delete)];
    (kind, 0i64..12, 0i64..2)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]
    /// The folded changes are the result, with little memory and with restarts at other parallelisms, too.
    #[test]
    fn changes_fold_to_the_result(
        mut batches in prop::collection::vec(prop::collection::vec(change(), 1..50), 1..10),
        bounds in (1u64..3, 0u64..3),
        output_rank in any::<bool>(),
        retracts in any::<bool>(),
        memory_bytes in prop::sample::select(vec![1, 3000, usize::MAX]),
        drains in any::<bool>(),
        restarts in any::<bool>(),
    ) {
        let spec = spec(bounds.0, bounds.0 + bounds.1, output_rank, retracts);
        for (step, (kind, v, _)) in batches.iter_mut().flatten().enumerate() {
            match (retracts, drains) {
                // Lists grow long, and then lose their first rows.
                (true, true) if step > 80 && step % 8 > 0 => (*kind, *v) = (RowKind::Delete, 11 - *v / 2),
                (true, false) => {}
                _ => *kind = RowKind::Insert,
            }
        }
        let mut cluster = fixture(&spec).with_memory(memory_bytes).cluster(&[1], 2);
        let mut seen = Vec::new();
        for (step, changes) in batches.iter().enumerate() {
            let text = lines(changes, |(kind, v, k)| format!("{} {} {k} n{v}", kind.short(), v / 3));
            cluster.push(&rows(&text));
            seen.extend(cluster.rows());
            if restarts && step % 2 == 1 {
                cluster.restart(1 + step as u32 % 3);
            }
        }
        prop_assert_eq!(fold(&seen), model(&spec, &batches));
    }

    /// A row replaces the one with its name, and a retraction needs only that name. The end is a constant or the key.
    #[test]
    fn rows_are_found_by_their_upsert_key(
        batches in prop::collection::vec(prop::collection::vec((0..40, prop::option::weighted(0.7, 0..50)), 1..30), 1..12),
        memory_bytes in prop::sample::select(vec![1, 3000, usize::MAX]),
        end_column in prop::option::of(Just(1)),
    ) {
        let upsert_key = Some(v1::RowKey { columns: vec![1, 2] });
        let end = if end_column.is_some() { 0 } else { 3 };
        let spec = v1::Rank { upsert_key, end_column, ..spec(1, end, false, true) };
        let mut harness = fixture(&spec).with_memory(memory_bytes).open();
        let (mut table, mut seen) = (std::collections::BTreeMap::new(), Vec::new());
        for changes in &batches {
            let text = lines(changes, |(name, v)| {
                table.remove(name);
                let Some(v) = v.map(|v| v * 100 + name) else { return format!("-D null 3 n{name}") };
                table.insert(*name, v);
                format!("+U {v} 3 n{name}")
            });
            seen.extend(push(&mut harness, &text));
            let mut first = Vec::from_iter(table.iter().map(|(name, v)| (v, name)));
            first.sort_by(|a, b| b.cmp(a));
            let first = first.iter().take(3).map(|(v, name)| format!("{v} 3 n{name}"));
            prop_assert_eq!(fold(&seen), crate::testing::sorted(first.collect()));
        }
    }
}

#[test]
fn changes_behind_a_barrier_are_not_in_its_snapshot() {
    let spec = spec(1, 2, true, true);
    let many =
        |kind: &str, value: i64| rows(&lines(0..20, |k| format!("{kind} {} {k} n", value + k % 3)));
    let before = [
        rows_in(0, many("+I", 5)),
        rows_in(0, many("+I", 9)),
        rows_in(0, many("-D", 5)),
    ];
    let behind = [
        rows_in(0, many("-D", 9)),
        rows_in(0, many("+I", 3)),
        rows_in(0, many("+I", 5)),
    ];
    assert_frozen(&fixture(&spec), &before, &behind);
}

#[test]
fn rows_expire_from_the_tail_of_a_long_list() {
    let mut spec = spec(1, 1, false, true);
    spec.state_ttl_ms = 1000;
    for memory_bytes in [1, 3000, usize::MAX] {
        let mut harness = fixture(&spec).with_memory(memory_bytes).open();
        for (now_ms, values) in [(0, 20..40), (900, 0..20)] {
            harness.tick(now_ms).unwrap();
            push(&mut harness, &lines(values, |v| format!("{v} 1 a")));
        }
        (0..2).for_each(|_| harness.tick(1500).unwrap());
        assert_eq!(push(&mut harness, "-D 19 1 a"), ["-U 19 1 a", "+U 18 1 a"]);
        (0..2).for_each(|_| harness.tick(3000).unwrap());
        assert_eq!(stored(&mut harness), 0);
    }
}

#[test]
fn a_long_list_that_fits_is_not_indexed_on_disk() {
    let mut harness = fixture(&spec(1, 1, false, true)).open();
    push(&mut harness, &lines(0..100, |v| format!("{v} 1 a")));
    assert_eq!(
        push(
            &mut harness,
            &lines((1..100).rev(), |v| format!("-D {v} 1 a"))
        ),
        ["-U 99 1 a", "+U 0 1 a"]
    );
    assert_eq!(harness.state_entries(), 0);
}

#[test]
fn an_updating_input_is_refused_if_none_was_planned() {
    let mut harness = fixture(&spec(1, 2, false, false)).open();
    let error = harness.push(0, rows("-D 5 1 a")).unwrap_err();
    assert!(error.to_string().contains("insert-only"), "{error}");
}
