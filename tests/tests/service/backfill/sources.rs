//! Which records of Kafka and Kinesis a backfill replays.

use std::collections::BTreeMap;
use std::ops::Range;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::client::DefaultClientContext;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use rdkafka::{ClientConfig, Offset, TopicPartitionList};
use serde_json::{Value, json};
use weir_tests::aws::access;
use weir_tests::aws::kinesis::{Kinesis, Settings};
use weir_tests::eventually::eventually;
use weir_tests::kafka::{create_topic, grow_topic, produce, read_records};
use weir_tests::said::Said;
use weir_tests::service::{Service, TIMEOUT};
use weir_tests::services::SharedKafka;

use crate::service::quick_service;

const EARLIEST: &str = "'scan.startup.mode' = 'earliest-offset'";
const BACKFILL: &[&str] = &["--backfill"];

/// An application that sums numbers by their remainder. Each version has another divisor.
struct Sums {
    service: Service,
    kafka: SharedKafka,
    input: String,
    output: String,
}

impl Sums {
    fn new() -> Self {
        let kafka = SharedKafka::connect().unwrap();
        let name = format!("replay-{}", rand::random::<u32>());
        let [input, output] = ["in", "out"].map(|end| format!("{name}-{end}"));
        create_topic(&kafka.address(), &output, 1).unwrap();
        Self {
            service: quick_service(),
            kafka,
            input,
            output,
        }
    }

    fn client(&self) -> ClientConfig {
        let mut config = ClientConfig::new();
        config.set("bootstrap.servers", self.kafka.address());
        config
    }

    fn admin(&self) -> AdminClient<DefaultClientContext> {
        self.client().create().unwrap()
    }

    /// Creates the input topic with one partition, and returns the options of its table.
    fn create_input(&self, cleanup_policy: &str, more: &str) -> String {
        let topic = NewTopic::new(&self.input, 1, TopicReplication::Fixed(1))
            .set("cleanup.policy", cleanup_policy);
        let options = AdminOptions::new().operation_timeout(Some(TIMEOUT));
        let created = futures::executor::block_on(self.admin().create_topics([&topic], &options));
        created.unwrap().remove(0).unwrap();
        let (topic, brokers) = (&self.input, self.kafka.address());
        format!(
            "'connector' = 'kafka', 'topic' = '{topic}', 'properties.bootstrap.servers' = '{brokers}', {more}"
        )
    }

    fn write(&self, partitions: i32, numbers: Range<u64>) {
        let records = numbers.map(|number| number.to_string());
        produce(&self.kafka.address(), &self.input, partitions, records).unwrap();
    }

    /// Writes keyed records to the first partition.
    fn send(&self, producer: &BaseProducer, numbers: Range<u64>) {
        for text in numbers.map(|number| number.to_string()) {
            let record = BaseRecord::to(&self.input)
                .partition(0)
                .key(&text)
                .payload(&text);
            producer.send(record).map_err(|(error, _)| error).unwrap();
        }
        producer.flush(TIMEOUT).unwrap();
    }

    fn delete_before(&self, offset: i64) {
        let mut offsets = TopicPartitionList::new();
        offsets
            .add_partition_offset(&self.input, 0, Offset::Offset(offset))
            .unwrap();
        let options = AdminOptions::new().operation_timeout(Some(TIMEOUT));
        let deleted = futures::executor::block_on(self.admin().delete_records(&offsets, &options));
        deleted.unwrap().elements()[0].error().unwrap();
    }

    fn deploy(&self, source: &str, divisor: u64, flags: &[&str]) -> Said {
        let (topic, brokers) = (&self.output, self.kafka.address());
        let script = format!(
            "CREATE TABLE numbers (n BIGINT) WITH ({source}, 'format' = 'csv');
             CREATE TABLE sums (k BIGINT, total BIGINT, PRIMARY KEY (k) NOT ENFORCED) WITH (
               'connector' = 'upsert-kafka', 'topic' = '{topic}',
               'properties.bootstrap.servers' = '{brokers}',
               'key.format' = 'csv', 'value.format' = 'csv');
             INSERT INTO sums SELECT MOD(n, {divisor}), SUM(n) FROM numbers GROUP BY MOD(n, {divisor});"
        );
        let parallelism = 2 - divisor % 2;
        let manifest = format!(
            "name: sums\ncode: sums.sql\nparallelism: {parallelism}\ncheckpoints: {{interval: 500ms}}"
        );
        self.service.write("sums.sql", script);
        self.service.write("sums.yaml", manifest);
        self.service
            .app(&[&["deploy", "sums.yaml"], flags].concat())
    }

    #[track_caller]
    fn wait_for(&self, divisor: u64, numbers: Range<u64>) {
        let row = |key| {
            let group = numbers.clone().filter(|number| number % divisor == key);
            format!("{key},{}", group.sum::<u64>())
        };
        let expected: Vec<String> = (0..divisor).map(row).collect();
        let mut rows: Vec<String> = Vec::new();
        let waited = eventually("the sums are right", TIMEOUT, || {
            let mut table = BTreeMap::new();
            for record in read_records(&self.kafka.address(), &self.output, 1, TIMEOUT).ok()? {
                table.insert(record.key, record.value);
            }
            rows = table.into_values().flatten().collect();
            (rows == expected).then_some(())
        });
        assert!(waited.is_ok(), "{rows:?} instead of {expected:?}");
    }
}

