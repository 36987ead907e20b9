//! A savepoint of a job with a dead-letter table. It has an open window, and its letters are not yet committed.

use std::path::Path;

use serde_json::Value;
use weir_tests::rows::read_lines;

use crate::compatibility::release::{copy, fixtures, write, write_lines};
use crate::compatibility::site::{ALREADY_READ, OUTPUT, Site, resumed};

/// A line has an order's second and its amount.
const BEFORE: [&str; 6] = ["1,1", "first", "2,two", "3,4", "11,8", "12,16"];

/// Only the restored event time makes the first one late.
const AFTER: [&str; 5] = ["4,32", "13,64", "second", "14,many", "21,128"];

fn script(source_options: &str) -> String {
    format!(
        "CREATE TABLE orders (seconds BIGINT, amount STRING, ts AS TO_TIMESTAMP_LTZ(seconds * 1000, 3),
           WATERMARK FOR ts AS ts)
         WITH ('connector' = 'filesystem', 'path' = 'input', 'format' = 'csv'{source_options});
         CREATE TABLE totals (first_second BIGINT, total INT)
         WITH ('connector' = 'filesystem', 'path' = '{OUTPUT}', 'format' = 'csv');
         CREATE TABLE letters (reason STRING, record STRING)
         WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/letters', 'format' = 'json');
         SET 'table.exec.dead-letter-table' = 'letters';
         INSERT INTO totals SELECT MIN(seconds), SUM(CAST(amount AS INT))
         FROM TABLE(TUMBLE(TABLE orders, DESCRIPTOR(ts), INTERVAL '10' SECOND))
         GROUP BY window_start, window_end;"
    )
}

/// The kind of a letter, and the second of its order or else its text.
fn describe(line: &str) -> String {
    let letter: Value = serde_json::from_str(line).unwrap();
    let [reason, record] = ["reason", "record"].map(|column| letter[column].as_str().unwrap());
    let (kind, _) = reason.split_once(':').unwrap();
    match serde_json::from_str::<Value>(record) {
        Ok(row) => format!("{kind} {}", row["seconds"]),
        Err(_) => format!("{kind} {}", record.trim_end()),
    }
}

pub fn record(fixture: &Path) {
    let site = Site::with_cluster();
    write_lines(&site.path("input/1.csv"), BEFORE);
    let job = site.submit(&script(", 'source.monitor-interval' = '1 h'"));
    // One line cannot be decoded.
    site.wait_until_read(&job, "orders", BEFORE.len() as u64 - 1);
    copy(&site.stop(&job), &fixture.join("savepoint"));
    assert_eq!(site.output(), ["1,5"]);
    site.save_uncommitted(&["output", "letters"], fixture);
}

pub fn resume(fixture: &Path) {
    let site = Site::new();
    site.load(fixture);
    let letters = || read_lines(&site.path("letters")).unwrap();
    assert_eq!(letters(), [""; 0]);
    write(&site.path("input/1.csv"), ALREADY_READ);
    write_lines(&site.path("input/2.csv"), AFTER);
    site.sql(&resumed(3, &script(""))).fine();

    let mut totals = site.output();
    totals.sort();
    assert_eq!(totals, ["1,5", "11,88", "21,128"]);
    let mut letters: Vec<String> = letters().iter().map(|line| describe(line)).collect();
    letters.sort();
    let expected = [
        "FAILED 14",
        "FAILED 2",
        "LATE 4",
        "SKIPPED first",
        "SKIPPED second",
    ];
    assert_eq!(letters, expected);
}

#[test]
fn each_record_is_summed_or_a_dead_letter_once() {
    for fixture in fixtures("dead_letters") {
        resume(&fixture);
    }
}
