//! The editor's Run shows what sinks would receive, and leaves no trace.

use std::time::Duration;

use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::{ClientConfig, Offset, TopicPartitionList};
use serde_json::json;
use weir_common::config::{S3Config, Secret};
use weir_snapshot::Store;
use weir_tests::aws;
use weir_tests::aws::kinesis::{Kinesis, Settings};
use weir_tests::eventually::eventually;
use weir_tests::gateway::{ADMIN, Gateway};
use weir_tests::kafka::{create_topic, produce};
use weir_tests::rows::read_lines;
use weir_tests::services::{Service, SharedKafka};

use super::service::Session;
use super::{TIMEOUT, counter, wait_for_job};

const NAME: &str = "editor-preview";

fn committed_offset(brokers: &str) -> Option<Offset> {
    let mut config = ClientConfig::new();
    config
        .set("bootstrap.servers", brokers)
        .set("group.id", NAME);
    let consumer: BaseConsumer = config.create().unwrap();
    let mut partitions = TopicPartitionList::new();
    partitions.add_partition(NAME, 0);
    let committed = consumer.committed_offsets(partitions, Duration::from_secs(5));
    Some(committed.ok()?.elements()[0].offset())
}

#[test]
#[ignore = "long: make test-full"]
fn a_preview_changes_neither_the_bucket_nor_the_consumer_group() {
    let (kafka, s3) = (SharedKafka::connect().unwrap(), Service::s3(NAME).unwrap());
    let (brokers, endpoint) = (kafka.address(), s3.endpoint());
    create_topic(&brokers, NAME, 1).unwrap();
    produce(&brokers, NAME, 1, (1..=3).map(|number| number.to_string())).unwrap();
    let gateway = Gateway::with_conf(&[
        ("s3.endpoint", &endpoint),
        ("s3.region", "us-east-1"),
        ("s3.access_key_id", "weirtest"),
        ("s3.secret_access_key", "weirtest123"),
    ])
    .unwrap();
    let mut session = Session::open(&gateway, ADMIN, json!({}));
    session.preview = true;
    for statement in [
        "SET 'execution.checkpointing.interval' = '100 ms'",
        "SET 'execution.checkpointing.dir' = 's3://weir/checkpoints'",
        &format!(
            "CREATE TABLE numbers (n INT) WITH ('connector' = 'kafka', 'topic' = '{NAME}', 'format' = 'csv',
             'properties.bootstrap.servers' = '{brokers}', 'properties.group.id' = '{NAME}',
             'properties.auto.offset.reset' = 'earliest', 'properties.enable.auto.commit' = 'true',
             'properties.auto.commit.interval.ms' = '1')"
        ),
        "CREATE TABLE files (n INT, label STRING) WITH ('connector' = 'filesystem', 'path' = 's3://weir/out', 'format' = 'csv')",
        "CREATE TABLE totals (total INT) WITH ('connector' = 'print')",
    ] {
        session.succeed(statement);
    }
    let inserts = "EXECUTE STATEMENT SET BEGIN INSERT INTO files SELECT n, 'a' FROM numbers;
                   INSERT INTO totals SELECT SUM(n) FROM numbers; END";
    let mut cursor = session.start(inserts);
    session.fetch_until(&mut cursor, |cursor| {
        let rows = &cursor.rows;
        rows.iter().any(|row| row == &["6"]) && rows.iter().any(|row| row == &["3", "a"])
    });
    let sinks = cursor.operation()["sinks"].as_array().unwrap().iter();
    let mut sinks =
        Vec::from_iter(sinks.map(|sink| (sink["table"].to_string(), sink["updating"] == true)));
    sinks.sort();
    assert_eq!(
        sinks,
        [
            ("\"files\"".to_owned(), false),
            ("\"totals\"".to_owned(), true)
        ]
    );
    let files = Vec::from_iter(cursor.rows.iter().filter(|row| row.len() == 2));
    assert_eq!(files, [&["1", "a"], &["2", "a"], &["3", "a"]]);
    session
        .call(
            "CloseStatement",
            json!({"operationId": cursor.operation()["operationId"]}),
        )
        .expect(200);
    wait_for_job(&gateway, &cursor.operation()["jobId"], "CANCELED");

    let config = S3Config {
        endpoint: Some(endpoint),
        region: Some("us-east-1".to_owned()),
        access_key_id: Some("weirtest".to_owned()),
        secret_access_key: Some(Secret("weirtest123".to_owned())),
        ..S3Config::default()
    };
    let bucket = Store::open("s3://weir", &config).unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let objects = || runtime.block_on(bucket.list("")).unwrap().len();
    assert_eq!(objects(), 0);
    let offset = eventually("the coordinator answers", TIMEOUT, || {
        committed_offset(&brokers)
    });
    assert_eq!(offset.unwrap(), Offset::Invalid);

    // The same statement does change both when it is submitted.
    session.preview = false;
    session.succeed("INSERT INTO files SELECT n, 'a' FROM numbers");
    let is_committed = || committed_offset(&brokers).filter(|offset| *offset == Offset::Offset(3));
    eventually("the offset is committed", TIMEOUT, is_committed).unwrap();
    // The consumer commits before the first checkpoint, and a listing can miss a checkpoint that is being replaced.
    let is_written = || (objects() > 0).then_some(());
    eventually("the bucket has an object", TIMEOUT, is_written).unwrap();
}

