//! `weir app dead-letters` reads the table of an application, whatever its destination.

use serde_json::{Value, json};
use weir_tests::aws::access;
use weir_tests::aws::kinesis::{Kinesis, Settings};
use weir_tests::eventually::eventually;
use weir_tests::kafka::create_topic;
use weir_tests::service::{Service, TIMEOUT};
use weir_tests::services::{self, SharedKafka};

const RECORDS: &str = "{\"amount\": \"1\"}\n{\"amount\": \"one\"}\n{\"amount\": \"two\"}\n";
const FIELDS: &str = "checkpoints: {interval: 200ms}";

fn script(service: &Service, name: &str, options: &str) -> String {
    let orders = service.path(name);
    std::fs::create_dir_all(&orders).unwrap();
    format!(
        "CREATE TABLE orders (amount STRING)
           WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'json', 'source.monitor-interval' = '50 ms');
         CREATE TABLE amounts (amount INT) WITH ('connector' = 'blackhole');
         CREATE TABLE rejects (reason STRING, `record` STRING, source STRING) WITH ({options});
         SET 'table.exec.dead-letter-table' = 'rejects';
         INSERT INTO amounts SELECT CAST(amount AS INT) FROM orders;",
        orders.display()
    )
}

/// Adds a file to the application's input, and waits until the table has `total` letters.
fn deliver(service: &Service, name: &str, records: &str, total: u64) -> Value {
    let file = service.write("delivery", records);
    std::fs::rename(file, service.path(format!("{name}/{total}.json"))).unwrap();
    eventually("the letters can be read", TIMEOUT, || {
        let letters = service.app_json(&["dead-letters", name, "--rows=2", "--duration=60s"]);
        assert_eq!(letters["partial"], false, "{letters}");
        (letters["total"] == total).then_some(letters)
    })
    .unwrap()
}

fn check(service: &Service, name: &str, options: &str) {
    service
        .deploy(name, &script(service, name, options), FIELDS)
        .fine();
    let empty = service.app(&["dead-letters", name]);
    assert!(empty.fine().contains("has 0 dead letters"), "{name}");
    deliver(service, name, RECORDS, 2);
    let letters = deliver(service, name, "not JSON\n", 3);
    let counts = letters["counts"].as_array().unwrap().iter();
    let counts = counts.map(|count| {
        json!([
            count["reason"].as_str().unwrap().split(':').next(),
            count["count"]
        ])
    });
    assert_eq!(
        Vec::from_iter(counts),
        [json!(["FAILED", 2]), json!(["SKIPPED", 1])],
        "{letters}"
    );
    let latest = letters["latest"].as_array().unwrap().iter();
    let records = Vec::from_iter(latest.map(|letter| &letter["record"]));
    assert_eq!(records, ["not JSON", r#"{"amount":"two"}"#], "{name}");
    service.app(&["stop", name]).fine();
    let stopped = service.app(&["dead-letters", name]);
    assert!(stopped.fine().contains("record    not JSON"), "{name}");
}

#[test]
fn letters_are_read_from_files() {
    let service = Service::start().unwrap();
    let files = format!(
        "'connector' = 'filesystem', 'path' = '{}', 'format' = 'parquet'",
        service.path("rejects").display()
    );
    check(&service, "files", &files);

    let printed = script(&service, "printed", "'connector' = 'print'");
    service.deploy("printed", &printed, FIELDS).fine();
    service
        .app(&["dead-letters", "printed"])
        .refuses(&["cannot read the dead-letter table 'rejects'", "'print'"]);
    service
        .app(&["dead-letters", "files", "--rows=1001"])
        .refuses(&["1000 letters"]);
}

#[test]
#[ignore = "long: make test-full"]
fn letters_are_read_from_streams() {
    let service = Service::start().unwrap();
    let kafka = SharedKafka::connect().unwrap();
    let (brokers, topic) = (
        kafka.address(),
        format!("rejects-{}", rand::random::<u32>()),
    );
    create_topic(&brokers, &topic, 2).unwrap();
    let options = format!(
        "'connector' = 'kafka', 'properties.bootstrap.servers' = '{brokers}', 'topic' = '{topic}', 'format' = 'json',
         'sink.partitioner' = 'fixed', 'sink.delivery-guarantee' = 'exactly-once', 'sink.transactional-id-prefix' = '{topic}'"
    );
    check(&service, "topic", &options);

    let kinesis = Kinesis::start(Settings::default(), None).unwrap();
    let stream = json!({"StreamName": "rejects", "ShardCount": 1});
    kinesis.call("CreateStream", &stream).unwrap();
    let options = format!(
        "'connector' = 'kinesis', 'stream' = 'rejects', 'format' = 'json', {}",
        access(&kinesis.endpoint)
    );
    check(&service, "stream", &options);
}

#[test]
#[ignore = "long: make test-full"]
fn letters_are_read_from_a_database_until_the_time_is_up() {
    let (service, database) = (
        Service::start().unwrap(),
        services::Service::postgres("letters").unwrap(),
    );
    database
        .psql("CREATE TABLE rejects (reason text, record text, source text)")
        .unwrap();
    let options = format!(
        "'connector' = 'jdbc', 'url' = 'jdbc:postgresql://{}/postgres', 'table-name' = 'rejects', 'username' = 'weir', 'password' = 'weirtest'",
        database.address()
    );
    check(&service, "stored", &options);

    database
        .psql("DROP TABLE rejects; CREATE VIEW rejects AS SELECT 'slow' AS reason, '' AS record, '' AS source FROM pg_sleep(5)")
        .unwrap();
    let letters = service.app_json(&["dead-letters", "stored", "--duration=100ms"]);
    assert_eq!(
        (&letters["partial"], &letters["total"]),
        (&json!(true), &json!(0))
    );
}
