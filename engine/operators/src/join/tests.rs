use std::collections::BTreeSet;

use weir_dataflow::testing::{Harness, format_rows, schema};
use weir_proto::v1::operator::Kind;

use super::*;
use crate::page::{ROW_BYTES, page_bytes};
use crate::testing::join_spec as spec;
use crate::testing::{Fixture, assert_frozen, lines, parse, rows_in, side_by_side, sorted, stored};
use arrow::datatypes::{DataType, SchemaRef};

fn side() -> SchemaRef {
    schema(&[("k", DataType::Int64), ("v", DataType::Utf8)])
}

fn output(kind: JoinKind) -> SchemaRef {
    match kind {
        JoinKind::Semi | JoinKind::Anti => side(),
        _ => side_by_side(&[side(), side()]),
    }
}

fn fixture(spec: v1::Join, memory_bytes: usize) -> Fixture {
    let output = output(spec.kind());
    Fixture::new(Kind::Join(spec), &[side(), side()], output).with_memory(memory_bytes)
}

fn open(spec: v1::Join, memory_bytes: usize) -> Harness {
    fixture(spec, memory_bytes).open()
}

fn rows(text: &str) -> Batch {
    parse(&side(), text)
}

/// What each batch does to the result: "L:" or "R:", then its rows.
fn run(spec: v1::Join, memory_bytes: usize, steps: &[&str]) -> Vec<Vec<String>> {
    let mut harness = open(spec, memory_bytes);
    let mut seen = Vec::new();
    for step in steps {
        let (side, text) = step.split_at(2);
        let input = usize::from(side == "R:");
        harness.push(input, rows(text)).unwrap();
        seen.push(harness.rows().unwrap());
    }
    seen
}

const MEMORY: usize = 1 << 20;

#[test]
fn pairs_come_when_the_second_of_two_rows_does() {
    for memory in [MEMORY, 0] {
        let seen = run(
            spec(JoinKind::Inner, false),
            memory,
            &[
                "L:1 a; 2 b; null n",
                "R:1 x; 3 z; null m",
                "L:1 c; 3 d",
                "R:1 y",
            ],
        );
        assert_eq!(seen[0], Vec::<String>::new());
        assert_eq!(seen[1], ["+I 1 a 1 x"]);
        assert_eq!(seen[2], ["+I 1 c 1 x", "+I 3 d 3 z"]);
        assert_eq!(sorted(seen[3].clone()), ["+I 1 a 1 y", "+I 1 c 1 y"]);
    }
}

#[test]
fn a_row_without_a_partner_is_padded_until_one_comes() {
    for memory in [MEMORY, 0] {
        let seen = run(
            spec(JoinKind::Left, true),
            memory,
            &[
                "L:1 a; null n",
                "R:1 x",
                "R:1 y",
                "R:-D 1 x",
                "R:-D 1 y",
                "L:-D 1 a; -D null n",
            ],
        );
        assert_eq!(seen[0], ["+I 1 a null null", "+I null n null null"]);
        assert_eq!(seen[1], ["-D 1 a null null", "+I 1 a 1 x"]);
        assert_eq!(seen[2], ["+I 1 a 1 y"]);
        assert_eq!(seen[3], ["-D 1 a 1 x"]);
        assert_eq!(seen[4], ["-D 1 a 1 y", "+I 1 a null null"]);
        assert_eq!(seen[5], ["-D 1 a null null", "-D null n null null"]);
    }
}

#[test]
fn both_sides_of_a_full_join_are_padded() {
    for memory in [MEMORY, 0] {
        let seen = run(
            spec(JoinKind::Full, true),
            memory,
            &[
                "R:1 x; null m",
                "L:1 a; 1 a",
                "L:-D 1 a",
                "L:-D 1 a",
                "R:-D 1 x",
            ],
        );
        assert_eq!(seen[0], ["+I null null 1 x", "+I null null null m"]);
        assert_eq!(seen[1], ["-D null null 1 x", "+I 1 a 1 x", "+I 1 a 1 x"]);
        assert_eq!(seen[2], ["-D 1 a 1 x"]);
        assert_eq!(seen[3], ["-D 1 a 1 x", "+I null null 1 x"]);
        assert_eq!(seen[4], ["-D null null 1 x"]);
    }
}

