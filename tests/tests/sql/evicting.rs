//! The cases of stateful operators, with a memory budget at which every batch evicts all state.

use weir_tests::sql::case::{folder, read_named};
use weir_tests::sql::run::{Runner, modes};
use weir_tests::tier;

fn cases_in(group: &str) -> Vec<String> {
    let entries = std::fs::read_dir(folder().join(group)).unwrap();
    let mut paths: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
    paths.retain(|path| path.extension().is_some_and(|ending| ending == "test"));
    paths.sort();
    assert!(!paths.is_empty(), "{group} has no cases");
    let names = paths.iter().map(|path| path.file_stem().unwrap().display());
    names.map(|name| format!("{group}/{name}")).collect()
}

/// Runs each case in its last mode, which has a restore unless the case rules that out.
fn check(names: impl IntoIterator<Item = String>) {
    let runner = Runner::with_memory("1").unwrap();
    let mut failures = String::new();
    for name in names {
        let case = read_named(&name).unwrap();
        failures.extend(runner.check(&case, modes(&case).pop().unwrap()).err());
    }
    runner.assert_no_panic();
    assert!(failures.is_empty(), "{failures}");
}

macro_rules! groups {
    ($($group:ident)*) => {
        /// The seed chooses the case.
        #[test]
        fn one_case_of_each_group() {
            let groups = [$(stringify!($group)),*].map(cases_in);
            check(groups.into_iter().map(|names| tier::sample(names, usize::MAX).remove(0)))
        }

        $(#[test] #[ignore = "long: make test-full"] fn $group() { check(cases_in(stringify!($group))) })*
    };
}

groups! {
    aggregates batch batch_over changelog_modes changelog_normalize deduplication interval_joins joins
    late_rows match_recognize matches_lost multi_joins over ranks set_operations temporal_joins windows
}
