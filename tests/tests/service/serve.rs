//! `weir serve`: its endpoints, its errors, and how it stops and starts again.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::process::Command;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::{Pid, getpgid};
use weir_tests::eventually::eventually;
use weir_tests::metrics::{get, scrape, values, values_with};
use weir_tests::ports::free_port;
use weir_tests::process::{Process, run_with_input, weir};
use weir_tests::said::said;
use weir_tests::service::{Service, ServiceOptions, TIMEOUT};

use super::provisioning::support::*;

const FAST_CHECKPOINTS: &str = "checkpoints: {interval: 300ms}";

fn status_line(service: &Service, headers: &str) -> String {
    let mut stream = TcpStream::connect(&service.http).unwrap();
    write!(
        stream,
        "GET /metrics HTTP/1.1\r\n{headers}\r\nConnection: close\r\n\r\n"
    )
    .unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response.lines().next().unwrap().to_owned()
}

#[test]
fn a_plain_job_has_snapshot_directories_and_metrics_without_configuration() -> anyhow::Result<()> {
    let service = Service::with_conf(&[("taskmanager.slots", "1")])?;
    let next = format!(
        "weir app deploy job.sql --name my-app --jobmanager {}",
        service.grpc
    );
    let id = run_job(&service, IDLE, 2);
    wait_for_job(&service, &id, |_| true);
    assert!(service.log_text().contains(&next));
    let savepoint = service.weir(&["job", "savepoint", &id]);
    let data = service.data_dir().canonicalize()?;
    assert!(
        savepoint
            .fine()
            .contains(data.join("savepoints").to_str().unwrap())
    );
    assert!(data.join("checkpoints").join(&id).is_dir());
    for name in [
        "",
        "jobmanager",
        "taskmanager",
        "checkpoints",
        "applications",
    ] {
        assert_eq!(
            data.join(name).metadata()?.permissions().mode() & 0o777,
            0o700
        );
    }

    let page = eventually("all task managers report", TIMEOUT, || {
        let page = scrape(&service.http);
        let parts = ["task_manager=\"tm-", "holder=\"rocksdb\""];
        (values_with(&page, "weir_memory_limit_bytes", &parts).len() == 3).then_some(page)
    })?;
    assert_eq!(values(&page, "weir_provisioned_task_managers"), [3.0]);
    let mut promtool = Command::new("promtool");
    let findings = run_with_input(promtool.args(["check", "metrics"]), &page, TIMEOUT)?;
    let findings = String::from_utf8_lossy(&findings.stderr);
    // Released names keep their units.
    assert!(
        findings.lines().all(|line| line.contains("unit")),
        "{findings}"
    );

    assert!(get(&service.http, "/healthz").0.contains("200"));
    assert!(status_line(&service, "Host: rebound.example").contains("403"));
    let foreign = format!("Host: {}\r\nOrigin: https://site.example", service.http);
    assert!(status_line(&service, &foreign).contains("403"));
    Ok(())
}

#[test]
fn unusable_addresses_directories_and_limits_are_refused() -> anyhow::Result<()> {
    let service = Service::start()?;
    let taken = TcpListener::bind("127.0.0.1:0")?;
    let taken = taken.local_addr()?.to_string();
    let serve = |directory: &str, http: &str, grpc: &str, more: &[&str]| {
        let mut command = weir();
        command.args([
            "serve",
            "--data-dir",
            directory,
            "--http",
            http,
            "--grpc",
            grpc,
        ]);
        said(command.args(more).current_dir(service.dir.path()))
    };
    let free = "127.0.0.1:0";
    serve("other", &taken, free, &[]).refuses(&[&taken, "already in use", "--http"]);
    serve("other", free, &taken, &[]).refuses(&[&taken, "already in use", "--grpc"]);
    serve("other", "0.0.0.0:0", free, &[]).refuses(&["--http", "authentication is off"]);
    serve("other", free, "0.0.0.0:0", &[]).refuses(&["--grpc", "authentication is off"]);
    serve("serve.log", free, free, &[]).refuses(&["serve.log", "not a directory"]);
    serve("data", free, free, &[]).refuses(&["in use by another `weir serve`", "--data-dir"]);
    serve(
        "other",
        free,
        free,
        &["--conf", "provisioner.min_task_managers=99"],
    )
    .refuses(&["exceeds provisioner.max_task_managers"]);
    wait_for_children(&service, 1);
    Ok(())
}

