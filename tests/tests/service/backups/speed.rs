//! Prints how long a deployment takes, and how long an update pauses the output.
//!
//! `STATE_MIB` sets the size of the state. The default is small enough for an unoptimized binary.

use std::time::{Duration, Instant};

use serde_json::Value;
use weir_tests::eventually::eventually;
use weir_tests::rows::read_lines;
use weir_tests::service::Service;

const UPDATES: u32 = 3;
const DAY_MS: i64 = 86_400_000;

/// Every row adds about 100 bytes of state, and one in 256 is written with the time of its creation.
fn script(service: &Service, version: u32) -> String {
    format!(
        "CREATE TABLE input (id BIGINT, payload STRING, ts TIMESTAMP(3)) WITH (
           'connector' = 'datagen', 'rows-per-second' = '50000', 'fields.payload.length' = '80');
         CREATE TABLE output (id BIGINT, ts TIMESTAMP(3), version INT) WITH (
           'connector' = 'filesystem', 'path' = '{}', 'format' = 'debezium-json');
         INSERT INTO output SELECT id, ts, {version}
         FROM (SELECT id, MAX(ts) AS ts, MAX(payload) AS payload FROM input GROUP BY id)
         WHERE SUBSTRING(payload, 1, 2) = '00';",
        service.path("output").display()
    )
}

/// The times of day at which the rows of a version were created.
fn row_times_ms(service: &Service, version: u32) -> Vec<i64> {
    let lines = read_lines(&service.path("output")).unwrap();
    let rows = lines
        .iter()
        .map(|line| serde_json::from_str::<Value>(line).unwrap());
    let time_ms = |row: Value| {
        let parts = row["after"]["ts"].as_str().unwrap()[11..].split(':');
        let seconds = parts.fold(0.0, |sum, part| sum * 60.0 + part.parse::<f64>().unwrap());
        (seconds * 1000.0).round() as i64
    };
    let own = rows.filter(|row| row["after"]["version"] == version);
    own.map(time_ms).collect()
}

#[test]
#[ignore = "long: make test-full"]
fn deployments_and_updates_are_timed() {
    let service = Service::start().unwrap();
    let small =
        "CREATE TABLE input (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '1');
        CREATE TABLE output (n INT) WITH ('connector' = 'blackhole');
        INSERT INTO output SELECT n FROM input;";
    for run in 0..6 {
        let started = Instant::now();
        service.deploy("small", small, "").fine();
        let service_is = if run == 0 { "cold" } else { "warm" };
        println!(
            "deploy to RUNNING, {service_is}: {} ms",
            started.elapsed().as_millis()
        );
        service.app(&["delete", "small"]).fine();
    }

    let state_mib: u64 = std::env::var("STATE_MIB").map_or(32, |it| it.parse().unwrap());
    // The keys are random, so no version retracts a row of an earlier one.
    let fields = "checkpoints: {interval: 1s}\n\
        settings: {execution.state-recovery.allow-changed-expressions: true}";
    service.deploy("large", &script(&service, 1), fields).fine();
    eventually("the state has grown", Duration::from_secs(1800), || {
        let status = service.status("large");
        let bytes = status["job"]["checkpoints"].as_array()?.last()?["state_bytes"].as_u64()?;
        (bytes >= state_mib << 20).then_some(())
    })
    .unwrap();
    println!("about {} keys", row_times_ms(&service, 1).len() * 256);
    for version in 2..2 + UPDATES {
        service
            .deploy("large", &script(&service, version), fields)
            .fine();
        let first_row_ms = eventually("the new version commits", Duration::from_secs(60), || {
            row_times_ms(&service, version).into_iter().min()
        });
        let last_row_ms = row_times_ms(&service, version - 1)
            .into_iter()
            .max()
            .unwrap();
        let pause_ms = (first_row_ms.unwrap() - last_row_ms).rem_euclid(DAY_MS);
        let status = service.status("large");
        let mib = status["latest_snapshot"]["state_bytes"].as_u64().unwrap() >> 20;
        println!("update with {mib} MiB of state: processing paused for {pause_ms} ms");
        let steps = status["operation"]["steps"].as_array().unwrap();
        // The last step begins with the new version's first checkpoint.
        let first_commit_ms = steps.last().unwrap()["started_ms"].as_i64().unwrap();
        let last_commit_ms = status["latest_snapshot"]["created_ms"].as_i64().unwrap();
        println!(
            "  {} ms between the commits of the two versions",
            first_commit_ms - last_commit_ms
        );
        let ms = |value: &Value| value.as_i64().unwrap() - steps[0]["started_ms"].as_i64().unwrap();
        for step in steps {
            println!(
                "  {:>6} ms  {}",
                ms(&step["started_ms"]),
                step["description"]
            );
        }
        println!("  {:>6} ms  done", ms(&status["operation"]["ended_ms"]));
    }
}
