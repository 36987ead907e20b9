//! Tables of several topics, metadata both ways, partitioners, and partitions that appear while the job runs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::{Value, json};
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::kafka::{
    create_topic, delete_topic, grow_topic, produce, read_committed, read_records,
};
use weir_tests::said::{sql, weir_says};
use weir_tests::services::Service;

const TIMEOUT: Duration = Duration::from_secs(30);

fn rows(script: &str) -> Vec<Value> {
    let said = weir_says(&["sql", "--quiet", "--format", "json", "-e", script]);
    let mut rows: Vec<Value> = said
        .fine()
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    rows.sort_by_key(Value::to_string);
    rows
}

fn numbers(range: std::ops::Range<u64>) -> impl Iterator<Item = String> {
    range.map(|id| json!({"id": id}).to_string())
}

#[test]
#[ignore = "long: make test-full"]
fn rows_choose_their_topic_and_carry_headers_and_time() {
    let kafka = Service::kafka("topics").unwrap();
    let brokers = kafka.address();
    for topic in ["eu-orders", "us-orders", "other"] {
        create_topic(&brokers, topic, 2).unwrap();
    }
    let table = |name: &str, topics: &str, more: &str| {
        format!(
            "CREATE TABLE {name} (id BIGINT, place STRING NOT NULL METADATA FROM 'topic', ts TIMESTAMP_LTZ(3) METADATA FROM 'timestamp',
               headers MAP<STRING, BYTES> METADATA, part INT METADATA FROM 'partition' VIRTUAL, kind STRING METADATA FROM 'timestamp-type' VIRTUAL)
             WITH ('connector' = 'kafka', {topics}, 'properties.bootstrap.servers' = '{brokers}', 'format' = 'json',
               'scan.startup.mode' = 'earliest-offset', 'scan.bounded.mode' = 'latest-offset'{more});"
        )
    };
    let write = |topics: &str, values: &str, more: &str| {
        sql(&format!(
            "SET 'table.local-time-zone' = 'UTC'; {} INSERT INTO t VALUES {values};",
            table("t", topics, more)
        ))
    };
    let orders = "(1, 'eu-orders', TO_TIMESTAMP_LTZ(1000, 3), MAP['by', CAST('alice' AS BYTES)]),
                  (2, 'us-orders', TO_TIMESTAMP_LTZ(2000, 3), MAP['by', CAST('bob' AS BYTES)]),
                  (3, 'eu-orders', TO_TIMESTAMP_LTZ(3000, 3), MAP['by', CAST('carol' AS BYTES)])";
    write("'topic-pattern' = '.*-orders'", orders, "").fine();
    write(
        "'topic' = 'eu-orders;us-orders'",
        "(4, 'other', TO_TIMESTAMP_LTZ(0, 3), MAP['by', X'00'])",
        "",
    )
    .refuses(&["'other'", "topic"]);
    let at_zero = "(4, 'eu-orders', TO_TIMESTAMP_LTZ(0, 3), MAP['by', X'00'])";
    write("'topic' = 'eu-orders'", at_zero, "").refuses(&["timestamp cannot be exactly"]);

    let written = read_records(&brokers, "us-orders", 2, TIMEOUT).unwrap();
    assert_eq!(written.len(), 1);
    assert_eq!(written[0].headers, [("by".to_owned(), "bob".to_owned())]);
    assert_eq!(
        (written[0].timestamp_ms, written[0].value.as_deref()),
        (2000, Some("{\"id\":2}"))
    );

    let read = "SELECT id, place, UNIX_TIMESTAMP(CAST(ts AS STRING)) AS s, CAST(headers['by'] AS STRING) AS who, kind FROM t;";
    let expected = [(1, "eu-orders", "alice"), (2, "us-orders", "bob"), (3, "eu-orders", "carol")]
        .map(|(id, place, who)| json!({"id": id, "place": place, "s": id, "who": who, "kind": "CreateTime"}));
    for topics in [
        "'topic' = 'eu-orders;us-orders'",
        "'topic-pattern' = '(eu|us)-.*'",
    ] {
        let script = format!(
            "SET 'table.local-time-zone' = 'UTC'; {} {read}",
            table("t", topics, "")
        );
        assert_eq!(rows(&script), expected, "{topics}");
    }
    let offset = "CREATE TABLE o (id BIGINT, at BIGINT METADATA FROM 'offset')
                  WITH ('connector' = 'kafka', 'topic' = 'x', 'properties.bootstrap.servers' = 'b', 'format' = 'json');";
    sql(&format!("{offset} INSERT INTO o VALUES (1, 1);")).refuses(&["'offset'", "VIRTUAL"]);
}

