//! Topics and streams that return, expire or are recreated, and their bad records.

use std::ops::Range;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use md5::{Digest as _, Md5};
use serde_json::{Value, json};
use weir_tests::aws::access;
use weir_tests::aws::kinesis::{Kinesis, Settings};
use weir_tests::eventually::eventually;
use weir_tests::kafka::{create_topic, delete_before, delete_topic, produce};
use weir_tests::service::{Service, TIMEOUT};
use weir_tests::services::SharedKafka;

use super::{deploy, directory, wait_for_numbers};
use crate::service::quick_service;

fn copy(service: &Service, source: &str) -> String {
    format!(
        "CREATE TABLE input (n BIGINT) WITH ({source}, 'format' = 'csv');
         CREATE TABLE copied (n BIGINT) WITH ({});
         INSERT INTO copied SELECT n FROM input;",
        directory(service, "out")
    )
}

fn topics(kafka: &SharedKafka, names: &str) -> String {
    format!(
        "'connector' = 'kafka', 'topic' = '{names}', 'properties.bootstrap.servers' = '{}', 'scan.startup.mode' = 'earliest-offset'",
        kafka.address()
    )
}

fn new_topic(kafka: &SharedKafka) -> String {
    let name = format!("updates-{}", rand::random::<u32>());
    create_topic(&kafka.address(), &name, 1).unwrap();
    name
}

fn send(kafka: &SharedKafka, topic: &str, numbers: Range<u64>) {
    produce(
        &kafka.address(),
        topic,
        1,
        numbers.map(|number| number.to_string()),
    )
    .unwrap();
}

fn with_streams(names: &[&str]) -> Kinesis {
    let kinesis = Kinesis::start(Settings::default(), None).unwrap();
    for name in names {
        kinesis
            .call(
                "CreateStream",
                &json!({"StreamName": name, "ShardCount": 1}),
            )
            .unwrap();
    }
    kinesis
}

fn streams(kinesis: &Kinesis, names: &str) -> String {
    format!(
        "'connector' = 'kinesis', 'stream' = '{names}', 'source.init.position' = 'TRIM_HORIZON', {}",
        access(&kinesis.endpoint)
    )
}

fn put(kinesis: &Kinesis, stream: &str, records: impl IntoIterator<Item = impl AsRef<[u8]>>) {
    let records = Vec::from_iter(
        records
            .into_iter()
            .map(|data| json!({"PartitionKey": "k", "Data": STANDARD.encode(data)})),
    );
    kinesis
        .call(
            "PutRecords",
            &json!({"StreamName": stream, "Records": records}),
        )
        .unwrap();
}

fn texts(numbers: Range<u64>) -> impl Iterator<Item = String> {
    numbers.map(|number| number.to_string())
}

/// A record of the Kinesis Producer Library. Each part is shorter than 100 bytes.
fn aggregated(parts: &[&str]) -> Vec<u8> {
    let mut message = b"\x0a\x01k".to_vec();
    for part in parts {
        let length = part.len() as u8;
        message.extend([0x1a, length + 4, 0x08, 0, 0x1a, length]);
        message.extend(part.bytes());
    }
    [
        &[0xf3, 0x89, 0x9a, 0xc2][..],
        &message,
        &Md5::digest(&message),
    ]
    .concat()
}

/// Runs the command that the application's error prints.
fn skip_failing_record(service: &Service) {
    let command = eventually("the error names a record", TIMEOUT, || {
        let status = service.status("app").to_string();
        let (_, rest) = status.split_once("weir app skip-record app ")?;
        Some(rest.split('`').next()?.replace('\'', ""))
    });
    let command = command.unwrap();
    let log = service.app(&["logs", "app"]);
    assert!(!log.fine().contains("skip-record NAME"), "{log:?}");
    let arguments = ["skip-record", "app", "--no-wait"]
        .into_iter()
        .chain(command.split(' ').take(6));
    service.app(&Vec::from_iter(arguments)).fine();
}

