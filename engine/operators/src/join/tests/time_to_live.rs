//! Rows live for as long as they must, also over a restore.

use datafusion_expr::Operator;

use super::*;
use crate::testing::conditions::{self, Condition, Row};

/// The search for expired rows has been through all key groups of both inputs.
const TICKS_OF_A_SEARCH: usize = 256;

#[test]
fn rows_of_a_job_without_a_time_to_live_get_a_whole_one() {
    const START_MS: i64 = 1_000_000;
    for memory_bytes in [MEMORY, 0] {
        let mut spec = spec(JoinKind::Inner, false);
        let mut harness = open(spec.clone(), MEMORY);
        let many: Vec<String> = (0..2000).map(|key| format!("{key} a")).collect();
        harness.push(0, rows(&many.join("\n"))).unwrap();
        let snapshot = harness.snapshot().unwrap();

        spec.left_ttl_ms = 1000;
        let fixture = fixture(spec, memory_bytes);
        let context = fixture.context(0, 1);
        context.clock.set(START_MS);
        let mut harness = Harness::restore(fixture.operator(), context, &snapshot).unwrap();
        let mut partners_at = |now_ms| {
            (0..TICKS_OF_A_SEARCH).for_each(|_| harness.tick(now_ms).unwrap());
            harness.push(1, rows("1 x")).unwrap();
            harness.rows().unwrap().len()
        };
        assert_eq!(partners_at(START_MS + 999), 1);
        assert_eq!(partners_at(START_MS + 1000), 0);
    }
}

#[test]
fn repeated_keys_of_a_subquery_renew_their_rows() {
    let keys = schema(&[("k", DataType::Int64)]);
    let spec = v1::Join {
        skips_repeated_keys: true,
        left_ttl_ms: 1000,
        ..spec(JoinKind::Semi, true)
    };
    let mut harness = Fixture::new(Kind::Join(spec), &[side(), keys.clone()], side()).open();
    let mut changes_at = |now_ms, input, changes| {
        (0..TICKS_OF_A_SEARCH).for_each(|_| harness.tick(now_ms).unwrap());
        harness.push(input, changes).unwrap();
        harness.finish_batch().unwrap();
        harness.rows().unwrap()
    };
    assert!(changes_at(0, 0, rows("1 a\n2 b")).is_empty());
    assert_eq!(changes_at(0, 1, parse(&keys, "1\n2")), ["+I 1 a", "+I 2 b"]);
    assert!(changes_at(900, 1, parse(&keys, "1\n1\n2\n2")).is_empty());
    let retractions = parse(&keys, &"-D 1\n-D 2\n".repeat(3));
    assert_eq!(changes_at(1800, 1, retractions), ["-D 1 a", "-D 2 b"]);
}

#[test]
fn further_partners_renew_the_rows_of_a_sorted_key() {
    let spec = v1::Join {
        condition: Condition::Integers(Operator::Lt).stored(),
        skips_further_partners: true,
        left_ttl_ms: 1000,
        ..spec(JoinKind::Semi, true)
    };
    let side = conditions::side();
    let inputs = [side.clone(), side.clone()];
    let mut harness = Fixture::new(Kind::Join(spec), &inputs, side.clone()).open();
    let mut changes_at = |now_ms, input, kind: &str, numbers: &[i64]| {
        harness.tick(now_ms).unwrap();
        let line = |number: &i64| format!("{kind} {}", Row::of(Some(*number)).text());
        harness
            .push(input, parse(&side, &lines(numbers, line)))
            .unwrap();
        harness.finish_batch().unwrap();
        harness.rows().unwrap().len()
    };
    assert_eq!(changes_at(0, 0, "+I", &[1, 2, 3, 4, 5, 6]), 0);
    assert_eq!(changes_at(0, 1, "+I", &[7, 7, 7, 7]), 6);
    assert_eq!(changes_at(900, 1, "+I", &[5]), 0);
    // The rows 5 and 6 have had no further partner, and have expired.
    assert_eq!(changes_at(1800, 1, "-D", &[7, 7, 7, 7, 5]), 4);
}
