//! Without configuration, other users of the machine get neither a connection nor a file.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;

use serde_json::json;
use weir_tests::eventually::eventually;
use weir_tests::process::{Process, can_switch_users, weir, weir_at, weir_binary};
use weir_tests::said::{Said, said};
use weir_tests::service::{Service, ServiceOptions};
use weir_tests::sockets;

use super::site::{ENDLESS, Site, WAIT};
use crate::service::provisioning::support::{assert_counts_on, counter, wait_for_children};

const REFUSAL: &str = "only the operating system user who started it";

/// The user keeps the right to read the binary and its libraries, which may be in root's home directory.
fn as_nobody(program: &Path) -> Command {
    let mut command = weir_at(Path::new("setpriv"));
    command.args(["--reuid=65534", "--regid=65534", "--clear-groups"]);
    command.args([
        "--inh-caps=+dac_read_search",
        "--ambient-caps=+dac_read_search",
    ]);
    command.arg(program);
    command
}

fn list_jobs(mut weir: Command, address: &str) -> Said {
    said(weir.args(["job", "list", "--jobmanager", address]))
}

/// The response's body, followed by its status.
fn fetch(mut curl: Command, service: &Service, path: &str, options: &[&str]) -> String {
    curl.args(["--silent", "--noproxy", "*", "--write-out", "%{http_code}"]);
    let url = format!("http://{}{path}", service.http);
    said(curl.args(options).arg(url)).fine().to_owned()
}

fn listeners(pid: u32) -> Vec<String> {
    let listening = sockets::of(pid).into_iter().filter(|socket| socket.listens);
    Vec::from_iter(listening.map(|socket| format!("127.0.0.1:{}", socket.local_port)))
}

const LIST_APPLICATIONS: [&str; 6] = [
    "--header",
    "x-amz-target: KinesisAnalytics_20180523.ListApplications",
    "--header",
    "content-type: application/x-amz-json-1.1",
    "--data",
    "{}",
];

#[test]
fn the_service_refuses_other_users_until_it_is_opened() -> anyhow::Result<()> {
    if !can_switch_users() {
        return Ok(());
    }
    let curl = || as_nobody(Path::new("curl"));
    let mut service = Service::start()?;
    wait_for_children(&service, 1);
    let task_manager = listeners(service.children()[0]).remove(0);
    for address in [&service.grpc, &task_manager] {
        list_jobs(as_nobody(&weir_binary()), address).refuses(&[REFUSAL, "auth.tokens"]);
    }
    for path in ["/ui/", "/jobs", "/v1/info", "/metrics", "/auth/session"] {
        let response = fetch(curl(), &service, path, &[]);
        assert!(
            response.contains(REFUSAL) && response.ends_with("403"),
            "{path}: {response}"
        );
    }
    assert!(fetch(curl(), &service, "/", &LIST_APPLICATIONS).contains(REFUSAL));
    assert!(fetch(curl(), &service, "/healthz", &[]).ends_with("200"));
    list_jobs(weir(), &service.grpc).fine();

    service.terminate()?;
    service.options.conf = vec![("auth.allow_anonymous".to_owned(), "true".to_owned())];
    service.restart()?;
    list_jobs(as_nobody(&weir_binary()), &service.grpc).fine();
    assert!(fetch(curl(), &service, "/jobs", &[]).ends_with("200"));
    Ok(())
}

#[test]
fn the_embedded_cluster_refuses_other_users_whatever_is_configured() -> anyhow::Result<()> {
    if !can_switch_users() {
        return Ok(());
    }
    let site = Site::new();
    for auth in [site.tokens(), json!({"allow_anonymous": true})] {
        let temporary = tempfile::tempdir()?;
        let mut command = weir();
        command
            .args(["sql", "-e", ENDLESS])
            .env("TMPDIR", temporary.path());
        command.envs(site.configure(json!({"auth": auth})));
        let process = Process::start(&mut command, &site.path("log"))?;
        let addresses = eventually("both roles listen", WAIT, || {
            let folder = std::fs::read_dir(temporary.path())
                .ok()?
                .next()?
                .ok()?
                .path();
            folder
                .join("taskmanager")
                .exists()
                .then(|| listeners(process.id()))
        })?;
        assert_eq!(addresses.len(), 2);
        for address in addresses {
            list_jobs(as_nobody(&weir_binary()), &address).refuses(&[REFUSAL]);
        }
        for entry in std::fs::read_dir(temporary.path())? {
            assert_eq!(entry?.metadata()?.mode() & 0o077, 0);
        }
    }
    Ok(())
}

