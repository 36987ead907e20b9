//! Failed updates, restores, and operators that die.

use serde_json::{Value, json};
use weir_tests::kube::{Kubelet, NAMESPACE};
use weir_tests::process::Process;

use super::ledger::{Ledger, script};
use super::release::{Id, Release, application, snapshot};

const ORDERS: Id = Id("weirapplications", NAMESPACE, "orders");
const FAILING_STATEMENTS: &str = "
    CREATE TABLE ticks (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '100');
    CREATE TABLE nowhere (n INT) WITH ('connector' = 'blackhole');
    INSERT INTO nowhere SELECT CAST('not a number ' || CAST(n AS STRING) AS INT) FROM ticks;";

#[test]
#[ignore = "long: make test-full"]
fn a_failed_update_is_rolled_back_once_and_a_restore_is_applied_once() {
    let mut release = Release::prepare();
    let mut ledger = Ledger::new(&release.kube.path("ledger"));
    let mut spec = ledger.spec();
    let input = spec["properties"]["files"]["input"].take();
    let secret = format!("--from-literal=input={}", input.as_str().unwrap());
    release
        .kube
        .kubectl(&["create", "secret", "generic", "paths", &secret])
        .fine();
    spec["properties"]["files"]["input"] = json!("${secret:input}");
    release.values["secrets"] = json!({"existingSecrets": ["paths"]});
    release.values["provisioner"]["maxTaskManagers"] = json!(2);
    // Long enough for the faulty version to fail on a slow machine.
    release.values["config"]["applications"] = json!({"rollback_window_ms": 10_000});
    release.install();
    release.restart_job_manager();
    let _kubelet = Kubelet::start(&release.kube).unwrap();
    let active = release.start_operator("operator-1");

    correct_a_start_that_cannot_get_slots(&release, &mut spec);
    ledger.assert_processed_by("one");
    let _standby = release.start_operator("operator-2");
    roll_back(&release, &spec, &mut ledger, active);
    restore(&release, &mut spec, &mut ledger);
    lose_the_leader_during_an_update(&mut release, &mut spec, &mut ledger);
    delete_and_keep_the_snapshot(&release);
    create_it_again(&release, &mut spec, &mut ledger);
    deploy_the_manuals_example(&release);
}

fn lose_the_leader_during_an_update(release: &mut Release, spec: &mut Value, ledger: &mut Ledger) {
    let before = operations(release);
    let attempt = release.get(ORDERS)["status"]["attempt"]["number"].take();
    spec["sql"] = json!(script("'again'", "account"));
    release.apply(ORDERS, spec).fine();
    release.wait_until(ORDERS, "the operator sends the update", |resource| {
        resource["status"]["attempt"]["number"] != attempt
    });
    release.restart_job_manager();
    release.wait_until(ORDERS, "the update has succeeded", |resource| {
        resource["status"]["attempt"]["outcome"] == "Succeeded"
    });
    ledger.assert_processed_by("again");
    assert_eq!(operations(release), before + 1);
}

fn operations(release: &Release) -> usize {
    let history = release.weir_json(&["app", "history", "orders"]);
    history["operations"].as_array().unwrap().len()
}

fn correct_a_start_that_cannot_get_slots(release: &Release, spec: &mut Value) {
    spec["sql"] = json!(script("'one'", "account"));
    spec["parallelism"] = json!(5);
    release.apply(ORDERS, spec).fine();
    release.wait_for(ORDERS, "WaitingForCapacity", "");
    spec["parallelism"] = json!(1);
    release.apply(ORDERS, spec).fine();
    release.wait_for(ORDERS, "Running", "");
}

