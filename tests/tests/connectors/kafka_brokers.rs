//! The Kafka source on brokers that lose records, stand still, compact their logs or are old.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use weir_tests::eventually::eventually;
use weir_tests::kafka::read_committed;
use weir_tests::ports::free_port;
use weir_tests::said::sql;
use weir_tests::services::Service;

use super::kafka_positions::{EARLIEST, Topics, numbers};
use super::kafka_proxy::ProxiedKafka;
use super::pipeline::{Pipeline, WAIT};

/// A broker whose files the test can reach.
struct Broker {
    service: Service,
    address: String,
    folder: tempfile::TempDir,
}

impl Broker {
    /// Broker 1 is also the controller.
    fn start(id: i32, controller_port: u16, properties: &str) -> Self {
        let (folder, port) = (tempfile::tempdir().unwrap(), free_port());
        let address = format!("127.0.0.1:{port}");
        let mut properties = properties.to_owned();
        if id != 1 {
            properties +=
                &format!("\nnode.id={id}\nprocess.roles=broker\nlisteners=PLAINTEXT://{address}");
        }
        let environment = [
            ("WEIR_RUN", &*folder.path().to_string_lossy()),
            ("KAFKA_PORT", &port.to_string()),
            ("KAFKA_CONTROLLER_PORT", &controller_port.to_string()),
            ("KAFKA_CONF", &properties),
        ];
        let service = Service::kafka_in("node", &environment).unwrap();
        Self {
            service,
            address,
            folder,
        }
    }

    fn signal(&self, signal: Signal) {
        let text = std::fs::read_to_string(file(self.folder.path(), "pid")).unwrap();
        let pid = text.split(' ').next().unwrap().parse().unwrap();
        kill(Pid::from_raw(pid), signal).unwrap();
    }

    /// The only segment of partition 0.
    fn segment(&self, topic: &str) -> std::fs::File {
        let partition = file(self.folder.path(), "data").join(format!("logs/{topic}-0"));
        std::fs::File::options()
            .write(true)
            .open(file(&partition, "log"))
            .unwrap()
    }
}

fn file(folder: &Path, extension: &str) -> PathBuf {
    let mut paths = std::fs::read_dir(folder)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    paths
        .find(|path| path.extension().is_some_and(|it| it == extension))
        .unwrap()
}

const RESETS: &str = "'properties.auto.offset.reset' = 'earliest'";

/// A broker that loses the end of its logs in a crash comes back with a new leader epoch, as after an unclean election.
#[test]
#[ignore = "long: make test-full"]
fn a_truncated_log_is_read_from_where_it_diverges() {
    let mut broker = Broker::start(1, free_port(), "");
    let topics = Topics::on(broker.address.clone());
    let firsts = [
        ("live-longer", 0),
        ("live-shorter", 1000),
        ("stopped-longer", 2000),
        ("stopped-shorter", 3000),
    ];
    let lengths = firsts.map(|(topic, first)| {
        topics.create(topic, first..first + 10);
        let length = broker
            .segment(&topics.name(topic))
            .metadata()
            .unwrap()
            .len();
        topics.write(topic, first + 10..first + 20);
        length
    });
    let pipeline = Pipeline::freezable();
    let settings = pipeline.checkpoints("200 ms");
    let stopped_source = topics.source("stopped.*", EARLIEST);
    let stopped = pipeline.copy(&settings, &stopped_source);
    let live = pipeline.copy(
        &settings,
        &topics.source("live.*", &format!("{EARLIEST}, {RESETS}")),
    );
    let before = numbers([0..20, 1000..1020, 2000..2020, 3000..3020]);
    pipeline.expect(&live, before);
    let restore = pipeline.stop(&stopped);
    pipeline.while_frozen(|| {
        broker.service.kill_9().unwrap();
        for ((topic, _), length) in firsts.iter().zip(lengths) {
            broker.segment(&topics.name(topic)).set_len(length).unwrap();
        }
        broker.service.start_again().unwrap();
        for (topic, first) in firsts {
            let count = if topic.ends_with("longer") { 30 } else { 3 };
            topics.write(topic, first + 100..first + 100 + count);
        }
    });
    let restore = settings + &restore;
    let job = pipeline.copy(&restore, &stopped_source);
    let accept = pipeline.gap_setting(&job, "the log was truncated");
    pipeline.copy(&(restore + &accept), &stopped_source);
    let expected = [
        0..20,
        100..130,
        1000..1020,
        1100..1103,
        2000..2020,
        2100..2130,
        3000..3020,
        3100..3103,
    ];
    pipeline.expect(&live, numbers(expected));
    assert!(pipeline.cluster.logs_contain("the log was truncated"));
    pipeline.expect_no_restart(&live);
}

#[test]
#[ignore = "long: make test-full"]
fn a_frozen_broker_and_an_unclean_election_cost_no_other_record() {
    let controller_port = free_port();
    // A loaded machine must not get a broker fenced, because that changes who leads.
    let properties = "unclean.leader.election.enable=true\nunclean.leader.election.interval.ms=1000\nbroker.session.timeout.ms=8000";
    let [first, second, mut third] =
        [1, 2, 3].map(|id| Broker::start(id, controller_port, properties));
    let topics = Topics::on(first.address.clone());
    topics.create_on("unclean", &[&[2, 3]], &[]);
    topics.create_on("spread", &[&[1], &[3]], &[]);
    topics.write("unclean", 0..10);
    let pipeline = Pipeline::freezable();
    // A source that waited for the frozen broker would take longer than the test does.
    let source = topics.source(
        ".*",
        &format!("{EARLIEST}, {RESETS}, 'properties.request.timeout.ms' = '60000'"),
    );
    let job = pipeline.copy(&pipeline.checkpoints("200 ms"), &source);
    pipeline.expect(&job, 0..10);
    third.signal(Signal::SIGSTOP);
    for end in [1010, 1020] {
        topics.write("spread", end - 10..end);
        pipeline.expect(&job, numbers([0..10, 1000..end]));
    }
    third.service.kill_9().unwrap();
    topics.write("unclean", 10..20);
    pipeline.expect(&job, numbers([0..20, 1000..1020]));
    pipeline.while_frozen(|| {
        second.service.kill_9().unwrap();
        third.service.start_again().unwrap();
        topics.write("unclean", 100..130);
    });
    pipeline.expect(&job, numbers([0..20, 100..130, 1000..1020]));
    pipeline.expect_no_restart(&job);
}

