//! A job whose parallelism follows the slots there are: task managers come, die and come back, and the rows are exact.

use std::time::{Duration, Instant};

use serde_json::Value;
use weir_tests::cluster::{Cluster, ClusterOptions, Role};
use weir_tests::eventually::eventually;
use weir_tests::services::SharedKafka;
use weir_tests::stream::Stream;

const PATIENCE: Duration = Duration::from_secs(60);

/// Highest number of subtasks of a vertex, if all of them run.
fn parallelism(status: &Value) -> Option<u64> {
    let subtasks = status["subtasks"].as_array()?;
    let all_run = status["state"] == "RUNNING" && subtasks.iter().all(|s| s["state"] == "RUNNING");
    let last = subtasks.iter().filter_map(|s| s["subtask"].as_u64()).max();
    last.filter(|_| all_run).map(|last| last + 1)
}

fn runs_at(cluster: &Cluster, job: &str, wanted: u64) -> Value {
    let started = Instant::now();
    let status = eventually(&format!("parallelism {wanted}"), PATIENCE, || {
        let status = cluster.status(job).ok()?;
        (parallelism(&status) == Some(wanted)).then_some(status)
    })
    .unwrap_or_else(|error| panic!("{error:#}: {:?}", cluster.status(job)));
    println!("parallelism {wanted} after {:?}", started.elapsed());
    status
}

fn stream(kafka: &SharedKafka, name: &str, records: u64) -> Stream {
    let stream = Stream {
        brokers: kafka.address(),
        name: name.to_owned(),
        records,
        keys: 100,
        partitions: 6,
    };
    stream.create_topics().unwrap();
    stream
}

fn cluster() -> Cluster {
    let options = ClusterOptions {
        job_managers: 1,
        task_managers: 2,
        slots: 2,
        // A kill is detected by its closed connection. A stalled machine must not look like one.
        heartbeat_timeout_ms: Some(30_000),
        ..ClusterOptions::default()
    };
    Cluster::start(options).unwrap()
}

fn submit(cluster: &Cluster, stream: &Stream, settings: &str) -> String {
    let checkpoints = cluster.dir.path().join("checkpoints");
    let checkpoints = format!("file://{}", checkpoints.display());
    let script = stream.script_with(&checkpoints, "500 ms", settings, "");
    cluster.submit(&script, &["--parallelism", "4"]).unwrap()
}

fn check(cluster: Cluster, stream: &Stream) {
    if let Err(error) = stream.check() {
        let logs = cluster.keep_logs();
        panic!("logs in {}: {error:#}", logs.display());
    }
}

#[test]
#[ignore = "long: make test-full"]
fn a_reactive_job_follows_the_task_managers_that_come_and_die() {
    let kafka = SharedKafka::connect().unwrap();
    let stream = stream(&kafka, "reactive", 90_000);
    let mut cluster = cluster();
    let feed = stream.feed(Duration::from_secs(10));
    let settings = "SET 'scheduler-mode' = 'reactive';
        SET 'jobmanager.adaptive-scheduler.executing.cooldown-after-rescaling' = '1 s';
        SET 'jobmanager.adaptive-scheduler.executing.resource-stabilization-timeout' = '500 ms';";
    let job = submit(&cluster, &stream, settings);
    runs_at(&cluster, &job, 4);
    cluster
        .wait_for_checkpoint_after_now(&job, PATIENCE)
        .unwrap();
    cluster.task_managers.push(None);
    cluster.start_task_manager(2).unwrap();
    let status = runs_at(&cluster, &job, 6);
    assert_eq!(
        (&status["attempt"], &status["restarts"]),
        (&2.into(), &0.into())
    );
    cluster
        .wait_for_checkpoint_after_now(&job, PATIENCE)
        .unwrap();
    cluster.kill_task_manager(0);
    let status = runs_at(&cluster, &job, 4);
    assert_eq!(
        (&status["attempt"], &status["restarts"]),
        (&3.into(), &1.into())
    );
    let refused = cluster.try_call("rescale", &[&job, "--parallelism", "2"]);
    let message = String::from_utf8_lossy(&refused.unwrap().stderr).into_owned();
    assert!(message.contains("uses the adaptive scheduler"), "{message}");
    feed.finish().unwrap();
    cluster.wait_for_state(&job, "FINISHED", PATIENCE).unwrap();
    check(cluster, &stream);
}

#[test]
#[ignore = "long: make test-full"]
fn a_task_manager_that_comes_back_in_time_changes_no_parallelism() {
    let kafka = SharedKafka::connect().unwrap();
    let stream = stream(&kafka, "adaptive", 60_000);
    let mut cluster = cluster();
    let feed = stream.feed(Duration::from_secs(6));
    let settings = "SET 'jobmanager.scheduler' = 'adaptive';
        SET 'jobmanager.adaptive-scheduler.submission.resource-stabilization-timeout' = '20 s';";
    let job = submit(&cluster, &stream, settings);
    runs_at(&cluster, &job, 4);
    cluster
        .wait_for_checkpoint_after_now(&job, PATIENCE)
        .unwrap();
    cluster.kill_task_manager(1);
    cluster.start_task_manager(1).unwrap();
    let restarted = eventually("the next attempt", PATIENCE, || {
        let attempt = cluster.status(&job).ok()?["attempt"].as_u64()?;
        (attempt > 1).then_some(())
    });
    restarted.unwrap();
    runs_at(&cluster, &job, 4);
    feed.finish().unwrap();
    cluster.wait_for_state(&job, "FINISHED", PATIENCE).unwrap();
    let log = cluster.process(Role::JobManager(0)).log_text();
    let starts = log.lines().filter(|line| line.contains("attempt starts"));
    let is_full: Vec<_> = starts.map(|line| line.contains(" slots=4 ")).collect();
    assert!(is_full.len() > 1 && !is_full.contains(&false), "{log}");
    check(cluster, &stream);
}
