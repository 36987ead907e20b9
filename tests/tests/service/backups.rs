//! Snapshots, the state that an application starts from, and the files that it leaves.

pub mod pipeline;
mod speed;

use std::path::{Path, PathBuf};

use serde_json::Value;
use weir_tests::eventually::eventually;
use weir_tests::service::{Service, TIMEOUT};
use weir_tests::services;

use pipeline::{FAULTY, Pipeline};

const FAST: &str = "checkpoints: {interval: 300ms}";

fn directory(snapshot: &Value) -> PathBuf {
    let path = snapshot["path"].as_str().unwrap();
    path.trim_start_matches("file://").into()
}

fn names_in(directory: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(directory).into_iter().flatten();
    let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    names.collect()
}

#[test]
#[ignore = "long: make test-full"]
fn an_application_starts_from_the_chosen_state() {
    let mut pipeline = Pipeline::start();
    let service = Service::start().unwrap();
    service.deploy("app", &pipeline.script("'a'"), FAST).fine();
    pipeline.wait_for_output("a");
    service.app(&["snapshot", "app", "early"]).fine();
    let again = service.app(&["snapshot", "app", "early"]);
    again.refuses(&["'early' already exists"]);

    // A forced stop takes no snapshot, and its checkpoint is newer than the last one.
    pipeline.wait_for_output("a");
    service.app(&["stop", "app", "--force"]).fine();
    assert_eq!(service.app_json_lines(&["snapshots", "app"]).len(), 1);
    service.app(&["start", "app"]).fine();
    pipeline.wait_for_output("a");

    // The snapshot of a stop is self-contained: it outlives the application's other files.
    service.app(&["stop", "app"]).fine();
    let snapshots = service.app_json_lines(&["snapshots", "app"]);
    let (early, last) = (directory(&snapshots[0]), directory(&snapshots[1]));
    service.app(&["delete-snapshot", "app", "early"]).fine();
    assert!(!early.exists());
    service.app(&["delete", "app", "--keep-snapshots"]).fine();
    let mut left = names_in(last.ancestors().nth(2).unwrap());
    left.sort();
    assert_eq!(left, ["backup", "snapshots"]);
    let savepoint = last.to_str().unwrap();
    let from = ["--from-savepoint", savepoint, "--parallelism", "2"];
    service
        .app(&[&["deploy", "app.yaml"], &from[..]].concat())
        .fine();
    pipeline.wait_for_output("a");
    service.app(&["snapshot", "app", "middle"]).fine();
    pipeline.wait_for_output("a");
    pipeline.assert_exact();

    // Older state repeats the output since, and no state repeats all of it.
    let rows = pipeline.rows();
    let copies_of = |row| pipeline.rows().iter().filter(|it| it.0 == row).count();
    let newest = rows.last().unwrap().0;
    for (flags, expected) in [
        (&["--from-snapshot", "middle"][..], (1, 2)),
        (&["--no-state"], (2, 3)),
    ] {
        service.app(&["stop", "app"]).fine();
        service.app(&[&["start", "app"], flags].concat()).fine();
        eventually("the rows are written again", TIMEOUT, || {
            ((copies_of(0), copies_of(newest)) == expected).then_some(())
        })
        .unwrap();
    }
    service.app(&["delete", "app"]).fine();
    let directories = names_in(last.ancestors().nth(3).unwrap());
    assert_eq!(
        directories
            .iter()
            .filter(|name| name.starts_with("app-"))
            .count(),
        1
    );
    assert!(last.join("_metadata").exists());
}

#[test]
fn a_failed_update_leaves_no_files_and_a_failed_application_can_be_corrected() {
    let mut pipeline = Pipeline::start();
    let service = Service::with_conf(&[("applications.rollback_window_ms", "60000")]).unwrap();
    service.deploy("app", &pipeline.script("'a'"), FAST).fine();
    pipeline.wait_for_output("a");
    let (faulty, slow) = (pipeline.script(FAULTY), "checkpoints: {interval: 60s}");
    let update = service.deploy("app", &faulty, slow);
    update.refuses(&["bad row", "rolled back to version 1"]);
    pipeline.wait_for_output("a");

    service.deploy(
        "app",
        &faulty,
        &format!("{slow}\nautomatic_rollback: false"),
    );
    let failed = service.wait_until("app", "the application fails", |status| {
        status["status"] == "READY" && status["health"]["condition"] == "FAILED"
    });
    assert_eq!(failed.unwrap()["version"], 3);
    service.deploy("app", &pipeline.script("'b'"), FAST).fine();
    pipeline.wait_for_output("b");
    pipeline.assert_exact();

    let job = service.status("app")["job_id"].clone();
    service.app(&["stop", "app"]).fine();
    let snapshots = service.app_json_lines(&["snapshots", "app"]);
    let checkpoints = directory(&snapshots[0]).join("../../checkpoints");
    eventually("only the last job has checkpoints", TIMEOUT, || {
        (names_in(&checkpoints) == [job.as_str().unwrap()]).then_some(())
    })
    .unwrap();
    let mut pending = names_in(&pipeline.output());
    pending.retain(|name| name.starts_with('.'));
    assert_eq!(pending, [""; 0]);
}

