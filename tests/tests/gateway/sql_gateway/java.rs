//! Java functions in the editor.

use serde_json::json;
use weir_common::config::{S3Config, Secret};
use weir_snapshot::Store;
use weir_tests::gateway::{ADMIN, Gateway, VIEWER};
use weir_tests::hosted::{environment, jar};
use weir_tests::service::ServiceOptions;
use weir_tests::services::Service;

use super::service::Session;

const FUNCTION: &str =
    "CREATE TEMPORARY FUNCTION mask AS 'example.MaskEmail' USING JAR 's3://weir/functions.jar'";
const VIEW: &str = "CREATE TEMPORARY VIEW masked AS SELECT mask('ann@a') AS e";

fn start(s3_endpoint: &str) -> Gateway {
    let s3 = [
        ("WEIR_S3__ENDPOINT", s3_endpoint),
        ("WEIR_S3__REGION", "us-east-1"),
        ("WEIR_S3__ACCESS_KEY_ID", "weirtest"),
        ("WEIR_S3__SECRET_ACCESS_KEY", "weirtest123"),
    ];
    let mut environment = environment();
    environment.extend(s3.map(|(name, value)| (name.to_owned(), value.to_owned())));
    let options = ServiceOptions {
        environment,
        ..Default::default()
    };
    Gateway::secured_with(options).unwrap()
}

#[test]
fn a_check_reads_no_jar_and_a_viewer_runs_no_java() {
    let gateway = start("http://127.0.0.1:1");
    let session = Session::open(&gateway, VIEWER, json!({}));
    let script = format!("{FUNCTION}; SELECT absent; {VIEW}; SELECT e FROM masked; SELEC 1");
    let checked = session
        .call("CheckScript", json!({"script": script, "explain": true}))
        .expect(200);
    let statements = checked["statements"].as_array().unwrap().iter();
    let failed = Vec::from_iter(statements.map(|statement| statement["error"].is_object()));
    assert_eq!(failed, [false, true, false, false, true], "{checked}");

    session.succeed(FUNCTION);
    let refused = session.run("EXPLAIN SELECT mask('a')");
    assert_eq!(
        refused.operation()["error"]["kind"],
        "KIND_DENIED",
        "{}",
        refused.page
    );
}

#[test]
#[ignore = "long: make test-full"]
fn the_editor_runs_a_java_function_from_s3() {
    let s3 = Service::s3("editor-jars").unwrap();
    let config = S3Config {
        endpoint: Some(s3.endpoint()),
        region: Some("us-east-1".to_owned()),
        access_key_id: Some("weirtest".to_owned()),
        secret_access_key: Some(Secret("weirtest123".to_owned())),
        ..S3Config::default()
    };
    let content = std::fs::read(jar("examples/java-function", "2.3")).unwrap();
    let bucket = Store::open("s3://weir", &config).unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime
        .block_on(bucket.put("functions.jar", content.into()))
        .unwrap();

    let gateway = start(&s3.endpoint());
    let mut session = Session::open(&gateway, ADMIN, json!({}));
    session.preview = true;
    session.succeed(FUNCTION);
    session.succeed(VIEW);
    assert_eq!(session.succeed("SELECT e FROM masked").rows, [["a***@a"]]);
}
