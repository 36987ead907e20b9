//! With 'scan.watermark.advance-when-quiet', sessions close without further rows, but never while rows are unread.

use std::time::Duration;

use rdkafka::ClientConfig;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};
use serde_json::{Value, json};
use weir_common::clock::Clock;
use weir_tests::aws::kinesis::{Kinesis, Settings};
use weir_tests::aws::{Caller, access};
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::kafka::{create_topic, produce};
use weir_tests::rows::read_lines;
use weir_tests::wire::Wire;

use super::kafka_proxy::{FETCH, ProxiedKafka};
use super::kinesis::{create, put};

const TIMEOUT: Duration = Duration::from_secs(90);
const GAP_MS: i64 = 3000;
/// By then, a watermark that follows the clock has closed a session.
const CLOSING_MS: i64 = GAP_MS + 3000;

struct Sessions {
    cluster: Cluster,
    job: String,
    /// Lines of `USER,CLICKS`.
    expected: Vec<String>,
}

impl Sessions {
    /// The idle timeout is there to show that it cannot let the clock pass an unreachable split.
    fn start(source: &str) -> Self {
        let cluster = Cluster::start(ClusterOptions {
            job_managers: 1,
            task_managers: 1,
            slots: 2,
            ..ClusterOptions::default()
        })
        .unwrap();
        let script = format!(
            "SET 'execution.checkpointing.interval' = '300 ms';
             SET 'execution.checkpointing.dir' = 'file://{directory}/checkpoints';
             SET 'parallelism.default' = '2';
             SET 'table.exec.source.idle-timeout' = '1 s';
             SET 'table.local-time-zone' = 'America/New_York';
             CREATE TABLE clicks (name STRING, ms BIGINT, ts AS TO_TIMESTAMP_LTZ(ms, 3), WATERMARK FOR ts AS ts)
             WITH ('format' = 'json', 'scan.watermark.advance-when-quiet' = '1 s', {source});
             CREATE TABLE sessions (name STRING, n BIGINT)
             WITH ('connector' = 'filesystem', 'path' = '{directory}/sessions', 'format' = 'csv');
             INSERT INTO sessions SELECT name, COUNT(*)
             FROM TABLE(SESSION(TABLE clicks PARTITION BY name, DESCRIPTOR(ts), INTERVAL '3' SECOND))
             GROUP BY name, window_start, window_end;",
            directory = cluster.dir.path().display()
        );
        let job = cluster.submit(&script, &[]).unwrap();
        Self {
            cluster,
            job,
            expected: Vec::new(),
        }
    }

    /// Waits for the sessions of a user with two clicks.
    fn expect(&mut self, name: &str, first_ms: i64, second_ms: i64) {
        if second_ms - first_ms <= GAP_MS {
            self.expected.push(format!("{name},2"));
        } else {
            self.expected.extend(vec![format!("{name},1"); 2]);
        }
        let written = || read_lines(&self.cluster.dir.path().join("sessions")).unwrap_or_default();
        let has_all = || Some(written()).filter(|lines| lines.len() >= self.expected.len());
        let mut lines = eventually(name, TIMEOUT, has_all).unwrap_or_else(|_| written());
        lines.sort();
        self.expected.sort();
        assert_eq!(lines, self.expected);
    }

    fn await_checkpoint(&self) {
        self.cluster
            .wait_for_checkpoint_after_now(&self.job, TIMEOUT)
            .unwrap();
    }
}

fn now_ms() -> i64 {
    Clock::System.now_ms()
}

fn click(name: &str, time_ms: i64) -> Value {
    json!({"name": name, "ms": time_ms})
}

fn outlast_session(last_click_ms: i64) {
    let has_passed = || (now_ms() > last_click_ms + CLOSING_MS).then_some(());
    eventually("the session would have closed", TIMEOUT, has_passed).unwrap();
}

