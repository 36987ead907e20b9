//! Versions that are planned late or reuse code, and what is stored beside them.

use serde_json::{Value, json};
use weir_tests::eventually::eventually;
use weir_tests::gateway::{Gateway, OPERATOR, Request, User};
use weir_tests::service::TIMEOUT;
use weir_tests::services;

use super::backups::pipeline::Pipeline;

pub const TICKS: &str =
    "CREATE TABLE ticks (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '5');
CREATE TABLE nowhere (n INT) WITH ('connector' = 'blackhole');
INSERT INTO nowhere SELECT n FROM ticks;";

/// The response, or the error with its `code`.
pub fn call(gateway: &Gateway, user: User, method: &str, request: &Value) -> Value {
    let method = format!("ApplicationService/{method}");
    gateway.rpc(&method, request).user(user).send().json()
}

/// Waits for the operation that the call begins.
fn complete(gateway: &Gateway, method: &str, request: &Value) -> Value {
    let response = call(gateway, OPERATOR, method, request);
    let id = &response["operation"]["id"];
    assert!(id.is_string(), "{response}");
    let request = json!({ "name": "app", "id": id, "waitMs": 5000, "knownSteps": 100 });
    let ended = eventually("the operation ends", TIMEOUT, || {
        let operation = call(gateway, OPERATOR, "GetOperation", &request)["operation"].take();
        (operation["status"] != "STATUS_IN_PROGRESS").then_some(operation)
    });
    ended.unwrap()
}

#[test]
#[ignore = "long: make test-full"]
fn a_deployment_keeps_annotations_and_tags() {
    let pipeline = Pipeline::start();
    let gateway = Gateway::secured().unwrap();
    let script = pipeline.script("'a'");
    let fields = "checkpoints: {enabled: false, min_pause: 0s}\nsnapshots: {automatic: false}";
    let created = gateway.deploy("app", &script, fields);
    assert!(
        created.err.contains("checkpoints are disabled"),
        "{}",
        created.err
    );
    created.fine();
    gateway.app(&["tag", "app", "team=data"]).fine();
    let get = || {
        call(
            &gateway,
            OPERATOR,
            "GetApplication",
            &json!({ "name": "app" }),
        )
    };
    let before = get();
    let annotate = json!({
        "spec": before["version"]["spec"], "codeFromVersion": 1, "deferChecks": true,
        "annotations": { "values": { "role": "arn" } },
    });
    let annotated = complete(&gateway, "DeployApplication", &annotate);
    assert_eq!(annotated["status"], "STATUS_SUCCESSFUL", "{annotated}");
    assert_eq!(gateway.app_json(&["deploy", "app.yaml"])["change"], "NONE");
    gateway
        .app(&["rescale", "app", "--parallelism", "2"])
        .fine();

    let after = get();
    assert_eq!(after["version"]["annotations"], json!({ "role": "arn" }));
    assert_eq!(after["application"]["tags"], json!({ "team": "data" }));
    assert_eq!(after["application"]["parallelism"], 2);
    assert_eq!(
        after["application"]["jobId"],
        before["application"]["jobId"]
    );

    // Without periodic checkpoints and snapshots, a stop still commits and keeps the state.
    for _ in 0..2 {
        let committed = pipeline.rows().len();
        let grown = eventually("a stop commits new rows", TIMEOUT, || {
            gateway.app(&["start", "app"]).fine();
            gateway.app(&["stop", "app"]).fine();
            (pipeline.rows().len() > committed).then_some(())
        });
        grown.unwrap();
    }
    let mut ids: Vec<u64> = pipeline.rows().iter().map(|row| row.0).collect();
    ids.dedup();
    assert_eq!(ids.len(), pipeline.rows().len());
    assert!(gateway.app_json_lines(&["snapshots", "app"]).is_empty());
}

