//! `examples/alerts-to-lambda.sql`

use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};
use weir_tests::aws::create_function;
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::kafka::{create_topic, produce};
use weir_tests::services::{Service, SharedKafka};

use crate::examples::example::Example;

const PARTITIONS: i32 = 3;
const TIMEOUT: Duration = Duration::from_secs(60);

/// A handler that appends the body of each record to a file.
fn handler(log: &Path) -> String {
    format!(
        r#"
def handler(event, context):
    with open({log:?}, "a") as log:
        log.write("".join(record["body"] + "\n" for record in event["Records"]))
"#
    )
}

/// The alerts that the function has received, sorted.
fn received(log: &Path) -> Vec<Value> {
    let text = std::fs::read_to_string(log).unwrap_or_default();
    let complete_lines = text
        .split_inclusive('\n')
        .filter(|line| line.ends_with('\n'));
    let mut alerts: Vec<Value> = complete_lines
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    alerts.sort_by_key(Value::to_string);
    alerts
}

/// Three minutes of logins in event-time order.
fn logins() -> Vec<String> {
    // Account, success, and the seconds after 12:00:00 at which it logs in.
    let attempts = [
        ("ada", false, 10..15),  // exactly at the threshold
        ("bob", false, 20..24),  // one below the threshold
        ("cy", false, 56..64),   // four in each of two windows
        ("ada", false, 70..77),  // a second alert for the same account
        ("dee", false, 90..110), // far above the threshold
        ("bob", true, 0..180),   // successful logins only advance the watermark
    ];
    let mut logins = Vec::new();
    for second in 0..180 {
        let time = format!("2026-01-01T12:{:02}:{:02}", second / 60, second % 60);
        for (account, success, seconds) in &attempts {
            if seconds.contains(&second) {
                let login = json!({"account": account, "success": success, "event_time": time});
                logins.push(login.to_string());
            }
        }
    }
    logins
}

#[test]
fn function_receives_one_alert_per_account_and_window_over_the_threshold() {
    let kafka = SharedKafka::connect().unwrap();
    let lambda = Service::ministack("alerts").unwrap();
    let cluster = Cluster::start(ClusterOptions {
        job_managers: 1,
        task_managers: 1,
        slots: 2,
        ..ClusterOptions::default()
    })
    .unwrap();
    let log = cluster.dir.path().join("alerts.jsonl");
    create_function(&lambda.endpoint(), "login-alerts", &handler(&log)).unwrap();
    create_topic(&kafka.address(), "logins", PARTITIONS).unwrap();
    produce(&kafka.address(), "logins", PARTITIONS, logins().into_iter()).unwrap();

    let example = Example::load("alerts-to-lambda.sql")
        .kafka_brokers(&kafka.address())
        .aws_endpoint(&lambda.endpoint())
        .checkpoints_in(&format!("file://{}", cluster.dir.path().display()))
        .checkpoint_interval("500 ms");
    let job = cluster
        .submit(example.script(), &["--parallelism", "2"])
        .unwrap();

    let mut expected = [
        json!({"account": "ada", "window_start": "2026-01-01 12:00:00", "failures": 5}),
        json!({"account": "ada", "window_start": "2026-01-01 12:01:00", "failures": 7}),
        json!({"account": "dee", "window_start": "2026-01-01 12:01:00", "failures": 20}),
    ];
    eventually("the alerts arrive", TIMEOUT, || {
        (received(&log).len() >= expected.len()).then_some(())
    })
    .unwrap_or_else(|error| panic!("{error}: {:?}", received(&log)));
    // A checkpoint flushes the sink, so an unexpected alert would have arrived by its end.
    cluster
        .wait_for_checkpoint_after_now(&job, TIMEOUT)
        .unwrap();
    expected.sort_by_key(Value::to_string);
    assert_eq!(received(&log), expected);
}