#[test]
fn semi_and_anti_joins_ask_only_whether_there_is_a_partner() {
    for memory in [MEMORY, 0] {
        let steps = [
            "L:1 a; 2 b; null n",
            "R:1 x; 1 x; 2 y",
            "R:-D 1 x",
            "R:-D 1 x",
            "L:1 c; -D 2 b",
        ];
        let semi = run(spec(JoinKind::Semi, true), memory, &steps);
        assert_eq!(semi[0], Vec::<String>::new());
        assert_eq!(semi[1], ["+I 1 a", "+I 2 b"]);
        assert_eq!(semi[2], Vec::<String>::new());
        assert_eq!(semi[3], ["-D 1 a"]);
        assert_eq!(semi[4], ["-D 2 b"]);
        let anti = run(spec(JoinKind::Anti, true), memory, &steps);
        assert_eq!(anti[0], ["+I 1 a", "+I 2 b", "+I null n"]);
        assert_eq!(anti[1], ["-D 1 a", "-D 2 b"]);
        assert_eq!(anti[2], Vec::<String>::new());
        assert_eq!(anti[3], ["+I 1 a"]);
        assert_eq!(anti[4], ["+I 1 c"]);
    }
}

#[test]
fn updates_stay_updates_where_no_row_is_padded() {
    let steps = [
        "R:1 x",
        "L:1 a",
        "L:-U 1 a; +U 1 b",
        "R:-U 1 x; +U 1 y",
        "R:-U 1 y; +U 2 y",
    ];
    let of = |kind| run(spec(kind, true), MEMORY, &steps);
    let inner = of(JoinKind::Inner);
    assert_eq!(inner[2], ["-U 1 a 1 x", "+U 1 b 1 x"]);
    assert_eq!(inner[3], ["-U 1 b 1 x", "+U 1 b 1 y"]);
    assert_eq!(inner[4], ["-U 1 b 1 y"]);
    let left = of(JoinKind::Left);
    assert_eq!(left[2], ["-D 1 a 1 x", "+I 1 b 1 x"]);
    let padded = ["+I 1 b null null", "-D 1 b null null"];
    assert_eq!(left[3], ["-U 1 b 1 x", padded[0], padded[1], "+I 1 b 1 y"]);
    let semi = of(JoinKind::Semi);
    assert_eq!(semi[2], ["-U 1 a", "+U 1 b"]);
    assert_eq!(semi[4], ["-U 1 b"]);
    assert_eq!(of(JoinKind::Anti)[4], ["+I 1 b"]);
}

#[test]
fn null_equals_null_where_the_join_says_so() {
    let mut spec = spec(JoinKind::Inner, false);
    spec.null_safe = vec![true];
    let seen = run(spec, MEMORY, &["L:null a", "R:null x"]);
    assert_eq!(seen[1], ["+I null a null x"]);
}

#[test]
fn without_keys_all_rows_meet() {
    let spec = v1::Join {
        left_keys: Vec::new(),
        right_keys: Vec::new(),
        null_safe: Vec::new(),
        ..spec(JoinKind::Inner, false)
    };
    let seen = run(spec, 0, &["L:1 a; null b", "R:3 x"]);
    assert_eq!(seen[1].len(), 2);
}

