//! Inputs with a primary key.

use std::collections::BTreeMap;

use proptest::prelude::*;
use weir_dataflow::testing::HarnessSnapshot;

use super::*;

/// The join key, the primary key and a value.
fn wide() -> SchemaRef {
    let column = |name| (name, DataType::Int64);
    schema(&[column("k"), column("id"), column("v")])
}

fn keyed(kind: JoinKind, retracts: bool, primary_key: &[u32]) -> v1::Join {
    v1::Join {
        right_primary_key: primary_key.to_vec(),
        stores_by_primary_key: true,
        ..spec(kind, retracts)
    }
}

fn start(spec: &v1::Join, memory_bytes: usize, from: Option<&HarnessSnapshot>) -> Harness {
    let inputs = [side(), wide()];
    let fixture = Fixture::new(Kind::Join(spec.clone()), &inputs, side_by_side(&inputs))
        .with_memory(memory_bytes);
    from.map_or_else(|| fixture.open(), |snapshot| fixture.restore(snapshot))
}

fn push(harness: &mut Harness, input: usize, text: &str) -> Vec<String> {
    let schema = [side(), wide()][input].clone();
    harness.push(input, parse(&schema, text)).unwrap();
    harness.sorted_rows().unwrap()
}

#[test]
fn later_rows_meet_only_the_latest_row_of_an_append_only_input() {
    for memory in [MEMORY, 0] {
        let mut harness = start(&keyed(JoinKind::Inner, false, &[1]), memory, None);
        push(&mut harness, 1, "1 7 0; 1 8 0; 1 7 1");
        assert_eq!(
            push(&mut harness, 0, "1 a"),
            ["+I 1 a 1 7 1", "+I 1 a 1 8 0"]
        );
        assert_eq!(push(&mut harness, 1, "1 8 2"), ["+I 1 a 1 8 2"]);
        assert_eq!(
            push(&mut harness, 0, "1 b"),
            ["+I 1 b 1 7 1", "+I 1 b 1 8 2"]
        );
        harness.snapshot().unwrap();
        assert_eq!(harness.state_entries(), 4);
    }
}

#[test]
fn a_changelog_retracts_the_stored_row() {
    for memory in [MEMORY, 0] {
        let mut harness = start(&keyed(JoinKind::Inner, true, &[0]), memory, None);
        push(&mut harness, 0, "1 a");
        push(&mut harness, 1, "1 7 0");
        assert_eq!(
            push(&mut harness, 1, "1 7 1"),
            ["+U 1 a 1 7 1", "-U 1 a 1 7 0"]
        );
        assert_eq!(push(&mut harness, 1, "-D 1 null null"), ["-D 1 a 1 7 1"]);
        assert!(push(&mut harness, 1, "-D 1 null null").is_empty());
        assert!(push(&mut harness, 0, "1 b").is_empty());
    }
}

#[test]
fn all_rows_of_a_key_in_state_written_without_the_key_are_replaced() {
    for (retracts, memory) in [(true, MEMORY), (true, 0), (false, MEMORY), (false, 0)] {
        let mut before = start(&keyed(JoinKind::Inner, retracts, &[]), memory, None);
        push(&mut before, 1, "1 7 0; 1 7 0; 1 7 1; 1 8 0");
        let snapshot = before.snapshot().unwrap();
        let spec = keyed(JoinKind::Inner, retracts, &[1]);
        let mut harness = start(&spec, memory, Some(&snapshot));
        push(&mut harness, 1, "1 7 2");
        assert_eq!(
            push(&mut harness, 0, "1 a"),
            ["+I 1 a 1 7 2", "+I 1 a 1 8 0"]
        );
    }
}

/// Batches of rows: join key, primary key, and a value or a deletion.
fn batches() -> impl Strategy<Value = Vec<Vec<(i64, i64, Option<i64>)>>> {
    let row = (0i64..2, 0i64..8, prop::option::weighted(0.7, 0i64..20));
    prop::collection::vec(prop::collection::vec(row, 1..6), 1..20)
}

