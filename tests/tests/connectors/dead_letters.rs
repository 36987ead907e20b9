//! Dead letters keep every rejected record, byte for byte.

use std::path::Path;

use serde_json::{Value, json};
use weir_tests::aws::access;
use weir_tests::aws::scripted::{Reply, Scripted};
use weir_tests::dead_letters::Letters;
use weir_tests::rows::read_lines;
use weir_tests::said::sql;

/// Runs statements on the tables `stream` and `delivery`, whose service rejects every record, and returns the dead letters.
fn dead_letters(statements: &str) -> Vec<Value> {
    let service = Scripted::start(|call| match call.operation.starts_with("PutRecord") {
        true => Reply::error(400, "InvalidArgumentException", "rejected"),
        false => Reply::error(400, "AccessDeniedException", "may only write"),
    })
    .unwrap();
    let directory = tempfile::tempdir().unwrap();
    let path: &Path = directory.path();
    let shared = format!(
        "'format' = 'raw', 'sink.refused-records' = 'dead-letter', 'sink.dead-letter-path' = '{}', {}",
        path.display(),
        access(&service.endpoint)
    );
    sql(&format!(
        "CREATE TABLE `stream` (b BYTES) WITH ('connector' = 'kinesis', 'stream' = 's', {shared});
         CREATE TABLE delivery (b BYTES) WITH ('connector' = 'firehose', 'delivery-stream' = 'd', {shared});
         {statements}"
    ))
    .fine();
    let lines = read_lines(path).unwrap();
    let letters = lines.iter().map(|line| serde_json::from_str(line).unwrap());
    letters.collect()
}

#[test]
#[ignore = "long: make test-full"]
fn sinks_that_share_a_directory_keep_all_their_letters() {
    let letters = dead_letters(
        "EXECUTE STATEMENT SET BEGIN
           INSERT INTO `stream` VALUES (x'61'), (x'62');
           INSERT INTO `stream` VALUES (x'63'), (x'64');
           INSERT INTO delivery VALUES (x'65'), (x'66');
         END;",
    );
    let texts = letters.iter().map(|it| it["record"]["data"].as_str());
    let mut texts: Vec<&str> = texts.flatten().collect();
    texts.sort_unstable();
    assert_eq!(texts, ["a", "b", "c", "d", "e", "f"]);
}

#[test]
#[ignore = "long: make test-full"]
fn binary_records_can_be_recovered() {
    for table in ["`stream`", "delivery"] {
        let letters = dead_letters(&format!("INSERT INTO {table} VALUES (x'80FF01');"));
        assert_eq!(letters.len(), 1);
        assert_eq!(
            letters[0]["record"]["data-base64"],
            json!("gP8B"),
            "{table}"
        );
    }
}

#[test]
fn a_dead_letter_table_gets_rejected_records_with_or_without_a_directory() {
    let letters = Letters::create();
    let statements = letters.statements();
    let filed = dead_letters(&format!(
        "{statements} INSERT INTO delivery VALUES (x'80FF01');"
    ));
    assert_eq!(filed.len(), 1);

    let service = Scripted::start(|call| {
        if call.operation != "PutRecords" {
            Reply::error(400, "AccessDeniedException", "may only write")
        } else if call.body.contains("\"YmFk\"") {
            // That is "bad" in Base64.
            Reply::error(400, "InvalidArgumentException", "rejected")
        } else {
            Reply::accepted(&call)
        }
    })
    .unwrap();
    sql(&format!(
        "{statements}
         CREATE TABLE words (word STRING)
         WITH ('connector' = 'kinesis', 'stream' = 's', 'format' = 'raw', 'sink.rows-per-second' = '1000', {});
         INSERT INTO words VALUES ('one'), ('bad'), ('two');",
        access(&service.endpoint)
    ))
    .fine();
    assert_eq!(
        letters.rejected("InvalidArgumentException"),
        ["bad", "base64:gP8B"]
    );
}
