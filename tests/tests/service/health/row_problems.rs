//! Bad, late and future records show in the status and the health.

use serde_json::{Value, json};

use super::expect;
use crate::service::quick_service;

const RECORDS: &str = r#"{"orderId":1,"amount":1,"ts":"2020-01-01 00:00:00"}
{"orderId":2,"amount":1,"ts":"2200-01-01 00:00:00"}
{"orderId":3,"amount":"12,50","ts":"2020-01-01 00:10:00"}
not JSON
"#;
const LATE: &str = r#"{"orderId":4,"amount":1,"ts":"2020-01-01 00:00:01"}
{"orderId":5,"amount":1,"ts":"2020-01-01 00:00:02"}
{"orderId":6,"amount":1,"ts":"2020-01-01 00:10:01"}
"#;

fn counts(status: &Value) -> Value {
    let problems = status["job"]["row_problems"]
        .as_array()
        .into_iter()
        .flatten();
    let count = |problem: &Value| {
        (
            problem["kind"].as_str().unwrap().to_owned(),
            problem["count"].clone(),
        )
    };
    Value::Object(problems.map(count).collect())
}

#[test]
fn every_kind_of_bad_input_is_counted() {
    let service = quick_service();
    let input = tempfile::tempdir().unwrap();
    let publish = |name: &str, records: &str| {
        let hidden = input.path().join(".next");
        std::fs::write(&hidden, records).unwrap();
        std::fs::rename(hidden, input.path().join(name)).unwrap();
    };
    publish("1.json", RECORDS);
    let script = format!(
        "CREATE TABLE orders (order_id INT, amount INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts)
           WITH ('connector' = 'filesystem', 'path' = '{}', 'source.monitor-interval' = '100 ms',
             'format' = 'json', 'json.ignore-parse-errors' = 'true',
             'scan.watermark.max-future' = '1 h');
         CREATE TABLE totals (newest INT, total INT) WITH ('connector' = 'blackhole');
         INSERT INTO totals SELECT MAX(order_id), SUM(amount)
         FROM TUMBLE(TABLE orders, DESCRIPTOR(ts), INTERVAL '1' MINUTE)
         GROUP BY window_start, window_end;",
        input.path().display()
    );
    service.deploy("orders", &script, "").fine();
    expect(&service, "orders", "DROPPING_DATA", "orders", "");
    publish("2.json", LATE);
    let expected = json!({"LATE": 2, "SKIPPED": 1, "FUTURE": 1, "NULLED": 1, "ALWAYS_NULL": 6});
    let is_counted = |status: &Value| counts(status) == expected;
    let status = service
        .wait_until("orders", "all counts", is_counted)
        .unwrap();
    let problems = status["job"]["row_problems"].as_array().unwrap();
    assert!(
        problems
            .iter()
            .any(|problem| problem["example"] == "not JSON"),
        "{status}"
    );

    let tolerant = format!("SET 'table.exec.row-problems.tolerated-share' = '1'; {script}");
    service.deploy("tolerant", &tolerant, "").fine();
    let has_problems = |status: &Value| counts(status)["ALWAYS_NULL"] == 6;
    let status = service
        .wait_until("tolerant", "all rows", has_problems)
        .unwrap();
    let problems = status["job"]["row_problems"].as_array().unwrap();
    assert!(
        problems
            .iter()
            .all(|problem| problem["severity"] == "MINOR"),
        "{status}"
    );
}
