//! The Kafka source's positions: deleted records, recreated topics, transaction markers and consumer group offsets.

use std::ops::Range;
use std::time::Duration;

use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::client::DefaultClientContext;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use rdkafka::{ClientConfig, Offset, TopicPartitionList};
use weir_tests::eventually::eventually;
use weir_tests::kafka::{create_topic, delete_before, delete_topic, end_offset, produce};
use weir_tests::said::weir_says;
use weir_tests::services::SharedKafka;

use super::pipeline::{Pipeline, WAIT};

pub const EARLIEST: &str = "'scan.startup.mode' = 'earliest-offset'";
const EXPIRED_POSITIONS: &str = "weir_expired_positions_total";

/// Topics with a common prefix, which is unique on a shared broker.
pub struct Topics {
    pub brokers: String,
    prefix: String,
}

impl Topics {
    pub fn on(brokers: String) -> Self {
        let prefix = format!("positions-{}-", rand::random::<u32>());
        Self { brokers, prefix }
    }

    pub fn name(&self, topic: &str) -> String {
        format!("{}{topic}", self.prefix)
    }

    fn client(&self) -> ClientConfig {
        let mut config = ClientConfig::new();
        config.set("bootstrap.servers", &self.brokers);
        config
    }

    fn admin(&self) -> AdminClient<DefaultClientContext> {
        self.client().create().unwrap()
    }

    /// `replicas`: the brokers of each partition.
    pub fn create_on(&self, topic: &str, replicas: &[&[i32]], settings: &[(&str, &str)]) {
        let name = self.name(topic);
        let mut new = NewTopic::new(
            &name,
            replicas.len() as i32,
            TopicReplication::Variable(replicas),
        );
        new.config = settings.to_vec();
        let options = AdminOptions::new().operation_timeout(Some(WAIT));
        let create = || {
            let results = futures::executor::block_on(self.admin().create_topics([&new], &options));
            results.ok()?.pop()?.ok()
        };
        eventually("the topic is created", WAIT, create).unwrap();
    }

    pub fn create(&self, topic: &str, numbers: Range<u64>) {
        let create = || create_topic(&self.brokers, &self.name(topic), 1).ok();
        eventually("the topic is created", WAIT, create).unwrap();
        self.write(topic, numbers);
    }

    /// Writes to partition 0.
    pub fn write(&self, topic: &str, numbers: Range<u64>) {
        produce(
            &self.brokers,
            &self.name(topic),
            1,
            numbers.map(|n| n.to_string()),
        )
        .unwrap();
    }

    fn recreate(&self, topic: &str, numbers: Range<u64>) {
        delete_topic(&self.brokers, &self.name(topic)).unwrap();
        self.create(topic, numbers);
    }

    fn delete_before(&self, topic: &str, offset: i64) {
        delete_before(&self.brokers, &self.name(topic), offset).unwrap();
    }

    pub fn producer(&self, settings: &[(&str, &str)]) -> BaseProducer {
        let mut config = self.client();
        for (key, value) in settings {
            config.set(*key, *value);
        }
        config.create().unwrap()
    }

    /// Writes keys and values, and waits for the acknowledgements.
    pub fn send(
        &self,
        producer: &BaseProducer,
        topic: &str,
        partition: i32,
        records: &[(&str, Option<&str>)],
    ) {
        let name = self.name(topic);
        for (key, value) in records {
            let mut record = BaseRecord::<str, str>::to(&name)
                .partition(partition)
                .key(key);
            record.payload = *value;
            producer.send(record).map_err(|(error, _)| error).unwrap();
        }
        producer.flush(WAIT).unwrap();
    }

    /// The options of a table that reads the topics whose names, after the prefix, match `pattern`.
    pub fn source(&self, pattern: &str, more: &str) -> String {
        format!(
            "'connector' = 'kafka', 'topic-pattern' = '{}(?:{pattern})', 'properties.bootstrap.servers' = '{}', {more}",
            self.prefix, self.brokers
        )
    }

    /// The sorted results of a query on the values `v` of these topics, which are read up to their end unless `more` says otherwise.
    pub fn select(&self, expression: &str, pattern: &str, more: &str) -> Vec<String> {
        let mut source = self.source(pattern, &format!("{EARLIEST}{more}"));
        match more.contains("specific-offsets") {
            true => {
                source = source
                    .replace("'topic-pattern'", "'topic'")
                    .replace(&format!("(?:{pattern})"), pattern)
            }
            false => source += ", 'scan.bounded.mode' = 'latest-offset'",
        }
        let script = format!(
            "CREATE TABLE t (v STRING, epoch INT METADATA FROM 'leader-epoch', kind STRING METADATA FROM 'timestamp-type')
             WITH ('format' = 'raw', {source});
             SELECT CAST({expression} AS STRING) AS r FROM t;"
        );
        let said = weir_says(&["sql", "--quiet", "--format", "json", "-e", &script]);
        let rows = said
            .fine()
            .lines()
            .map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
        let mut rows: Vec<String> = rows
            .map(|row| row["r"].as_str().unwrap_or("NULL").to_owned())
            .collect();
        rows.sort();
        rows
    }

