//! Lost, stale and copied data of job managers, and `weir cluster recover`.

mod damage;
mod quorum;
mod stored;

use std::path::Path;
use std::process::Command;

use serde_json::Value;
use weir_tests::eventually::eventually;
use weir_tests::service::{Service, ServiceOptions, TIMEOUT};
use weir_tests::services;

use super::backups::pipeline::Pipeline;

const FAST: &str = "checkpoints: {interval: 300ms}";
const IDLE: &str = "CREATE TABLE s (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '1');
    CREATE TABLE t (n INT) WITH ('connector' = 'blackhole'); INSERT INTO t SELECT n FROM s;";

fn on_storage(directory: &Path) -> Service {
    Service::with_conf(&[("applications.storage", directory.to_str().unwrap())]).unwrap()
}

fn load(service: &Service) -> Pipeline {
    let pipeline = Pipeline::start();
    service.deploy("app", &pipeline.script("'a'"), FAST).fine();
    pipeline.wait_for_output("a");
    service.app(&["snapshot", "app", "early"]).fine();
    pipeline.wait_for_output("a");
    pipeline
}

fn copy(from: &Path, to: &Path) {
    assert!(
        Command::new("cp")
            .arg("-a")
            .args([from, to])
            .status()
            .unwrap()
            .success()
    );
}

fn erase(service: &mut Service) {
    service.kill_all();
    std::fs::remove_dir_all(service.data_dir()).unwrap();
}

/// "NAME ACTION" for each application.
fn recover(service: &Service, flags: &[&str]) -> Vec<String> {
    let report: Value = serde_json::from_str(
        service
            .weir(&[&["cluster", "recover", "--format", "json"], flags].concat())
            .fine(),
    )
    .unwrap();
    let line = |application: &Value| {
        ["name", "action"]
            .map(|key| application[key].as_str().unwrap())
            .join(" ")
    };
    report["applications"]
        .as_array()
        .unwrap()
        .iter()
        .map(line)
        .collect()
}

fn wait_until_disowned(service: &Service, owner: &str) {
    let names_owner = |status: &Value| {
        status["health"]["condition"] == "FAILED"
            && status["health"]["cause"].to_string().contains(owner)
    };
    service
        .wait_until("app", "the health names the owner", names_owner)
        .unwrap();
}

#[test]
#[ignore = "long: make test-full"]
fn the_bucket_alone_restores_the_service() {
    let s3 = services::Service::s3("disaster-recovery").unwrap();
    let mut service = Service::with_conf(&[
        ("applications.storage", "s3://weir/applications"),
        ("s3.endpoint", &s3.endpoint()),
        ("s3.region", "us-east-1"),
        ("s3.access_key_id", "weirtest"),
        ("s3.secret_access_key", "weirtest123"),
    ])
    .unwrap();
    service
        .weir(&[
            "sql",
            "-e",
            "CREATE TABLE shared_table (n INT) WITH ('connector' = 'datagen')",
        ])
        .fine();
    for (name, command) in [("stopped", "stop"), ("deleted", "delete")] {
        service.deploy(name, IDLE, "").fine();
        service.app(&[command, name]).fine();
    }
    let mut pipeline = load(&service);
    let lists = |service: &Service| {
        [["snapshots", "app"], ["history", "stopped"]]
            .map(|command| service.app_json_lines(&command))
    };
    let before = lists(&service);

    erase(&mut service);
    service.restart().unwrap();
    let expected = ["app resume", "stopped stay-stopped"];
    assert_eq!(recover(&service, &["--dry-run"]), expected);
    assert!(service.app_json_lines(&["list"]).is_empty());
    assert_eq!(recover(&service, &[]), expected);
    assert_eq!(recover(&service, &[]), [""; 0]);

    assert_eq!(lists(&service), before);
    assert_eq!(service.status("stopped")["status"], "READY");
    assert!(
        service
            .weir(&["sql", "-e", "SHOW TABLES"])
            .fine()
            .contains("shared_table")
    );
    pipeline.wait_for_output("a");
    pipeline.assert_exact();
}

