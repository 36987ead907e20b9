//! What commands print as JSON and what processes export as metrics while a job runs.

use std::path::Path;

use serde_json::Value;
use weir_tests::eventually::eventually;
use weir_tests::resume::parsed_text;

use super::Items;
use crate::compatibility::release::write;
use crate::compatibility::site::{STORAGE, Site, WAIT};

pub const SCRIPT: &str = "
    SET 'execution.checkpointing.dir' = '/proc/self/cwd/checkpoints';
    SET 'execution.checkpointing.interval' = '200 ms';
    SET 'execution.checkpointing.externalized-checkpoint-retention' = 'RETAIN_ON_CANCELLATION';
    CREATE TABLE t (k INT, ts AS LOCALTIMESTAMP, WATERMARK FOR ts AS ts)
    WITH ('connector' = 'datagen', 'rows-per-second' = '100', 'fields.k.min' = '1',
      'fields.k.max' = '3');
    CREATE TABLE o (k INT, n BIGINT) WITH ('connector' = 'blackhole');
    INSERT INTO o SELECT k, COUNT(*) FROM t GROUP BY k;";

pub fn wait_for_state_and_checkpoint(site: &Site, job: &str) {
    site.wait_until_read(job, "t", 10);
    site.wait_for_status(job, "a checkpoint completes", |status| {
        !status["checkpoints"].as_array().unwrap().is_empty()
    });
}

/// Adds the path and the type of every value.
fn add_shape(items: &mut Items, path: &str, value: &Value) {
    let kind = match value {
        Value::Object(fields) => {
            for (key, value) in fields {
                add_shape(items, &format!("{path}.{key}"), value);
            }
            return;
        }
        Value::Array(values) => {
            for value in values {
                add_shape(items, &format!("{path}[]"), value);
            }
            "array"
        }
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "string",
    };
    items.insert(format!("{path} {kind}"));
}

pub fn json_output(_: &Path) -> Items {
    let site = Site::with_cluster();
    write(&site.path("job.sql"), SCRIPT);
    let mut items = Items::new();
    let mut call = |command: &str, arguments: &[&str]| {
        let words: Vec<&str> = command.split(' ').collect();
        let output = site.call(&[&words, arguments, &["--format", "json"]].concat());
        let mut lines = parsed_text(&output);
        for line in &lines {
            add_shape(&mut items, &format!("weir {command}: "), line);
        }
        lines.pop().unwrap()
    };
    let text = |value: Value, key: &str| value[key].as_str().unwrap().to_owned();
    for (end, arguments) in [
        ("job cancel", &[][..]),
        ("job stop", &["--savepoint", "savepoints"]),
    ] {
        let job = text(call("job run", &["job.sql"]), "job_id");
        wait_for_state_and_checkpoint(&site, &job);
        call("job status", &[&job]);
        call(end, &[&[job.as_str()], arguments].concat());
    }
    let job = site.submit(SCRIPT);
    wait_for_state_and_checkpoint(&site, &job);
    let savepoint = text(call("job savepoint", &[&job, "savepoints"]), "path");
    call("job list", &[]);
    call("cluster jobmanager list", &[]);
    call("job state ls", &[&savepoint]);
    call(
        "job state show",
        &[&savepoint, "--operator", "GroupAggregate"],
    );
    call("job plan", &["job.sql", "--diff", &savepoint]);
    call("sql --result table", &["-e", "SELECT 1 AS n"]);
    call("sql --result changelog", &["-e", "SELECT 1 AS n"]);
    // Only there if a checkpoint happens to be in progress.
    items.retain(|item| !item.contains(" .pending_checkpoint"));
    items
}

/// The keys that `weir app` prints. A running application is listed with values that come and go,
/// so it is stopped first.
pub fn application_output(_: &Path) -> Items {
    let mut site = Site::new();
    site.start("127.0.0.1", STORAGE);
    write(&site.path("job.sql"), SCRIPT);
    let mut items = Items::new();
    for command_line in [
        "deploy job.sql",
        "snapshot job mine",
        "snapshot job kept --standalone",
        "tag job team=data",
        "rescale job --parallelism 2",
        "deploy job.sql --set table.exec.state.ttl=1d",
        "rollback job",
        "stop job",
        "list",
        "status job",
        "history job",
        "snapshots job",
        "standalone-snapshots",
        "logs job",
        "delete-snapshot job mine",
        "start job",
        "delete job",
    ] {
        let words: Vec<&str> = command_line.split(' ').collect();
        let output = site.call(&[&["app"], &words[..], &["--format", "json"]].concat());
        for line in parsed_text(&output) {
            add_shape(&mut items, &format!("weir app {}: ", words[0]), &line);
        }
    }
    // `json_output` has the keys of a job.
    items.retain(|item| !item.contains(" .job."));
    items
}

/// `NAME TYPE` for every metric, and `NAME{LABEL}` for every label of its series.
fn scrape(site: &Site) -> Items {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let mut items = Items::new();
    for address in &site.metrics_addresses {
        let page = runtime.block_on(async {
            let request = client.get(format!("http://{address}/metrics"));
            let response = request.timeout(WAIT).send().await.unwrap();
            response.text().await.unwrap()
        });
        for line in page.lines() {
            if let Some(declaration) = line.strip_prefix("# TYPE ") {
                items.insert(declaration.to_owned());
            } else if let Some((name, labels)) = line.split_once('{') {
                let labels = labels.split('"').step_by(2);
                let labels = labels.filter_map(|it| it.trim_start_matches(',').strip_suffix('='));
                items.extend(labels.map(|label| format!("{name}{{{label}}}")));
            }
        }
    }
    items
}

pub fn metric_series(_: &Path) -> Items {
    let site = Site::with_cluster();
    let job = site.submit(SCRIPT);
    wait_for_state_and_checkpoint(&site, &job);
    // Some gauges are first set by a periodic task.
    site.wait_until_read(&job, "t", 500);
    scrape(&site)
}

pub fn missing_metric_series(listed: &Items, _: &Path) -> Items {
    let site = Site::with_cluster();
    wait_for_state_and_checkpoint(&site, &site.submit(SCRIPT));
    let missing = || -> Items { listed.difference(&scrape(&site)).cloned().collect() };
    let complete = eventually("all series", WAIT, || missing().is_empty().then_some(()));
    complete.map_or_else(|_| missing(), |()| Items::new())
}
