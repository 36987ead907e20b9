use arrow::datatypes::{DataType, SchemaRef};
use weir_dataflow::testing::schema;
use weir_proto::v1::operator::Kind;

use super::*;
use crate::testing::{
    Fixture, assert_frozen, lines, multi_join_spec, parse, rows_in, side_by_side,
};

fn side() -> SchemaRef {
    schema(&[("k", DataType::Int64), ("v", DataType::Utf8)])
}

fn fixture(retracts: bool, memory_bytes: usize) -> Fixture {
    let (kind, inputs) = (Kind::MultiJoin(multi_join_spec(retracts)), vec![side(); 3]);
    Fixture::new(kind, &inputs, side_by_side(&inputs)).with_memory(memory_bytes)
}

fn rows(text: &str) -> Batch {
    parse(&side(), text)
}

#[test]
fn a_row_meets_all_that_the_others_have_of_its_key() {
    for memory in [1 << 20, 0] {
        let mut harness = fixture(true, memory).open();
        harness.push(0, rows("1 a; 1 b; 2 c; null n")).unwrap();
        harness.push(2, rows("1 x; 1 x; 3 y; null m")).unwrap();
        assert!(harness.rows().unwrap().is_empty());
        harness.push(1, rows("1 m; 2 n; null o")).unwrap();
        let expected = [
            "+I 1 a 1 m 1 x",
            "+I 1 a 1 m 1 x",
            "+I 1 b 1 m 1 x",
            "+I 1 b 1 m 1 x",
        ];
        assert_eq!(harness.sorted_rows().unwrap(), expected);
        harness.push(2, rows("-D 1 x; 2 z")).unwrap();
        assert_eq!(
            harness.sorted_rows().unwrap(),
            ["+I 2 c 2 n 2 z", "-D 1 a 1 m 1 x", "-D 1 b 1 m 1 x"]
        );
        harness.push(0, rows("-D 1 a")).unwrap();
        assert_eq!(harness.rows().unwrap(), ["-D 1 a 1 m 1 x"]);
        harness.push(0, rows("-U 1 b; +U 1 c")).unwrap();
        let updated = ["-U 1 b 1 m 1 x", "+U 1 c 1 m 1 x"];
        assert_eq!(harness.rows().unwrap(), updated);
    }
}

#[test]
fn rows_survive_a_restore_at_another_parallelism() {
    for retracts in [false, true] {
        let mut harness = fixture(retracts, 1 << 20).open();
        let many = |value: &str| rows(&lines(0..50, |k| format!("{k} {value}")));
        harness.push(0, many("a")).unwrap();
        harness.push(1, many("b")).unwrap();
        let snapshot = harness.snapshot().unwrap();
        let mut all = 0;
        for mut part in fixture(retracts, 64 << 20).rescale(&snapshot, 3) {
            part.push(2, many("c")).unwrap();
            all += part.rows().unwrap().len();
        }
        assert_eq!(all, 50);
    }
}

#[test]
fn what_comes_behind_a_barrier_is_not_in_its_snapshot() {
    let many = |value: &str| rows(&lines(0..20, |k| format!("{k} {value}")));
    let before = [rows_in(0, many("a")), rows_in(1, many("b"))];
    let behind = [rows_in(0, rows("-D 3 a; 4 c")), rows_in(2, many("d"))];
    assert_frozen(&fixture(true, 1 << 20), &before, &behind);
}