#[test]
#[ignore = "long: make test-full"]
fn a_previous_owner_that_is_alive_is_fenced() {
    let storage = tempfile::tempdir().unwrap();
    let (old, new) = (on_storage(storage.path()), on_storage(storage.path()));
    let mut pipeline = load(&old);
    assert_eq!(recover(&new, &[]), ["app resume"]);
    wait_until_disowned(&old, &new.grpc);
    old.app(&["start", "app"])
        .refuses(&[&new.grpc, "weir cluster recover"]);
    old.app(&["delete", "app"]).fine();
    old.deploy("other", IDLE, "").fine();

    assert_eq!(recover(&new, &["--dry-run"]), ["other skip"]);
    new.weir(&["cluster", "recover"])
        .refuses(&["every application was skipped"]);
    new.app(&[
        "export-snapshot",
        "app",
        "early",
        new.path("export").to_str().unwrap(),
    ])
    .fine();
    pipeline.wait_for_output("a");
    pipeline.assert_exact();
}

#[test]
#[ignore = "long: make test-full"]
fn a_snapshot_that_another_cluster_starts_from_is_not_deleted() {
    let storage = tempfile::tempdir().unwrap();
    let (lender, borrower) = (on_storage(storage.path()), on_storage(storage.path()));
    lender.deploy("app", IDLE, FAST).fine();
    lender.app(&["snapshot", "app", "lent"]).fine();
    let snapshots = lender.app_json_lines(&["snapshots", "app"]);
    let path = snapshots[0]["path"].as_str().unwrap();
    borrower.write("next.sql", IDLE);
    borrower.write("next.yaml", format!("name: next\ncode: next.sql\n{FAST}"));
    borrower
        .app(&[
            "deploy",
            "next.yaml",
            "--no-start",
            "--from-savepoint",
            path,
        ])
        .fine();

    let reason = ["application 'next' of cluster", &borrower.grpc];
    lender
        .app(&["delete-snapshot", "app", "lent"])
        .refuses(&reason);
    lender.app(&["delete", "app"]).refuses(&reason);
    borrower.app(&["start", "next"]).fine();
    lender.app(&["delete", "app"]).fine();
    assert!(!Path::new(path.trim_start_matches("file://")).exists());
}

#[test]
#[ignore = "long: make test-full"]
fn a_stale_log_does_not_revive_a_deleted_application() {
    let storage = tempfile::tempdir().unwrap();
    let mut service = on_storage(storage.path());
    service.deploy("app", IDLE, "").fine();
    service.app(&["stop", "app"]).fine();
    service.kill_all();
    copy(&service.data_dir(), &service.path("old"));
    service.restart().unwrap();
    service.app(&["delete", "app"]).fine();

    erase(&mut service);
    copy(&service.path("old"), &service.data_dir());
    service.restart().unwrap();
    wait_until_disowned(&service, "older copy");
    service.app(&["delete", "app"]).fine();
    service.deploy("app", IDLE, "").fine();
}

#[test]
#[ignore = "long: make test-full"]
fn a_surviving_backup_does_not_revive_a_deleted_application() {
    let storage = tempfile::tempdir().unwrap();
    let (mut old, new) = (on_storage(storage.path()), on_storage(storage.path()));
    old.deploy("app", IDLE, "").fine();
    old.app(&["stop", "app"]).fine();
    old.kill_all();
    copy(storage.path(), &old.path("before"));
    assert_eq!(recover(&new, &[]), ["app stay-stopped"]);
    new.app(&["delete", "app"]).fine();
    copy(&old.path("before/."), storage.path());

    assert_eq!(recover(&new, &[]), [""; 0]);
    old.restart().unwrap();
    wait_until_disowned(&old, &new.grpc);
}

