//! Applications on task managers of their own.

use nix::sys::signal::Signal;
use serde_json::Value;
use weir_tests::eventually::eventually;
use weir_tests::service::{Service, TIMEOUT};

use super::support::*;
use super::{eager_service, start_by_hand};

const DEDICATED: &str = "isolation: dedicated";

fn host(service: &Service, name: &str) -> Value {
    let found = eventually("the application has a task manager", TIMEOUT, || {
        let status = service.wait_until_running(name).unwrap();
        hosts(service, &status["job"]).pop()
    });
    found.unwrap()
}

#[test]
#[ignore = "long: make test-full"]
fn a_dedicated_application_shares_nothing_and_takes_its_task_manager_along() -> anyhow::Result<()> {
    let service = Service::start()?;
    service.deploy("own", IDLE, DEDICATED).fine();
    service.deploy("other", IDLE, "").fine();
    let own = host(&service, "own");
    assert_eq!(
        (&own["pool"], &own["free_slots"]),
        (&"own".into(), &7.into())
    );
    assert_eq!(host(&service, "other")["pool"], Value::Null);
    service.app(&["stop", "own"]).fine();
    wait_for_children(&service, 1);
    assert_eq!(task_managers(&service)[0]["pool"], Value::Null);
    Ok(())
}

#[test]
#[ignore = "long: make test-full"]
fn without_a_provisioner_a_dedicated_application_needs_a_matching_task_manager()
-> anyhow::Result<()> {
    let service = eager_service(&[("provisioner.backend", "none")])?;
    let _manual = start_by_hand(&service, "taskmanager.pool=own")?;
    eventually("it registers", TIMEOUT, || task_managers(&service).pop())?;
    service.deploy("own", IDLE, DEDICATED).fine();
    assert_eq!(host(&service, "own")["pool"], "own");
    Ok(())
}

#[test]
#[ignore = "long: make test-full"]
fn an_application_that_keeps_crashing_a_task_manager_is_moved_to_its_own() -> anyhow::Result<()> {
    let service = Service::start()?;
    let output = service.path("out");
    service.deploy("guilty", IDLE, "").fine();
    service
        .deploy(
            "innocent",
            &counter(&output),
            "checkpoints: {interval: 300ms}",
        )
        .fine();
    assert_eq!(
        host(&service, "guilty")["id"],
        host(&service, "innocent")["id"]
    );
    let crash = || {
        let restarts = service.wait_until_running("guilty").unwrap()["job"]["restarts"].clone();
        signal(&service, &host(&service, "guilty"), Signal::SIGKILL);
        let has_restarted = |status: &Value| status["job"]["restarts"] != restarts;
        service
            .wait_until("guilty", "it restarts", has_restarted)
            .unwrap();
        service.wait_until_running("innocent").unwrap();
    };
    (0..3).for_each(|_| crash());
    service.wait_until("guilty", "it is isolated", |it| it["dedicated"] == true)?;
    eventually("the log has the reason", TIMEOUT, || {
        let logs = service.app(&["logs", "guilty"]).out;
        logs.contains("crashed 3 times").then_some(())
    })?;
    assert_eq!(host(&service, "guilty")["pool"], "guilty");

    let is_shared = || host(&service, "innocent")["pool"].is_null().then_some(());
    eventually(
        "the neighbour returns to the shared pool",
        TIMEOUT,
        is_shared,
    )?;
    crash();
    assert_counts_on(&output);
    let innocent = service.status("innocent");
    assert_eq!(innocent["dedicated"], false);
    assert_eq!(innocent["job"]["restarts"], 2);
    Ok(())
}
