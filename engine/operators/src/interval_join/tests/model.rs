//! Random rows, none of them late, against a join that is computed from scratch.

use proptest::prelude::*;
use weir_layout::tables::preserves;

use super::*;
use crate::testing::conditions::{self, Condition, KINDS, any_row};
use crate::testing::{cell, parse};

/// Input, key and second.
type Row = (usize, Option<i64>, i64);

fn text((_, key, second): &Row) -> String {
    format!("{} v {second}", cell(*key))
}

/// The result by definition.
fn joined(kind: JoinKind, (lower, upper): (i64, i64), rows: &[Row]) -> Vec<String> {
    let meets = |left: &Row, right: &Row| {
        let apart = left.2 - right.2;
        left.1.is_some() && left.1 == right.1 && apart >= lower && apart <= upper
    };
    let side = |input: usize| rows.iter().filter(move |row| row.0 == input);
    let mut result = Vec::new();
    for left in side(0) {
        let mut partners = side(1).filter(|right| meets(left, right));
        if kind.is_filter() {
            let is_kept = partners.next().is_some() == (kind == JoinKind::Semi);
            result.extend(is_kept.then(|| text(left)));
            continue;
        }
        let before = result.len();
        result.extend(partners.map(|right| format!("{} {}", text(left), text(right))));
        if result.len() == before && preserves(kind, 0) {
            result.push(format!("{} null null null", text(left)));
        }
    }
    for right in side(1).filter(|_| preserves(kind, 1)) {
        if !side(0).any(|left| meets(left, right)) {
            result.push(format!("null null null {}", text(right)));
        }
    }
    result.sort();
    result
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    fn sorted_keys_give_the_join_by_definition(
        steps in prop::collection::vec((0usize..2, prop::collection::vec(any_row(20), 1..7)), 0..16),
        condition in Condition::any(),
        (lower, width) in (-8i64..4, 0i64..12),
        memory in prop::sample::select(vec![MEMORY, MEMORY, MEMORY, 6000, 0]),
        restores in 3usize..30,
    ) {
        for kind in KINDS {
            let fixture = with_condition(kind, (lower, lower + width), condition).with_memory(memory);
            let mut harness = fixture.open();
            let mut sides = [Vec::new(), Vec::new()];
            let mut result = Vec::new();
            for (number, (input, rows)) in (1usize..).zip(&steps) {
                sides[*input].extend_from_slice(rows);
                harness.push(*input, parse(&conditions::side(), &lines(rows, conditions::Row::text))).unwrap();
                harness.finish_batch().unwrap();
                let next = steps[number..].iter().flat_map(|step| &step.1).map(|row| row.ts).min();
                harness.watermark(next.unwrap_or(100) * 1000 - 1).unwrap();
                result.extend(harness.rows().unwrap());
                if number.is_multiple_of(restores) {
                    harness = fixture.restore(&harness.snapshot().unwrap());
                }
            }
            let result = sorted(result.iter().map(|row| row.replace("+I ", "")).collect());
            let expected = conditions::joined(kind, &sides, |left, right| {
                (lower..=lower + width).contains(&(left.ts - right.ts)) && condition.holds(left, right)
            });
            prop_assert_eq!(result, expected, "{:?}", kind);
        }
    }
}

proptest! {
    #[test]
    fn every_row_meets_its_partners_once(
        steps in prop::collection::vec((0usize..2, prop::option::weighted(0.9, 0i64..3), 0i64..20), 0..40),
        (lower, width) in (-6i64..6, 0i64..8),
        spills in any::<bool>(),
        restores in 1usize..40,
    ) {
        let rows: Vec<_> = steps.iter().map(|row| (row.0, format!("{} v", cell(row.1)), row.2)).collect();
        for kind in [JoinKind::Inner, JoinKind::Left, JoinKind::Right, JoinKind::Full, JoinKind::Semi, JoinKind::Anti] {
            let bounds = (lower, lower + width);
            let memory = if spills { 0 } else { MEMORY };
            let found = timed_join::with_restores(&fixture(kind, bounds.0, bounds.1, memory), restores, &rows);
            prop_assert_eq!(found, joined(kind, bounds, &steps), "{:?}", kind);
        }
    }
}
