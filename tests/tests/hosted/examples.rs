//! The projects in `examples/` print what their READMEs say.

mod engines;
mod flink;

use weir_tests::hosted::{finish, jar, library, repository, weir};

/// Runs the example without `--flink`, so the jar must reveal its line if that is not the newest.
fn check(project: &str, line: &str, arguments: &[&str]) {
    let directory = repository().join("examples").join(project);
    let readme = std::fs::read_to_string(directory.join("README.md")).unwrap();
    let block = readme.split("```text\n").nth(1).unwrap();
    let expected: Vec<_> = block.lines().take_while(|text| *text != "```").collect();

    library(line);
    let mut command = weir();
    command
        .current_dir(&directory)
        .args(["job", "run", "--local"])
        .arg(jar(&directory, line));
    if line != default_line(project) {
        command.args(["--flink", line]);
    }
    let said = finish(command.args(arguments));
    let mut printed: Vec<_> = said.fine().lines().collect();
    printed.sort_unstable();
    assert_eq!(printed, expected, "{}", said.err);
}

/// The line in the project's `pom.xml`.
fn default_line(project: &str) -> &'static str {
    if project.starts_with("java") {
        "1.20"
    } else {
        "2.3"
    }
}

fn fraud_detector(line: &str) {
    check(
        "java-fraud-detector",
        line,
        &["--properties", "properties.json"],
    );
}

fn sensor_windows(line: &str) {
    check("scala-windows", line, &["--", "readings.csv"]);
}

#[test]
#[ignore = "long: make test-full"]
fn java_fraud_detector() {
    fraud_detector("1.20");
}

#[test]
#[ignore = "long: make test-full"]
fn scala_windows() {
    sensor_windows("2.3");
}

#[test]
#[ignore = "long: make test-full"]
fn both_run_on_the_other_line() {
    fraud_detector("2.3");
    sensor_windows("1.20");
}
