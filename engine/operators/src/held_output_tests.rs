//! An operator that holds its output emits the rows that remain of its changelog, as insertions and once.

use weir_proto::v1::operator::Kind;
use weir_proto::v1::{self, JoinKind};

use crate::testing::{
    Cluster, Fixture, fold, group_spec, integers, join_spec, lines, order_by, parse, sorted, stored,
};

/// Pushes rows of a key and a value. Some keys are NULL, and each input has keys that the other lacks.
fn push(cluster: &mut Cluster, step: usize) {
    for input in 0..cluster.fixture.inputs.len() {
        let row = |number: usize| match number * 7 % 61 {
            0 => format!("null {number}"),
            key => format!("{} {}", key + input * 30, number * 13 % 29),
        };
        let rows = lines(step * 10..step * 10 + 10, row);
        cluster.push_to(input, &parse(&integers(2), &rows));
    }
}

/// `kind` is the operator with or without `holds_output`.
fn check(kind: impl Fn(bool) -> Kind, inputs: usize, columns: usize) {
    let inputs = vec![integers(2); inputs];
    let fixture = |holds| Fixture::new(kind(holds), &inputs, integers(columns));
    let mut updating = fixture(false).cluster(&[0], 1);
    (0..20).for_each(|step| push(&mut updating, step));
    let expected = fold(&updating.rows());
    assert!(expected.len() > 20);
    for memory_bytes in [usize::MAX, 8000, 1] {
        for restarts in [false, true] {
            let mut cluster = fixture(true).with_memory(memory_bytes).cluster(&[0], 2);
            let mut rows = Vec::new();
            for step in 0..20 {
                push(&mut cluster, step);
                rows.extend(cluster.rows());
                if restarts && step % 6 == 3 {
                    cluster.restart(1 + step as u32 % 4);
                }
            }
            // The input ends while a snapshot is being written.
            cluster.subtasks[0].begin_snapshot().unwrap();
            cluster.watermark(i64::MAX);
            cluster.subtasks[0].finish_snapshot().unwrap();
            rows.extend(cluster.rows());
            let inserted = rows.iter().map(|row| row.strip_prefix("+I ").unwrap());
            assert_eq!(sorted(inserted.map(String::from).collect()), expected);

            assert_eq!(cluster.subtasks.iter_mut().map(stored).sum::<usize>(), 0);
            cluster.restart(3);
            cluster.watermark(i64::MAX);
            assert_eq!(cluster.rows(), [""; 0]);
        }
    }
}

#[test]
fn an_aggregation() {
    let kind = |holds_output| {
        Kind::GroupAggregate(v1::GroupAggregate {
            holds_output,
            ..group_spec(&["SUM 1", "COUNT DISTINCT 1", "LAST_VALUE 1"], false)
        })
    };
    check(kind, 1, 4);
}

#[test]
fn a_rank() {
    let kind = |holds_output| {
        Kind::Rank(v1::Rank {
            partition_columns: vec![0],
            order: vec![order_by(1, true)],
            start: 2,
            end: 3,
            output_rank: true,
            emit_update_before: true,
            holds_output,
            ..Default::default()
        })
    };
    check(kind, 1, 3);
}

#[test]
fn a_deduplication() {
    let kind = |holds_output| {
        Kind::Deduplicate(v1::Deduplicate {
            key_columns: vec![0],
            keep_last: true,
            emit_update_before: true,
            holds_output,
            ..Default::default()
        })
    };
    check(kind, 1, 2);
}

#[test]
fn outer_and_anti_joins() {
    use JoinKind::{Anti, Full, Left, Right};
    for (join, columns) in [(Left, 4), (Right, 4), (Full, 4), (Anti, 2)] {
        let kind = |holds_output| {
            Kind::Join(v1::Join {
                holds_output,
                ..join_spec(join, false)
            })
        };
        check(kind, 2, columns);
    }
}