#[test]
#[ignore = "long: make test-full"]
fn partitioners_are_flinks() {
    let kafka = Service::kafka("partitioner").unwrap();
    let brokers = kafka.address();
    let places = |partitioner: &str| -> BTreeMap<i32, usize> {
        create_topic(&brokers, partitioner, 3).unwrap();
        sql(&format!(
            "CREATE TABLE n (id BIGINT) WITH ('connector' = 'datagen', 'number-of-rows' = '300', 'fields.id.kind' = 'sequence',
               'fields.id.start' = '1', 'fields.id.end' = '300');
             CREATE TABLE t (id BIGINT) WITH ('connector' = 'kafka', 'topic' = '{partitioner}', 'format' = 'json',
               'properties.bootstrap.servers' = '{brokers}', 'sink.partitioner' = '{partitioner}');
             INSERT INTO t SELECT id FROM n;"
        ))
        .fine();
        let mut counts = BTreeMap::new();
        for record in read_records(&brokers, partitioner, 3, TIMEOUT).unwrap() {
            *counts.entry(record.partition).or_default() += 1;
        }
        counts
    };
    assert_eq!(
        places("round-robin"),
        BTreeMap::from([(0, 100), (1, 100), (2, 100)])
    );
    assert_eq!(places("fixed").into_values().collect::<Vec<_>>(), [300]);
}

/// Records that are written to a new partition before the job knows of it are read, too. A topic of a pattern may go.
#[test]
#[ignore = "long: make test-full"]
fn partitions_and_topics_that_appear_are_read_from_their_beginning() {
    let kafka = Service::kafka("discovery").unwrap();
    let brokers = kafka.address();
    create_topic(&brokers, "in-1", 1).unwrap();
    create_topic(&brokers, "out", 1).unwrap();
    produce(&brokers, "in-1", 1, numbers(0..100)).unwrap();
    let cluster = Cluster::start(ClusterOptions {
        job_managers: 1,
        task_managers: 1,
        slots: 2,
        ..ClusterOptions::default()
    })
    .unwrap();
    let job = cluster
        .submit(
            &format!(
                "SET 'execution.checkpointing.interval' = '500 ms';
                 SET 'execution.checkpointing.dir' = 'file://{}/checkpoints';
                 CREATE TABLE t (id BIGINT) WITH ('connector' = 'kafka', 'topic-pattern' = 'in-.*', 'format' = 'json',
                   'properties.bootstrap.servers' = '{brokers}', 'scan.startup.mode' = 'earliest-offset',
                   'scan.topic-partition-discovery.interval' = '300 ms');
                 CREATE TABLE o (id BIGINT) WITH ('connector' = 'kafka', 'topic' = 'out', 'format' = 'json',
                   'properties.bootstrap.servers' = '{brokers}', 'sink.delivery-guarantee' = 'exactly-once',
                   'sink.transactional-id-prefix' = 'o');
                 INSERT INTO o SELECT id FROM t;",
                cluster.dir.path().display()
            ),
            &["--parallelism", "2"],
        )
        .unwrap();
    let arrived = |count: usize| {
        eventually(&format!("{count} records arrive"), TIMEOUT, || {
            let written = read_committed(&brokers, "out", 1, TIMEOUT).ok()?;
            (written.len() >= count).then_some(written)
        })
    };
    arrived(100).unwrap();
    grow_topic(&brokers, "in-1", 4).unwrap();
    produce(&brokers, "in-1", 4, numbers(100..500)).unwrap();
    create_topic(&brokers, "in-2", 2).unwrap();
    produce(&brokers, "in-2", 2, numbers(500..700)).unwrap();
    let written = arrived(700).unwrap();
    assert_eq!(written.len(), 700);
    assert_eq!(written.iter().collect::<BTreeSet<_>>().len(), 700);
    delete_topic(&brokers, "in-2").unwrap();
    // Longer than a topic that a table names may be away.
    std::thread::sleep(Duration::from_secs(15));
    produce(&brokers, "in-1", 4, numbers(700..800)).unwrap();
    assert_eq!(arrived(800).unwrap().len(), 800);
    cluster.call("cancel", &[&job]).unwrap();
}
