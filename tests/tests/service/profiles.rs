//! Two teams under `weir serve`. `tests/image` has the isolation that only pods give.

mod trial;

use serde_json::{Value, json};
use weir_proto::transport::{Credentials, Token};
use weir_proto::v1;
use weir_proto::v1::job_manager_control_client::JobManagerControlClient;
use weir_tests::eventually::eventually;
use weir_tests::said::{Said, said};
use weir_tests::service::{Service, ServiceOptions, TIMEOUT};
use weir_tests::tier;

const IDLE: &str = "CREATE TEMPORARY TABLE s (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '1');
    CREATE TEMPORARY TABLE t (n INT) WITH ('connector' = 'blackhole'); INSERT INTO t SELECT n FROM s;";
const DENIED: &[&str] = &["permission denied"];

fn token(user: &str) -> String {
    format!("{user}-token-0123456789")
}

fn configure(service: &Service, has_profiles: bool) {
    let user = |name: &str, role: &str, limit: &str, values: Value| {
        let file = service.write(&format!("tokens/{name}"), token(name));
        json!({"name": name, "role": role, "file": file, limit: values})
    };
    let mut config = json!({
        "auth": {"tokens": [
            user("admin", "admin", "profiles", json!(["*"])),
            user("shop", "operator", "profiles", json!(["shop"])),
            user("pay", "operator", "profiles", json!(["pay"])),
            user("ads", "operator", "applications", json!(["ads-"])),
        ]},
        "applications": {"rollback_window_ms": 0},
        "provisioner": {"spare_slots": 0},
    });
    for name in ["default", "shop", "pay"]
        .into_iter()
        .filter(|_| has_profiles)
    {
        service.write(&format!("secrets/{name}/{name}-file"), "in.csv");
        service.write(&format!("{name}/in.csv"), "7\n");
        config["profiles"][name] = json!({
            "data_locations": [service.path(name), service.path("common")],
            "secrets": {"directories": [service.path("secrets").join(name)]},
            "namespaces": [name],
            "user_code": name == "shop",
            "max_slots": 2,
        });
    }
    service.write("weir.yaml", config.to_string());
}

fn start(has_profiles: bool) -> Service {
    let arguments = vec!["--config".to_owned(), "weir.yaml".to_owned()];
    let mut service = Service::stopped(ServiceOptions {
        arguments,
        ..Default::default()
    })
    .unwrap();
    configure(&service, has_profiles);
    service.client_token = Some(token("admin"));
    service.restart().unwrap();
    service
}

fn run_as(service: &Service, user: &str, arguments: &[&str]) -> Said {
    said(service.command(arguments).env("WEIR_TOKEN", token(user)))
}

fn query(service: &Service, team: &str, script: &str) -> Said {
    let script = format!("SET 'execution.profile' = '{team}'; {script}");
    run_as(
        service,
        team,
        &["sql", "--quiet", "--format", "json", "-e", &script],
    )
}

fn file_table(service: &Service, path: &str) -> String {
    format!(
        "(n BIGINT) WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv');",
        service.path(path).display()
    )
}

fn snapshot_paths(service: &Service, name: &str) -> Vec<String> {
    let snapshots = service.app_json_lines(&["snapshots", name]).into_iter();
    snapshots
        .map(|snapshot| snapshot["path"].as_str().unwrap().to_owned())
        .collect()
}

