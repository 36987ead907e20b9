//! Task managers follow the demand for slots.

mod density;
mod isolation;
pub mod support;

use nix::sys::signal::Signal;
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::process::{Process, weir};
use weir_tests::service::{Service, TIMEOUT};

use support::*;

/// A service with two slots per task manager, no spare and short delays.
fn eager_service(more: &[(&str, &str)]) -> anyhow::Result<Service> {
    let conf = [
        ("taskmanager.slots", "2"),
        ("provisioner.spare_slots", "0"),
        ("provisioner.idle_timeout_ms", "300"),
        ("provisioner.consolidation_delay_ms", "300"),
    ];
    Service::with_conf(&[&conf, more].concat())
}

fn start_by_hand(service: &Service, conf: &str) -> anyhow::Result<Process> {
    let mut command = weir();
    let job_managers = format!("taskmanager.jobmanagers=[\"{}\"]", service.grpc);
    command.args([
        "cluster",
        "taskmanager",
        "--conf",
        &job_managers,
        "--conf",
        conf,
    ]);
    Process::start(
        command.current_dir(service.dir.path()),
        &service.path("manual.log"),
    )
}

#[test]
fn a_rescale_adds_and_removes_task_managers_within_the_limit() -> anyhow::Result<()> {
    let service = eager_service(&[("provisioner.max_task_managers", "3")])?;
    let id = run_job(&service, IDLE, 1);
    wait_for_job(&service, &id, |_| true);
    let rescale =
        |parallelism| service.weir(&["job", "rescale", &id, "--parallelism", parallelism]);
    rescale("7").refuses(&["needs 7 slots", "only 6", "provisioner.max_task_managers"]);
    wait_for_children(&service, 1);
    rescale("5").fine();
    wait_for_children(&service, 3);
    rescale("2").fine();
    wait_for_children(&service, 1);
    assert_eq!(wait_for_job(&service, &id, |_| true)["restarts"], 0);

    service.weir(&["job", "cancel", &id]).fine();
    wait_for_children(&service, 0);
    let root = service.data_dir().join("taskmanager/provisioned");
    eventually("the data directories are deleted", TIMEOUT, || {
        let mut entries = std::fs::read_dir(&root).unwrap().flatten();
        entries.all(|entry| !entry.path().is_dir()).then_some(())
    })
}

#[test]
#[ignore = "long: make test-full"]
fn underused_task_managers_are_consolidated_without_a_restart() -> anyhow::Result<()> {
    let service = eager_service(&[])?;
    let outputs = ["a", "b"].map(|name| service.path(name));
    let scripts = [counter(&outputs[0]), IDLE.to_owned(), counter(&outputs[1])];
    let ids = scripts.map(|sql| {
        let id = run_job(&service, &sql, 1);
        wait_for_job(&service, &id, |_| true);
        id
    });
    wait_for_children(&service, 2);
    service.weir(&["job", "cancel", &ids[1]]).fine();
    wait_for_children(&service, 1);
    for (id, output) in [&ids[0], &ids[2]].into_iter().zip(&outputs) {
        assert_counts_on(output);
        assert_eq!(wait_for_job(&service, id, |_| true)["restarts"], 0);
    }
    Ok(())
}

#[test]
#[ignore = "long: make test-full"]
fn a_terminated_a_crashed_and_a_hung_task_manager_are_replaced() -> anyhow::Result<()> {
    let service = eager_service(&[("provisioner.unresponsive_timeout_ms", "500")])?;
    let output = service.path("out");
    let id = run_job(&service, &counter(&output), 1);
    let mut job = wait_for_job(&service, &id, |_| true);
    for (fault, restarts) in [
        (Signal::SIGTERM, 0),
        (Signal::SIGKILL, 1),
        (Signal::SIGSTOP, 2),
    ] {
        let pid = signal(&service, &hosts(&service, &job)[0], fault);
        let is_gone = || (!service.children().contains(&pid)).then_some(());
        eventually("the process is gone", TIMEOUT, is_gone)?;
        job = wait_for_job(&service, &id, |it| it["attempt"] != job["attempt"]);
        assert_eq!(job["restarts"], restarts, "{fault}");
        assert_counts_on(&output);
    }
    wait_for_children(&service, 1);
    Ok(())
}

