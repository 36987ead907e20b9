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

use crate::service::quick_service;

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
    let service = quick_service();
    write(&service, BY_PAGE, "");
    let dry_run = deploy(&service, &["--dry-run"]);
    assert_eq!(
        (&dry_run["change"], actions(&dry_run)),
        (&"CREATE".into(), vec!["rebuild"; 3])
    );
    service.app(&["status", "clicks"]).refuses(&["not found"]);
    deploy(&service, &[]);
    let job = service.status("clicks")["job_id"].clone();

    for (fields, change, version, parallelism) in [
        ("", "NONE", 1, 1),
        ("snapshots: {schedule: '0 0 1 1 *'}", "POLICY", 2, 1),
        ("parallelism: 2", "RESCALE", 3, 2),
    ] {
        write(&service, BY_PAGE, fields);
        let deployment = deploy(&service, &[]);
        assert_eq!(deployment["change"], change, "{fields}: {deployment}");
        assert_eq!(deployment["version"], version);
        let status = service.status("clicks");
        assert_eq!(
            (&status["job_id"], &status["parallelism"]),
            (&job, &parallelism.into())
        );
    }

    let update = deploy(&service, &["--property", "input.rate=60"]);
    assert_eq!(
        (&update["change"], actions(&update)),
        (&"UPDATE".into(), vec!["keep"; 3])
    );
    assert_ne!(service.status("clicks")["job_id"], job);
}

#[test]
fn a_refused_request_leaves_the_job_untouched_until_its_flag_is_given() {
    let service = quick_service();
    write(&service, BY_PAGE, "");
    deploy(&service, &[]);
    let before = service.status("clicks");
    // The CLI completes the command of the remedy.
    write(&service, BY_VISITOR, "");
    let remedy = [
        "GroupAggregate",
        "`weir app deploy clicks.yaml ",
        " --allow-non-restored-state`",
    ];
    service.app(&["deploy", "clicks.yaml"]).refuses(&remedy);
    service
        .app(&["rollback", "clicks"])
        .refuses(&["no earlier version"]);
    service
        .weir(&["job", "cancel", before["job_id"].as_str().unwrap()])
        .refuses(&["weir app stop clicks --force"]);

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

    let dropping = deploy(&service, &["--allow-non-restored-state"]);
    assert!(actions(&dropping).contains(&"drop"), "{dropping}");
    service
        .app(&["rollback", "clicks"])
        .refuses(&["--allow-repeated-output"]);
    let rollback = service.app(&["rollback", "clicks", "--allow-repeated-output"]);
    rollback.fine();
    assert!(
        rollback.err.contains("starts from snapshot"),
        "{rollback:?}"
    );
    assert_eq!(service.status("clicks")["version"], 1);
}

#[test]
#[ignore = "long: make test-full"]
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
