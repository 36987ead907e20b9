//! Helpers for the tests of `weir serve` and provisioning.

use std::collections::BTreeSet;
use std::path::Path;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;
use weir_tests::eventually::eventually;
use weir_tests::rows::read_lines;
use weir_tests::service::{Service, TIMEOUT};

/// A stateful script that runs until it is stopped.
pub const IDLE: &str = "
    CREATE TABLE numbers (id BIGINT) WITH (
        'connector' = 'datagen', 'rows-per-second' = '1',
        'fields.id.min' = '0', 'fields.id.max' = '99');
    CREATE TABLE nothing (id BIGINT, n BIGINT) WITH ('connector' = 'blackhole');
    INSERT INTO nothing SELECT id, COUNT(*) FROM numbers GROUP BY id;";

/// Writes 1, 2, 3 and so on to `output` exactly once.
pub fn counter(output: &Path) -> String {
    format!(
        "CREATE TABLE numbers (id BIGINT) WITH (
            'connector' = 'datagen', 'rows-per-second' = '50', 'fields.id.kind' = 'sequence',
            'fields.id.start' = '1', 'fields.id.end' = '1000000');
         CREATE TABLE result_rows (id BIGINT) WITH (
            'connector' = 'filesystem', 'path' = '{}', 'format' = 'csv',
            'sink.rolling-policy.rollover-interval' = '100 ms');
         INSERT INTO result_rows SELECT id FROM numbers;",
        output.display()
    )
}

/// Waits until [`counter`] has committed further rows, with none lost or repeated.
pub fn assert_counts_on(output: &Path) {
    let read = || {
        let lines = read_lines(output).unwrap_or_default();
        let mut ids: Vec<usize> = lines.iter().map(|line| line.parse().unwrap()).collect();
        ids.sort_unstable();
        ids
    };
    let before = read().len();
    let grown = || Some(read()).filter(|ids| ids.len() > before + 30);
    let ids = eventually("more rows are committed", TIMEOUT, grown).unwrap();
    assert_eq!(ids, (1..=ids.len()).collect::<Vec<_>>());
}

/// The lines of `weir cluster taskmanager list`.
pub fn task_managers(service: &Service) -> Vec<Value> {
    let listed = service.weir(&["cluster", "taskmanager", "list", "--format", "json"]);
    let parse = |line| serde_json::from_str(line).unwrap();
    listed.fine().lines().map(parse).collect()
}

/// Waits until exactly `count` child processes exist and are registered.
pub fn wait_for_children(service: &Service, count: usize) {
    let description = format!("there are {count} provisioned task managers");
    let settled = eventually(&description, TIMEOUT, || {
        let listed = service.api().cluster().ok()?.task_managers.into_iter();
        let registered = listed.filter(|listed| !listed.instance.is_empty()).count();
        (registered == count && service.children().len() == count).then_some(())
    });
    settled.unwrap();
}

/// The task managers on which the job of `weir job status` runs.
pub fn hosts(service: &Service, job: &Value) -> Vec<Value> {
    let subtasks = job["subtasks"].as_array().unwrap().iter();
    let ids: BTreeSet<_> = subtasks.map(|it| it["task_manager"].as_str()).collect();
    let mut all = task_managers(service);
    all.retain(|it| ids.contains(&it["id"].as_str()));
    all
}

/// Signals the child process behind a line of [`task_managers`].
pub fn signal(service: &Service, task_manager: &Value, signal: Signal) -> u32 {
    let root = service.data_dir().join("taskmanager/provisioned");
    let records = std::fs::read_dir(root).unwrap().filter_map(|entry| {
        let record = std::fs::read(entry.ok()?.path().join("instance.json")).ok()?;
        serde_json::from_slice::<Value>(&record).ok()
    });
    let mut own = records.filter(|record| record["name"] == task_manager["instance"]);
    let pid = own.next().unwrap()["pid"].as_u64().unwrap() as u32;
    assert!(service.children().contains(&pid));
    kill(Pid::from_raw(pid as i32), signal).unwrap();
    pid
}

/// Submits a plain job that takes checkpoints, and returns its ID.
pub fn run_job(service: &Service, sql: &str, parallelism: u32) -> String {
    let settings = format!(
        "SET 'execution.checkpointing.interval' = '300 ms';
         SET 'parallelism.default' = '{parallelism}';"
    );
    service.write("plain.sql", settings + sql);
    service
        .weir(&["job", "run", "plain.sql"])
        .fine()
        .trim()
        .to_owned()
}

/// Waits until the job runs and `condition` holds for the output of `weir job status`.
pub fn wait_for_job(service: &Service, id: &str, condition: impl Fn(&Value) -> bool) -> Value {
    let mut last = String::new();
    let found = eventually("the job is running as expected", TIMEOUT, || {
        let status = service.api().job_status(id).ok()?;
        last = status.to_string();
        (status["state"] == "RUNNING" && condition(&status)).then_some(status)
    });
    found.unwrap_or_else(|error| panic!("{error}: {last}"))
}