#[test]
fn a_team_has_only_the_jobs_data_secrets_and_catalog_of_its_profile() {
    let service = start(true);
    let shop = |arguments: &[&str]| run_as(&service, "shop", arguments);
    service.deploy("ledger", IDLE, "profile: pay").fine();
    service.app(&["snapshot", "ledger", "kept"]).fine();
    let job = service.status("ledger")["job_id"]
        .as_str()
        .unwrap()
        .to_owned();

    assert_eq!(shop(&["app", "list", "--format", "json"]).fine(), "");
    assert!(!shop(&["job", "list"]).fine().contains(&job));
    let commands = [
        "status",
        "logs",
        "sample",
        "state",
        "stacks",
        "history",
        "snapshots",
        "snapshot",
        "stop",
        "rollback",
        "delete",
    ];
    for command in tier::sample(commands, 4) {
        shop(&["app", command, "ledger"]).refuses(DENIED);
    }
    for command in tier::sample(["status", "cancel", "savepoint", "sample", "stacks"], 3) {
        shop(&["job", command, &job]).refuses(DENIED);
    }
    let splits = "SELECT COUNT(*) FROM source_s_splits";
    run_as(&service, "pay", &["app", "state", "ledger", splits]).fine();
    shop(&["app", "deploy", "ledger.yaml", "--profile", "shop"]).refuses(DENIED);
    shop(&["app", "deploy", "ledger.yaml", "--name", "own"]).refuses(DENIED);
    shop(&["job", "run", "ledger.sql"]).refuses(&["'default'", "execution.profile"]);
    let own = [
        "app",
        "deploy",
        "ledger.yaml",
        "--name",
        "own",
        "--profile",
        "shop",
    ];
    let snapshot = &snapshot_paths(&service, "ledger")[0];
    shop(&[&own[..], &["--from-savepoint", snapshot]].concat()).refuses(&["is not allowed"]);

    let read = |path: &str| {
        query(
            &service,
            "shop",
            &format!(
                "CREATE TEMPORARY TABLE f {} SELECT n FROM f;",
                file_table(&service, path)
            ),
        )
    };
    assert_eq!(read("shop/${secret:shop-file}").fine().trim(), r#"{"n":7}"#);
    read("shop/${secret:pay-file}").refuses(&["secret 'pay-file' does not exist"]);
    // With a secret in the path, only the task manager can tell.
    for path in ["pay/in.csv", "pay/${secret:shop-file}"] {
        read(path).refuses(&["outside of the data locations of profile 'shop'"]);
    }

    let catalog = "CREATE CATALOG pay WITH ('type' = 'generic_in_memory'); USE CATALOG pay;";
    query(
        &service,
        "pay",
        &format!("{catalog} CREATE TABLE f {}", file_table(&service, "pay")),
    )
    .fine();
    query(&service, "shop", "USE CATALOG pay;").refuses(&["pay"]);
    query(
        &service,
        "shop",
        &format!(
            "{catalog} CREATE TABLE f {}",
            file_table(&service, "common")
        ),
    )
    .fine();
    assert_eq!(
        query(&service, "pay", "USE CATALOG pay; SELECT n FROM f;")
            .fine()
            .trim(),
        r#"{"n":7}"#
    );
    service
        .deploy(
            "other",
            &format!("USE CATALOG pay; {IDLE}"),
            "profile: shop",
        )
        .refuses(&["pay"]);
    assert_eq!(service.status("ledger")["job"]["restarts"], 0);
}

#[test]
fn the_token_of_a_profile_speaks_only_for_its_task_managers_and_jobs() {
    let service = start(true);
    service.deploy("ledger", IDLE, "profile: pay").fine();
    let job_id = service.status("ledger")["job_id"]
        .as_str()
        .unwrap()
        .to_owned();
    let listed = service.weir(&["cluster", "taskmanager", "list", "--format", "json"]);
    let pay: Value = serde_json::from_str(listed.fine()).unwrap();
    assert_eq!(pay["profile"], "pay");
    let text = |field: &str| pay[field].as_str().unwrap().to_owned();
    let secret = std::fs::read_to_string(service.data_dir().join("cluster-token-shop")).unwrap();
    let credentials = Credentials {
        tls: None,
        token: Some(Token::fixed(&secret, "").unwrap()),
    };
    let registration = |task_manager_id: String, profile: &str| v1::RegisterTaskManagerRequest {
        cluster_id: "weir".to_owned(),
        task_manager_id,
        address: text("address"),
        instance: text("instance"),
        slots: 1,
        max_job_graph_version: weir_proto::JOB_GRAPH_VERSION,
        profile: profile.to_owned(),
        ..Default::default()
    };
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let mut client = JobManagerControlClient::new(credentials.connect(&service.grpc).unwrap());
        let mut denials = Vec::new();
        for (id, profile) in [
            ("x".to_owned(), "pay"),
            ("x".to_owned(), ""),
            (text("id"), "shop"),
        ] {
            denials.push(
                client
                    .register_task_manager(registration(id, profile))
                    .await
                    .unwrap_err(),
            );
        }
        // The address and the instance name of another profile's task manager displace nothing.
        client
            .register_task_manager(registration("x".to_owned(), "shop"))
            .await
            .unwrap();
        let heartbeat = v1::HeartbeatRequest {
            cluster_id: "weir".to_owned(),
            task_manager_id: text("id"),
            draining: true,
            ..Default::default()
        };
        denials.push(client.heartbeat(heartbeat).await.unwrap_err());
        let fence = Some(v1::Fence {
            cluster_id: "weir".to_owned(),
            job_id,
            attempt: 1,
            leader_term: 0,
        });
        let report = v1::ReportSubtaskRequest {
            fence,
            task_manager_id: "x".to_owned(),
            ..Default::default()
        };
        denials.push(client.report_subtask(report).await.unwrap_err());
        assert!(
            denials
                .iter()
                .all(|status| status.code() == tonic::Code::PermissionDenied),
            "{denials:?}"
        );
    });
    service.app(&["snapshot", "ledger"]).fine();
    assert_eq!(service.status("ledger")["job"]["restarts"], 0);
}

