//! Flink's REST API, and the monitoring data behind it.

mod cli;
mod control;
mod monitoring;
mod responses;

use std::path::PathBuf;
use std::process::Command;

use serde_json::Value;
use weir_tests::eventually::eventually;
use weir_tests::gateway::{ADMIN, Gateway};
use weir_tests::hosted;
use weir_tests::service::TIMEOUT;

/// Two vertices with a hash exchange between them.
const COUNTS: &str = "
    CREATE TABLE g (k INT, ts AS LOCALTIMESTAMP, WATERMARK FOR ts AS ts)
    WITH ('connector' = 'datagen', 'rows-per-second' = '50', 'fields.k.min' = '0', 'fields.k.max' = '9');
    CREATE TABLE o (k INT, n BIGINT) WITH ('connector' = 'blackhole');
    INSERT INTO o SELECT k, COUNT(*) FROM TABLE(TUMBLE(TABLE g, DESCRIPTOR(ts), INTERVAL '1' SECOND))
    GROUP BY k, window_start, window_end;";

/// Submits a script of one job, and returns the job's ID.
fn submit(gateway: &Gateway, name: &str, script: &str) -> String {
    gateway.write(
        "job.sql",
        format!("SET 'pipeline.name' = '{name}'; {script}"),
    );
    gateway
        .weir(&["job", "run", "job.sql"])
        .fine()
        .trim()
        .to_owned()
}

/// Starts [`COUNTS`] and waits until it runs.
fn start(gateway: &Gateway, name: &str, checkpoint_interval: &str) -> String {
    let script =
        format!("SET 'execution.checkpointing.interval' = '{checkpoint_interval}'; {COUNTS}");
    let job = submit(gateway, name, &script);
    wait_for_state(gateway, &job, "RUNNING");
    job
}

#[track_caller]
fn get(gateway: &Gateway, path: &str) -> Value {
    gateway.get(path).user(ADMIN).send().expect(200)
}

/// Polls until the answer satisfies the condition, and returns it.
#[track_caller]
fn until(mut ask: impl FnMut() -> Value, condition: impl Fn(&Value) -> bool) -> Value {
    let mut last = Value::Null;
    let found = eventually("the expected answer", TIMEOUT, || {
        last = ask();
        condition(&last).then_some(())
    });
    assert!(found.is_ok(), "timed out; the last answer was {last}");
    last
}

#[track_caller]
fn get_when(gateway: &Gateway, path: &str, condition: impl Fn(&Value) -> bool) -> Value {
    until(|| get(gateway, path), condition)
}

#[track_caller]
fn wait_for_state(gateway: &Gateway, job: &str, state: &str) {
    get_when(gateway, &format!("/jobs/{job}/status"), |it| {
        it["status"] == state
    });
}

/// Starts an asynchronous operation, and returns the path of its status.
#[track_caller]
fn trigger(gateway: &Gateway, job: &str, operation: &str, body: &Value) -> String {
    let accepted = gateway.post(&format!("/jobs/{job}/{operation}"), body);
    let accepted = accepted.user(ADMIN).send().expect(202);
    let resource = operation.replace("stop", "savepoints");
    format!("/jobs/{job}/{resource}/{}", text(&accepted["request-id"]))
}

#[track_caller]
fn outcome(gateway: &Gateway, status: &str) -> Value {
    get_when(gateway, status, |it| it["status"]["id"] == "COMPLETED")["operation"].take()
}

#[track_caller]
fn text(value: &Value) -> &str {
    value
        .as_str()
        .unwrap_or_else(|| panic!("not a string: {value}"))
}

/// A JVM with Flink's jars and `more` on its class path.
fn java(line: &str, more: Option<PathBuf>) -> Command {
    let jars = hosted::class_path(line).into_iter().chain(more);
    let mut java = Command::new("java");
    java.args(hosted::JVM_OPTIONS.split(' '));
    java.arg("-cp").arg(std::env::join_paths(jars).unwrap());
    java
}
