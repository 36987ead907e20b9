//! How deployments are classified, and requests that are refused without changing anything.

mod grpc;

use serde_json::{Value, json};
use tonic::transport::Channel;
use tonic::{Response, Status};
use weir_proto::transport::connect;
use weir_proto::v1::application_service_client::ApplicationServiceClient;
use weir_tests::eventually::eventually;
use weir_tests::ports::free_port;
use weir_tests::said::said;
use weir_tests::service::{Service, ServiceOptions, TIMEOUT};

const TABLES: &str = "CREATE TABLE clicks (page INT, visitor INT) WITH ('connector' = 'datagen',
    'rows-per-second' = '${input.rate}', 'fields.page.min' = '1', 'fields.page.max' = '9');
CREATE TABLE totals (k INT, n BIGINT) WITH ('connector' = 'blackhole');";
const BY_PAGE: &str = "INSERT INTO totals SELECT page, COUNT(*) FROM clicks GROUP BY page;";
const BY_VISITOR: &str =
    "INSERT INTO totals SELECT visitor, COUNT(*) FROM clicks GROUP BY visitor;";
const FIELDS: &str = "properties: {input: {rate: 50}}\ncheckpoints: {interval: 200ms}";

/// A blocking client of `ApplicationService`.
pub struct Api(String);

impl Api {
    pub fn at(address: &str) -> Self {
        Self(address.to_owned())
    }

    pub fn call<T>(
        &self,
        call: impl AsyncFnOnce(ApplicationServiceClient<Channel>) -> Result<Response<T>, Status>,
    ) -> Result<T, Status> {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        runtime.enable_all().build().unwrap().block_on(async {
            let client = ApplicationServiceClient::new(connect(&self.0, None).unwrap());
            call(client).await.map(Response::into_inner)
        })
    }
}

/// Writes the files of the application `clicks`.
fn write(service: &Service, query: &str, more_fields: &str) {
    service.write("clicks.sql", format!("{TABLES}\n{query}"));
    let file = format!("name: clicks\ncode: clicks.sql\n{FIELDS}\n{more_fields}\n");
    service.write("clicks.yaml", file);
}

fn deploy(service: &Service, flags: &[&str]) -> Value {
    service.app_json(&[&["deploy", "clicks.yaml"], flags].concat())
}

fn actions(deployment: &Value) -> Vec<&str> {
    let effects = deployment["effects"].as_array().unwrap().iter();
    effects.map(|it| it["action"].as_str().unwrap()).collect()
}

#[test]
fn only_a_changed_plan_replaces_the_job() {
    let service = Service::start().unwrap();
    write(&service, BY_PAGE, "");
    let dry_run = deploy(&service, &["--dry-run"]);
    assert_eq!(
        (&dry_run["change"], actions(&dry_run)),
        (&"CREATE".into(), vec!["rebuild"; 3])
    );
    service.app(&["status", "clicks"]).refuses(&["not found"]);
    deploy(&service, &[]);
    let job = service.status("clicks")["job_id"].clone();

    let commented = format!("-- Counts clicks.\n{BY_PAGE}");
    let schedule = "snapshots: {schedule: '0 0 1 1 *'}";
    for (query, fields, change, version, parallelism) in [
        (BY_PAGE, "", "NONE", 1, 1),
        (BY_PAGE, schedule, "POLICY", 2, 1),
        (&commented, schedule, "POLICY", 3, 1),
        (BY_PAGE, "parallelism: 2", "RESCALE", 4, 2),
        (BY_PAGE, "parallelism: 2", "NONE", 4, 2),
        (BY_PAGE, "", "RESCALE", 5, 1),
    ] {
        write(&service, query, fields);
        let deployment = deploy(&service, &[]);
        assert_eq!(deployment["change"], change, "{fields}: {deployment}");
        assert_eq!(deployment["version"], version);
        let status = service.status("clicks");
        assert_eq!(
            (&status["job_id"], &status["parallelism"]),
            (&job, &parallelism.into())
        );
    }

    write(
        &service,
        BY_PAGE,
        "settings: {state.checkpoints.dir: /elsewhere}",
    );
    let warnings = deploy(&service, &["--dry-run"])["warnings"].to_string();
    assert!(
        warnings.contains("'execution.checkpointing.dir' is ignored"),
        "{warnings}"
    );
    write(&service, BY_PAGE, "");
    let update = deploy(&service, &["--property", "input.rate=60"]);
    assert_eq!(
        (&update["change"], actions(&update)),
        (&"UPDATE".into(), vec!["keep"; 3])
    );
    assert_ne!(service.status("clicks")["job_id"], job);
}