/// The active operator is killed during the update, so the standby has to find its outcome.
fn roll_back(release: &Release, spec: &Value, ledger: &mut Ledger, active: Process) {
    let (before, operations_before) = (release.get(ORDERS)["status"].take(), operations(release));
    let mut faulty = spec.clone();
    faulty["sql"] = json!(script("'faulty'", "account") + FAILING_STATEMENTS);
    release.apply(ORDERS, &faulty).fine();
    release.wait_until(ORDERS, "the update has begun", |resource| {
        resource["status"]["attempt"]["operation"].is_number()
    });
    drop(active);
    ledger.pay("one");
    let resource = release.wait_for(ORDERS, "RolledBack", "an expression failed on a row");
    assert!(!resource["status"].to_string().contains("not a number"));
    assert_eq!(resource["status"]["version"], before["version"]);
    ledger.assert_processed_by("one");
    assert_eq!(operations(release), operations_before + 1);
    assert_eq!(release.events(ORDERS, "RolledBack", 1).len(), 1);

    release.apply(ORDERS, spec).fine();
    release.wait_for(ORDERS, "Running", "");
}

fn restore(release: &Release, spec: &mut Value, ledger: &mut Ledger) {
    release
        .apply(snapshot("monday"), &json!({"application": "orders"}))
        .fine();
    release.wait_for(snapshot("monday"), "Created", "");
    let job = release.get(ORDERS)["status"]["jobId"].take();
    spec["restore"] = json!({"from_snapshot": "monday"});
    release.apply(ORDERS, spec).fine();
    assert_ne!(
        release.wait_for(ORDERS, "Running", "")["status"]["jobId"],
        job
    );
    ledger.assert_processed_by("one");

    // A second restore would process those payments again.
    spec["sql"] = json!(script("'two'", "account"));
    release.apply(ORDERS, spec).fine();
    release.wait_for(ORDERS, "Running", "");
    ledger.assert_processed_by("two");

    release.weir(&["app", "stop", "orders"]).fine();
    release.wait_for(ORDERS, "Stopped", "");
    let annotate = ["annotate", "weirapp", "orders", "weir.dev/redeploy=1"];
    release.kube.kubectl(&annotate).fine();
    release.wait_for(ORDERS, "Running", "");
    ledger.assert_processed_by("two");
}

fn delete_and_keep_the_snapshot(release: &Release) {
    release.delete(application("orders"));
    let kept = release.wait_for(snapshot("monday"), "Deleted", "");
    release
        .weir(&[
            "job",
            "state",
            "ls",
            kept["status"]["path"].as_str().unwrap(),
        ])
        .fine();
    release.delete(snapshot("monday"));
}

fn create_it_again(release: &Release, spec: &mut Value, ledger: &mut Ledger) {
    let event = release.events(ORDERS, "FinalSnapshot", 1).remove(0);
    let name = event.split('\'').nth(1).unwrap();
    spec["restore"] = json!({});
    release.apply(ORDERS, spec).fine();
    let refused = release.wait_for(ORDERS, "Refused", "restore.no_state");
    let mut words = refused["status"]["attempt"]["message"]
        .as_str()
        .unwrap()
        .split([' ', ';']);
    spec["restore"] = json!({"from_savepoint": words.find(|word| word.ends_with(name)).unwrap()});
    spec["keep_snapshots"] = json!(false);
    release.apply(ORDERS, spec).fine();
    ledger.assert_processed_by("again");
    release.delete(ORDERS);
}

fn deploy_the_manuals_example(release: &Release) {
    let page = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../docs/deployment/kubernetes-operator.md"
    );
    let page = std::fs::read_to_string(page).unwrap();
    let blocks = page.split("```yaml\n").skip(1);
    let manifests: Vec<&str> = blocks.map(|it| it.split("```").next().unwrap()).collect();
    let file = release.kube.path("example.yaml");
    std::fs::write(&file, manifests.join("---\n")).unwrap();
    release
        .kube
        .kubectl(&["apply", "--filename", file.to_str().unwrap()])
        .fine();
    release.wait_for(ORDERS, "Running", "");
    release.wait_for(snapshot("before-migration"), "Created", "");
}
