//! Windows with many times more in them than the task manager has memory end without taking that much.

use std::time::Duration;

use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::rows::read_lines;

const ROWS: u64 = 150_000;
const ROW_BYTES: u64 = 4000;
const WINDOW: &str = "TABLE(TUMBLE(TABLE events, DESCRIPTOR(ts), INTERVAL '1' DAY))";

/// `query` gives each of the events' `k` and `v` once.
fn stays_within_memory(query: &str) {
    let options = ClusterOptions {
        job_managers: 1,
        task_managers: 1,
        task_manager_conf: vec![("taskmanager.memory_bytes".into(), (64 << 20).to_string())],
        ..ClusterOptions::default()
    };
    let cluster = Cluster::start(options).unwrap();
    let out = cluster.dir.path().join("out");
    let script = format!(
        "CREATE TABLE events (k BIGINT, v STRING, ts AS TO_TIMESTAMP_LTZ(k, 3), WATERMARK FOR ts AS ts)
         WITH ('connector' = 'datagen', 'rows-per-second' = '1000000', 'fields.v.length' = '{ROW_BYTES}',
           'fields.k.kind' = 'sequence', 'fields.k.start' = '1', 'fields.k.end' = '{ROWS}');
         CREATE TABLE whole (k BIGINT, bytes INT) WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv');
         INSERT INTO whole SELECT k, CHAR_LENGTH(v) FROM ({query});",
        out.display()
    );
    let job = cluster.submit(&script, &["--parallelism", "1"]).unwrap();
    cluster
        .wait_for_state(&job, "FINISHED", Duration::from_secs(300))
        .unwrap();
    let mut found = read_lines(&out).unwrap();
    let mut expected: Vec<String> = (1..=ROWS).map(|k| format!("{k},{ROW_BYTES}")).collect();
    found.sort();
    expected.sort();
    assert!(found == expected, "{} rows", found.len());
    let peak = cluster.task_managers[0]
        .as_ref()
        .unwrap()
        .peak_bytes()
        .unwrap();
    println!("{} MB of memory", peak >> 20);
    assert!(peak < ROWS * ROW_BYTES, "{} MB of memory", peak >> 20);
}

#[test]
#[ignore = "long: make test-full"]
fn of_an_aggregation() {
    stays_within_memory(&format!(
        "SELECT k, MAX(v) AS v FROM {WINDOW} GROUP BY k, window_start, window_end"
    ));
}

#[test]
#[ignore = "long: make test-full"]
fn of_a_join() {
    stays_within_memory(&format!(
        "SELECT b.k, a.v FROM (SELECT * FROM {WINDOW}) a JOIN (SELECT * FROM {WINDOW}) b
         ON a.k = b.k AND a.window_start = b.window_start AND a.window_end = b.window_end"
    ));
}

#[test]
#[ignore = "long: make test-full"]
fn of_a_rank() {
    stays_within_memory(&format!(
        "SELECT k, v FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY window_start, window_end, k ORDER BY v) AS n FROM {WINDOW}) WHERE n <= 2"
    ));
}