fn close_and_stay_whole(
    source: &str,
    write: impl Fn(Value),
    set_outage: impl Fn(bool),
) -> Sessions {
    // A backlog is older than the clock allows.
    write(click("backlog", 1000));
    write(click("backlog", 2000));
    let mut sessions = Sessions::start(source);
    sessions.expect("backlog", 1000, 2000);

    // A little ahead, so that a slow write cannot make it late.
    let first_ms = now_ms() + GAP_MS;
    write(click("outage", first_ms));
    sessions.await_checkpoint();
    set_outage(true);
    let second_ms = now_ms().max(first_ms);
    write(click("outage", second_ms));
    outlast_session(second_ms);
    set_outage(false);
    sessions.expect("outage", first_ms, second_ms);

    let first_ms = now_ms() + GAP_MS;
    write(click("restore", first_ms));
    sessions.await_checkpoint();
    sessions.cluster.kill_task_manager(0);
    let second_ms = now_ms().max(first_ms);
    write(click("restore", second_ms));
    outlast_session(second_ms);
    sessions.cluster.start_task_manager(0).unwrap();
    sessions.expect("restore", first_ms, second_ms);

    write(click("late", 3000));
    let problem = eventually("the late row is counted", TIMEOUT, || {
        let status = sessions.cluster.status(&sessions.job).ok()?;
        status["row_problems"].get(0).cloned()
    })
    .unwrap();
    assert_eq!(problem["count"], 1, "{problem}");
    let next_step = problem["next_step"].as_str().unwrap();
    assert!(next_step.contains("advance-when-quiet"), "{problem}");
    sessions
}

#[test]
#[ignore = "long: make test-full"]
fn sessions_over_kafka_close_and_stay_whole() {
    let kafka = ProxiedKafka::start("quiet");
    let brokers = &kafka.brokers;
    create_topic(brokers, "clicks", 3).unwrap();
    let source = format!(
        "'connector' = 'kafka', 'topic' = 'clicks', 'properties.bootstrap.servers' = '{brokers}',
         'scan.startup.mode' = 'earliest-offset', 'properties.isolation.level' = 'read_committed'"
    );
    let mut sessions = close_and_stay_whole(
        &source,
        |click| produce(brokers, "clicks", 1, [click.to_string()].into_iter()).unwrap(),
        |is_down| kafka.block(is_down.then_some(FETCH)),
    );

    // The records of an open transaction are unread, although the source cannot fetch them yet.
    let producer: BaseProducer = ClientConfig::new()
        .set("bootstrap.servers", brokers)
        .set("transactional.id", "clicks")
        .create()
        .unwrap();
    producer.init_transactions(TIMEOUT).unwrap();
    producer.begin_transaction().unwrap();
    let time_ms = now_ms() + GAP_MS;
    let payload = click("transaction", time_ms).to_string();
    for _ in 0..2 {
        let record = BaseRecord::<(), str>::to("clicks").payload(&payload);
        producer.send(record.partition(1)).unwrap();
    }
    producer.flush(TIMEOUT).unwrap();
    outlast_session(time_ms);
    producer.commit_transaction(TIMEOUT).unwrap();
    sessions.expect("transaction", time_ms, time_ms);
}

fn over_kinesis(options: &str) {
    let kinesis = Kinesis::start(Settings::default(), None).unwrap();
    let caller = Caller::kinesis(&kinesis.endpoint).unwrap();
    create(&caller, "clicks", 3);
    let wire = Wire::start(kinesis.endpoint.trim_start_matches("http://"), 0).unwrap();
    let source = format!(
        "'connector' = 'kinesis', 'stream.arn' = 'arn:aws:kinesis:us-east-1:000000000000:stream/clicks',
         'source.init.position' = 'TRIM_HORIZON', {}{options}",
        access(&format!("http://{}", wire.address))
    );
    close_and_stay_whole(
        &source,
        |click| put(&caller, "clicks", &[("key".to_owned(), click)]),
        |is_down| wire.set_away(is_down),
    );
}

#[test]
#[ignore = "long: make test-full"]
fn sessions_over_kinesis_close_and_stay_whole() {
    over_kinesis("");
}

#[test]
#[ignore = "long: make test-full"]
fn sessions_over_enhanced_fan_out_close_and_stay_whole() {
    over_kinesis(", 'source.reader.type' = 'EFO', 'source.efo.consumer.name' = 'weir'");
}