#[test]
fn rows_expire_if_nobody_touches_them() {
    for memory in [MEMORY, 0] {
        let mut spec = spec(JoinKind::Inner, false);
        spec.left_ttl_ms = 1000;
        let mut harness = open(spec, memory);
        harness.tick(0).unwrap();
        harness.push(0, rows("1 a\n2 b")).unwrap();
        harness.push(1, rows("9 z")).unwrap();
        harness.tick(999).unwrap();
        harness.push(1, rows("1 x")).unwrap();
        assert_eq!(harness.rows().unwrap(), ["+I 1 a 1 x"]);
        // Gone at the moment when its time is over, and soon after from the state, too.
        for _ in 0..2000 {
            harness.tick(1000).unwrap();
        }
        harness.push(1, rows("2 y")).unwrap();
        assert!(harness.rows().unwrap().is_empty());
        assert_eq!(stored(&mut harness), 3);
    }
}

#[test]
fn an_expired_row_does_not_come_back_when_one_like_it_is_taken_back() {
    for memory in [MEMORY, 0] {
        let mut spec = spec(JoinKind::Inner, true);
        spec.left_ttl_ms = 1000;
        let mut harness = open(spec, memory);
        harness.push(0, rows("1 a\n1 a")).unwrap();
        harness.tick(1000).unwrap();
        harness.push(0, rows("-D 1 a")).unwrap();
        harness.push(1, rows("1 x")).unwrap();
        assert!(harness.rows().unwrap().is_empty());
    }
}

#[test]
fn rows_that_come_and_go_leave_no_trace() {
    let mut harness = open(spec(JoinKind::Left, true), MEMORY);
    harness.push(1, rows("7 x")).unwrap();
    for round in 0..50 {
        harness
            .push(0, rows(&format!("7 a{round}\n{round} b")))
            .unwrap();
        harness
            .push(0, rows(&format!("-D 7 a{round}\n-D {round} b")))
            .unwrap();
        if round % 7 == 0 {
            harness.snapshot().unwrap();
        }
    }
    harness.rows().unwrap();
    harness.push(0, rows("7 last")).unwrap();
    assert_eq!(harness.rows().unwrap(), ["+I 7 last 7 x"]);
    assert_eq!(stored(&mut harness), 2);
}

/// The rows of the result after a changelog.
fn fold(result: &mut Vec<String>, changes: Vec<String>) {
    for change in changes {
        let (kind, row) = change.split_at(3);
        match kind {
            "+I " => result.push(row.to_owned()),
            _ => {
                let at = result.iter().position(|known| known == row).unwrap();
                result.swap_remove(at);
            }
        }
    }
}

#[test]
fn a_restore_at_another_parallelism_goes_on_with_the_same_result() {
    for retracts in [true, false] {
        for kind in [
            JoinKind::Inner,
            JoinKind::Full,
            JoinKind::Semi,
            JoinKind::Anti,
        ] {
            let input = |round: usize, side: usize| {
                let key = |i| (i * 7 + round * side) % 11 * (1 + side);
                lines(0..20usize, |i| format!("{} {side}v{round}_{i}", key(i)))
            };
            let mut expected = Vec::new();
            let mut whole = open(spec(kind, retracts), MEMORY);
            let mut result = Vec::new();
            let mut cluster = fixture(spec(kind, retracts), MEMORY).cluster(&[0], 1);
            for (round, parallelism) in [1, 2, 3, 1].into_iter().enumerate() {
                if round > 0 {
                    // The second attempt has no room for anything.
                    cluster.fixture.memory_bytes = if round == 1 { 0 } else { MEMORY };
                    cluster.restart(parallelism);
                }
                for number in 0..2 {
                    let all = rows(&input(round, number));
                    whole.push(number, all.clone()).unwrap();
                    fold(&mut expected, whole.rows().unwrap());
                    cluster.push_to(number, &all);
                    fold(&mut result, cluster.rows());
                }
            }
            result.sort();
            expected.sort();
            assert!(result == expected, "{kind:?}");
            assert!(!result.is_empty());
        }
    }
}

