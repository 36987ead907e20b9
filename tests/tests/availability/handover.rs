//! An attempt hands over to the next one: who need not move runs on, no row is written twice, and what goes wrong on the way loses nothing.

use std::collections::BTreeSet;
use std::time::Duration;

use nix::sys::signal::Signal;
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::process::Process;
use weir_tests::rows::{fold_debezium, read_lines};
use weir_tests::services::SharedKafka;
use weir_tests::stream::Stream;

const PATIENCE: Duration = Duration::from_secs(120);

fn cluster(job_managers: usize, task_managers: usize) -> (Cluster, String) {
    let options = ClusterOptions {
        job_managers,
        task_managers,
        slots: 2,
        ..ClusterOptions::default()
    };
    let cluster = Cluster::start(options).unwrap();
    let checkpoints = format!("file://{}/checkpoints", cluster.dir.path().display());
    (cluster, checkpoints)
}

fn stream(kafka: &SharedKafka, name: &str, records: u64, keys: u64) -> Stream {
    let stream = Stream {
        brokers: kafka.address(),
        name: name.to_owned(),
        records,
        keys,
        partitions: 4,
    };
    stream.create_topics().unwrap();
    stream
}

fn ends_exactly(cluster: Cluster, job: &str, stream: &Stream) {
    let ended = cluster.wait_for_state(job, "FINISHED", PATIENCE);
    if let Err(error) = ended.and_then(|_| stream.check()) {
        panic!("logs in {}: {error:#}", cluster.keep_logs().display());
    }
}

fn wait_until_attempt_runs(cluster: &Cluster, job: &str, least: u64) {
    eventually(&format!("attempt {least} runs"), PATIENCE, || {
        let status = cluster.status(job).ok()?;
        (status["attempt"].as_u64()? >= least && status["state"] == "RUNNING").then_some(())
    })
    .unwrap();
    cluster
        .wait_for_checkpoint_after_now(job, PATIENCE)
        .unwrap();
}

#[test]
#[ignore = "long: make test-full"]
fn sinks_without_transactions_get_no_row_twice_by_rescales_and_drains() {
    let kafka = SharedKafka::connect().unwrap();
    let stream = stream(&kafka, "handover-once", 150_000, 1000);
    let (cluster, checkpoints) = cluster(1, 3);
    let script = stream.script(&checkpoints, "500 ms");
    let script = script.replace("'exactly-once'", "'at-least-once'");
    let feed = stream.feed(Duration::from_secs(25));
    let job = cluster.submit(&script, &["--parallelism", "2"]).unwrap();
    for (attempt, parallelism) in (1..).zip(["4", "2", "5", "3"]) {
        wait_until_attempt_runs(&cluster, &job, attempt);
        cluster
            .rescale(&job, &["--parallelism", parallelism])
            .unwrap();
    }
    cluster.signal_task_manager(cluster.busy_task_manager(&job).unwrap(), Signal::SIGTERM);
    wait_until_attempt_runs(&cluster, &job, 6);
    feed.finish().unwrap();
    ends_exactly(cluster, &job, &stream);
}

#[test]
fn operators_that_keep_their_parallelism_are_not_even_opened_again() {
    let (mut cluster, checkpoints) = cluster(1, 2);
    let folder = cluster.dir.path().to_owned();
    let counted = |name: &str| {
        format!(
            "CREATE TABLE {name} (k BIGINT, n BIGINT) WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'debezium-json');",
            folder.join(name).display()
        )
    };
    let script = format!(
        "SET 'execution.checkpointing.interval' = '300 ms';
         SET 'execution.checkpointing.dir' = '{checkpoints}';
         CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '2000', 'fields.n.min' = '0');
         {} {}
         EXECUTE STATEMENT SET BEGIN
           INSERT INTO moves SELECT MOD(n, 100), COUNT(*) FROM numbers GROUP BY MOD(n, 100);
           INSERT INTO stays SELECT MOD(n, 70), COUNT(*) FROM numbers GROUP BY MOD(n, 70);
         END;",
        counted("moves"),
        counted("stays"),
    );
    let job = cluster.submit(&script, &["--parallelism", "2"]).unwrap();
    for (attempt, parallelism) in (1..).zip(["4", "1"]) {
        wait_until_attempt_runs(&cluster, &job, attempt);
        let alone = ["--operator", "Sink: moves", "--parallelism", parallelism];
        cluster.rescale(&job, &alone).unwrap();
    }
    // A part file has the attempt in its name that has opened its sink.
    let attempts = |name: &str| -> BTreeSet<u64> {
        let files = std::fs::read_dir(folder.join(name)).unwrap().flatten();
        files
            .filter_map(|it| it.file_name().to_str()?.split('-').nth(2)?.parse().ok())
            .collect()
    };
    eventually("the last attempt writes", PATIENCE, || {
        attempts("moves").take(&3)
    })
    .unwrap();
    wait_until_attempt_runs(&cluster, &job, 3);
    assert_eq!(attempts("stays"), BTreeSet::from([1]));
    // Their checkpoints are as good as any.
    cluster.kill_task_manager(0);
    wait_until_attempt_runs(&cluster, &job, 4);
    let savepoints = folder.join("savepoints").display().to_string();
    cluster
        .call("stop", &[&job, "--savepoint", &savepoints])
        .unwrap();
    let total = |name: &str, keys: usize| -> u64 {
        let rows = fold_debezium(&read_lines(&folder.join(name)).unwrap()).unwrap();
        assert!(
            rows.len() <= keys,
            "a key of {name} has begun to count anew"
        );
        rows.iter().map(|row| row["n"].as_u64().unwrap()).sum()
    };
    assert_eq!(total("moves", 100), total("stays", 70));
}

