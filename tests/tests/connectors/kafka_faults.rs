//! What a broker does to an exactly-once pipeline: it dies, ends transactions in its own time, forgets producers. Nothing is lost, or the job
//! fails and names the loss, and readers of committed records are never left behind an open transaction.

use std::time::Duration;

use serde_json::json;
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::kafka::{create_topic, end_offset, produce, read_committed};
use weir_tests::said::sql;
use weir_tests::services::Service;
use weir_tests::stream::Stream;

use crate::recovery::kafka::wait_for_expiry;

const TIMEOUT: Duration = Duration::from_secs(60);
/// Brokers look for transactions that are too old every 10 s, and for ids to be forgotten every hour, unless they are told otherwise.
const IMPATIENT: &str = "transaction.abort.timed.out.transaction.cleanup.interval.ms=500\n\
                         transaction.remove.expired.transaction.cleanup.interval.ms=500";

fn cluster(task_managers: usize, slots: u32) -> Cluster {
    Cluster::start(ClusterOptions {
        job_managers: 1,
        task_managers,
        slots,
        ..ClusterOptions::default()
    })
    .unwrap()
}

/// A job that copies the topic 'in' to 'out', exactly once.
fn copy(cluster: &Cluster, brokers: &str, prefix: &str, more: &str) -> String {
    format!(
        "SET 'execution.checkpointing.interval' = '500 ms';
         SET 'execution.checkpointing.dir' = 'file://{}/checkpoints';
         SET 'restart-strategy.exponential-delay.initial-backoff' = '100 ms';
         CREATE TABLE i (id BIGINT) WITH ('connector' = 'kafka', 'topic' = 'in', 'format' = 'json',
           'properties.bootstrap.servers' = '{brokers}', 'scan.startup.mode' = 'earliest-offset');
         CREATE TABLE o (id BIGINT) WITH ('connector' = 'kafka', 'topic' = 'out', 'format' = 'json',
           'properties.bootstrap.servers' = '{brokers}', 'sink.delivery-guarantee' = 'exactly-once',
           'sink.transactional-id-prefix' = '{prefix}'{more});
         INSERT INTO o SELECT id FROM i;",
        cluster.dir.path().display()
    )
}

fn numbers(range: std::ops::Range<u64>) -> impl Iterator<Item = String> {
    range.map(|id| json!({"id": id}).to_string())
}

fn committed(brokers: &str) -> Vec<String> {
    let mut written = read_committed(brokers, "out", 1, TIMEOUT).unwrap();
    written.sort_by_key(|record| (record.len(), record.clone()));
    written
}

/// Waits until so many records are committed; then there are no others.
fn arrives(brokers: &str, count: u64) {
    let mut found = 0;
    eventually("the records are committed", TIMEOUT, || {
        found = committed(brokers).len();
        (found >= count as usize).then_some(())
    })
    .unwrap_or_else(|error| panic!("{error}: {found} of {count}"));
    assert_eq!(committed(brokers), numbers(0..count).collect::<Vec<_>>());
}

#[test]
#[ignore = "long: make test-full"]
fn a_broker_that_dies_five_times_changes_no_result() {
    let mut kafka = Service::kafka("brokerkill").unwrap();
    let stream = Stream {
        brokers: kafka.address(),
        name: "brokerkill".to_owned(),
        records: 100_000,
        keys: 100,
        partitions: 2,
    };
    stream.create_topics().unwrap();
    let cluster = cluster(1, 2);
    let checkpoints = format!("file://{}/checkpoints", cluster.dir.path().display());
    let job = cluster
        .submit(
            &stream.script(&checkpoints, "500 ms"),
            &["--parallelism", "2"],
        )
        .unwrap();
    let feed = stream.feed(Duration::from_secs(15));
    for _ in 0..5 {
        cluster
            .wait_for_checkpoint_after_now(&job, TIMEOUT)
            .unwrap();
        kafka.kill_9().unwrap();
        kafka.start_again().unwrap();
    }
    feed.finish().unwrap();
    let status = cluster
        .wait_for_state(&job, "FINISHED", Duration::from_secs(180))
        .unwrap_or_else(|error| panic!("{error:#}"));
    println!(
        "5 kills of the broker, {} restarts of the job",
        status["restarts"]
    );
    stream.check().unwrap();
}

/// The transaction is prepared at the barrier and aborted by the broker before the checkpoint is complete, which a slow neighbour holds up.
#[test]
#[ignore = "long: make test-full"]
fn a_loss_by_time_out_ends_the_job_and_is_named() {
    let kafka = Service::kafka_with("timeout", IMPATIENT).unwrap();
    let brokers = kafka.address();
    create_topic(&brokers, "in", 1).unwrap();
    create_topic(&brokers, "out", 1).unwrap();
    produce(&brokers, "in", 1, numbers(0..10)).unwrap();
    let cluster = cluster(1, 2);
    let script = copy(
        &cluster,
        &brokers,
        "timeout",
        ", 'properties.transaction.timeout.ms' = '8000'",
    );
    let (tables, insert) = script.split_once("INSERT").unwrap();
    // The first barrier must come after the records, and before their transaction times out.
    let script = format!(
        "{tables}
         SET 'execution.checkpointing.interval' = '5 s';
         CREATE TABLE fast (id BIGINT) WITH ('connector' = 'datagen', 'fields.id.kind' = 'sequence', 'fields.id.start' = '1',
           'fields.id.end' = '1000000');
         CREATE TABLE slow (n BIGINT) WITH ('connector' = 'blackhole', 'sink.rows-per-second' = '2');
         EXECUTE STATEMENT SET BEGIN INSERT {insert} INSERT INTO slow SELECT COUNT(*) FROM fast GROUP BY id; END;"
    );
    let job = cluster.submit(&script, &["--parallelism", "1"]).unwrap();
    let error = cluster
        .wait_for_state(&job, "FINISHED", 2 * TIMEOUT)
        .unwrap_err()
        .to_string();
    for part in [
        "FAILED",
        "lost",
        "properties.transaction.timeout.ms",
        "earlier checkpoint",
    ] {
        assert!(error.contains(part), "no '{part}' in {error}");
    }
    // Nobody is left behind an open transaction.
    committed(&brokers);
}

