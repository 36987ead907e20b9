//! The work for a hot key grows with its rows and with the result, not with the pairs within the interval.

use datafusion_expr::Operator::{Eq, Gt, NotEq};

use super::*;
use crate::testing::conditions::Row;
use crate::testing::parse;
use crate::testing::work::assert_linear;

/// Gives both inputs the same rows, one a second, in turns of `turn` rows.
fn run(fixture: &Fixture, rows: i64, (first, turn): (usize, usize), value: fn(i64) -> Option<i64>) {
    let row = |ts: i64| Row {
        ts,
        ..Row::of(value(ts))
    };
    let mut harness = fixture.open();
    for rows in Vec::from_iter((0..rows).map(row)).chunks(turn) {
        let rows = parse(&conditions::side(), &lines(rows, Row::text));
        for input in [first, 1 - first] {
            harness.push(input, rows.clone()).unwrap();
            harness.finish_batch().unwrap();
        }
    }
    harness.end().unwrap();
}

#[test]
fn a_semi_or_anti_join_stops_at_the_first_partner() {
    let values: [fn(i64) -> Option<i64>; 3] =
        [Some, |ts| (ts % 50 != 0).then_some(ts), |_| Some(1)];
    for (kind, condition, value) in [
        (JoinKind::Anti, Condition::True, values[0]),
        (JoinKind::Semi, Condition::True, values[0]),
        (JoinKind::Anti, Condition::MaybeIntegers(Eq), values[0]),
        (JoinKind::Anti, Condition::MaybeSameRow, values[1]),
        (JoinKind::Semi, Condition::Either(NotEq), values[0]),
        (JoinKind::Semi, Condition::Integers(NotEq), values[2]),
        (JoinKind::Anti, Condition::Integers(Gt), values[2]),
    ] {
        let fixture = with_condition(kind, (-3000, -1), condition);
        for order in [(0, 10), (0, usize::MAX), (1, usize::MAX)] {
            let name = format!("{kind:?} on {condition:?} in turns {order:?}");
            assert_linear(&name, |rows| run(&fixture, rows, order, value));
        }
    }
}

#[test]
fn a_span_of_time_is_found_without_a_look_at_the_other_rows() {
    let fixture = with_condition(JoinKind::Inner, (0, 1), Condition::True);
    assert_linear("inner", |rows| run(&fixture, rows, (0, 10), Some));
}