    fn committed(&self, group: &str, topic: &str) -> Option<Offset> {
        let consumer: BaseConsumer = self.client().set("group.id", group).create().unwrap();
        let mut list = TopicPartitionList::new();
        list.add_partition(&self.name(topic), 0);
        let list = consumer
            .committed_offsets(list, Duration::from_secs(5))
            .ok()?;
        Some(list.elements()[0].offset())
    }
}

pub fn numbers<const N: usize>(ranges: [Range<u64>; N]) -> Vec<u64> {
    let mut numbers: Vec<u64> = ranges.into_iter().flatten().collect();
    numbers.sort_unstable();
    numbers
}

#[test]
#[ignore = "long: make test-full"]
fn a_running_job_reads_what_remains_of_trimmed_and_recreated_topics() {
    let kafka = SharedKafka::connect().unwrap();
    let topics = Topics::on(kafka.address());
    for (topic, first) in [("trimmed", 0), ("longer", 100), ("shorter", 200)] {
        topics.create(topic, first..first + 10);
    }
    let pipeline = Pipeline::freezable();
    // Outside group offsets, any reset continues at the oldest record.
    let source = topics.source(
        ".*",
        &format!("{EARLIEST}, 'properties.auto.offset.reset' = 'latest'"),
    );
    let job = pipeline.copy(&pipeline.checkpoints("200 ms"), &source);
    pipeline.expect(&job, numbers([0..10, 100..110, 200..210]));
    pipeline.while_frozen(|| {
        topics.write("trimmed", 10..30);
        topics.delete_before("trimmed", 15);
        topics.recreate("longer", 110..135);
        topics.recreate("shorter", 210..213);
    });
    pipeline.expect(&job, numbers([0..10, 15..30, 100..135, 200..213]));
    assert_eq!(pipeline.metric(EXPIRED_POSITIONS), 3.0);
    pipeline.expect_no_restart(&job);
    for warning in ["offset out of range", "deleted and created again"] {
        assert!(pipeline.cluster.logs_contain(warning), "{warning}");
    }
}

#[test]
fn a_restored_job_fails_at_each_gap_until_it_is_accepted() {
    let kafka = SharedKafka::connect().unwrap();
    let topics = Topics::on(kafka.address());
    topics.create("a", 0..10);
    topics.create("b", 100..110);
    let pipeline = Pipeline::start();
    let settings = pipeline.checkpoints("200 ms") + "SET 'parallelism.default' = '2';";
    let source = topics.source(".*", EARLIEST);
    let job = pipeline.copy(&settings, &source);
    pipeline.expect(&job, numbers([0..10, 100..110]));

    // One setting covers both topics.
    let restore = settings.clone() + &pipeline.stop(&job);
    for (topic, first) in [("a", 10), ("b", 110)] {
        topics.write(topic, first..first + 10);
        topics.delete_before(topic, 15);
    }
    let job = pipeline.copy(&restore, &source);
    let accept = pipeline.gap_setting(&job, "records were deleted before they were read");
    let job = pipeline.copy(&(restore + &accept), &source);
    pipeline.expect(&job, numbers([0..10, 15..20, 100..110, 115..120]));

    let restore = settings + &pipeline.stop(&job) + &accept;
    topics.recreate("b", 120..145);
    let job = pipeline.copy(&restore, &source);
    let accept = pipeline.gap_setting(&job, "deleted and created again");
    let job = pipeline.copy(&(restore + &accept), &source);
    pipeline.expect(&job, numbers([0..10, 15..20, 100..110, 115..145]));
}

#[test]
#[ignore = "long: make test-full"]
fn a_specific_offset_that_is_gone_fails() {
    let kafka = SharedKafka::connect().unwrap();
    let topics = Topics::on(kafka.address());
    topics.create("in", 0..10);
    topics.delete_before("in", 7);
    let script = format!(
        "CREATE TABLE t (n INT) WITH ('connector' = 'kafka', 'topic' = '{}', 'properties.bootstrap.servers' = '{}',
           'format' = 'csv', 'scan.startup.mode' = 'specific-offsets',
           'scan.startup.specific-offsets' = 'partition:0,offset:2', 'scan.bounded.mode' = 'latest-offset');
         SELECT n FROM t;",
        topics.name("in"),
        topics.brokers
    );
    let said = weir_says(&["sql", "-e", &script]);
    said.refuses(&["offset 2 is out of range"]);
    let setting = said
        .err
        .split('\'')
        .find(|word| word.contains("accept-gaps="));
    let said = weir_says(&[
        "sql",
        "--quiet",
        "--format",
        "csv",
        "--set",
        setting.unwrap(),
        "-e",
        &script,
    ]);
    assert_eq!(Vec::from_iter(said.fine().lines()), ["n", "7", "8", "9"]);
}