#[test]
#[ignore = "long: make test-full"]
fn code_is_read_at_its_object_version_and_a_snapshot_is_exported_to_another_bucket() {
    let s3 = services::Service::ministack("object-versions").unwrap();
    let put = |path: &str, body: &str| {
        let reply = Request::new(&s3.address(), "PUT", path).body(body).send();
        assert_eq!(reply.status, 200, "{reply:?}");
        reply
            .header("x-amz-version-id")
            .unwrap_or_default()
            .to_owned()
    };
    for bucket in ["/code", "/storage", "/exports"] {
        put(bucket, "");
    }
    let enabled = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
    put("/code?versioning", enabled);
    let good = put("/code/app", TICKS);
    put("/code/app", "SELEC 1");
    let endpoint = s3.endpoint();
    let gateway = Gateway::with_conf(&[
        ("s3.endpoint", &endpoint),
        ("s3.region", "us-east-1"),
        ("s3.access_key_id", "test"),
        ("s3.secret_access_key", "test"),
        ("applications.storage", "s3://storage/applications"),
    ])
    .unwrap();
    let deploy = |version: &str| {
        json!({
            "spec": { "name": "app", "code": "s3://code/app", "codeVersion": version },
            "deferChecks": true, "alwaysNewVersion": true, "noStart": true,
        })
    };
    let start = json!({ "name": "app" });
    complete(&gateway, "DeployApplication", &deploy(""));
    let failed = complete(&gateway, "StartApplication", &start);
    assert!(
        failed["error"].as_str().unwrap().contains("SELEC"),
        "{failed}"
    );
    assert_eq!(gateway.status("app")["status"], "READY");

    complete(&gateway, "DeployApplication", &deploy(&good));
    let started = complete(&gateway, "StartApplication", &start);
    assert_eq!(started["status"], "STATUS_SUCCESSFUL", "{started}");
    let job = gateway.status("app")["job_id"].clone();
    let failed = complete(&gateway, "DeployApplication", &deploy(""));
    assert_eq!(failed["status"], "STATUS_FAILED");
    let status = gateway.status("app");
    assert_eq!((&status["version"], &status["job_id"]), (&json!(4), &job));

    let counts = "CREATE TABLE ticks (n INT) WITH ('connector' = 'datagen');
        CREATE TABLE nowhere (n INT, c BIGINT) WITH ('connector' = 'blackhole');
        INSERT INTO nowhere SELECT MOD(n, 5), COUNT(*) FROM ticks GROUP BY MOD(n, 5);";
    let counts = counts.replace("'datagen'", "'datagen', 'rows-per-second' = '100'");
    gateway
        .deploy("counts", &counts, "checkpoints: {interval: 200ms}")
        .fine();
    let has_state = |status: &Value| status["job"]["checkpoints"].to_string().contains("path");
    gateway
        .wait_until("counts", "there is a checkpoint", has_state)
        .unwrap();
    gateway.app(&["snapshot", "counts", "one"]).fine();
    let missing = gateway.app(&["export-snapshot", "counts", "one", "s3://missing/x"]);
    missing.refuses(&["destination"]);
    let export = gateway.app_json(&["export-snapshot", "counts", "one", "s3://exports/x/"]);
    let path = export["path"].as_str().unwrap();
    assert!(path.starts_with("s3://exports/x/export-"), "{path}");
    gateway.app(&["delete", "counts"]).fine();
    gateway
        .app(&["deploy", "counts.yaml", "--from-savepoint", path])
        .fine();
    gateway
        .wait_until("counts", "there is a checkpoint", has_state)
        .unwrap();
}

#[test]
#[ignore = "long: make test-full"]
fn only_a_deployment_of_the_script_applies_changes_of_the_shared_catalog() {
    let gateway = Gateway::secured().unwrap();
    let sql = |script: &str| gateway.weir(&["sql", "-e", script]).fine().to_owned();
    let get = || {
        call(
            &gateway,
            OPERATOR,
            "GetApplication",
            &json!({ "name": "app" }),
        )
    };
    let plan = || get()["version"]["planSha256"].clone();
    let without_code = |mut request: Value| {
        let version = get()["version"].take();
        request["spec"] = version["spec"].clone();
        request["codeFromVersion"] = version["number"].clone();
        let ended = complete(&gateway, "DeployApplication", &request);
        assert_eq!(ended["status"], "STATUS_SUCCESSFUL", "{ended}");
    };
    sql(
        "CREATE TABLE t (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '5');
         CREATE VIEW v AS SELECT n FROM t;
         CREATE TABLE sout (n INT) WITH ('connector' = 'print', 'print-identifier' = 'OLD')",
    );
    gateway
        .deploy("app", "INSERT INTO sout SELECT n FROM v", "")
        .fine();
    gateway.app(&["snapshot", "app", "first"]).fine();
    let job = gateway.status("app")["job_id"].clone();

    sql("ALTER TABLE sout SET ('print-identifier' = 'NEW')");
    let rescaled = gateway.app(&["rescale", "app", "--parallelism", "2"]);
    rescaled.fine();
    assert!(rescaled.err.contains("keeps its plan"), "{rescaled:?}");
    let kept = plan();
    without_code(json!({ "alwaysNewVersion": true }));
    let status = gateway.status("app");
    assert_eq!(
        (&status["job_id"], &status["parallelism"]),
        (&job, &json!(2))
    );
    without_code(json!({ "restore": { "kind": "KIND_SNAPSHOT", "source": "first" } }));
    assert_eq!(plan(), kept);

    sql("DROP VIEW v");
    gateway.app(&["stop", "app"]).fine();
    without_code(json!({ "deferChecks": true, "noStart": true }));
    gateway.app(&["start", "app"]).fine();
    assert_eq!(plan(), kept);
    gateway
        .app(&["rescale", "app", "--parallelism", "1"])
        .fine();
    let prints = |text: &str| gateway.app(&["logs", "app"]).fine().contains(text);
    eventually("rows are printed", TIMEOUT, || prints("OLD").then_some(())).unwrap();
    assert!(!prints("NEW"));

    sql("CREATE VIEW v AS SELECT n FROM t");
    gateway.app(&["deploy", "app.yaml"]).fine();
    eventually("the new definition applies", TIMEOUT, || {
        prints("NEW").then_some(())
    })
    .unwrap();
}
