//! A subtask that reads several splits drops no event that is in order within its own split.

use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};
use weir_tests::aws::{Caller, access};
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::rows::read_lines;
use weir_tests::said::sql;
use weir_tests::services::Service;

use super::kinesis::{create, put};

const TIMEOUT: Duration = Duration::from_secs(60);

fn event(second: u32) -> Value {
    json!({"ts": format!("2026-01-01 00:00:{second:02}")})
}

/// Counts the events of a source in windows of 10 seconds, into files under `directory`.
fn script(source: &str, directory: &Path) -> String {
    format!(
        "SET 'execution.checkpointing.interval' = '200 ms';
         SET 'execution.checkpointing.dir' = 'file://{directory}/checkpoints';
         CREATE TABLE events (ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '5' SECOND)
         WITH ('format' = 'json', {source});
         CREATE TABLE counts (s BIGINT, n BIGINT)
         WITH ('connector' = 'filesystem', 'path' = '{directory}/counts', 'format' = 'csv');
         INSERT INTO counts SELECT SECOND(window_start), COUNT(*)
         FROM TABLE(TUMBLE(TABLE events, DESCRIPTOR(ts), INTERVAL '10' SECOND))
         GROUP BY window_start, window_end;",
        directory = directory.display()
    )
}

/// Lines of `START_SECOND,COUNT`.
fn counts(directory: &Path) -> Vec<String> {
    let mut lines = read_lines(&directory.join("counts")).unwrap_or_default();
    lines.sort();
    lines
}

/// Runs an unbounded source at parallelism 1 until it has closed this many windows.
fn first_windows(source: &str, windows: usize) -> Vec<String> {
    let cluster = Cluster::start(ClusterOptions {
        job_managers: 1,
        task_managers: 1,
        slots: 1,
        ..ClusterOptions::default()
    })
    .unwrap();
    let directory = cluster.dir.path();
    cluster.submit(&script(source, directory), &[]).unwrap();
    let closed = || Some(counts(directory)).filter(|lines| lines.len() >= windows);
    eventually("the windows close", TIMEOUT, closed).unwrap()
}

/// Writes one file per list of seconds, and returns the table's options.
fn files(directory: &Path, seconds: &[&[u32]]) -> String {
    let input = directory.join("in");
    std::fs::create_dir(&input).unwrap();
    for (number, seconds) in seconds.iter().enumerate() {
        let lines: Vec<String> = seconds.iter().map(|s| event(*s).to_string()).collect();
        std::fs::write(input.join(format!("{number}.json")), lines.join("\n")).unwrap();
    }
    format!("'connector' = 'filesystem', 'path' = '{}'", input.display())
}

#[test]
fn unread_files_hold_the_watermark_back() {
    let directory = tempfile::tempdir().unwrap();
    let source = files(directory.path(), &[&[1, 30], &[2, 30], &[3, 30]]);
    sql(&script(&source, directory.path())).fine();
    assert_eq!(counts(directory.path()), ["0,3", "30,3"]);
}

#[test]
fn time_ordered_files_advance_the_watermark_one_by_one() {
    let directory = tempfile::tempdir().unwrap();
    let source = files(directory.path(), &[&[1, 30], &[2, 30]]);
    let source = format!("{source}, 'source.time-ordered-files' = 'true'");
    sql(&script(&source, directory.path())).fine();
    assert_eq!(counts(directory.path()), ["0,1", "30,2"]);
}

#[test]
fn a_monitored_directory_reaches_the_highest_watermark_of_its_files() {
    let directory = tempfile::tempdir().unwrap();
    let source = files(directory.path(), &[&[1, 12, 30], &[2], &[]]);
    let source = format!("{source}, 'source.monitor-interval' = '1 h'");
    assert_eq!(first_windows(&source, 2), ["0,2", "10,1"]);
}

/// A stream whose first two shards each have an early event and one that closes its window.
fn kinesis_source(service: &Service, shards: u32, keys: [&str; 2]) -> String {
    let caller = Caller::kinesis(&service.endpoint()).unwrap();
    create(&caller, "events", shards);
    let records = [(0, 1), (0, 30), (1, 2), (1, 30)];
    let records = records.map(|(shard, second)| (keys[shard].to_owned(), event(second)));
    put(&caller, "events", &records);
    format!(
        "'connector' = 'kinesis', 'stream' = 'events', 'source.init.position' = 'TRIM_HORIZON', {}",
        access(&service.endpoint())
    )
}

// The MD5 hash of a partition key selects the shard: "a" is 0cc1..., "c" 4a8a..., "b" 92eb...

#[test]
#[ignore = "long: make test-full"]
fn one_kinesis_shard_does_not_make_events_of_another_late() {
    let service = Service::kinesis("two-shards").unwrap();
    let source = kinesis_source(&service, 2, ["a", "b"]);
    assert_eq!(first_windows(&source, 1), ["0,2"]);
}

#[test]
#[ignore = "long: make test-full"]
fn empty_kinesis_shards_stop_holding_the_watermark_back_when_they_are_idle() {
    let service = Service::kinesis("idle-shards").unwrap();
    let source = kinesis_source(&service, 4, ["a", "c"]);
    let source = format!("{source}, 'scan.watermark.idle-timeout' = '5 s'");
    assert_eq!(first_windows(&source, 1), ["0,2"]);
}