#[test]
#[ignore = "long: make test-full"]
fn a_task_manager_started_by_hand_is_used_first_and_never_stopped() -> anyhow::Result<()> {
    let service = eager_service(&[])?;
    let mut stranger = start_by_hand(&service, "taskmanager.instance=unknown")?;
    assert_eq!(
        eventually("it is dismissed", TIMEOUT, || stranger.exit_code())?,
        0
    );
    let mut manual = start_by_hand(&service, "taskmanager.slots=3")?;
    let is_manual = |it: &serde_json::Value| it["slots"] == 3;
    let is_registered = || task_managers(&service).into_iter().find(is_manual);
    eventually("it registers", TIMEOUT, is_registered)?;
    let ids = [(3, 0), (1, 1)].map(|(parallelism, children)| {
        let id = run_job(&service, IDLE, parallelism);
        wait_for_job(&service, &id, |_| true);
        assert_eq!(service.children().len(), children);
        id
    });
    for id in ids {
        service.weir(&["job", "cancel", &id]).fine();
    }
    wait_for_children(&service, 0);
    assert!(manual.is_running() && task_managers(&service).iter().any(is_manual));
    Ok(())
}

#[test]
#[ignore = "long: make test-full"]
fn a_waiting_application_does_not_displace_a_running_one() -> anyhow::Result<()> {
    let service = eager_service(&[("provisioner.max_task_managers", "1")])?;
    let fields = "parallelism: 2\ncheckpoints: {interval: 200ms}";
    service.deploy("prod", IDLE, fields).fine();
    service
        .app(&["deploy", "prod.sql", "--name", "extra", "--no-wait"])
        .fine();
    service.wait_until("extra", "its job exists", |status| {
        status["job"].is_object()
    })?;

    let faster = IDLE.replace("'rows-per-second' = '1'", "'rows-per-second' = '50'");
    service.deploy("prod", &faster, fields).fine();
    signal(&service, &task_managers(&service)[0], Signal::SIGKILL);
    service.wait_until("prod", "it has restarted", |status| {
        status["job"]["restarts"] != 0 && status["job"]["state"] == "RUNNING"
    })?;
    eventually("its status and log name the cause", TIMEOUT, || {
        let names = |command: &str| service.app(&[command, "prod"]).fine().contains("SIGKILL");
        (names("status") && names("logs")).then_some(())
    })?;

    service.app(&["stop", "prod"]).fine();
    service.wait_until_running("extra").map(drop)
}

#[test]
#[ignore = "long: make test-full"]
fn health_says_why_task_managers_do_not_start() -> anyhow::Result<()> {
    let service = eager_service(&[])?;
    // A file in place of the first task manager's data directory.
    let obstacle = service.write("data/taskmanager/provisioned/1/data", "");
    service.write("a.sql", IDLE);
    service
        .app(&["deploy", "a.sql", "--name", "a", "--no-wait"])
        .fine();
    let status = service.wait_until("a", "health names the cause", |status| {
        status["health"]
            .to_string()
            .contains("cannot use taskmanager.data_dir")
    })?;
    assert_eq!(status["health"]["condition"], "WAITING_FOR_CAPACITY");
    std::fs::remove_file(obstacle)?;
    service.wait_until_running("a").map(drop)
}

#[test]
#[ignore = "long: make test-full"]
fn a_new_leader_adopts_the_children_of_the_old_one() -> anyhow::Result<()> {
    let data = tempfile::tempdir()?;
    let conf = [
        ("provisioner.backend", "process"),
        ("provisioner.idle_timeout_ms", "300"),
        ("provisioner.process.orphan_timeout_ms", "500"),
        ("taskmanager.data_dir", data.path().to_str().unwrap()),
    ];
    let mut cluster = Cluster::start(ClusterOptions {
        job_managers: 3,
        job_manager_conf: conf
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .to_vec(),
        ..ClusterOptions::default()
    })?;
    let instances = |cluster: &Cluster| -> Vec<String> {
        let all = cluster.describe().unwrap().task_managers.into_iter();
        all.map(|task_manager| task_manager.instance).collect()
    };
    let id = cluster.submit(&format!("SET 'parallelism.default' = '3'; {IDLE}"), &[])?;
    let before = cluster.wait_for_state(&id, "RUNNING", TIMEOUT)?;
    let adopted = instances(&cluster);
    assert_eq!(adopted.len(), 2);

    cluster.kill_job_manager(cluster.leader()?);
    let are_back = || (instances(&cluster) == adopted).then_some(());
    eventually("the task managers register again", TIMEOUT, are_back)?;
    assert_eq!(cluster.status(&id)?["attempt"], before["attempt"]);
    cluster.call("cancel", &[&id])?;
    eventually("the new leader removes them", TIMEOUT, || {
        let mut entries = std::fs::read_dir(data.path().join("provisioned")).unwrap();
        entries.all(|it| !it.unwrap().path().is_dir()).then_some(())
    })?;
    let logs = cluster.job_managers.iter().flatten().map(Process::log_text);
    assert!(!logs.collect::<String>().contains("starting a task manager"));
    Ok(())
}
