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

proptest! {
    #[test]
    fn a_left_join_folds_to_the_latest_rows(batches in batches(), memory in prop::sample::select(vec![0, 2000, 6000, MEMORY]), restores in 1usize..20) {
        let spec = keyed(JoinKind::Left, true, &[0, 1]);
        let mut harness = start(&spec, memory, None);
        let (mut table, mut result) = (BTreeMap::new(), Vec::new());
        fold(&mut result, push(&mut harness, 0, "0 a; 1 a"));
        for (number, rows) in batches.iter().enumerate() {
            let mut lines = Vec::new();
            for (k, id, value) in rows {
                table.remove(&(*k, *id));
                table.extend(value.map(|value| ((*k, *id), value)));
                lines.push(value.map_or(format!("-D {k} {id} null"), |v| format!("+I {k} {id} {v}")));
            }
            harness.push(1, parse(&wide(), &lines.join("\n"))).unwrap();
            fold(&mut result, harness.rows().unwrap());
            let mut expected: Vec<String> = table.iter().map(|((k, id), v)| format!("{k} a {k} {id} {v}")).collect();
            let unmatched = (0..2).filter(|k| table.keys().all(|key| key.0 != *k));
            expected.extend(unmatched.map(|k| format!("{k} a null null null")));
            expected.sort();
            result.sort();
            prop_assert_eq!(&result, &expected);
            if (number + 1) % restores == 0 {
                let snapshot = harness.snapshot().unwrap();
                harness = start(&spec, memory, Some(&snapshot));
            }
        }
    }
}