#[test]
#[ignore = "long: make test-full"]
fn a_previous_owner_does_not_revive_a_deleted_application() {
    let storage = tempfile::tempdir().unwrap();
    let (mut old, new) = (on_storage(storage.path()), on_storage(storage.path()));
    old.deploy("app", IDLE, "").fine();
    old.app(&["stop", "app"]).fine();
    old.kill_all();
    assert_eq!(recover(&new, &[]), ["app stay-stopped"]);
    new.app(&["delete", "app"]).fine();

    old.restart().unwrap();
    wait_until_disowned(&old, &new.grpc);
    old.app(&["delete", "app"]).fine();
    assert_eq!(recover(&new, &[]), [""; 0]);
}

#[test]
#[ignore = "long: make test-full"]
fn a_stale_log_repeats_nothing() {
    let storage = tempfile::tempdir().unwrap();
    let mut service = on_storage(storage.path());
    let mut pipeline = load(&service);
    service.kill_all();
    copy(&service.data_dir(), &service.path("old"));
    service.restart().unwrap();
    pipeline.wait_for_output("a");
    service.app(&["snapshot", "app", "late"]).fine();
    pipeline.wait_for_output("a");

    erase(&mut service);
    copy(&service.path("old"), &service.data_dir());
    service.restart().unwrap();
    wait_until_disowned(&service, "older copy");
    assert_eq!(recover(&service, &[]), ["app resume"]);
    assert_eq!(service.app_json_lines(&["snapshots", "app"]).len(), 2);
    pipeline.wait_for_output("a");
    pipeline.assert_exact();
}

#[test]
#[ignore = "long: make test-full"]
fn a_copy_of_an_idle_cluster_leaves_the_original_alone() {
    let original = Service::start().unwrap();
    let mut pipeline = load(&original);
    original.app(&["stop", "app"]).fine();
    let mut rehearsal = Service::stopped(ServiceOptions::default()).unwrap();
    copy(&original.data_dir(), &rehearsal.data_dir());
    rehearsal.restart().unwrap();
    rehearsal.app(&["delete", "app"]).fine();

    original.app(&["start", "app"]).fine();
    pipeline.wait_for_output("a");
    pipeline.assert_exact();
}

#[test]
fn a_copy_of_the_storage_stays_stopped_and_needs_nothing_of_the_original() {
    let dir = tempfile::tempdir().unwrap();
    let (first, second) = (dir.path().join("first"), dir.path().join("second"));
    let mut original = on_storage(&first);
    let mut pipeline = load(&original);
    original.kill_all();
    std::fs::rename(&first, &second).unwrap();

    let service = on_storage(&second);
    assert_eq!(recover(&service, &[]), ["app stay-stopped"]);
    assert_eq!(service.status("app")["status"], "READY");
    service.app(&["start", "app"]).fine();
    service.app(&["delete-snapshot", "app", "early"]).fine();
    pipeline.wait_for_output("a");
    pipeline.assert_exact();
    assert!(!first.exists());
}

#[test]
#[ignore = "long: make test-full"]
fn an_empty_cluster_refuses_to_start_over_and_can_recover_by_itself() {
    let storage = tempfile::tempdir().unwrap();
    let mut service = on_storage(storage.path());
    let mut pipeline = load(&service);
    erase(&mut service);
    service.restart().unwrap();
    service
        .app(&["deploy", "app.yaml"])
        .refuses(&["weir cluster recover", "--no-state"]);
    service.kill_all();
    service
        .options
        .conf
        .push(("applications.recover".to_owned(), "true".to_owned()));
    service.restart().unwrap();
    eventually("the application is back", TIMEOUT, || {
        service.app_json_lines(&["list"]).pop()
    })
    .unwrap();
    pipeline.wait_for_output("a");
    pipeline.assert_exact();

    let neighbor = on_storage(storage.path());
    assert!(
        neighbor
            .deploy("app", IDLE, "")
            .err
            .contains("a separate one")
    );
}
