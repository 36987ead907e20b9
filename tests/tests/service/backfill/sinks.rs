//! Append-only sinks across a switch under load: every row and every window arrives once.

use std::time::Duration;

use weir_tests::eventually::eventually;
use weir_tests::kafka::{create_topic, read_committed};
use weir_tests::service::{Service, TIMEOUT};
use weir_tests::services::SharedKafka;

use super::load::{Load, reading};
use crate::service::quick_service;

const INPUT: &str = "backfill-sinks";
const OUTPUT: &str = "backfill-sinks-rows";

/// Each window has 100 rows. The second version has a longer watermark delay, another aggregate and another table.
fn script(service: &Service, brokers: &str, version: u64) -> String {
    let files = |name: &str| {
        format!(
            "WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv')",
            service.path(name).display()
        )
    };
    let (delay, count, added) = match version {
        1 => (1, "COUNT(*)", ""),
        _ => (
            5,
            "COUNT(DISTINCT n)",
            "INSERT INTO added SELECT n, 2 FROM input;",
        ),
    };
    format!(
        "SET 'execution.checkpointing.interval' = '500 ms';
         CREATE TABLE input (n BIGINT, ts AS TO_TIMESTAMP_LTZ(n * 10, 3), WATERMARK FOR ts AS ts - INTERVAL '{delay}' SECOND) {};
         CREATE TABLE copied (n BIGINT, v INT) WITH ('connector' = 'kafka', 'topic' = '{OUTPUT}', 'properties.bootstrap.servers' = '{brokers}',
           'format' = 'csv', 'sink.delivery-guarantee' = 'exactly-once', 'sink.transactional-id-prefix' = '{OUTPUT}');
         CREATE TABLE windows (n BIGINT, v INT, size BIGINT) {};
         CREATE TABLE added (n BIGINT, v INT) {};
         INSERT INTO copied SELECT n, {version} FROM input;
         INSERT INTO windows SELECT MIN(n) / 100, {version}, {count}
           FROM TUMBLE(TABLE input, DESCRIPTOR(ts), INTERVAL '1' SECOND) GROUP BY window_start, window_end;
         {added}",
        reading(brokers, INPUT),
        files("windows"),
        files("added"),
    )
}

fn sorted(lines: Vec<String>) -> Vec<Vec<u64>> {
    let row = |line: &String| {
        line.trim()
            .split(',')
            .map(|value| value.parse().unwrap())
            .collect()
    };
    let mut rows: Vec<Vec<u64>> = lines.iter().map(row).collect();
    rows.sort();
    rows
}

fn committed(service: &Service, directory: &str) -> Vec<Vec<u64>> {
    let files = std::fs::read_dir(service.path(directory))
        .into_iter()
        .flatten()
        .flatten();
    let visible = files.filter(|file| file.file_name().to_string_lossy().starts_with("part-"));
    let text: String = visible
        .map(|file| std::fs::read_to_string(file.path()).unwrap())
        .collect();
    sorted(text.lines().map(str::to_owned).collect())
}

/// Waits for `count` rows, whose first column must count from 0.
#[track_caller]
fn numbered(count: u64, read: impl Fn() -> Vec<Vec<u64>>) -> Vec<Vec<u64>> {
    let _ = eventually("all rows arrive", TIMEOUT, || {
        (read().len() as u64 >= count).then_some(())
    });
    let rows = read();
    assert_eq!(
        (0..).zip(&rows).find(|(number, row)| row[0] != *number),
        None
    );
    assert!(rows.len() as u64 >= count, "{} of {count} rows", rows.len());
    rows
}

#[test]
fn existing_tables_continue_and_a_new_one_gets_everything() {
    let (kafka, service) = (SharedKafka::connect().unwrap(), quick_service());
    let brokers = kafka.address();
    create_topic(&brokers, OUTPUT, 1).unwrap();
    let load = Load::start(&brokers, INPUT, 10_000);
    service.write("app.sql", script(&service, &brokers, 1));
    service
        .app(&["deploy", "app.sql", "--parallelism", "2"])
        .fine();
    numbered(100, || committed(&service, "windows"));

    service.write("app.sql", script(&service, &brokers, 2));
    service
        .app(&["deploy", "app.sql", "--backfill", "--parallelism", "3"])
        .fine();
    let is_new = |row: &Vec<u64>| row[1] == 2;
    eventually("the new version writes a window", TIMEOUT, || {
        committed(&service, "windows").into_iter().find(is_new)
    })
    .unwrap();
    let count = load.end();

    let rows = numbered(count, || {
        sorted(read_committed(&brokers, OUTPUT, 1, Duration::from_secs(60)).unwrap())
    });
    assert!(!rows[..10_000].iter().any(is_new) && is_new(rows.last().unwrap()));
    let windows = numbered(count / 100 - 6, || committed(&service, "windows"));
    assert!(
        windows.iter().all(|window| window[2] == 100) && windows.is_sorted_by_key(is_new),
        "{windows:?}"
    );
    assert_eq!(
        numbered(count, || committed(&service, "added")).len() as u64,
        count
    );
}
