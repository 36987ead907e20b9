//! SQL sessions: `SqlService`, and Flink's SQL Gateway API on top of it.

mod clients;
mod front_ends;
mod java;
mod preview;
mod rest;
mod service;

use std::time::Duration;

use serde_json::{Value, json};
use weir_tests::eventually::eventually;
use weir_tests::gateway::{ADMIN, Gateway};

const TIMEOUT: Duration = Duration::from_secs(90);

/// An unbounded table that counts from 1.
fn counter(name: &str, rows_per_second: u32) -> String {
    format!(
        "CREATE TEMPORARY TABLE {name} (n BIGINT, r INT) WITH ('connector' = 'datagen', \
         'rows-per-second' = '{rows_per_second}', 'fields.n.kind' = 'sequence', \
         'fields.n.start' = '1', 'fields.n.end' = '1000000000')"
    )
}

fn job_state(gateway: &Gateway, job: &Value) -> Value {
    let request = gateway.rpc("JobService/GetJob", &json!({"jobId": job}));
    request.user(ADMIN).send().json()["job"]["state"].clone()
}

fn wait_for_job(gateway: &Gateway, job: &Value, state: &str) {
    let wanted = format!("JOB_STATE_{state}");
    let reached = || (job_state(gateway, job) == wanted.as_str()).then_some(());
    eventually(&format!("job {job} is {state}"), TIMEOUT, reached).unwrap();
}
