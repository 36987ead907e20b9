//! SQL fixtures: the compiled plan of a query and, if it has state, a savepoint.

mod corrections;
mod coverage;
pub mod fixture;

use std::path::PathBuf;

use weir_tests::tier;

use crate::compatibility::release::{data, entries, fixtures, name};
use crate::compatibility::site::NOT_NORMALIZED;
use fixture::{Fixture, Program};

/// Fixtures of 0.3.0 outside the group `replanned` whose scripts have got other operators since.
const REPLANNED: [&str; 2] = ["changes/count_in_lateral", "changes/lookup"];

/// Of all releases, because a release does not repeat the fixtures of earlier ones.
pub fn sql_fixtures() -> Vec<PathBuf> {
    let groups = fixtures("sql").into_iter().flat_map(|sql| entries(&sql));
    groups.flat_map(|group| entries(&group)).collect()
}

fn group(name: &str) -> Vec<Fixture> {
    let groups = fixtures(&format!("sql/{name}"));
    let directories = groups.iter().flat_map(|group| entries(group));
    let directories = directories.filter(|path| !REPLANNED.iter().any(|name| path.ends_with(name)));
    directories.map(|path| Fixture::read(&path)).collect()
}

/// Checks all fixtures before it fails, so that one run reports every regression.
fn check(fixtures: Vec<Fixture>, run: impl Fn(&Fixture) -> Result<(), String>) {
    assert!(!fixtures.is_empty());
    let failure = |fixture: &Fixture| {
        let error = run(fixture).err()?;
        Some(format!("{}:\n{error}\n", fixture.directory.display()))
    };
    let failures: Vec<String> = fixtures.iter().filter_map(failure).collect();
    assert!(failures.is_empty(), "{}", failures.concat());
}

fn run_plans(name: &str) {
    check(group(name), Fixture::run_plan);
}

fn with_savepoint(name: &str) -> Vec<Fixture> {
    let mut fixtures = group(name);
    fixtures.retain(Fixture::has_savepoint);
    fixtures
}

/// `make test` takes one. `stored` checks in its process that all of them fit their jobs.
fn one_or_all(fixtures: Vec<Fixture>) -> Vec<Fixture> {
    tier::sample(fixtures, usize::MAX)
}

macro_rules! groups {
    (stateless: $($stateless:ident)*; stateful: $($stateful:ident)*;) => {
        const GROUPS: &[&str] = &[$(stringify!($stateless),)* $(stringify!($stateful),)* "changes", "replanned"];

        /// `EXECUTE PLAN` of the released plan over the whole input.
        mod plans {
            use super::*;
            $(#[test] #[ignore = "long: make test-full"] fn $stateless() { run_plans(stringify!($stateless)) })*
            $(#[test] #[ignore = "long: make test-full"] fn $stateful() { run_plans(stringify!($stateful)) })*
        }

        /// The script is planned again and resumes from the released savepoint.
        mod savepoints {
            use super::*;
            $(#[test] fn $stateful() {
                check(one_or_all(with_savepoint(stringify!($stateful))), |it| it.resume(Program::Script))
            })*
        }
    };
}

groups! {
    stateless: batch changelog_functions expressions functions lookup_joins unnest;
    stateful: aggregates changelog_modes changelog_normalize deduplication exact guards
        interval_joins joins match_recognize multi_joins over queries ranks set_operations state subqueries sums
        temporal_joins ttl variant wide_numbers windows;
}

#[test]
fn a_plan_of_each_release_and_format_resumes() {
    let chosen = fixtures("sql").into_iter().flat_map(|sql| {
        let directories = entries(&sql).into_iter().flat_map(|group| entries(&group));
        let stateful = directories.filter(|path| path.join("savepoint").exists());
        tier::sample_long(stateful, usize::MAX).into_iter().take(1)
    });
    let chosen = chosen.map(|path| Fixture::read(&path)).collect();
    check(chosen, |fixture| fixture.resume(Program::Plan));
}

#[test]
#[ignore = "long: make test-full"]
fn released_plans_resume_from_released_savepoints() {
    let fixtures = GROUPS.iter().filter_map(|name| with_savepoint(name).pop());
    check(fixtures.collect(), |fixture| fixture.resume(Program::Plan));
}

/// The planner of 0.3.0 dropped rows of a LATERAL count and stored no looked-up rows, so these two scripts get other operators.
mod changes {
    use super::*;

    #[test]
    #[ignore = "long: make test-full"]
    fn the_released_plan_resumes_with_all_state() {
        check(group("changes"), |fixture| fixture.resume(Program::Plan));
    }

    #[test]
    fn no_empty_normalization_starts_under_old_results() {
        for name in ["totals", "join"] {
            let fixture = Fixture::read(&data().join("release-0.3.0/sql/changes").join(name));
            let refusal = fixture.refusal();
            assert!(
                refusal.contains("backfill") && refusal.contains(NOT_NORMALIZED),
                "{refusal}"
            );
        }
    }

    #[test]
    #[ignore = "long: make test-full"]
    fn the_plan_of_0_3_0_resumes_and_its_script_drops_no_state() {
        for name in REPLANNED {
            let fixture = Fixture::read(&data().join("release-0.3.0/sql").join(name));
            fixture.run_plan().unwrap();
            fixture.resume(Program::Plan).unwrap();
            let refusal = fixture.resume(Program::Script).unwrap_err();
            assert!(refusal.contains("to drop this state"), "{refusal}");
            assert!(refusal.contains("COMPILE PLAN with 0.3.0"), "{refusal}");
            assert_eq!(
                refusal.contains("'IGNORE'"),
                name.ends_with("lookup"),
                "{refusal}"
            );
        }
    }

    #[test]
    #[ignore = "long: make test-full"]
    fn the_script_resumes_with_all_state_unless_its_plan_was_wrong() {
        check(group("changes"), |fixture| {
            let was_wrong = ["count_in_lateral", "lookup"].contains(&name(&fixture.directory));
            match fixture.resume(Program::Script) {
                Err(error) if was_wrong && error.contains("would start empty") => Ok(()),
                Ok(()) if was_wrong => Err("the state of another plan was accepted".to_owned()),
                outcome => outcome,
            }
        });
    }
}

/// The planner of their release was wrong for these kinds of query, so their scripts get other operators.
mod replanned {
    use super::*;

    #[test]
    #[ignore = "long: make test-full"]
    fn the_released_plan_resumes_with_all_state() {
        check(group("replanned"), |fixture| fixture.resume(Program::Plan));
    }

    #[test]
    #[ignore = "long: make test-full"]
    fn the_script_resumes_with_all_state_or_is_refused_with_the_migration() {
        check(group("replanned"), |it| match it.resume(Program::Script) {
            Err(error) if error.contains("COMPILE PLAN") => Ok(()),
            outcome => outcome,
        });
    }
}