#[test]
#[ignore = "long: make test-full"]
fn a_rollback_continues_a_removed_kinesis_stream() {
    let (kinesis, service) = (with_streams(&["a", "b"]), quick_service());
    put(&kinesis, "a", texts(0..10));
    put(&kinesis, "b", texts(10..20));
    deploy(&service, &copy(&service, &streams(&kinesis, "a;b")), &[]).fine();
    wait_for_numbers(&service, 0..20);
    deploy(&service, &copy(&service, &streams(&kinesis, "a")), &[]).fine();
    put(&kinesis, "a", texts(20..30));
    put(&kinesis, "b", texts(30..40));
    wait_for_numbers(&service, 0..30);

    assert_eq!(service.app_json(&["rollback", "app"])["verdict"], "exact");
    wait_for_numbers(&service, 0..40);
}

#[test]
#[ignore = "long: make test-full"]
fn a_topic_that_a_backfill_has_removed_continues_after_a_recovery() {
    let (kafka, storage) = (
        SharedKafka::connect().unwrap(),
        tempfile::tempdir().unwrap(),
    );
    let mut service =
        Service::with_conf(&[("applications.storage", storage.path().to_str().unwrap())]).unwrap();
    let (first, second) = (new_topic(&kafka), new_topic(&kafka));
    send(&kafka, &first, 0..10);
    send(&kafka, &second, 10..20);
    deploy(
        &service,
        &copy(&service, &topics(&kafka, &format!("{first};{second}"))),
        &[],
    )
    .fine();
    wait_for_numbers(&service, 0..20);
    deploy(
        &service,
        &copy(&service, &topics(&kafka, &first)),
        &["--backfill"],
    )
    .fine();
    send(&kafka, &second, 20..30);
    service.app(&["snapshot", "app"]).fine();
    service.kill_all();
    std::fs::remove_dir_all(service.data_dir()).unwrap();
    service.restart().unwrap();
    service.weir(&["cluster", "recover"]).fine();
    service.wait_until_running("app").unwrap();

    service.app(&["rollback", "app"]).fine();
    wait_for_numbers(&service, 0..30);
}

#[test]
#[ignore = "long: make test-full"]
fn an_insert_that_returns_does_not_write_its_rows_again() {
    let (kafka, service) = (SharedKafka::connect().unwrap(), quick_service());
    let (kept, removed) = (new_topic(&kafka), new_topic(&kafka));
    let other = format!(
        "CREATE TABLE other (n BIGINT) WITH ({}, 'format' = 'csv');
         CREATE TABLE printed (n BIGINT) WITH ('connector' = 'print');
         INSERT INTO printed SELECT n FROM other;",
        topics(&kafka, &kept)
    );
    send(&kafka, &removed, 0..10);
    deploy(
        &service,
        &(copy(&service, &topics(&kafka, &removed)) + &other),
        &[],
    )
    .fine();
    wait_for_numbers(&service, 0..10);
    deploy(&service, &other, &["--allow-non-restored-state"]).fine();
    send(&kafka, &removed, 10..20);

    service.write(
        "app.sql",
        service.app(&["show", "app", "--version", "1"]).fine(),
    );
    assert_eq!(service.app_json(&["deploy", "app.sql"])["verdict"], "exact");
    wait_for_numbers(&service, 0..20);
}

#[test]
#[ignore = "long: make test-full"]
fn a_skip_leaves_out_one_part_of_an_aggregated_record() {
    let (kinesis, service) = (with_streams(&["a"]), quick_service());
    deploy(&service, &copy(&service, &streams(&kinesis, "a")), &[]).fine();
    put(&kinesis, "a", [aggregated(&["0", "1", "x", "2"])]);
    skip_failing_record(&service);
    wait_for_numbers(&service, 0..3);
}