#[test]
#[ignore = "long: make test-full"]
fn kafka_is_replayed_from_the_first_positions() {
    let sums = Sums::new();
    let options = format!(
        "'properties.group.id' = '{}', 'properties.auto.offset.reset' = 'latest',
         'properties.isolation.level' = 'read_committed',
         'scan.topic-partition-discovery.interval' = '500 ms'",
        sums.input
    );
    let source = sums.create_input("delete", &options);
    sums.write(1, 0..10);
    sums.deploy(&source, 2, &[]).fine();
    // A snapshot waits until "latest" is resolved.
    sums.service.app(&["snapshot", "sums"]).fine();
    grow_topic(&sums.kafka.address(), &sums.input, 2).unwrap();
    sums.write(2, 10..30);

    // The limit follows aborted records and transaction markers.
    let producer: BaseProducer = sums
        .client()
        .set("transactional.id", &sums.input)
        .create()
        .unwrap();
    producer.init_transactions(TIMEOUT).unwrap();
    producer.begin_transaction().unwrap();
    sums.send(&producer, 30..40);
    producer.commit_transaction(TIMEOUT).unwrap();
    producer.begin_transaction().unwrap();
    sums.send(&producer, 900..910);
    producer.abort_transaction(TIMEOUT).unwrap();
    sums.wait_for(2, 10..40);

    // The application never read these.
    sums.delete_before(5);
    // The second backfill needs the first positions that the first one has passed on.
    for (divisor, end) in [(3, 50), (4, 60)] {
        sums.deploy(&source, divisor, BACKFILL).fine();
        sums.write(2, end - 10..end);
        sums.wait_for(divisor, 10..end);
    }
}

#[test]
#[ignore = "long: make test-full"]
fn compacted_or_expired_kafka_input_has_to_be_accepted() {
    let sums = Sums::new();
    let source = sums.create_input("compact,delete", EARLIEST);
    let producer: BaseProducer = sums.client().create().unwrap();
    sums.send(&producer, 0..30);
    sums.deploy(&source, 2, &[]).fine();
    sums.wait_for(2, 0..30);
    sums.deploy(&source, 3, BACKFILL).refuses(&["is compacted"]);
    sums.delete_before(10);
    for flags in [BACKFILL, &["--backfill", "--dry-run"]] {
        sums.deploy(&source, 3, flags)
            .refuses(&["offsets 0 to 9", "--backfill-from oldest"]);
    }
    let dry_run = sums.deploy(&source, 3, &["--backfill-from", "oldest", "--dry-run"]);
    let text = format!("{}{}", dry_run.fine(), dry_run.err);
    assert!(
        text.contains("table 'numbers' has records since 20"),
        "{text}"
    );
    sums.send(&producer, 30..40);
    sums.wait_for(2, 0..40);

    sums.deploy(&source, 3, &["--backfill", "--backfill-from", "oldest"])
        .fine();
    sums.send(&producer, 40..50);
    sums.wait_for(3, 10..50);
}

#[test]
#[ignore = "long: make test-full"]
fn kinesis_is_replayed_across_a_merge_and_a_split() {
    let kinesis = Kinesis::start(Settings::default(), None).unwrap();
    let call = |operation: &str, mut request: Value| {
        request["StreamName"] = json!("in");
        kinesis.call(operation, &request).unwrap();
    };
    let write = |numbers: Range<u64>| {
        let texts = numbers.map(|number| number.to_string());
        let records: Vec<Value> = texts
            .map(|text| json!({"PartitionKey": text, "Data": STANDARD.encode(&text)}))
            .collect();
        call("PutRecords", json!({"Records": records}));
    };
    let shard = |number: u32| format!("shardId-{number:012}");
    call("CreateStream", json!({"ShardCount": 2}));
    write(0..10);
    let sums = Sums::new();
    let source = format!(
        "'connector' = 'kinesis', 'stream' = 'in', 'source.init.position' = 'LATEST', {}",
        access(&kinesis.endpoint)
    );
    sums.deploy(&source, 2, &[]).fine();
    write(10..50);
    call(
        "MergeShards",
        json!({"ShardToMerge": shard(0), "AdjacentShardToMerge": shard(1)}),
    );
    write(50..100);
    let key = (u128::MAX / 3).to_string();
    call(
        "SplitShard",
        json!({"ShardToSplit": shard(2), "NewStartingHashKey": key}),
    );
    // One child stays empty.
    write(100..101);
    sums.wait_for(2, 10..101);
    sums.deploy(&source, 3, BACKFILL).fine();
    write(101..150);
    sums.wait_for(3, 10..150);

    // Under load, each round has another limit.
    let mut end = 150;
    std::thread::scope(|scope| {
        let deployment = scope.spawn(|| sums.deploy(&source, 4, BACKFILL));
        let finished = eventually("the backfill ends", TIMEOUT, || {
            write(end..end + 5);
            end += 5;
            deployment.is_finished().then_some(())
        });
        finished.unwrap();
        deployment.join().unwrap().fine();
    });
    sums.wait_for(4, 10..end);
}