#[test]
#[ignore = "long: make test-full"]
fn automatic_commits_need_no_checkpoints() {
    let kafka = SharedKafka::connect().unwrap();
    let topics = Topics::on(kafka.address());
    topics.create("in", 0..10);
    let group = topics.name("group");
    let options =
        format!("'properties.group.id' = '{group}', 'properties.enable.auto.commit' = 'true'");
    let is_at = |offset| {
        let is_committed =
            || (topics.committed(&group, "in")? == Offset::Offset(offset)).then_some(());
        eventually("the offset is committed", WAIT, is_committed).unwrap();
    };
    // A bounded read commits when it ends.
    assert_eq!(topics.select("v", "in", &format!(", {options}")).len(), 10);
    is_at(10);
    topics.write("in", 10..25);
    let pipeline = Pipeline::start();
    let source = topics.source(
        "in",
        &format!("{options}, 'properties.auto.commit.interval.ms' = '100'"),
    );
    let job = pipeline.copy("", &source);
    is_at(25);
    pipeline.stop(&job);
    pipeline.expect(&job, 10..25);
}

#[test]
fn a_bounded_read_ends_on_transaction_markers_and_empty_partitions() {
    let kafka = SharedKafka::connect().unwrap();
    let topics = Topics::on(kafka.address());
    topics.create_on("in", &[&[1], &[1]], &[]);
    let [kept, aborted] = ["kept", "aborted"].map(|name| {
        let producer = topics.producer(&[("transactional.id", &topics.name(name))]);
        producer.init_transactions(WAIT).unwrap();
        producer.begin_transaction().unwrap();
        producer
    });
    for (producer, value) in [(&kept, "a"), (&aborted, "x"), (&kept, "b"), (&aborted, "y")] {
        topics.send(producer, "in", 0, &[("k", Some(value))]);
    }
    kept.commit_transaction(WAIT).unwrap();
    aborted.abort_transaction(WAIT).unwrap();
    let has_markers =
        || (end_offset(&topics.brokers, &topics.name("in"), 0).ok()? == 6).then_some(());
    eventually("the markers are written", WAIT, has_markers).unwrap();
    let uncommitted = ", 'properties.isolation.level' = 'read_uncommitted'";
    assert_eq!(topics.select("v", "in", ""), ["a", "b"]);
    assert_eq!(topics.select("v", "in", uncommitted), ["a", "b", "x", "y"]);
    topics.write("in", 0..3);
    let until_marker = ", 'scan.bounded.mode' = 'specific-offsets', 'scan.bounded.specific-offsets' = 'partition:0,offset:5'";
    assert_eq!(topics.select("v", "in", until_marker), ["a", "b"]);
}

#[test]
#[ignore = "long: make test-full"]
fn compressed_and_large_records_are_read_from_the_topics_that_match() {
    let kafka = SharedKafka::connect().unwrap();
    let topics = Topics::on(kafka.address());
    for topic in ["orders", "orders-dlq"] {
        topics.create_on(topic, &[&[1]], &[("max.message.bytes", "4000000")]);
    }
    topics.write("orders-dlq", 0..1);
    let codecs = [
        ("none", 1_500_000),
        ("gzip", 2001),
        ("snappy", 2002),
        ("lz4", 2003),
        ("zstd", 2004),
    ];
    for (codec, length) in codecs {
        let producer = topics.producer(&[
            ("compression.type", codec),
            ("message.max.bytes", "4000000"),
        ]);
        topics.send(&producer, "orders", 0, &[("k", Some(&"a".repeat(length)))]);
    }
    let described = "CAST(CHAR_LENGTH(v) AS STRING) || ' in epoch ' || CAST(epoch AS STRING)";
    let expected = codecs.map(|(_, length)| format!("{length} in epoch 0"));
    assert_eq!(topics.select(described, "(?!.*-dlq)orders.*", ""), expected);
}

#[test]
#[ignore = "long: make test-full"]
fn a_record_without_a_key_keeps_its_row() {
    let kafka = SharedKafka::connect().unwrap();
    let topics = Topics::on(kafka.address());
    topics.create("in", 0..2);
    topics.send(&topics.producer(&[]), "in", 0, &[("2", Some("2"))]);
    let keyed = ", 'key.format' = 'csv', 'key.fields' = 'v'";
    assert_eq!(topics.select("v", "in", keyed), ["0", "1", "2"]);
}
