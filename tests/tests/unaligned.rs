//! Under full backpressure unaligned checkpoints complete, and what they hold is restored exactly, at any parallelism.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use serde_json::Value;
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::services::SharedKafka;
use weir_tests::stream::Stream;

/// Rows a second that the slow sink takes: a tenth of what the job does without it, or less.
const SLOW: &str = ", 'sink.rows-per-second' = '5000'";
/// The sink pauses after each batch, for the time of many checkpoints.
const BLOCKED: &str = ", 'sink.rows-per-second' = '1'";
const WAIT: Duration = Duration::from_secs(120);

fn settings(timeout: &str) -> String {
    format!(
        "SET 'execution.checkpointing.unaligned.enabled' = 'true';
         SET 'execution.checkpointing.aligned-checkpoint-timeout' = '{timeout}';"
    )
}

fn cluster() -> anyhow::Result<Cluster> {
    Cluster::start(ClusterOptions {
        job_managers: 1,
        task_managers: 2,
        slots: 2,
        ..ClusterOptions::default()
    })
}

/// The ID of the newest checkpoint, if its barriers have overtaken rows.
fn newest_with_rows_in_flight(status: &Value) -> Option<u64> {
    let newest = status["checkpoints"].as_array()?.last()?;
    let has_rows = newest["in_flight_bytes"].as_u64()? > 0;
    newest["checkpoint_id"].as_u64().filter(|_| has_rows)
}

fn wait_for_rows_in_flight(cluster: &Cluster, job: &str) -> anyhow::Result<()> {
    let first = cluster.wait_for_checkpoint_after_now(job, WAIT)?;
    eventually("a later checkpoint has rows in flight", WAIT, || {
        newest_with_rows_in_flight(&cluster.status(job).ok()?).filter(|id| *id > first)
    })
    .map(drop)
}

/// The rows that the vertex of the slow sink has taken from its channels.
fn consumed_rows(status: &Value) -> Option<u64> {
    let subtasks = status["subtasks"].as_array()?.iter();
    let sinks = subtasks.filter(|subtask| {
        let vertex = subtask["vertex"].as_str();
        vertex.is_some_and(|name| name.ends_with("Sink: counts"))
    });
    sinks.map(|sink| sink["records_in"].as_u64()).sum()
}

/// Folder of the newest complete checkpoint.
fn newest(folder: &Path, job: &str) -> anyhow::Result<PathBuf> {
    let number = |path: &Path| -> Option<u64> {
        let name = path.file_name()?.to_str()?;
        path.join("_metadata").exists().then_some(())?;
        name.strip_prefix("chk-")?.parse().ok()
    };
    let found = std::fs::read_dir(folder.join(job))?
        .flatten()
        .filter_map(|entry| Some((number(&entry.path())?, entry.path())))
        .max();
    Ok(found
        .ok_or_else(|| anyhow::anyhow!("no checkpoint of {job}"))?
        .1)
}

fn wait_until_running(cluster: &Cluster, job: &str) -> anyhow::Result<()> {
    cluster
        .wait_for_state(job, "RUNNING", Duration::from_secs(60))
        .map(drop)
}

/// Every process is killed.
fn kill_all(mut cluster: Cluster) {
    for index in 0..cluster.task_managers.len() {
        cluster.kill_task_manager(index);
    }
    cluster.kill_job_manager(0);
}

fn stream(kafka: &SharedKafka, name: &str, records: u64) -> anyhow::Result<Stream> {
    let stream = Stream {
        brokers: kafka.address(),
        name: name.to_owned(),
        records,
        keys: 50_000,
        partitions: 4,
    };
    stream.create_topics()?;
    stream.produce()?;
    Ok(stream)
}

/// A barrier that waits behind buffered rows arrives only when the sink has consumed them, so the
/// count of consumed rows would then grow with every checkpoint.
fn barriers_overtake(kafka: &SharedKafka, folder: &Path, timeout_ms: u64) -> anyhow::Result<()> {
    // The first may have begun before the sink's last batch, and the row count lags by a heartbeat.
    const CHECKPOINTS: usize = 4;
    let stream = stream(kafka, &format!("blocked-{timeout_ms}"), 50_000)?;
    let cluster = cluster()?;
    let checkpoints = format!("file://{}", folder.display());
    let settings = settings(&format!("{timeout_ms} ms"));
    let script = stream.script_with(&checkpoints, "500 ms", &settings, BLOCKED);
    let job = cluster.submit(&script, &["--parallelism", "2"])?;
    let mut by_consumed_rows = BTreeMap::<u64, BTreeSet<u64>>::new();
    let what = "checkpoints complete while the sink consumes no row";
    let overtaken = eventually(what, WAIT, || {
        let status = cluster.status(&job).ok()?;
        let rows = consumed_rows(&status).filter(|rows| *rows > 0)?;
        let ids = by_consumed_rows.entry(rows).or_default();
        ids.insert(newest_with_rows_in_flight(&status)?);
        (ids.len() >= CHECKPOINTS).then_some(())
    });
    kill_all(cluster);
    overtaken.with_context(|| format!("checkpoints by consumed rows: {by_consumed_rows:?}"))
}

fn killed_and_restored(kafka: &SharedKafka, folder: &Path) -> anyhow::Result<()> {
    let stream = stream(kafka, "unaligned", 300_000)?;
    let checkpoints = format!("file://{}", folder.display());
    let script = |timeout, sink| stream.script_with(&checkpoints, "1 s", &settings(timeout), sink);
    // At once; then a task manager is killed, and the job goes on by itself at the same parallelism.
    let mut first = cluster()?;
    let job = first.submit(&script("0", SLOW), &["--parallelism", "2"])?;
    wait_until_running(&first, &job)?;
    wait_for_rows_in_flight(&first, &job)?;
    first.kill_task_manager(1);
    first.start_task_manager(1)?;
    eventually("the job restarts", Duration::from_secs(60), || {
        let status = first.status(&job).ok()?;
        let again = status["attempt"].as_u64() > Some(1) && status["state"] == "RUNNING";
        again.then_some(())
    })?;
    wait_for_rows_in_flight(&first, &job)?;
    kill_all(first);
    // At another parallelism, with some patience before barriers go ahead.
    let from = newest(folder, &job)?.display().to_string();
    let second = cluster()?;
    let arguments = ["--parallelism", "3", "--from-savepoint", &from];
    let job = second.submit(&script("300 ms", SLOW), &arguments)?;
    wait_until_running(&second, &job)?;
    wait_for_rows_in_flight(&second, &job)?;
    kill_all(second);
    // And at yet another, with a sink as fast as it can be, to the end.
    let from = newest(folder, &job)?.display().to_string();
    let third = cluster()?;
    let arguments = ["--parallelism", "1", "--from-savepoint", &from];
    let job = third.submit(&script("0", ""), &arguments)?;
    third.wait_for_state(&job, "FINISHED", Duration::from_secs(300))?;
    stream.check().map_err(|error| {
        let logs = third.keep_logs();
        anyhow::anyhow!("logs in {}: {error:#}", logs.display())
    })
}

#[test]
#[ignore = "long: make test-full"]
fn unaligned_checkpoints_complete_under_backpressure_and_are_exact_at_any_parallelism() {
    let kafka = SharedKafka::connect().unwrap();
    let folder = tempfile::tempdir().unwrap();
    for timeout_ms in [0, 300] {
        barriers_overtake(&kafka, &folder.path().join("blocked"), timeout_ms).unwrap();
    }
    killed_and_restored(&kafka, &folder.path().join("unaligned")).unwrap();
}