#[test]
#[ignore = "long: make test-full"]
fn the_local_token_counts_only_for_the_own_user() -> anyhow::Result<()> {
    let site = Site::new();
    let mut auth = site.tokens();
    auth["local_token_file"] = json!(site.path("viewer.token"));
    let mut service = Service::with_options(ServiceOptions {
        environment: site.configure(json!({"auth": auth})),
        ..ServiceOptions::default()
    })?;
    list_jobs(weir(), &service.grpc).fine();
    service.app(&["stop", "absent"]).refuses(&["viewer"]);
    let curl = || Command::new("curl");
    for (path, options) in [
        ("/jobs", &[][..]),
        ("/auth/session", &[]),
        ("/", &LIST_APPLICATIONS),
    ] {
        let response = fetch(curl(), &service, path, options);
        assert!(response.ends_with("200"), "{path}: {response}");
    }
    for header in ["Origin: https://site.example", "Host: rebound.example"] {
        assert!(fetch(curl(), &service, "/jobs", &["--header", header]).ends_with("403"));
    }
    service.client_token = Some("a-token-that-nobody-has".to_owned());
    service.weir(&["job", "list"]).refuses(&["unknown token"]);
    if can_switch_users() {
        list_jobs(as_nobody(&weir_binary()), &service.grpc).refuses(&["no bearer token"]);
        assert!(fetch(as_nobody(Path::new("curl")), &service, "/jobs", &[]).ends_with("401"));
    }
    Ok(())
}

#[test]
fn no_role_starts_beyond_loopback_without_authentication() {
    let directory = tempfile::tempdir().unwrap();
    for role in ["jobmanager", "taskmanager"] {
        let mut command = weir();
        command.args(["cluster", role, "--conf", &format!("{role}.bind=0.0.0.0:0")]);
        command.args(["--conf", &format!("{role}.advertise=127.0.0.1:1")]);
        said(command.current_dir(directory.path()))
            .refuses(&["without authentication", "auth.allow_anonymous"]);
    }
}

#[track_caller]
fn assert_private(path: &Path) {
    // A checkpoint may have been replaced since it was listed.
    let Ok(metadata) = path.metadata() else {
        return;
    };
    assert_eq!(metadata.mode() & 0o077, 0, "{}", path.display());
    for entry in std::fs::read_dir(path).into_iter().flatten().flatten() {
        assert_private(&entry.path());
    }
}

#[test]
fn plans_and_state_are_private_and_output_follows_the_umask() -> anyhow::Result<()> {
    let mut service = Service::stopped(ServiceOptions::default())?;
    let [storage, exported, plan, output] =
        ["storage", "exported", "plan.json", "out"].map(|name| service.path(name));
    let url = storage.display().to_string();
    service.options.conf = vec![("applications.storage".to_owned(), url)];
    service.restart()?;
    let script = counter(&output);
    service
        .deploy("a", &script, "checkpoints: {interval: 300ms}")
        .fine();
    assert_counts_on(&output);
    service.app(&["snapshot", "a", "one"]).fine();
    service
        .app(&["export-snapshot", "a", "one", exported.to_str().unwrap()])
        .fine();
    let compile = format!("COMPILE PLAN '{}' FOR INSERT INTO", plan.display());
    said(weir().args(["sql", "-e", &script.replace("INSERT INTO", &compile)])).fine();
    for path in [storage, exported, plan] {
        assert!(path.exists(), "{}", path.display());
        assert_private(&path);
    }

    let by_umask = service.write("reference", "").metadata()?.mode();
    let mut parts = std::fs::read_dir(&output)?.flatten();
    let part = parts.find(|entry| entry.file_name().to_string_lossy().starts_with("part-"));
    assert_eq!(part.unwrap().metadata()?.mode(), by_umask);
    Ok(())
}