fn memories() -> impl Strategy<Value = usize> {
    prop::sample::select(vec![0, 2000, 6000, MEMORY])
}

fn changelog(rows: &[(i64, i64, Option<i64>)]) -> String {
    lines(rows, |(k, id, value)| match value {
        Some(v) => format!("+I {k} {id} {v}"),
        None => format!("-D {k} {id} null"),
    })
}

proptest! {
    /// Each restore may have another key, or none, so that the state has several rows per key.
    #[test]
    fn both_stored_forms_give_the_same_results_while_the_key_changes(
        batches in batches(),
        keys in prop::collection::vec(prop::option::of(0usize..4), 20),
        memory in memories(),
    ) {
        let spec = |key: usize, stores_by_primary_key| v1::Join {
            stores_by_primary_key,
            ..keyed(JoinKind::Full, true, [&[][..], &[0], &[1], &[2]][key])
        };
        let mut pair = [start(&spec(0, false), MEMORY, None), start(&spec(0, true), memory, None)];
        let mut has_partner = false;
        for (rows, key) in batches.iter().zip(keys) {
            let [by_row, by_key] = &mut pair;
            prop_assert_eq!(push(by_row, 1, &changelog(rows)), push(by_key, 1, &changelog(rows)));
            if let Some(key) = key {
                *by_row = start(&spec(key, false), MEMORY, Some(&by_row.snapshot().unwrap()));
                *by_key = start(&spec(key, true), memory, Some(&by_key.snapshot().unwrap()));
                prop_assert_eq!(stored(by_row), stored(by_key));
            } else {
                let partners = if has_partner { "-D 0 a; -D 1 a" } else { "0 a; 1 a" };
                has_partner = !has_partner;
                prop_assert_eq!(push(by_row, 0, partners), push(by_key, 0, partners));
            }
        }
    }

    #[test]
    fn a_replaced_row_stays_in_the_snapshot_that_is_being_written(before in batches(), behind in batches(), memory in memories()) {
        let inputs = [side(), wide()];
        let kind = Kind::Join(keyed(JoinKind::Inner, true, &[1]));
        let fixture = Fixture::new(kind, &inputs, side_by_side(&inputs)).with_memory(memory);
        let steps = |batches: &[Vec<_>]| Vec::from_iter(batches.iter().map(|rows| rows_in(1, parse(&wide(), &changelog(rows)))));
        assert_frozen(&fixture, &steps(&before), &steps(&behind));
    }

    #[test]
    fn a_left_join_folds_to_the_latest_rows(batches in batches(), memory in memories(), restores in 1usize..20, forms in any::<[bool; 20]>()) {
        let form = |number: usize| v1::Join { stores_by_primary_key: forms[number], ..keyed(JoinKind::Left, true, &[0, 1]) };
        let spec = form(0);
        let mut harness = start(&spec, memory, None);
        let (mut table, mut result) = (BTreeMap::new(), Vec::new());
        fold(&mut result, push(&mut harness, 0, "0 a; 1 a"));
        for (number, rows) in batches.iter().enumerate() {
            for (k, id, value) in rows {
                table.remove(&(*k, *id));
                table.extend(value.map(|value| ((*k, *id), value)));
            }
            harness.push(1, parse(&wide(), &changelog(rows))).unwrap();
            fold(&mut result, harness.rows().unwrap());
            let mut expected: Vec<String> = table.iter().map(|((k, id), v)| format!("{k} a {k} {id} {v}")).collect();
            let unmatched = (0..2).filter(|k| table.keys().all(|key| key.0 != *k));
            expected.extend(unmatched.map(|k| format!("{k} a null null null")));
            expected.sort();
            result.sort();
            prop_assert_eq!(&result, &expected);
            if (number + 1) % restores == 0 {
                let snapshot = harness.snapshot().unwrap();
                harness = start(&form(number), memory, Some(&snapshot));
            }
        }
    }
}