#[test]
fn a_snapshot_is_as_of_its_barrier() {
    for memory in [MEMORY, 0] {
        let fixture = fixture(spec(JoinKind::Full, true), memory);
        let before = [
            rows_in(0, rows("1 a\n2 b\n3 c\n3 c\n4 d\n5 e")),
            rows_in(1, rows("1 x\n2 y\n9 z")),
        ];
        let behind = [
            rows_in(0, rows("-D 1 a\n3 c\n9 k")),
            rows_in(1, rows("-D 2 y\n4 w")),
            rows_in(0, rows("1 a\n-D 5 e")),
        ];
        assert_frozen(&fixture, &before, &behind);
    }
}

#[test]
fn a_key_beyond_the_budget_and_copies_of_a_row_come_in_small_batches() {
    const BUDGET: usize = 4000;
    let mut harness = open(spec(JoinKind::Left, true), BUDGET);
    let left: Vec<String> = (0..150).map(|n| format!("1 {}", n.min(100))).collect();
    harness.push(0, rows(&left.join("\n"))).unwrap();
    let mut result = Vec::new();
    for (text, partner) in [("1 x", "1 x"), ("-D 1 x", "null null")] {
        fold(&mut result, harness.rows().unwrap());
        harness.push(1, rows(text)).unwrap();
        assert!(harness.memory_bytes() <= BUDGET);
        for part in harness.take() {
            // A page of pairs and one of copies, each pair with a padded row.
            let most = 4 * page_bytes(BUDGET).div_ceil(ROW_BYTES);
            assert!(part.num_rows() <= most, "{}", part.num_rows());
            fold(&mut result, format_rows(&part).unwrap());
        }
        let mut expected: Vec<_> = left.iter().map(|row| format!("{row} {partner}")).collect();
        expected.sort();
        result.sort();
        assert_eq!(result, expected);
    }
}

mod captured;
mod growth;
mod model;
mod primary_key;
mod time_to_live;

#[test]
fn a_semi_or_anti_join_with_bare_keys_follows_their_presence() {
    let keys = schema(&[("k", DataType::Int64)]);
    for (kind, memory) in [JoinKind::Semi, JoinKind::Anti]
        .into_iter()
        .flat_map(|kind| [(kind, MEMORY), (kind, 0)])
    {
        let inputs = [side(), keys.clone()];
        let fixture = |skips_repeated_keys| {
            let spec = v1::Join {
                skips_repeated_keys,
                ..spec(kind, true)
            };
            Fixture::new(Kind::Join(spec), &inputs, side()).with_memory(memory)
        };
        let mut harness = fixture(true).open();
        let (mut left, mut counts, mut result) = (Vec::new(), [0; 3], BTreeSet::new());
        for step in 0..200usize {
            let row = format!("{} v{step}", step % 3);
            harness.push(0, rows(&row)).unwrap();
            left.push((step % 3, row));
            let changes = (0..step % 7).map(|index| {
                let key = (step * 5 + index * index) % 3;
                let retracts = counts[key] > 0 && (step / 6 + index) % 5 < 3;
                counts[key] += if retracts { -1 } else { 1 };
                format!("{} {key}\n", if retracts { "-D" } else { "+I" })
            });
            let changes = String::from_iter(changes) + "+I null";
            harness.push(1, parse(&keys, &changes)).unwrap();
            harness.finish_batch().unwrap();
            for change in harness.rows().unwrap() {
                assert!(match change.split_at(3) {
                    ("+I ", row) => result.insert(row.to_owned()),
                    (_, row) => result.remove(row),
                });
            }
            let is_kept = |key: usize| (counts[key] > 0) == (kind == JoinKind::Semi);
            let expected = left.iter().filter(|(key, _)| is_kept(*key));
            let expected = BTreeSet::from_iter(expected.map(|(_, row)| row.clone()));
            let wrong = Vec::from_iter(result.symmetric_difference(&expected));
            assert!(
                wrong.is_empty(),
                "{kind:?}, {memory} bytes, step {step}: {wrong:?}"
            );
            if step % 31 == 0 {
                harness = fixture(step % 2 == 0).restore(&harness.snapshot().unwrap());
            }
        }
    }
}