/// The brokers forget a producer that has written nothing for long; the job goes on with another.
#[test]
#[ignore = "long: make test-full"]
fn forgotten_producers_lose_nothing() {
    let expiring = format!(
        "{IMPATIENT}\ntransactional.id.expiration.ms=1500\nproducer.id.expiration.ms=1500\nproducer.id.expiration.check.interval.ms=500"
    );
    let kafka = Service::kafka_with("expiry", &expiring).unwrap();
    let brokers = kafka.address();
    create_topic(&brokers, "probe", 1).unwrap();
    create_topic(&brokers, "in", 1).unwrap();
    create_topic(&brokers, "out", 1).unwrap();
    let cluster = cluster(1, 1);
    let job = cluster
        .submit(
            &copy(&cluster, &brokers, "expiry", ""),
            &["--parallelism", "1"],
        )
        .unwrap();
    let mut written = 0;
    for _ in 0..3 {
        produce(&brokers, "in", 1, numbers(written..written + 100)).unwrap();
        written += 100;
        arrives(&brokers, written);
        wait_for_expiry(&brokers);
    }
    let status = cluster.status(&job).unwrap();
    assert!(status["restarts"].as_u64().unwrap() <= 2, "{status}");
    cluster.call("cancel", &[&job]).unwrap();
}

#[test]
#[ignore = "long: make test-full"]
fn time_outs_that_cannot_work_are_refused() {
    let kafka = Service::kafka_with("maxtimeout", "transaction.max.timeout.ms=60000").unwrap();
    let brokers = kafka.address();
    create_topic(&brokers, "out", 1).unwrap();
    let write = |interval: &str, more: &str| {
        sql(&format!(
            "SET 'execution.checkpointing.interval' = '{interval}';
             CREATE TABLE o (id BIGINT) WITH ('connector' = 'kafka', 'topic' = 'out', 'format' = 'json',
               'properties.bootstrap.servers' = '{brokers}', 'sink.delivery-guarantee' = 'exactly-once',
               'sink.transactional-id-prefix' = 'o'{more});
             INSERT INTO o VALUES (1);"
        ))
    };
    write("1 s", "").refuses(&[
        "transaction.max.timeout.ms",
        "properties.transaction.timeout.ms",
    ]);
    let timeout = ", 'properties.transaction.timeout.ms' = '30000'";
    write("1 min", timeout).refuses(&[
        "execution.checkpointing.interval",
        "properties.transaction.timeout.ms",
    ]);
    write("1 s", timeout).fine();
}

/// Three jobs with one prefix. The first dies with its transactions open; one that goes on from its savepoint, at a smaller parallelism, aborts
/// these, and leaves those of the job beside it alone.
#[test]
#[ignore = "long: make test-full"]
fn what_a_job_left_open_is_aborted_by_its_successor_only() {
    let kafka = Service::kafka("leftovers").unwrap();
    let brokers = kafka.address();
    for (topic, partitions) in [("in", 2), ("out", 1), ("beside", 1)] {
        create_topic(&brokers, topic, partitions).unwrap();
    }
    produce(&brokers, "in", 2, numbers(0..100)).unwrap();
    let mut cluster = cluster(2, 2);
    let savepoints = format!("file://{}/savepoints", cluster.dir.path().display());
    let often = copy(&cluster, &brokers, "same", "");
    let seldom = often.replace("'500 ms'", "'10 min'");
    let written = |topic: &str, count: i64| {
        eventually(
            &format!("{count} records are in '{topic}'"),
            TIMEOUT,
            || (end_offset(&brokers, topic, 0).ok()? >= count).then_some(()),
        )
        .unwrap();
    };
    let first = cluster.submit(&seldom, &["--parallelism", "2"]).unwrap();
    written("out", 100);
    let savepoint = cluster.call("savepoint", &[&first, &savepoints]).unwrap();
    arrives(&brokers, 100);
    produce(&brokers, "in", 2, numbers(100..200)).unwrap();
    // The end of a transaction is a record, too.
    written("out", 201);
    cluster.kill_task_manager(0);
    cluster.kill_task_manager(1);
    cluster.call("cancel", &[&first]).unwrap();
    cluster.start_task_manager(0).unwrap();
    cluster.start_task_manager(1).unwrap();

    let beside = seldom.replace("'topic' = 'out'", "'topic' = 'beside'");
    let beside = cluster.submit(&beside, &["--parallelism", "1"]).unwrap();
    written("beside", 200);
    let next = cluster
        .submit(
            &often,
            &["--parallelism", "1", "--from-savepoint", savepoint.trim()],
        )
        .unwrap();
    arrives(&brokers, 200);
    cluster.call("savepoint", &[&beside, &savepoints]).unwrap();
    let seen = read_committed(&brokers, "beside", 1, TIMEOUT).unwrap();
    assert_eq!(seen.len(), 200);
    for job in [&beside, &next] {
        assert_eq!(cluster.status(job).unwrap()["restarts"], 0);
        cluster.call("cancel", &[job]).unwrap();
    }
}
