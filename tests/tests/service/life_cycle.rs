//! One exactly-once application through every operation, while its input keeps arriving.

mod commands;
mod ledger;

use weir_tests::service::Service;

use crate::service::quick_service;
use ledger::{Ledger, script};

#[test]
fn output_is_exact_through_the_whole_life_cycle() {
    let mut ledger = Ledger::start();
    let mut service = quick_service();
    let (first, second) = (script("'a'", "account"), script("'b'", "account"));

    let deployed = service.deploy("ledger", &first, &ledger.fields(1));
    assert_eq!(deployed.fine(), "ledger: RUNNING, version 1\n");
    ledger.wait_for_output("a");
    let snapshot = service.app(&["snapshot", "ledger", "before-update"]);
    assert_eq!(snapshot.fine(), "before-update\n");

    let updated = service.deploy("ledger", &second, &ledger.fields(2));
    assert_eq!(updated.fine(), "ledger: RUNNING, version 2\n");
    ledger.wait_for_output("b");

    let job = service.status("ledger")["job_id"].clone();
    let other_key = script("'refused'", "CAST(account AS STRING), amount");
    let refused = service.deploy("ledger", &other_key, &ledger.fields(2));
    refused.refuses(&["Over", "--allow-non-restored-state"]);
    let status = service.status("ledger");
    assert_eq!((&status["version"], &status["job_id"]), (&2.into(), &job));
    assert_eq!(status["job"]["restarts"], 0);

    service.kill_all();
    service.restart().unwrap();
    ledger.wait_for_output("b");

    let stopped = service.app_json(&["stop", "ledger"]);
    assert_eq!(service.status("ledger")["status"], "READY");
    let snapshots = service.app_json_lines(&["snapshots", "ledger"]);
    let triggers: Vec<_> = snapshots.iter().map(|it| &it["trigger"]).collect();
    assert_eq!(triggers, ["USER", "UPDATE", "STOP"]);
    assert_eq!(snapshots[2]["name"], stopped["operation"]["snapshot"]);
    service.app(&["start", "ledger"]).fine();
    ledger.wait_for_output("b");

    service.app(&["rollback", "ledger"]).fine();
    assert_eq!(service.status("ledger")["parallelism"], 1);
    ledger.wait_for_output("a");

    ledger.finish();
    service.app(&["delete", "ledger"]).fine();
    ledger.assert_exact(&["a", "b", "a"]);
    assert!(service.app_json_lines(&["list"]).is_empty());
}

#[test]
#[ignore = "long: make test-full"]
fn an_update_that_fails_at_run_time_is_rolled_back() {
    let mut ledger = Ledger::start();
    let service = Service::with_conf(&[("applications.rollback_window_ms", "60 s")]).unwrap();
    let fields = ledger.fields(2);
    service
        .deploy("ledger", &script("'a'", "account"), &fields)
        .fine();
    ledger.wait_for_output("a");

    // It writes some rows before it meets a payment that it cannot convert.
    let faulty = "CAST(CAST(IF(MOD(id, 50) = 0, 'not a number', '1') AS INT) AS STRING)";
    // However slow the machine is, the failure comes before the first checkpoint.
    let fields = fields.replace("250ms", "60s");
    let update = service.deploy("ledger", &script(faulty, "account"), &fields);
    update.refuses(&["rolled back to version 1", "not a number"]);
    let status = service.wait_until_running("ledger").unwrap();
    assert_eq!(status["version"], 1);
    assert_eq!(status["operation"]["rolled_back"], true);
    ledger.wait_for_output("a");

    ledger.finish();
    service.app(&["stop", "ledger"]).fine();
    ledger.assert_exact(&["a"]);
}