/// SECURITY.md warns of this.
#[test]
#[ignore = "long: make test-full"]
fn user_code_reads_the_files_of_the_service() {
    let environment = crate::compatibility::python::environment();
    let mut service = start(true);
    service.kill_all();
    service.options.environment.clone_from(&environment);
    service.restart().unwrap();
    service.write("files.py", "from weir import udf\n@udf\ndef content(path: str) -> str:\n    return open(path).read()\n");
    let read = |team: &str| {
        let script = format!(
            "SET 'execution.profile' = '{team}'; SET 'python.files' = 'files.py';
             CREATE TEMPORARY FUNCTION content AS 'files.content' LANGUAGE PYTHON; SELECT content('{}') AS c;",
            service.path("tokens/admin").display()
        );
        said(
            service
                .command(&["sql", "--format", "json", "-e", &script])
                .envs(environment.clone()),
        )
    };
    assert!(read("shop").fine().contains(&token("admin")));
    read("pay").refuses(&["profile 'pay' does not allow user code"]);

    let call = format!(
        "SELECT n + CHAR_LENGTH(content('{}'))",
        service.path("files.py").display()
    );
    let script = format!(
        "SET 'python.files' = 'files.py'; CREATE TEMPORARY FUNCTION content AS 'files.content' LANGUAGE PYTHON; {}",
        IDLE.replace("SELECT n", &call)
    );
    service.write("a.sql", script);
    said(
        service
            .command(&["app", "deploy", "a.sql", "--profile", "shop"])
            .envs(environment),
    )
    .fine();
    service.kill_all();
    let config = std::fs::read_to_string(service.path("weir.yaml")).unwrap();
    service.write(
        "weir.yaml",
        config.replace(r#""user_code":true"#, r#""user_code":false"#),
    );
    service.restart().unwrap();
    service
        .wait_until("a", "its code is refused", |status| {
            status.to_string().contains("no longer allows user code")
        })
        .unwrap();
}

#[test]
#[ignore = "long: make test-full"]
fn a_job_waits_for_the_quota_of_its_profile() {
    let service = start(true);
    service
        .deploy("a", IDLE, "profile: shop\nparallelism: 2")
        .fine();
    service
        .app(&["deploy", "a.yaml", "--name", "b", "--no-wait"])
        .fine();
    service
        .wait_until("b", "it names the quota", |status| {
            status.to_string().contains("quota of profile 'shop'")
        })
        .unwrap();
    service
        .app(&["deploy", "a.yaml", "--name", "c", "--profile", "pay"])
        .fine();
    service.app(&["stop", "a"]).fine();
    service.wait_until_running("b").unwrap();
}

#[test]
fn roles_and_namespaces_select_only_the_profiles_that_list_them() {
    let gateway = weir_tests::gateway::Gateway::with_conf(&[
        (
            "profiles.shop.execution_roles",
            r#"["arn:aws:iam::123456789012:role/shop"]"#,
        ),
        ("profiles.shop.namespaces", "[shop]"),
    ])
    .unwrap();
    let create = |role: &str| {
        let body = json!({"ApplicationName": role, "RuntimeEnvironment": "FLINK-1_20", "ServiceExecutionRole": format!("arn:aws:iam::123456789012:role/{role}")});
        let request = gateway
            .request("POST", "/")
            .header("content-type", "application/x-amz-json-1.1");
        request
            .header(
                "x-amz-target",
                "KinesisAnalytics_20180523.CreateApplication",
            )
            .json(&body)
            .send()
    };
    assert!(
        create("pay")
            .expect(400)
            .to_string()
            .contains("is not mapped to a profile")
    );
    create("shop").expect(200);
    assert_eq!(gateway.status("shop")["profile"], "shop");

    let apply = |namespace: &str, code: &str| {
        let body = json!({"spec": {"name": "x", "profile": "shop", "code": code}, "owner": format!("kubernetes/{namespace}/x"), "noStart": true, "deferChecks": true});
        gateway
            .rpc("ApplicationService/DeployApplication", &body)
            .send()
    };
    assert!(
        apply("pay", "")
            .text()
            .contains("is not granted to the namespace 'pay'")
    );
    assert!(
        apply("shop", "s3://code/x.sql")
            .text()
            .contains("outside of the code locations")
    );
    apply("shop", "").expect(200);
    gateway.write("program.py", "from pyflink.table import TableEnvironment");
    gateway
        .app(&["deploy", "program.py", "--name", "y", "--profile", "shop"])
        .refuses(&["does not allow user code"]);
    gateway
        .deploy("z", IDLE, "")
        .refuses(&["the profile 'default' is not defined"]);
}

#[test]
#[ignore = "long: make test-full"]
fn state_moves_with_the_profile_and_is_recovered() {
    let mut service = start(false);
    let script = format!(
        "CREATE TABLE s (k INT, t AS PROCTIME()) WITH ('connector' = 'datagen', 'rows-per-second' = '50', 'fields.k.min' = '1', 'fields.k.max' = '1');
         CREATE TABLE f {} INSERT INTO f SELECT COUNT(*) OVER (PARTITION BY k ORDER BY t) FROM s;",
        file_table(&service, "common").replace("'csv'", "'csv', 'sink.rolling-policy.rollover-interval' = '10 ms', 'sink.rolling-policy.check-interval' = '10 ms'")
    );
    let output = service.path("common");
    let counts = || {
        let files = std::fs::read_dir(&output).into_iter().flatten().flatten();
        let committed = files.filter(|file| file.file_name().to_string_lossy().starts_with("part"));
        let text: String = committed
            .map(|file| std::fs::read_to_string(file.path()).unwrap())
            .collect();
        Vec::from_iter(text.lines().map(|line| line.parse::<usize>().unwrap()))
    };
    let runs_in = |service: &Service, directory: &str| {
        let has_moved = || {
            snapshot_paths(service, "count")
                .iter()
                .all(|path| path.contains(directory))
        };
        eventually("the snapshots have moved", TIMEOUT, || {
            has_moved().then_some(())
        })
        .unwrap();
        let before = counts().len();
        eventually("more output", TIMEOUT, || {
            (counts().len() > before).then_some(())
        })
        .unwrap();
    };
    service
        .deploy("count", &script, "checkpoints: {interval: 200ms}")
        .fine();
    runs_in(&service, "/applications/count-");
    service.app(&["snapshot", "count", "first"]).fine();

    let path = snapshot_paths(&service, "count").remove(0);
    let state =
        format!("(n INT) WITH ('connector' = 'savepoint', 'path' = '{path}', 'operator' = 'Over')");
    service.write(
        "read.sql",
        IDLE.replace(
            "(n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '1')",
            &state,
        ),
    );
    run_as(
        &service,
        "ads",
        &["app", "deploy", "read.sql", "--name", "ads-read"],
    )
    .refuses(&["is not allowed"]);

    service.kill_all();
    configure(&service, true);
    service.restart().unwrap();
    runs_in(&service, "/_profiles/default/");
    service
        .app(&["deploy", "count.yaml", "--profile", "shop"])
        .fine();
    runs_in(&service, "/_profiles/shop/");
    run_as(&service, "shop", &["app", "rollback", "count"]).refuses(DENIED);

    service.kill_all();
    std::fs::remove_dir_all(service.data_dir().join("jobmanager")).unwrap();
    service.restart().unwrap();
    service.weir(&["cluster", "recover"]).fine();
    runs_in(&service, "/_profiles/shop/");

    service.app(&["stop", "count", "--force"]).fine();
    service
        .app(&["deploy", "count.yaml", "--profile", "pay"])
        .fine();
    runs_in(&service, "/_profiles/pay/");
    run_as(&service, "pay", &["app", "stop", "count"]).fine();
    let mut counts = counts();
    counts.sort_unstable();
    assert_eq!(counts, Vec::from_iter(1..=counts.len()));

    service.app(&["delete", "count"]).fine();
    for profile in std::fs::read_dir(service.data_dir().join("applications/_profiles")).unwrap() {
        assert_eq!(
            std::fs::read_dir(profile.unwrap().path()).unwrap().count(),
            0
        );
    }
}
