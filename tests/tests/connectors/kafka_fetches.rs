//! The size and the timing of Kafka fetches bound memory and do not change results.

use rand::SeedableRng;
use rand::distr::{Alphanumeric, SampleString};
use rand::rngs::StdRng;
use rdkafka::mocking::MockCluster;
use weir_tests::eventually::eventually;
use weir_tests::kafka::{create_topic, produce, produce_with};
use weir_tests::memory;
use weir_tests::rows::read_lines;
use weir_tests::services::SharedKafka;

use super::pipeline::{Pipeline, WAIT};

const ZSTD: &[(&str, &str)] = &[("compression.type", "zstd"), ("linger.ms", "1000")];

/// The name of a new topic, and the options that read it from its beginning.
fn topic(kafka: &SharedKafka, partitions: i32) -> (String, String) {
    let (brokers, name) = (
        kafka.address(),
        format!("fetches-{}", rand::random::<u32>()),
    );
    create_topic(&brokers, &name, partitions).unwrap();
    let options = format!(
        "'connector' = 'kafka', 'topic' = '{name}', 'properties.bootstrap.servers' = '{brokers}',
         'scan.startup.mode' = 'earliest-offset', 'format' = 'json'"
    );
    (name, options)
}

/// Copies a zstd backlog of 48 partitions to a slow sink.
fn read_compressed_backlog(records: u64, record_bytes: usize, budget_mib: u64, parallelism: u32) {
    let kafka = SharedKafka::connect().unwrap();
    let (name, options) = topic(&kafka, 48);
    let labels = "label ".repeat(record_bytes / 6);
    let mut random = StdRng::seed_from_u64(1);
    let rows = (0..records).map(|n| {
        // For a compression ratio of about 50.
        let trace = Alphanumeric.sample_string(&mut random, record_bytes / 40);
        format!(r#"{{"n":{n},"trace":"{trace}","labels":"{labels}"}}"#)
    });
    produce_with(ZSTD, &kafka.address(), &name, 48, rows).unwrap();
    let output = tempfile::tempdir().unwrap();
    let script = format!(
        "CREATE TABLE input (n BIGINT) WITH ({options}, 'scan.bounded.mode' = 'latest-offset');
         CREATE TABLE output (read_at STRING, n BIGINT) WITH ('connector' = 'filesystem', 'format' = 'csv', 'path' = '{}',
           'sink.rows-per-second' = '{}');
         INSERT INTO output SELECT CAST(PROCTIME() AS STRING), n FROM input;",
        output.path().display(),
        records / 8
    );
    memory::run(budget_mib << 20, parallelism, &script)
        .unwrap()
        .assert_within_budget();
    let mut lines = read_lines(output.path()).unwrap();
    lines.sort();
    let mut numbers: Vec<u64> = lines
        .iter()
        .map(|line| line.rsplit(',').next().unwrap().parse().unwrap())
        .collect();
    if parallelism == 1 {
        let early = numbers[..numbers.len() * 3 / 4].iter().map(|n| n % 48);
        let served: std::collections::BTreeSet<_> = early.collect();
        assert_eq!(served.len(), 48, "partitions take turns");
    }
    numbers.sort_unstable();
    assert!(numbers.into_iter().eq(0..records));
}

#[test]
#[ignore = "long: make test-full"]
fn compressed_backlog_stays_within_the_budget_and_starves_no_partition() {
    read_compressed_backlog(48 * 1200, 8000, 64, 1);
}

#[test]
#[ignore = "long: make test-full"]
fn large_compressed_backlog_stays_within_the_budget_at_any_parallelism() {
    for parallelism in [2, 32] {
        read_compressed_backlog(48 * 24_000, 1000, 640, parallelism);
    }
}

#[test]
#[ignore = "long: make test-full"]
fn zstd_batch_of_340_megabytes_is_read() {
    let kafka = SharedKafka::connect().unwrap();
    let (name, options) = topic(&kafka, 1);
    let one_batch = [
        ZSTD[0],
        ("linger.ms", "20000"),
        ("batch.size", "400000000"),
        ("message.max.bytes", "400000000"),
    ];
    let rows = (0..3400).map(|n| format!(r#"{{"n":{n},"labels":"{}"}}"#, "x".repeat(100_000)));
    produce_with(&one_batch, &kafka.address(), &name, 1, rows).unwrap();
    let script = format!(
        "CREATE TABLE input (n BIGINT) WITH ({options}, 'scan.bounded.mode' = 'latest-offset'); SELECT n FROM input;"
    );
    assert_eq!(
        memory::run(640 << 20, 1, &script).unwrap().lines.len(),
        3400
    );
}

/// A burst of records makes the source replace its consumer with one that has larger fetches.
#[test]
#[ignore = "long: make test-full"]
fn fetch_size_changes_while_the_bootstrap_server_is_down() {
    let kafka = MockCluster::new(2).unwrap();
    kafka.create_topic("input", 1, 1).unwrap();
    kafka.partition_leader("input", 0, Some(2)).unwrap();
    let brokers = kafka.bootstrap_servers();
    let (bootstrap, leader) = brokers.split_once(',').unwrap();
    let pipeline = Pipeline::start();
    let script = format!(
        "{} {} CREATE TABLE input (n BIGINT) WITH ('connector' = 'kafka', 'topic' = 'input', 'format' = 'json',
           'properties.bootstrap.servers' = '{bootstrap}', 'scan.startup.mode' = 'earliest-offset');
         INSERT INTO output SELECT n FROM input;",
        pipeline.checkpoints("300 ms"),
        pipeline.output("n BIGINT")
    );
    let job = pipeline.cluster.submit(&script, &[]).unwrap();
    let uncompressed = [
        ("compression.type", "none"),
        ("enable.idempotence", "false"),
    ];
    for burst in 0..10 {
        let numbers = burst * 100..(burst + 1) * 100;
        let rows = numbers.map(|n| format!(r#"{{"n":{n},"labels":"{}"}}"#, "x".repeat(12_000)));
        produce_with(&uncompressed, leader, "input", 1, rows).unwrap();
        pipeline.expect(&job, 0..(burst + 1) * 100);
        if burst == 0 {
            kafka.broker_down(1).unwrap();
        }
    }
}

/// Lookups of offsets and metadata queue behind the held fetches.
#[test]
#[ignore = "long: make test-full"]
fn long_fetch_wait_delivers_all_records() {
    let kafka = SharedKafka::connect().unwrap();
    let ((name, options), pipeline) = (topic(&kafka, 2), Pipeline::start());
    let script = format!(
        "{} {} CREATE TABLE input (n BIGINT) WITH ({options}, 'properties.fetch.min.bytes' = '1000000',
           'properties.fetch.max.wait.ms' = '20000');
         INSERT INTO output SELECT n FROM input;",
        pipeline.checkpoints("300 ms"),
        pipeline.output("n BIGINT")
    );
    let job = pipeline.cluster.submit(&script, &[]).unwrap();
    for end in [100, 200] {
        let rows = (end - 100..end).map(|n| format!(r#"{{"n":{n}}}"#));
        produce(&kafka.address(), &name, 2, rows).unwrap();
        pipeline.expect(&job, 0..end);
    }
}

/// Runs a query over a live topic without a latency budget and with the default one. The second partition stays empty.
fn with_both_budgets(query: &str, steps: impl Fn(&Pipeline, &str, &dyn Fn(&[(u64, u64)]))) {
    let kafka = SharedKafka::connect().unwrap();
    for budget in ["SET 'execution.buffer-timeout' = '0';", ""] {
        let ((name, options), pipeline) = (topic(&kafka, 2), Pipeline::start());
        let script = format!(
            "{budget} {} {} SET 'parallelism.default' = '2'; SET 'table.exec.source.idle-timeout' = '50 ms';
             CREATE TABLE input (n BIGINT, s BIGINT, ts AS TO_TIMESTAMP_LTZ(s, 0), arrived AS PROCTIME(), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND)
               WITH ({options});
             INSERT INTO output {query};",
            pipeline.checkpoints("200 ms"),
            pipeline.output("n BIGINT")
        );
        let job = pipeline.cluster.submit(&script, &[]).unwrap();
        steps(&pipeline, &job, &|rows| {
            let records = rows
                .iter()
                .map(|(n, second)| format!(r#"{{"n":{n},"s":{second}}}"#));
            produce(&kafka.address(), &name, 1, records).unwrap();
        });
    }
}

#[test]
#[ignore = "long: make test-full"]
fn latency_budget_changes_neither_late_rows_nor_idleness() {
    let query = "SELECT SUM(n) FROM TUMBLE(TABLE input, DESCRIPTOR(ts), INTERVAL '10' SECOND) GROUP BY window_start, window_end";
    with_both_budgets(query, |pipeline, job, write| {
        write(&[(1, 5), (2, 3), (10, 12)]);
        pipeline.expect(job, [3]);
        write(&[(4, 9), (20, 11), (100, 21)]);
        pipeline.expect(job, [3, 30]);
        let is_counted =
            || (pipeline.metric(weir_common::metric_names::LATE_RECORDS) == 1.0).then_some(());
        eventually("the late row is counted", WAIT, is_counted).unwrap();
    });
}

#[test]
#[ignore = "long: make test-full"]
fn latency_budget_does_not_keep_processing_time_windows_open() {
    let query = "SELECT n FROM TUMBLE(TABLE input, DESCRIPTOR(arrived), INTERVAL '0.2' SECOND) GROUP BY n, window_start, window_end";
    with_both_budgets(query, |pipeline, job, write| {
        write(&[(1, 0), (2, 0)]);
        pipeline.expect(job, [1, 2]);
        write(&[(1, 0)]);
        pipeline.expect(job, [1, 1, 2]);
    });
}
