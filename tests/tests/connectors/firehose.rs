//! Delivery streams of Firehose through SQL: no record is lost, whatever fails on the way; what is wrong is refused with the service's words.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use weir_tests::aws::front::{Faults, Firehose, Front};
use weir_tests::aws::{Bucket, Caller, access};
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::said::sql;
use weir_tests::services::Service;

use super::kill::Numbers;

const ROWS: u64 = 3_000;

/// A stream that delivers to a bucket of the same name.
fn create(caller: &Caller, bucket: &Bucket, name: &str) {
    bucket.create(name).unwrap();
    let request = json!({
        "DeliveryStreamName": name,
        "ExtendedS3DestinationConfiguration": {
            "RoleARN": "arn:aws:iam::000000000000:role/r",
            "BucketARN": format!("arn:aws:s3:::{name}"),
        },
    });
    caller.call("CreateDeliveryStream", &request).unwrap();
}

#[test]
#[ignore = "long: make test-full"]
fn nothing_is_lost_over_partial_failures_throttling_lost_answers_and_kill_9() {
    let service = Service::ministack("firehose").unwrap();
    let caller = Caller::firehose(&service.endpoint()).unwrap();
    let bucket = Bucket::new(&service.endpoint()).unwrap();
    create(&caller, &bucket, "events");
    let faults = Faults {
        throttled: 0.1,
        unavailable: 0.05,
        partial: 0.3,
        lost_answer: 0.05,
        cut_answer: 0.05,
        expired: 0.0,
    };
    let front = Front::start(Firehose, &service.endpoint(), faults, 7).unwrap();
    let options = ClusterOptions {
        job_managers: 1,
        task_managers: 2,
        slots: 1,
        ..ClusterOptions::default()
    };
    let mut cluster = Cluster::start(options).unwrap();
    let numbers = Numbers::new(ROWS, 500);
    let input = numbers.options();
    let script = format!(
        "SET 'execution.checkpointing.interval' = '500 ms';
         SET 'execution.checkpointing.dir' = 'file://{}/checkpoints';
         CREATE TABLE numbers (id BIGINT)
         WITH ({input});
         CREATE TABLE events (id BIGINT, name STRING)
         WITH ('connector' = 'firehose', 'delivery-stream' = 'events', 'format' = 'json', 'sink.record-delimiter' = '\\n', {});
         INSERT INTO events SELECT id, 'n' || CAST(id AS STRING) FROM numbers;",
        cluster.dir.path().display(),
        access(&front.endpoint)
    );
    let status = numbers.run_across_a_kill(&mut cluster, &script);
    assert_eq!(status["restarts"], 1, "{status}");
    let mut seen: BTreeMap<u64, u64> = BTreeMap::new();
    for object in bucket.read_all("events").unwrap() {
        for line in object.split_terminator('\n') {
            let row: Value = serde_json::from_str(line).unwrap();
            let id = row["id"].as_u64().unwrap();
            assert_eq!(row["name"], format!("n{id}"));
            *seen.entry(id).or_default() += 1;
        }
    }
    assert!(
        seen.keys().copied().eq(1..=ROWS),
        "{} of {ROWS}",
        seen.len()
    );
    let injected = front.injected();
    for kind in [
        "throttled",
        "unavailable",
        "partial",
        "lost answer",
        "cut answer",
    ] {
        assert!(injected.contains_key(kind), "{injected:?}");
    }
    let written: u64 = seen.values().sum();
    println!("{ROWS} records, {written} written, {injected:?}");
}

#[test]
#[ignore = "long: make test-full"]
fn what_cannot_be_written_is_refused_with_the_services_words_and_the_mend() {
    let service = Service::ministack("firehose-refusals").unwrap();
    let caller = Caller::firehose(&service.endpoint()).unwrap();
    let bucket = Bucket::new(&service.endpoint()).unwrap();
    create(&caller, &bucket, "events");
    let table = |stream: &str, more: &str| {
        format!(
            "CREATE TABLE t (a STRING) WITH ('connector' = 'firehose', 'delivery-stream' = '{stream}', 'format' = 'json', {more} {});",
            access(&service.endpoint())
        )
    };
    let insert = |stream: &str, more: &str| {
        let table = table(stream, more);
        sql(&format!(
            "{table} INSERT INTO t VALUES ('x'), (REPEAT('x', 1100000)), ('y');"
        ))
    };
    insert("evnets", "").refuses(&[
        "delivery stream 'evnets' in us-east-1",
        "ResourceNotFoundException",
        "create it first, or correct its name or 'aws.region'",
    ]);
    insert("events", "").refuses(&[
        "rejected a record: a record has 1100008 bytes; the limit is 1024000",
        "'sink.refused-records' to 'skip'",
    ]);
    insert("events", "'sink.batch.max-size' = '501',")
        .refuses(&["'sink.batch.max-size'", "from 1 to 500"]);
    insert("events", "'sink.delimiter' = 'x',").refuses(&["no option 'sink.delimiter'"]);
    sql(&format!("{} SELECT * FROM t;", table("events", ""))).refuses(&[
        "cannot be used as a source",
        "'filesystem'",
        "'kinesis'",
    ]);
    let letters = tempfile::tempdir().unwrap();
    let more = format!(
        "'sink.refused-records' = 'dead-letter', 'sink.dead-letter-path' = '{}',",
        letters.path().display()
    );
    insert("events", &more).fine();
    let mut objects = bucket.read_all("events").unwrap();
    objects.sort_unstable();
    assert_eq!(objects, [r#"{"a":"x"}"#, r#"{"a":"y"}"#]);
    let letters = weir_tests::rows::read_lines(letters.path()).unwrap();
    assert_eq!(letters.len(), 1);
    let letter: Value = serde_json::from_str(&letters[0]).unwrap();
    assert_eq!(letter["record"]["data"].as_str().unwrap().len(), 1_100_008);
}
