//! Flink's unmodified command-line client.

use std::path::Path;

use weir_tests::gateway::{Gateway, OPERATOR};
use weir_tests::hosted;
use weir_tests::said::Said;

use super::{java, start, wait_for_state};

/// What `bin/flink` runs.
fn flink(gateway: &Gateway, line: &str, arguments: &[&str]) -> Said {
    let configuration = gateway.write("config.yaml", "rest.retry.max-attempts: 2\n");
    let mut command = java(line, None);
    command.arg("org.apache.flink.client.cli.CliFrontend");
    command
        .arg(arguments[0])
        .args(["-m", &gateway.http])
        .args(&arguments[1..]);
    command.env("FLINK_CONF_DIR", configuration.parent().unwrap());
    let header = format!("Authorization:Bearer {}", OPERATOR.token());
    hosted::finish(command.env("FLINK_REST_CLIENT_HEADERS", header))
}

#[track_caller]
fn savepoint_path(said: &Said) -> &str {
    let line = said
        .fine()
        .lines()
        .find_map(|it| it.strip_prefix("Savepoint completed. Path: "));
    let path = line.unwrap_or_else(|| panic!("no savepoint: {said:?}"));
    assert!(
        Path::new(path.trim_start_matches("file://")).is_dir(),
        "{path}"
    );
    path
}

fn lists_saves_stops_and_cancels(line: &str) {
    let gateway = Gateway::secured().unwrap();
    let job = start(&gateway, "counts", "1 s");
    let listed = flink(&gateway, line, &["list"]);
    assert!(
        listed.fine().contains(&format!("{job} : counts (RUNNING)")),
        "{listed:?}"
    );

    let directory = format!("file://{}", gateway.path("mine").display());
    let saved = flink(&gateway, line, &["savepoint", &job, &directory]);
    assert!(savepoint_path(&saved).starts_with(&directory), "{saved:?}");

    let stopped = flink(&gateway, line, &["stop", &job]);
    wait_for_state(&gateway, &job, "FINISHED");
    let resumed = gateway.weir(&[
        "job",
        "run",
        "job.sql",
        "--from-savepoint",
        savepoint_path(&stopped),
    ]);
    let job = resumed.fine().trim();
    wait_for_state(&gateway, job, "RUNNING");

    flink(&gateway, line, &["cancel", job]).fine();
    wait_for_state(&gateway, job, "CANCELED");
}

#[test]
#[ignore = "long: make test-full"]
fn flink_2_3_lists_saves_stops_and_cancels() {
    lists_saves_stops_and_cancels("2.3");
}

#[test]
#[ignore = "long: make test-full"]
fn flink_1_20_lists_saves_stops_and_cancels() {
    lists_saves_stops_and_cancels("1.20");
}