#[test]
#[ignore = "long: make test-full"]
fn a_preview_registers_no_kinesis_consumer_and_creates_no_table() {
    let kinesis = Kinesis::start(Settings::default(), None).unwrap();
    kinesis
        .call(
            "CreateStream",
            &json!({"StreamName": "numbers", "ShardCount": 1}),
        )
        .unwrap();
    // The record is "7".
    let record =
        json!({"StreamName": "numbers", "Records": [{"Data": "Nw==", "PartitionKey": "a"}]});
    kinesis.call("PutRecords", &record).unwrap();
    let arn = kinesis.with_stream("numbers", |stream| stream.arn());
    let gateway = Gateway::start().unwrap();
    let mut session = Session::open(&gateway, ADMIN, json!({}));
    session.preview = true;
    session.succeed(&format!(
        "CREATE TABLE numbers (n INT) WITH ('connector' = 'kinesis', 'stream.arn' = '{arn}', 'format' = 'csv',
         'source.init.position' = 'TRIM_HORIZON', 'source.reader.type' = 'EFO',
         'source.efo.consumer.name' = 'weir', {})",
        aws::access(&kinesis.endpoint)
    ));
    let mut cursor = session
        .start("CREATE TABLE copy WITH ('connector' = 'blackhole') AS SELECT n FROM numbers");
    session.fetch_until(&mut cursor, |cursor| !cursor.rows.is_empty());
    assert_eq!(cursor.rows, [["7"]], "{}", cursor.page);
    assert_eq!(kinesis.counts().calls.get("RegisterStreamConsumer"), None);
    let shared = Session::open(&gateway, ADMIN, json!({})).succeed("SHOW TABLES");
    assert_eq!(shared.rows, [["numbers"]]);
    assert_eq!(session.succeed("SHOW TABLES").rows, [["numbers"]]);
}

#[test]
fn a_preview_starts_from_a_savepoint_and_overwrites_nothing() {
    let gateway = Gateway::start().unwrap();
    let [out, savepoints] = ["out", "savepoints"].map(|name| gateway.dir.path().join(name));
    let mut session = Session::open(&gateway, ADMIN, json!({}));
    session.succeed(&counter("numbers", 100));
    session.succeed(&format!(
        "CREATE TABLE files (n BIGINT) WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv')",
        out.display()
    ));
    session.succeed("SET 'execution.checkpointing.interval' = '100 ms'");
    let directory = format!(
        "SET 'execution.checkpointing.dir' = '{}'",
        savepoints.display()
    );
    session.succeed(&directory);
    let insert = "INSERT INTO files SELECT n FROM numbers";
    let job = session.succeed(insert).operation()["jobId"].clone();
    let written = || read_lines(&out).ok().filter(|lines| !lines.is_empty());
    eventually("rows are committed", TIMEOUT, written).unwrap();
    let stop = [
        "job",
        "stop",
        job.as_str().unwrap(),
        "--savepoint",
        savepoints.to_str().unwrap(),
    ];
    let savepoint = gateway.weir(&stop).fine().trim().to_owned();
    let before = written().unwrap();

    session.preview = true;
    session.succeed(&format!(
        "SET 'execution.state-recovery.path' = '{savepoint}'"
    ));
    let mut cursor = session.start(insert);
    session.fetch_until(&mut cursor, |cursor| !cursor.rows.is_empty());
    assert_eq!(
        cursor.rows[0],
        [(before.len() + 1).to_string()],
        "{}",
        cursor.page
    );

    session.succeed("RESET");
    session.succeed("SET 'execution.runtime-mode' = 'batch'");
    let overwrite = session.succeed("INSERT OVERWRITE files VALUES (7)");
    assert_eq!(overwrite.rows, [["7"]]);
    assert_eq!(written().unwrap(), before);
}
