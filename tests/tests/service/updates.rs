//! Edits, rollbacks and backfills after which a sink could lack or repeat rows.

mod diff;
mod inputs;
mod sinks;

use std::fmt::Debug;

use weir_tests::eventually::eventually;
use weir_tests::rows::read_lines;
use weir_tests::said::Said;
use weir_tests::service::{Service, TIMEOUT};

/// Deploys the application `app`.
fn deploy(service: &Service, script: &str, flags: &[&str]) -> Said {
    service.write(
        "app.sql",
        format!("SET 'execution.checkpointing.interval' = '300 ms';\n{script}"),
    );
    service.app(&[&["deploy", "app.sql"], flags].concat())
}

/// The options of a table in a directory of the service.
fn directory(service: &Service, name: &str) -> String {
    format!(
        "'connector' = 'filesystem', 'path' = '{}', 'format' = 'csv'",
        service.path(name).display()
    )
}

/// The table `input`, which reads what [`publish`] writes.
fn input(service: &Service, columns: &str) -> String {
    format!(
        "CREATE TABLE input ({columns}) WITH ({}, 'source.monitor-interval' = '100 ms');",
        directory(service, "in")
    )
}

fn publish(service: &Service, name: &str, records: impl IntoIterator<Item = impl ToString>) {
    let hidden = service.write(
        "in/.next",
        String::from_iter(records.into_iter().map(|record| record.to_string() + "\n")),
    );
    std::fs::rename(hidden, service.path("in").join(name)).unwrap();
}

#[track_caller]
fn wait_for<T: PartialEq + Debug>(expected: T, read: impl Fn() -> T) {
    let _ = eventually("the sink has the expected rows", TIMEOUT, || {
        (read() == expected).then_some(())
    });
    assert_eq!(read(), expected);
}

/// Waits until the directory `out` has each of these numbers once.
#[track_caller]
fn wait_for_numbers(service: &Service, numbers: impl IntoIterator<Item = u64>) {
    let mut expected = Vec::from_iter(numbers);
    expected.sort_unstable();
    wait_for(expected, || {
        let lines = read_lines(&service.path("out")).unwrap_or_default();
        let mut found = Vec::from_iter(lines.iter().map(|line| line.parse::<u64>().unwrap()));
        found.sort_unstable();
        found
    });
}
