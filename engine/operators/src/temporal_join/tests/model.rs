//! Random rows and versions, none of them late, against a search for the newest version of each row's time.

use proptest::prelude::*;

use super::*;

/// What comes: a left row, or a version; its key and second, and for a version whether it is a deletion.
type Step = (bool, i64, i64, bool);

/// The result by definition. Of versions of one time the one that came last counts.
fn joined(steps: &[Step]) -> Vec<String> {
    let versions = || steps.iter().enumerate().filter(|(_, step)| !step.0);
    let left = steps.iter().filter(|step| step.0);
    let with_version = left.map(|(_, key, second, _)| {
        let known = versions().filter(|(_, step)| step.1 == *key && step.2 <= *second);
        let newest = known.max_by_key(|(at, step)| (step.2, *at));
        match newest.filter(|(_, step)| !step.3) {
            Some((at, step)) => format!("{key} a {second} {key} v{at} {}", step.2),
            None => format!("{key} a {second} null null null"),
        }
    });
    let mut result: Vec<String> = with_version.collect();
    result.sort();
    result
}

fn run(memory_bytes: usize, retracts: bool, restores: usize, steps: &[Step]) -> Vec<String> {
    let row = |(at, (is_left, key, second, deletes)): (usize, &Step)| match (is_left, deletes) {
        (true, _) => (0, format!("{key} a"), *second),
        (false, false) => (1, format!("{key} v{at}"), *second),
        (false, true) => (1, format!("-D {key} v{at}"), *second),
    };
    let steps: Vec<_> = steps.iter().enumerate().map(row).collect();
    let fixture = fixture(JoinKind::Left, retracts, memory_bytes);
    timed_join::with_restores(&fixture, restores, &steps)
}

proptest! {
    #[test]
    fn each_row_meets_the_newest_version_of_its_time(
        steps in prop::collection::vec((any::<bool>(), 0i64..3, 0i64..20, prop::bool::weighted(0.2)), 0..40),
        spills in any::<bool>(),
        retracts in any::<bool>(),
        restores in 1usize..40,
    ) {
        let memory = if spills { 0 } else { MEMORY };
        prop_assert_eq!(run(memory, retracts, restores, &steps), joined(&steps));
    }
}