#[test]
fn refused_requests_leave_the_running_job_untouched() {
    let service = Service::start().unwrap();
    write(&service, BY_PAGE, "");
    deploy(&service, &[]);
    let before = service.status("clicks");
    let filtered = BY_PAGE.replace("GROUP", "WHERE visitor > 0 GROUP");
    let adaptive = format!("SET 'jobmanager.scheduler' = 'adaptive'; {BY_PAGE}");
    let unrelated = "CREATE TABLE other (k INT, n BIGINT) WITH ('connector' = 'datagen');
        INSERT INTO totals SELECT * FROM other;";
    let drop_state = " --allow-non-restored-state`";
    let refusals: [(&str, &str, &[&str]); 8] = [
        (BY_VISITOR, "", &["version 1", "GroupAggregate", drop_state]),
        (
            &filtered,
            "",
            &["allow-changed-filters: true` under `settings:`"],
        ),
        (unrelated, "", &["clicks", "`weir app deploy clicks.yaml "]),
        (&adaptive, "", &["jobmanager.scheduler", "`autoscaling:`"]),
        (
            BY_PAGE,
            "settings: {execution.savepoint.path: /s}",
            &["--from-savepoint"],
        ),
        (
            BY_PAGE,
            "settings: {table.exec.state.tll: 1d}",
            &["table.exec.state.ttl"],
        ),
        (
            BY_PAGE,
            "parallelism: 200",
            &["parallelism: 200 exceeds", "128"],
        ),
        (&BY_PAGE.replace("page,", "pgae,"), "", &["line 4", "pgae"]),
    ];
    for (query, fields, parts) in refusals {
        write(&service, query, fields);
        service.app(&["deploy", "clicks.yaml"]).refuses(parts);
    }
    write(&service, BY_PAGE, "");
    for (flag, source) in [
        ("--from-snapshot", "monday"),
        ("--from-savepoint", "/no/savepoint"),
    ] {
        service
            .app(&["deploy", "clicks.yaml", flag, source])
            .refuses(&[source]);
    }
    service
        .app(&["rollback", "clicks"])
        .refuses(&["no earlier version"]);
    service
        .app(&["rollback", "clicks", "--to", "7"])
        .refuses(&["no version 7"]);
    let job = before["job_id"].as_str().unwrap();
    let job_commands: [(&[&str], &str); 4] = [
        (&["cancel", job], "weir app stop clicks --force"),
        (&["stop", job], "weir app stop clicks"),
        (&["savepoint", job], "weir app snapshot clicks"),
        (&["rescale", job, "--parallelism", "2"], "weir app deploy"),
    ];
    for (command, advice) in job_commands {
        service
            .weir(command)
            .refuses(&["application 'clicks'", advice]);
    }

    let after = service.status("clicks");
    for field in [
        "/job_id",
        "/job/attempt",
        "/job/state",
        "/version",
        "/operation/id",
    ] {
        assert_eq!(
            after.pointer(field).unwrap(),
            before.pointer(field).unwrap()
        );
    }
}