#[test]
fn ctrl_c_leaves_no_child_and_applications_resume_on_other_ports() -> anyhow::Result<()> {
    let mut service = Service::stopped(ServiceOptions::default())?;
    // As from a shell: in its own process group, and with a relative directory.
    let mut command = weir();
    command.args(["serve", "--data-dir", "./data", "--http", &service.http]);
    command.args(["--grpc", &service.grpc]).process_group(0);
    let marked = service.serve_command();
    command.envs(
        marked
            .get_envs()
            .filter_map(|(key, value)| Some((key, value?))),
    );
    let log = service.path("serve.log");
    let mut process = Process::start(command.current_dir(service.dir.path()), &log)?;
    let is_up = || service.log_text().contains("Weir is running").then_some(());
    eventually("the service is up", TIMEOUT, is_up)?;
    let output = service.path("out");
    service
        .deploy("a", &counter(&output), FAST_CHECKPOINTS)
        .fine();
    assert_counts_on(&output);

    let group = Pid::from_raw(process.id() as i32);
    let in_group = |pid: &u32| getpgid(Some(Pid::from_raw(*pid as i32))) == Ok(group);
    assert_eq!(service.children().into_iter().filter(in_group).count(), 1);
    killpg(group, Signal::SIGINT)?;
    assert_eq!(eventually("it exits", TIMEOUT, || process.exit_code())?, 0);
    assert_eq!(service.children(), [0; 0]);

    service.grpc = format!("127.0.0.1:{}", free_port());
    service.restart()?;
    assert_counts_on(&output);
    assert_eq!(service.terminate()?, Some(0));
    assert_eq!(service.children(), [0; 0]);
    Ok(())
}

#[test]
#[ignore = "long: make test-full"]
fn after_kill_9_children_are_adopted_or_replaced() -> anyhow::Result<()> {
    let mut service = Service::with_conf(&[("provisioner.process.orphan_timeout_ms", "10 min")])?;
    let output = service.path("out");
    service
        .deploy("a", &counter(&output), FAST_CHECKPOINTS)
        .fine();
    assert_counts_on(&output);
    let (children, before) = (service.children(), service.wait_until_running("a")?);

    service.kill_server();
    service.restart()?;
    assert_counts_on(&output);
    assert_eq!(service.children(), children);
    assert_eq!(
        service.status("a")["job"]["attempt"],
        before["job"]["attempt"]
    );

    // The old children cannot reach the new port.
    service.kill_server();
    service.grpc = format!("127.0.0.1:{}", free_port());
    service.restart()?;
    assert_counts_on(&output);
    assert!(service.children().iter().all(|pid| !children.contains(pid)));
    Ok(())
}

#[test]
fn children_keep_secrets_off_their_command_line_and_do_not_stay_orphans() -> anyhow::Result<()> {
    let mut service = Service::with_conf(&[
        ("provisioner.process.orphan_timeout_ms", "500"),
        ("s3.secret_access_key", "planted-secret"),
    ])?;
    wait_for_children(&service, 1);
    let command_line = std::fs::read_to_string(format!("/proc/{}/cmdline", service.children()[0]))?;
    assert!(command_line.ends_with("\0taskmanager\0"), "{command_line}");
    let mut grep = Command::new("grep");
    let found = grep
        .args(["-rl", "planted-secret"])
        .arg(service.dir.path())
        .output()?;
    assert_eq!(String::from_utf8_lossy(&found.stdout), "");
    service.kill_server();
    eventually("the orphan exits", TIMEOUT, || {
        service.children().is_empty().then_some(())
    })?;
    assert!(
        service
            .log_text()
            .contains("the job manager that started this task manager is gone")
    );
    Ok(())
}

#[test]
fn a_port_for_the_task_managers_is_reported_as_ignored() -> anyhow::Result<()> {
    let address = format!("127.0.0.1:{}", free_port());
    let service = Service::with_conf(&[("taskmanager.bind", &address)])?;
    let log = service.log_text();
    assert!(log.contains("of taskmanager.bind is ignored"), "{log}");
    Ok(())
}
