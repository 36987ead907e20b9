//! The state of Flink programs: size, TTL, schema evolution, and Flink's savepoints.

pub mod flink_savepoints;
mod suites;
mod way_back;

use std::path::{Path, PathBuf};
use std::process::Command;

use weir_tests::hosted::{self, JVM_OPTIONS, LINES};

const JOBS: &str = "tests/programs/state/jobs";

fn job(class: &str, line: &str) -> Command {
    let mut command = hosted::local(&hosted::jar(JOBS, line), line);
    command.args(["--class", class]);
    command
}

/// The printed rows of one kind, sorted, without the kind and without a prefix such as `2> `.
fn rows(output: &str, kind: &str) -> Vec<String> {
    let lines = output.lines().filter_map(|line| line.rsplit("> ").next());
    let rows = lines.filter_map(|line| line.strip_prefix(kind)?.strip_prefix(','));
    sorted(rows.map(str::to_owned))
}

fn sorted(rows: impl Iterator<Item = String>) -> Vec<String> {
    let mut rows: Vec<_> = rows.collect();
    rows.sort();
    rows
}

/// The sum of the rows of one kind, which the subtasks print.
fn total(output: &str, kind: &str) -> u64 {
    let rows = rows(output, kind);
    rows.iter().map(|row| row.parse::<u64>().unwrap()).sum()
}

fn savepoint_in(directory: &Path) -> PathBuf {
    let entries = std::fs::read_dir(directory).unwrap();
    let mut paths = entries.map(|entry| entry.unwrap().path());
    let savepoint = paths.find(|path| path.is_dir());
    savepoint.expect("a savepoint was written")
}

#[test]
#[ignore = "long: make test-full"]
fn state_may_be_ten_times_the_memory_budget() {
    // 5 KiB for each key make 342 MiB, which is also more than twice the heap.
    const KEYS: u64 = 70_000;
    let mut command = job("LargeState", "1.20");
    command.env("WEIR_TASKMANAGER__MEMORY_BYTES", "32mb");
    command.env("WEIR_JAVA__OPTIONS", format!("{JVM_OPTIONS} -Xmx128m"));
    let said = hosted::finish(command.args(["--parallelism", "2", "--", &KEYS.to_string()]));
    assert_eq!(total(said.fine(), "intact"), KEYS);
}

#[test]
#[ignore = "long: make test-full"]
fn broadcast_state_needs_twice_its_size_on_the_heap_as_in_flink() {
    let mut command = job("LargeBroadcast", "1.20");
    // Each of the two subtasks has 60 MB, which Flink copies for a checkpoint.
    command.env("WEIR_JAVA__OPTIONS", format!("{JVM_OPTIONS} -Xmx400m"));
    let said = hosted::finish(command.args(["--parallelism", "2"]));
    assert_eq!(rows(said.fine(), "intact"), ["6000", "6000"], "{said:?}");
}

#[test]
#[ignore = "long: make test-full"]
fn state_v2_has_a_time_to_live() {
    let said = hosted::finish(&mut job("AsyncExpiry", "2.3"));
    assert_eq!(rows(said.fine(), "first"), ["1", "2", "3"]);
}

#[test]
#[ignore = "long: make test-full"]
fn expired_state_is_deleted_in_the_background() {
    let said = hosted::finish(&mut job("Expiry", "1.20"));
    assert_eq!(said.fine().trim(), "deleted an expired value");
}

#[test]
#[ignore = "long: make test-full"]
fn the_state_v2_api_works() {
    let said = hosted::finish(job("AsyncTotals", "2.3").args(["--parallelism", "2"]));
    let expected = (0..10).map(|digit| {
        let sum: u64 = (1..=1000).filter(|number| number % 10 == digit).sum();
        format!("{digit},100,{sum}")
    });
    assert_eq!(rows(said.fine(), "total"), sorted(expected));
}

#[test]
#[ignore = "long: make test-full"]
fn a_pojo_gains_and_loses_a_field_across_a_savepoint() {
    for line in LINES {
        let version = |number| {
            let jar = hosted::jar(format!("tests/programs/state-schema-v{number}"), line);
            let mut command = hosted::local(&jar, line);
            command.args(["--class", "Visits"]);
            command
        };
        let directory = tempfile::tempdir().unwrap();
        hosted::finish(version(1).arg("--").arg(directory.path())).fine();
        let upgrade = |arguments: &[&str]| {
            let mut command = version(2);
            command.args(["--parallelism", "2", "--allow-non-restored-state"]);
            command.arg("--from-savepoint");
            hosted::finish(command.arg(savepoint_in(directory.path())).args(arguments))
        };

        upgrade(&["--", "incompatible"]).refuses(&[
            "state 'customer' (String) is incompatible",
            "the stored one (Visits$Customer)",
        ]);
        let expected = (0..20).map(|n| format!("customer-{},{}", n % 10, n / 10 + 1));
        assert_eq!(rows(upgrade(&[]).fine(), "visit"), sorted(expected));
    }
}