#[test]
fn rollback_and_start_check_the_state_first() {
    let service = Service::start().unwrap();
    write(&service, BY_PAGE, "");
    deploy(&service, &[]);
    let has_rows =
        |status: &Value| status["job"]["checkpoints"][0]["checkpoint_id"].as_u64() > Some(3);
    service.wait_until("clicks", "state", has_rows).unwrap();
    write(&service, BY_VISITOR, "");
    let dry_run = deploy(&service, &["--dry-run", "--allow-non-restored-state"]);
    assert!(actions(&dry_run).contains(&"drop"), "{dry_run}");
    let dry_run = deploy(&service, &["--dry-run", "--no-state"]);
    assert_eq!(
        actions(&dry_run),
        ["rebuild", "rebuild", "rebuild", "drop", "drop"]
    );
    deploy(&service, &["--allow-non-restored-state"]);
    service.wait_until("clicks", "state", has_rows).unwrap();
    service.app(&["snapshot", "clicks", "by-visitor"]).fine();

    let job = service.status("clicks")["job_id"].clone();
    let parts = [
        "GroupAggregate",
        "--allow-repeated-output",
        "output to 'totals'",
    ];
    service.app(&["rollback", "clicks"]).refuses(&parts);
    assert_eq!(service.status("clicks")["job_id"], job);
    let rollback = service.app(&["rollback", "clicks", "--allow-repeated-output"]);
    rollback.fine();
    assert!(rollback.err.contains("is written again"), "{rollback:?}");
    assert_eq!(service.status("clicks")["version"], 1);

    service.app(&["stop", "clicks"]).fine();
    let start = ["start", "clicks", "--from-snapshot", "by-visitor"];
    let parts = [
        "snapshot 'by-visitor'",
        "`weir app start clicks --from-snapshot by-visitor ",
        " --allow-non-restored-state`",
    ];
    service.app(&start).refuses(&parts);
    service
        .app(&["deploy", "clicks.yaml"])
        .refuses(&["GroupAggregate"]);
    assert_eq!(service.status("clicks")["status"], "READY");
    service
        .app(&[&start[..], &["--allow-non-restored-state"]].concat())
        .fine();
}

#[test]
fn a_password_in_the_properties_does_not_reach_a_viewer() {
    const PASSWORD: &str = "planted-password";
    let mut service = Service::stopped(ServiceOptions::default()).unwrap();
    let token = |role: &str| format!("{role}-token-0123456789");
    let tokens = ["viewer", "operator"]
        .map(|role| json!({"name": role, "role": role, "file": service.write(role, token(role))}));
    service.write("weir.yaml", json!({"auth": {"tokens": tokens}}).to_string());
    service.options.arguments = vec!["--config".to_owned(), "weir.yaml".to_owned()];
    service.restart().unwrap();
    let run = |role: &str, arguments: &[&str]| {
        let output = said(service.command(arguments).env("WEIR_TOKEN", token(role)));
        output.fine().to_owned()
    };
    let script = format!(
        "CREATE TABLE t (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '5');
         CREATE TABLE o (n INT) WITH ('connector' = 'jdbc', 'table-name' = 'o', 'username' = 'weir',
           'url' = 'jdbc:postgresql://127.0.0.1:{}/db', 'password' = '${{db.word}}');
         INSERT INTO o SELECT n FROM t;",
        free_port()
    );
    service.write("db.sql", script);
    let property = format!("db.word={PASSWORD}");
    let deploy = [
        "app",
        "deploy",
        "db.sql",
        "--name",
        "db",
        "--no-wait",
        "--skip-connection-checks",
        "--property",
        &property,
    ];
    run("operator", &deploy);
    let read = |role, command| run(role, &["app", command, "db", "--format", "json"]);
    let has_failed = || {
        read("viewer", "logs")
            .contains("cannot connect")
            .then_some(())
    };
    eventually("a connection failure", TIMEOUT, has_failed).unwrap();

    assert!(read("operator", "status").contains(PASSWORD));
    assert!(read("viewer", "status").contains("******"));
    for command in ["status", "history", "logs"] {
        assert!(!read("viewer", command).contains(PASSWORD), "{command}");
    }
}
