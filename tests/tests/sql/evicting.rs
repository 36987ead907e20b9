//! The cases of stateful operators, with a memory budget at which every batch evicts all state.

use weir_tests::sql::case::{folder, read_named};
use weir_tests::sql::run::{Runner, modes};
use weir_tests::tier;

/// Runs each case of a directory in its last mode, which has a restore unless the case rules that out.
/// `make test` runs every eighth case, and which ones depends on the commit.
fn check(group: &str) {
    let runner = Runner::with_memory("1").unwrap();
    let entries = std::fs::read_dir(folder().join(group)).unwrap();
    let mut paths: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
    paths.retain(|path| path.extension().is_some_and(|ending| ending == "test"));
    paths.sort();
    assert!(!paths.is_empty(), "{group} has no cases");
    let mut failures = String::new();
    for path in tier::sample(paths, 8) {
        let name = format!("{group}/{}", path.file_stem().unwrap().display());
        let case = read_named(&name).unwrap();
        failures.extend(runner.check(&case, modes(&case).pop().unwrap()).err());
    }
    runner.assert_no_panic();
    assert!(failures.is_empty(), "{failures}");
}

macro_rules! groups {
    ($($group:ident)*) => {
        $(#[test] fn $group() { check(stringify!($group)) })*
    };
}

groups! {
    aggregates batch batch_over changelog_modes changelog_normalize deduplication interval_joins joins
    late_rows match_recognize matches_lost multi_joins over ranks set_operations temporal_joins windows
}