/// Asks for another parallelism, and waits until the last barrier is on its way; gives the client and the attempt that takes over.
fn begin_switch(cluster: &Cluster, job: &str, parallelism: &str) -> (Process, u64) {
    let next = cluster.status(job).unwrap()["attempt"].as_u64().unwrap() + 1;
    let mut command = cluster.command("rescale");
    command.args([job, "--parallelism", parallelism]);
    let log = cluster.dir.path().join(format!("client-{next}.txt"));
    let client = Process::start(&mut command, &log).unwrap();
    eventually("the last barrier is sent", PATIENCE, || {
        cluster
            .logs_contain(&format!("handover to attempt {next}: Switch"))
            .then_some(())
    })
    .unwrap();
    (client, next)
}

/// In front of a sink that takes next to nothing the last barrier is stuck, while other subtasks have taken over already.
#[test]
#[ignore = "long: make test-full"]
fn a_handover_that_is_broken_off_half_way_loses_nothing() {
    let kafka = SharedKafka::connect().unwrap();
    let stream = stream(&kafka, "handover-faults", 200_000, 50_000);
    stream.produce().unwrap();
    let (mut cluster, checkpoints) = cluster(3, 2);
    let settings = "SET 'execution.checkpointing.unaligned.enabled' = 'true';
        SET 'execution.checkpointing.externalized-checkpoint-retention' = 'RETAIN_ON_CANCELLATION';";
    let script = |sink| stream.script_with(&checkpoints, "500 ms", settings, sink);
    // Even the smallest batch of 16 rows then outlasts the handover's limit of 10 s.
    let slow = script(", 'sink.rows-per-second' = '1'");
    let job = cluster.submit(&slow, &["--parallelism", "2"]).unwrap();
    eventually("rows are in flight", PATIENCE, || {
        let status = cluster.status(&job).ok()?;
        let newest = status["checkpoints"].as_array()?.last()?;
        (newest["in_flight_bytes"].as_u64()? > 0).then_some(())
    })
    .unwrap();

    let warned = cluster.rescale(&job, &["--parallelism", "3"]).unwrap_err();
    let why = "restarted from a checkpoint: timed out after";
    assert!(warned.to_string().contains(why), "{warned}");

    let (_, attempt) = begin_switch(&cluster, &job, "4");
    cluster.kill_job_manager(cluster.leader().unwrap());
    wait_until_attempt_runs(&cluster, &job, attempt + 1);

    let (_, attempt) = begin_switch(&cluster, &job, "2");
    cluster.kill_task_manager(1);
    wait_until_attempt_runs(&cluster, &job, attempt + 1);

    begin_switch(&cluster, &job, "1");
    let status = cluster.status(&job).unwrap();
    cluster.call("cancel", &[&job]).unwrap();
    let newest = status["checkpoints"].as_array().unwrap().last().unwrap();
    let arguments = [
        "--parallelism",
        "2",
        "--from-savepoint",
        newest["path"].as_str().unwrap(),
    ];
    let job = cluster.submit(&script(""), &arguments).unwrap();
    ends_exactly(cluster, &job, &stream);
}
