//! The Nexmark queries at 10 million events, and as concurrent jobs.

use weir_tests::memory::{run, run_together};
use weir_tests::nexmark::{example_script, queries, write_side_table};
use weir_tests::tier;

const DEFAULT_BUDGET: u64 = 640 << 20;
const SMALL_BUDGET: u64 = 128 << 20;

fn script(name: &str, events: u64) -> String {
    let (script, default) = (example_script(name), "'events.num' = '1000000'");
    assert!(script.contains(default), "{name} has no event count");
    script.replace(default, &format!("'events.num' = '{events}'"))
}

#[test]
#[ignore = "long: make test-full"]
fn every_query_stays_within_the_default_budget() {
    let directory = tempfile::tempdir().unwrap();
    let side = directory.path().join("side_input.csv");
    write_side_table(&side).unwrap();
    let mut failures = Vec::new();
    for (name, _) in tier::sample_long(queries(), 4) {
        let script = script(name, 10_000_000);
        let script = script.replace("/tmp/side_input.csv", side.to_str().unwrap());
        let measured = run(DEFAULT_BUDGET, 2, &script).unwrap();
        println!("{name}: {measured}");
        if !measured.is_within_budget() {
            failures.push(format!("{name}: {measured}"));
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

#[test]
#[ignore = "long: make test-full"]
fn several_jobs_share_a_small_budget() {
    let scripts = ["q4", "q18", "q20"].map(|name| script(name, 1_000_000));
    let measured = run_together(SMALL_BUDGET, 2, &scripts.each_ref().map(String::as_str));
    measured.unwrap().assert_within_budget();
}
