//! The Kafka source resolves "latest" once per job, and waits for a topic that the brokers do not know yet.

use std::ops::Range;

use weir_tests::eventually::eventually;
use weir_tests::kafka::{create_topic, grow_topic, produce};
use weir_tests::services::SharedKafka;

use super::pipeline::{Pipeline, RESTARTS, WAIT};

const LATEST: &str = "'scan.startup.mode' = 'latest-offset'";

/// The broker is shared, and may outlive a test run.
fn unique(name: &str) -> String {
    format!("start-{name}-{}", rand::random::<u32>())
}

struct Topic {
    kafka: SharedKafka,
    name: String,
}

impl Topic {
    fn named(name: &str) -> Self {
        Self {
            kafka: SharedKafka::connect().unwrap(),
            name: unique(name),
        }
    }

    fn create(&self) {
        create_topic(&self.kafka.address(), &self.name, 2).unwrap();
    }

    fn write(&self, partitions: i32, numbers: Range<u64>) {
        let records = numbers.map(|n| n.to_string());
        produce(&self.kafka.address(), &self.name, partitions, records).unwrap();
    }

    fn source(&self, more: &str) -> String {
        format!(
            "'connector' = 'kafka', 'topic' = '{}', 'properties.bootstrap.servers' = '{}', {more}",
            self.name,
            self.kafka.address()
        )
    }
}

#[test]
fn a_restart_without_a_checkpoint_starts_where_the_job_started() {
    let group = "'properties.group.id' = 'start', 'properties.auto.offset.reset' = 'latest'";
    let mut topic = Topic::named("");
    for (name, mode) in [("latest", LATEST), ("group", group)] {
        topic.name = unique(name);
        topic.create();
        topic.write(2, 0..10);
        let mut pipeline = Pipeline::start();
        let job = pipeline.copy(RESTARTS, &topic.source(mode));
        pipeline
            .cluster
            .wait_for_state(&job, "RUNNING", WAIT)
            .unwrap();
        topic.write(2, 10..110);
        pipeline.cluster.kill_task_manager(0);
        topic.write(2, 110..211);
        pipeline.cluster.start_task_manager(0).unwrap();
        pipeline.wait_until_read(&job, 201);
        pipeline.stop(&job);
        pipeline.expect(&job, 10..211);
    }
}

#[test]
#[ignore = "long: make test-full"]
fn a_snapshot_waits_for_the_start_positions() {
    let topic = Topic::named("early-snapshot");
    let pipeline = Pipeline::start();
    let source = topic.source(LATEST);
    let job = pipeline.copy("", &source);
    pipeline
        .cluster
        .wait_for_state(&job, "RUNNING", WAIT)
        .unwrap();
    // The source cannot resolve its positions before the topic exists.
    let restore = std::thread::scope(|scope| {
        let stopping = scope.spawn(|| pipeline.stop(&job));
        let is_stopping =
            || (pipeline.cluster.status(&job).ok()?["state"] != "RUNNING").then_some(());
        eventually("the savepoint is triggered", WAIT, is_stopping).unwrap();
        topic.create();
        stopping.join().unwrap()
    });
    topic.write(2, 0..100);
    let job = pipeline.copy(&(pipeline.checkpoints("200 ms") + &restore), &source);
    pipeline.expect(&job, 0..100);
}

#[test]
#[ignore = "long: make test-full"]
fn a_bounded_job_ends_where_the_topic_ended_when_the_job_started() {
    let topic = Topic::named("bounded");
    topic.create();
    topic.write(2, 0..100);
    let mut pipeline = Pipeline::start();
    // An unbounded second source keeps the job running.
    let script = format!(
        "{} {RESTARTS} {}
         CREATE TABLE input (n BIGINT) WITH ('format' = 'csv', {});
         CREATE TABLE ticks (n BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '1', 'fields.n.min' = '0');
         INSERT INTO output SELECT n FROM input UNION ALL SELECT n FROM ticks WHERE n < 0;",
        pipeline.checkpoints("200 ms"),
        pipeline.output("n BIGINT"),
        topic.source("'scan.startup.mode' = 'earliest-offset', 'scan.bounded.mode' = 'latest-offset'")
    );
    let job = pipeline.cluster.submit(&script, &[]).unwrap();
    pipeline.expect(&job, 0..100);
    pipeline.cluster.kill_task_manager(0);
    grow_topic(&topic.kafka.address(), &topic.name, 3).unwrap();
    topic.write(3, 100..200);
    pipeline.cluster.start_task_manager(0).unwrap();
    for _ in 0..5 {
        pipeline
            .cluster
            .wait_for_checkpoint_after_now(&job, WAIT)
            .unwrap();
    }
    pipeline.expect(&job, 0..100);
}

#[test]
#[ignore = "long: make test-full"]
fn a_topic_that_appears_after_the_job_has_started_is_read() {
    let topic = Topic::named("late");
    let pipeline = Pipeline::start();
    let settings = pipeline.checkpoints("200 ms") + RESTARTS;
    let job = pipeline.copy(
        &settings,
        &topic.source("'scan.startup.mode' = 'earliest-offset'"),
    );
    let is_reported = || {
        pipeline
            .cluster
            .logs_contain("create it first")
            .then_some(())
    };
    eventually("the missing topic is reported", WAIT, is_reported).unwrap();
    topic.create();
    topic.write(2, 0..100);
    pipeline.expect(&job, 0..100);
}

#[test]
#[ignore = "long: make test-full"]
fn a_topic_that_first_matches_after_a_savepoint_is_read_from_its_beginning() {
    let topic = Topic::named("pattern");
    let pipeline = Pipeline::start();
    let settings = pipeline.checkpoints("200 ms");
    let source = topic.source(LATEST).replace("'topic'", "'topic-pattern'");
    let job = pipeline.copy(&settings, &source);
    pipeline
        .cluster
        .wait_for_checkpoint_after_now(&job, WAIT)
        .unwrap();
    let restore = pipeline.stop(&job);
    topic.create();
    topic.write(2, 0..100);
    let job = pipeline.copy(&(settings + &restore), &source);
    pipeline.expect(&job, 0..100);
}