#[test]
#[ignore = "long: make test-full"]
fn an_application_is_updated_and_restored_on_s3() {
    let s3 = services::Service::s3("application-backups").unwrap();
    let mut pipeline = Pipeline::start();
    let service = Service::with_conf(&[
        ("applications.storage", "s3://weir/applications"),
        ("s3.endpoint", &s3.endpoint()),
        ("s3.region", "us-east-1"),
        ("s3.access_key_id", "weirtest"),
        ("s3.secret_access_key", "weirtest123"),
    ])
    .unwrap();
    // Small state would otherwise be stored in the manifest, with no file to copy.
    let fields =
        format!("{FAST}\nsettings: {{execution.checkpointing.data-inline-threshold: '0'}}");
    for label in ["a", "b"] {
        let script = pipeline.script(&format!("'{label}'"));
        service.deploy("app", &script, &fields).fine();
        pipeline.wait_for_output(label);
    }
    let stop = service.app_json(&["stop", "app"]);
    let snapshot = stop["operation"]["snapshot"].as_str().unwrap();
    service
        .app(&["start", "app", "--from-snapshot", snapshot])
        .fine();
    pipeline.wait_for_output("b");
    pipeline.assert_exact();

    let snapshots = service.app_json_lines(&["snapshots", "app"]);
    let path = snapshots[1]["path"].as_str().unwrap();
    assert!(path.starts_with("s3://weir/applications/app-"), "{path}");
    let first = snapshots[0]["name"].as_str().unwrap();
    service.app(&["delete-snapshot", "app", first]).fine();
    assert_eq!(
        service.app_json_lines(&["snapshots", "app"]),
        snapshots[1..]
    );
    service.app(&["delete", "app"]).fine();
    let restore = service.app(&["deploy", "app.yaml", "--from-savepoint", path]);
    restore.refuses(&["no snapshot found"]);
}

#[test]
#[ignore = "long: make test-full"]
fn a_finished_application_is_ready_and_repeats_nothing() {
    let service = Service::start().unwrap();
    let output = service.path("output");
    let script = format!(
        "CREATE TABLE numbers (n INT) WITH ('connector' = 'datagen',
           'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '100');
         CREATE TABLE output (n INT) WITH ('connector' = 'filesystem', 'path' = '{}',
           'format' = 'csv');
         INSERT INTO output SELECT n FROM numbers;",
        output.display()
    );
    let limited = format!(
        "CREATE TABLE numbers (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '100');
         CREATE TABLE output (n INT) WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv');
         INSERT INTO output SELECT n FROM numbers LIMIT 3;",
        service.path("limited").display()
    );
    let runs = [
        ("once", &script, output, 100),
        ("limited", &limited, service.path("limited"), 3),
    ];
    for (name, script, output, count) in runs {
        for _ in 0..2 {
            service.deploy(name, script, "").fine();
            let finished = service.wait_until(name, "the job finishes", |status| {
                status["status"] == "READY" && status["job"]["state"] == "FINISHED"
            });
            assert_eq!(finished.unwrap()["desired_state"], "STOPPED");
            assert_eq!(weir_tests::rows::read_lines(&output).unwrap().len(), count);
        }
    }
}

#[test]
#[ignore = "long: make test-full"]
fn scheduled_snapshots_replace_each_other_and_spare_named_ones() {
    let pipeline = Pipeline::start();
    let service = Service::start().unwrap();
    let fields = "snapshots: {schedule: '* * * * *', keep: 1}";
    service
        .deploy("app", &pipeline.script("'a'"), fields)
        .fine();
    service.app(&["snapshot", "app", "mine"]).fine();
    let scheduled_after = |old: &Value| {
        let found = eventually(
            "the schedule has one new snapshot",
            TIMEOUT,
            || match &service.app_json_lines(&["snapshots", "app"])[..] {
                [_, new] if new["status"] == "READY" && new != old => Some(new.clone()),
                _ => None,
            },
        );
        found.unwrap()
    };
    let first = scheduled_after(&Value::Null);
    let second = scheduled_after(&first);
    assert!(!directory(&first).exists() && directory(&second).exists());
    assert_eq!(
        service.app_json_lines(&["snapshots", "app"])[0]["name"],
        "mine"
    );
}
