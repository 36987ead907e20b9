//! Random changelogs against a join that is computed from scratch.

use std::sync::Arc;

use proptest::prelude::*;

use super::*;
use crate::testing::cell;
use crate::testing::conditions::{self, Condition, KINDS, any_row};

type Row = (Option<i64>, u8);

/// A row that comes to an input or, if it is there, goes from it.
fn steps() -> impl Strategy<Value = Vec<(usize, Row, bool)>> {
    let row = (
        prop_oneof![1 => Just(None), 6 => (0i64..3).prop_map(Some)],
        0u8..3,
    );
    prop::collection::vec((0usize..2, row, any::<bool>()), 0..60)
}

fn text((key, value): Row) -> String {
    format!("{} {value}", cell(key))
}

/// The result by definition; a pair matches if the keys are equal and the left value is not above the right one.
fn joined(kind: JoinKind, sides: &[Vec<Row>; 2], condition: bool) -> Vec<String> {
    let meets = |a: &Row, b: &Row| a.0.is_some() && a.0 == b.0 && (!condition || a.1 <= b.1);
    let mut result = Vec::new();
    for left in &sides[0] {
        let partners: Vec<_> = sides[1].iter().filter(|right| meets(left, right)).collect();
        match kind {
            JoinKind::Semi | JoinKind::Anti => {
                if partners.is_empty() == (kind == JoinKind::Anti) {
                    result.push(text(*left));
                }
                continue;
            }
            _ => {}
        }
        let shown = |right: &&Row| format!("{} {}", text(*left), text(**right));
        result.extend(partners.iter().map(shown));
        if partners.is_empty() && matches!(kind, JoinKind::Left | JoinKind::Full) {
            result.push(format!("{} null null", text(*left)));
        }
    }
    if matches!(kind, JoinKind::Right | JoinKind::Full) {
        for right in &sides[1] {
            if !sides[0].iter().any(|left| meets(left, right)) {
                result.push(format!("null null {}", text(*right)));
            }
        }
    }
    result.sort();
    result
}

fn condition() -> v1::Expr {
    use datafusion_physical_expr::expressions::{BinaryExpr, Column};
    let schema = output(JoinKind::Inner);
    let column = |index: usize| -> Arc<dyn datafusion_physical_expr::PhysicalExpr> {
        Arc::new(Column::new(schema.field(index).name(), index))
    };
    let expr = BinaryExpr::new(column(1), datafusion_expr::Operator::LtEq, column(3));
    weir_expr::codec::encode(&(Arc::new(expr) as _), "l.v <= r.v").unwrap()
}

/// A batch of an input. A row with an index retracts the stored row at that place instead, if the input has updates.
type Step = (usize, Vec<(conditions::Row, Option<prop::sample::Index>)>);

fn batches() -> impl Strategy<Value = Vec<Step>> {
    let change = (
        any_row(1),
        prop::option::weighted(0.45, any::<prop::sample::Index>()),
    );
    prop::collection::vec((0usize..2, prop::collection::vec(change, 1..7)), 0..24)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    fn sorted_keys_give_the_join_by_definition(
        steps in batches(),
        condition in Condition::any(),
        retracts in [prop::bool::weighted(0.7), prop::bool::weighted(0.7)],
        memory in prop::sample::select(vec![MEMORY, MEMORY, MEMORY, 6000, 0]),
        left_ttl_ms in prop::sample::select(vec![0u64, 800]),
        restores in 3usize..40,
    ) {
        for kind in KINDS {
            // The state must also suit a plan of the previous release, which counts all partners.
            let fixture = |skips_further_partners| {
                let spec = v1::Join {
                    condition: condition.stored(),
                    left_retracts: retracts[0],
                    right_retracts: retracts[1],
                    skips_further_partners,
                    left_ttl_ms,
                    ..spec(kind, false)
                };
                let inputs = [conditions::side(), conditions::side()];
                Fixture::new(Kind::Join(spec), &inputs, conditions::output(kind)).with_memory(memory)
            };
            let mut harness = fixture(true).open();
            let mut sides = [Vec::new(), Vec::new()];
            let mut result = Vec::new();
            for (number, (input, changes)) in (1usize..).zip(&steps) {
                let side: &mut Vec<conditions::Row> = &mut sides[*input];
                let text = lines(changes, |(row, gone)| match gone {
                    Some(at) if retracts[*input] && !side.is_empty() => {
                        let at = at.index(side.len());
                        format!("-D {}", side.swap_remove(at).text())
                    }
                    _ => {
                        side.push(*row);
                        row.text()
                    }
                });
                harness.tick(30 * number as i64).unwrap();
                harness.push(*input, parse(&conditions::side(), &text)).unwrap();
                harness.finish_batch().unwrap();
                fold(&mut result, harness.rows().unwrap());
                result.sort();
                let expected = conditions::joined(kind, &sides, |left, right| condition.holds(left, right));
                prop_assert_eq!(&result, &expected, "{:?} at step {}", kind, number);
                if number.is_multiple_of(restores) {
                    harness = fixture((number / restores).is_multiple_of(2)).restore(&harness.snapshot().unwrap());
                }
            }
        }
    }
}

proptest! {
    #[test]
    fn the_changelog_folds_to_the_join(steps in steps(), batches in 1usize..6, spills in any::<bool>(), tests in any::<bool>()) {
        for kind in [JoinKind::Inner, JoinKind::Left, JoinKind::Right, JoinKind::Full, JoinKind::Semi, JoinKind::Anti] {
            let mut sides = [Vec::new(), Vec::new()];
            let mut spec = spec(kind, true);
            spec.condition = tests.then(condition);
            let mut harness = open(spec, if spills { 0 } else { MEMORY });
            let mut result = Vec::new();
            for chunk in steps.chunks(batches) {
                for (input, side) in sides.iter_mut().enumerate() {
                    let mut lines = Vec::new();
                    for (to, row, goes) in chunk {
                        if *to != input {
                            continue;
                        }
                        let at = side.iter().position(|known| known == row);
                        match at.filter(|_| *goes) {
                            Some(at) => {
                                side.swap_remove(at);
                                lines.push(format!("-D {}", text(*row)));
                            }
                            None => {
                                side.push(*row);
                                lines.push(format!("+I {}", text(*row)));
                            }
                        }
                    }
                    if !lines.is_empty() {
                        harness.push(input, rows(&lines.join("\n"))).unwrap();
                        fold(&mut result, harness.rows().unwrap());
                    }
                }
                result.sort();
                prop_assert_eq!(&result, &joined(kind, &sides, tests), "{:?}", kind);
            }
        }
    }
}
