//! Flink's own integration tests, run unmodified by the program in `tests/programs/task/itcases`.

use std::collections::BTreeSet;

use weir_tests::{hosted, tier};

const SECONDS_PER_TEST: &str = "120";
const KNOWN: &str = include_str!("../../programs/task/itcases/known-failures.txt");
const CLASSES: &str = include_str!("../../programs/task/itcases/resources/classes.txt");

/// A regular expression for an eighth of the classes that test the API.
fn sampled_classes(line: &str) -> String {
    let classes = CLASSES.lines().filter_map(|row| {
        let (lines, class) = row.strip_prefix("api ")?.trim_start().split_once(' ')?;
        let applies = lines.split(',').any(|listed| listed == line);
        applies.then(|| format!("\\Q{}\\E", class.trim()))
    });
    tier::sample_long(classes, 8).join("|")
}

/// Returns the runner's report: outcome, class, test, milliseconds and cause, separated by tabs.
fn run(line: &str) -> String {
    let jar = hosted::jar("tests/programs/task/itcases", line);
    let scratch = tempfile::tempdir().unwrap();
    let results = scratch.path().join("results.tsv");
    let log = std::fs::File::create(scratch.path().join("log")).unwrap();
    let options = format!(
        "{} -ea -javaagent:{}={}",
        hosted::JVM_OPTIONS,
        jar.display(),
        scratch.path().display()
    );
    let classes = std::env::var("ITCASES").unwrap_or_else(|_| sampled_classes(line));
    // The runner limits the time of each test.
    let status = hosted::local(&jar, line)
        .env("WEIR_JAVA__OPTIONS", options)
        .args(["--", line])
        .arg(&results)
        .args([SECONDS_PER_TEST, &classes])
        .stdout(log.try_clone().unwrap())
        .stderr(log)
        .status()
        .unwrap();
    assert!(status.success(), "see {}", scratch.keep().display());
    std::fs::read_to_string(results).unwrap()
}

/// The tests of a Flink version that `known-failures.txt` lists with an outcome.
fn listed(outcome: &str, line: &str) -> BTreeSet<&'static str> {
    let entries = KNOWN.lines().filter_map(|entry| {
        let (lines, test) = entry.strip_prefix(outcome)?.trim_start().split_once(' ')?;
        let applies = lines.split(',').any(|listed| listed == line);
        applies.then(|| test.trim_start())
    });
    entries.collect()
}

fn only_known_tests_fail(line: &str) {
    let report = run(line);
    let (failing, aborting) = (listed("FAIL", line), listed("ABORT", line));
    let racing = listed("RACE", line);
    let mut unexpected = Vec::new();
    let (mut passed, mut total) = (0, 0);
    for row in report.lines().filter(|row| !row.starts_with("SKIP")) {
        let fields: Vec<&str> = row.split('\t').collect();
        let (outcome, test) = (fields[0], format!("{} {}", fields[1], fields[2]));
        let expected = if failing.contains(&*test) {
            "FAIL"
        } else if aborting.contains(&*test) {
            "ABORT"
        } else {
            "PASS"
        };
        if outcome != expected && !racing.contains(&*test) {
            unexpected.push(format!("expected {expected}: {row}"));
        }
        passed += usize::from(outcome == "PASS");
        total += 1;
    }
    println!("{passed} of {total} pass");
    assert!(total > 0, "ITCASES selects no class");
    assert!(unexpected.is_empty(), "{}", unexpected.join("\n"));
}

#[test]
#[ignore = "long: make test-full"]
fn api_tests_of_flink_1_20_pass() {
    only_known_tests_fail("1.20");
}

#[test]
#[ignore = "long: make test-full"]
fn api_tests_of_flink_2_3_pass() {
    only_known_tests_fail("2.3");
}