#[test]
#[ignore = "long: make test-full"]
fn idle_partitions_are_not_polled() {
    const FETCH: i16 = 1;
    let kafka = ProxiedKafka::start("idle");
    let topics = Topics::on(kafka.brokers.clone());
    topics.create_on("idle", &[&[1][..]; 20], &[]);
    topics.write("idle", 0..1);
    let pipeline = Pipeline::start();
    // A source with a latency budget fetches once per wait instead.
    let settings = pipeline.checkpoints("200 ms") + "SET 'execution.buffer-timeout' = '0';";
    let job = pipeline.copy(&settings, &topics.source("idle", EARLIEST));
    pipeline.expect(&job, 0..1);
    let (since, mut fetches) = (Instant::now(), 0);
    kafka.take_requests();
    let has_fetched = || {
        fetches += kafka
            .take_requests()
            .iter()
            .filter(|it| it.api_key == FETCH)
            .count();
        (fetches >= 6).then_some(())
    };
    eventually("the source fetches", WAIT, has_fetched).unwrap();
    // The broker holds each fetch for 500 ms, however fast the machine is.
    assert!(
        since.elapsed() >= Duration::from_secs(1),
        "{:?}",
        since.elapsed()
    );
}

#[test]
#[ignore = "long: make test-full"]
fn a_bounded_read_ends_in_a_compacted_gap() {
    let kafka = Service::kafka_with("compacted", "log.cleaner.backoff.ms=200").unwrap();
    let topics = Topics::on(kafka.address());
    let compaction = [
        ("cleanup.policy", "compact"),
        ("segment.ms", "1"),
        ("min.cleanable.dirty.ratio", "0"),
    ];
    topics.create_on("compacted", &[&[1]], &compaction);
    let producer = topics.producer(&[]);
    let records = [
        ("a", Some("a1")),
        ("b", Some("b1")),
        ("c", Some("c1")),
        ("b", Some("b2")),
        ("c", None),
    ];
    topics.send(&producer, "compacted", 0, &records);
    // The active segment is not compacted, so later records must start a new one.
    let is_compacted = || {
        topics.send(&producer, "compacted", 0, &[("z", Some("z"))]);
        let values = read_committed(&topics.brokers, &topics.name("compacted"), 1, WAIT).ok()?;
        (!values.contains(&"c1".to_owned())).then_some(())
    };
    eventually("the topic is compacted", WAIT, is_compacted).unwrap();
    let until = |offset: i64| {
        let end = format!(
            ", 'scan.bounded.mode' = 'specific-offsets', 'scan.bounded.specific-offsets' = 'partition:0,offset:{offset}'"
        );
        topics.select("v", "compacted", &end)
    };
    assert_eq!(until(2), ["a1"]);
    assert_eq!(until(5), ["NULL", "a1", "b2"]);
}

#[test]
#[ignore = "long: make test-full"]
fn kafka_2_2_and_old_message_formats_are_read() {
    let kafka = Service::kafka_2("old", "2.2.2").unwrap();
    let topics = Topics::on(kafka.address());
    let formats = [("v2", "2.2"), ("v1", "0.10.2"), ("v0", "0.9.0")];
    for (topic, version) in formats {
        topics.create_on(topic, &[&[1]], &[("message.format.version", version)]);
        for codec in ["none", "gzip"] {
            let value = format!("{codec}{}", " ".repeat(100));
            let producer = topics.producer(&[("compression.type", codec)]);
            topics.send(&producer, topic, 0, &[("k", Some(&*value)); 2]);
        }
    }
    let described = "TRIM(v) || ' ' || kind || ' ' || COALESCE(CAST(epoch AS STRING), '-')";
    for (topic, suffix) in [
        ("v2", "CreateTime 0"),
        ("v1", "CreateTime -"),
        ("v0", "NoTimestampType -"),
    ] {
        let expected = ["gzip", "gzip", "none", "none"].map(|codec| format!("{codec} {suffix}"));
        assert_eq!(topics.select(described, topic, ""), expected);
    }

    // A restore validates the leader epoch with the broker.
    topics.create_on("numbers", &[&[1]], &[]);
    let write = |values: &str| {
        sql(&format!(
            "CREATE TABLE t (n BIGINT) WITH ('connector' = 'kafka', 'topic' = '{}', 'properties.bootstrap.servers' = '{}', 'format' = 'csv');
             INSERT INTO t VALUES {values};",
            topics.name("numbers"),
            topics.brokers
        ))
        .fine();
    };
    write("(0), (1), (2)");
    let pipeline = Pipeline::start();
    let settings = pipeline.checkpoints("200 ms");
    let source = topics.source(
        "numbers",
        &format!("{EARLIEST}, 'properties.group.id' = 'old'"),
    );
    let job = pipeline.copy(&settings, &source);
    pipeline.expect(&job, 0..3);
    let restore = pipeline.stop(&job);
    write("(3), (4)");
    let job = pipeline.copy(&(settings + &restore), &source);
    pipeline.expect(&job, 0..5);
}