#[test]
#[ignore = "long: make test-full"]
fn a_skip_does_not_apply_to_a_recreated_topic() {
    let (kafka, service) = (SharedKafka::connect().unwrap(), quick_service());
    let topic = new_topic(&kafka);
    deploy(&service, &copy(&service, &topics(&kafka, &topic)), &[]).fine();
    produce(
        &kafka.address(),
        &topic,
        1,
        ["0", "x", "1"].into_iter().map(String::from),
    )
    .unwrap();
    skip_failing_record(&service);
    wait_for_numbers(&service, 0..2);

    service.app(&["stop", "app"]).fine();
    delete_topic(&kafka.address(), &topic).unwrap();
    eventually("the topic is created again", TIMEOUT, || {
        create_topic(&kafka.address(), &topic, 1).ok()
    })
    .unwrap();
    send(&kafka, &topic, 2..6);
    service.app(&["start", "app", "--no-state"]).fine();
    wait_for_numbers(&service, 0..6);
}

#[test]
#[ignore = "long: make test-full"]
fn the_command_of_the_error_accepts_one_gap_in_kafka() {
    let (kafka, service) = (SharedKafka::connect().unwrap(), quick_service());
    let topic = new_topic(&kafka);
    send(&kafka, &topic, 0..3);
    deploy(&service, &copy(&service, &topics(&kafka, &topic)), &[]).fine();
    wait_for_numbers(&service, 0..3);
    let lose = |written: Range<u64>| {
        service.app(&["stop", "app"]).fine();
        send(&kafka, &topic, written.clone());
        delete_before(&kafka.address(), &topic, written.end as i64 - 2).unwrap();
        service.app(&["start", "app", "--no-wait"]).fine();
        let cause = format!("offset {} is out of range", written.start);
        let has_failed =
            |status: &Value| status["status"] != "RUNNING" && status.to_string().contains(&cause);
        service
            .wait_until("app", "the gap is reported", has_failed)
            .unwrap();
    };
    lose(3..10);
    skip_failing_record(&service);
    wait_for_numbers(&service, (0..3).chain(8..10));
    lose(10..20);
}

#[test]
#[ignore = "long: make test-full"]
fn a_backfill_notices_expired_kinesis_records_whatever_the_retention_is() {
    let (kinesis, service) = (with_streams(&["a"]), quick_service());
    let script = copy(&service, &streams(&kinesis, "a")).replace("TRIM_HORIZON", "LATEST");
    deploy(&service, &script, &[]).fine();
    // A snapshot waits until LATEST is resolved.
    service.app(&["snapshot", "app"]).fine();
    put(&kinesis, "a", texts(0..15));
    wait_for_numbers(&service, 0..15);
    // The retention period says that all of them are still there.
    kinesis.with_stream("a", |stream| drop(stream.shards[0].records.drain(..10)));
    deploy(&service, &script.replace("/out'", "/new'"), &["--backfill"])
        .refuses(&["has expired", "--backfill-from"]);
    assert_eq!(service.status("app")["version"], 1);
}

#[test]
#[ignore = "long: make test-full"]
fn a_plain_job_is_exact_only_from_the_savepoint_that_stopped_it() {
    let (kafka, service) = (SharedKafka::connect().unwrap(), quick_service());
    service.write(
        "job.sql",
        copy(&service, &topics(&kafka, &new_topic(&kafka))),
    );
    let call = |arguments: &[&str]| -> serde_json::Value {
        serde_json::from_str(
            service
                .weir(&[arguments, &["--format", "json"]].concat())
                .fine(),
        )
        .unwrap()
    };
    let run = |flags: &[&str]| call(&[&["job", "run", "job.sql"], flags].concat());
    let job = run(&[])["job_id"].as_str().unwrap().to_owned();
    let directory = service.path("savepoints").display().to_string();
    let [early, last] = [
        &["job", "savepoint", &job][..],
        &["job", "stop", &job, "--savepoint"],
    ]
    .map(|command| {
        let path = eventually("the job takes a savepoint", TIMEOUT, || {
            let said = service.weir(&[command, &[&directory]].concat());
            said.out.lines().next().map(str::to_owned)
        });
        path.unwrap()
    });
    let verdicts = [&early, &last, &last].map(|path| {
        let answer = run(&["--from-savepoint", path]);
        service
            .weir(&["job", "cancel", answer["job_id"].as_str().unwrap()])
            .fine();
        answer["verdict"].clone()
    });
    assert_eq!(verdicts, ["from-now-on", "exact", "from-now-on"]);
}
