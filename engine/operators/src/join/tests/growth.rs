//! The work for a hot key grows with its rows and with the result, not with its pairs.

use datafusion_expr::Operator::{Eq, Gt, GtEq, Lt, LtEq, NotEq};

use super::*;
use crate::testing::conditions::{self, Condition, Row};
use crate::testing::work::assert_linear;

const FILTERS: [JoinKind; 2] = [JoinKind::Semi, JoinKind::Anti];

fn open(kind: JoinKind, condition: Condition, retracts: bool, left_ttl_ms: u64) -> Harness {
    let spec = v1::Join {
        condition: condition.stored(),
        skips_further_partners: true,
        left_ttl_ms,
        ..spec(kind, retracts)
    };
    let inputs = [conditions::side(), conditions::side()];
    Fixture::new(Kind::Join(spec), &inputs, conditions::output(kind)).open()
}

/// Pushes batches of ten rows, and returns the number of results.
fn push(harness: &mut Harness, input: usize, kind: &str, rows: &[Row]) -> usize {
    for rows in rows.chunks(10) {
        let text = lines(rows, |row| format!("{kind} {}", row.text()));
        harness
            .push(input, parse(&conditions::side(), &text))
            .unwrap();
        harness.finish_batch().unwrap();
    }
    harness.take().iter().map(Batch::num_rows).sum()
}

/// Rising numbers. Every seventh is a NULL.
fn numbers(rows: i64) -> Vec<Row> {
    let row = |number: i64| Row {
        ts: number,
        ..Row::of((number % 7 != 6).then_some(number))
    };
    (0..rows).map(row).collect()
}

#[test]
fn one_comparison_is_linear_in_any_order_of_arrival_and_retraction() {
    let conditions = [Lt, LtEq, Gt, GtEq, NotEq].map(Condition::Integers);
    let others = [
        Condition::MaybeIntegers(Eq),
        Condition::MaybeNotFloats(Lt),
        Condition::Successor(Lt),
    ];
    let variants = [(0, 0), (1, 0), (0, 1_000_000)];
    for (number, condition) in conditions.into_iter().chain(others).enumerate() {
        for (first, ttl_ms) in variants {
            let name = format!("{condition:?} from input {first}, TTL {ttl_ms}");
            assert_linear(&name, |rows| {
                let mut harness = open(FILTERS[number % 2], condition, true, ttl_ms);
                let mut rows = numbers(rows);
                for kind in ["+I", "-D"] {
                    push(&mut harness, 1 - first, kind, &rows[..rows.len() / 2]);
                    push(&mut harness, first, kind, &rows);
                    push(&mut harness, 1 - first, kind, &rows[rows.len() / 2..]);
                    rows.rotate_left(first);
                }
            });
        }
    }
}

#[test]
fn any_condition_stops_at_the_first_partner_of_an_append_only_subquery() {
    for condition in [
        Condition::MaybeSameRow,
        Condition::Both(Gt),
        Condition::Either(NotEq),
    ] {
        for first in [0, 1] {
            assert_linear(&format!("{condition:?} from input {first}"), |rows| {
                let mut harness = open(JoinKind::Anti, condition, false, 0);
                let mut rows = numbers(rows);
                match condition {
                    Condition::MaybeSameRow => {
                        rows.iter_mut().step_by(5).for_each(|row| row.b = None)
                    }
                    _ => rows.retain(|row| row.a.is_some()),
                }
                push(&mut harness, first, "+I", &rows);
                push(&mut harness, 1 - first, "+I", &rows);
            });
        }
    }
}

#[test]
fn a_null_that_comes_and_goes_costs_only_the_change_of_the_result() {
    assert_linear("NOT IN", |rows| {
        let mut harness = open(JoinKind::Anti, Condition::MaybeIntegers(Eq), true, 0);
        let row = |number: i64| Row {
            ts: number,
            ..Row::of(Some(number.min(rows / 2)))
        };
        let all = Vec::from_iter((0..rows).map(row));
        push(&mut harness, 0, "+I", &all);
        push(&mut harness, 1, "+I", &all[1..=rows as usize / 2]);
        let null = [Row::of(None)];
        let frequent = [row(rows / 2)];
        for _ in 0..rows / 10 {
            assert_eq!(push(&mut harness, 1, "+I", &null), 1);
            assert_eq!(push(&mut harness, 1, "-D", &frequent), 0);
            assert_eq!(push(&mut harness, 1, "+I", &frequent), 0);
            assert_eq!(push(&mut harness, 1, "-D", &null), 1);
        }
    });
}

#[test]
fn an_update_of_the_only_partner_changes_only_the_rows_in_between() {
    assert_linear("a rising maximum", |rows| {
        let mut harness = open(JoinKind::Semi, Condition::Integers(Lt), true, 0);
        let row = |number: i64| Row::of(Some(number));
        push(&mut harness, 0, "+I", &Vec::from_iter((0..rows).map(row)));
        push(&mut harness, 1, "+I", &[row(0)]);
        for number in 0..rows {
            let update = format!("-U {}; +U {}", row(number).text(), row(number + 1).text());
            harness
                .push(1, parse(&conditions::side(), &update))
                .unwrap();
            assert_eq!(
                harness.rows().unwrap(),
                [format!("+U {}", row(number).text())]
            );
        }
    });
}

#[test]
fn a_join_by_an_inequality_looks_only_at_its_pairs() {
    for kind in [JoinKind::Inner, JoinKind::Full] {
        assert_linear(&format!("{kind:?}"), |rows| {
            let mut harness = open(kind, Condition::Integers(Gt), true, 0);
            let from = |first: i64| Vec::from_iter((first..first + rows).map(|a| Row::of(Some(a))));
            for change in ["+I", "-D"] {
                push(&mut harness, 0, change, &from(0));
                push(&mut harness, 1, change, &from(rows - 3));
            }
        });
    }
}
