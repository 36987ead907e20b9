//! The life of an application, with signed requests that need no client of AWS.

use serde_json::{Value, json};
use weir_tests::eventually::eventually;
use weir_tests::gateway::{Gateway, OPERATOR, Reply};
use weir_tests::service::{ServiceOptions, TIMEOUT};

use crate::service::QUICK;

const SCRIPT: &str = "
    CREATE TABLE t (k INT) WITH ('connector' = 'datagen', 'rows-per-second' = '${input.rate}');
    CREATE TABLE o (k INT, n BIGINT) WITH ('connector' = 'blackhole');
    INSERT INTO o SELECT k, COUNT(*) FROM t GROUP BY k;";

fn properties(rate: &str) -> Value {
    json!({"PropertyGroups": [{"PropertyGroupId": "input", "PropertyMap": {"rate": rate}}]})
}

fn send(gateway: &Gateway, operation: &str, mut body: Value) -> Reply {
    body["ApplicationName"] = json!("counts");
    let request = gateway
        .request("POST", "/")
        .header("content-type", "application/x-amz-json-1.1");
    let request = request.header(
        "x-amz-target",
        format!("KinesisAnalytics_20180523.{operation}"),
    );
    request.json(&body).signed(OPERATOR).send()
}

/// Waits until the operation that the call begins has succeeded.
#[track_caller]
fn complete(gateway: &Gateway, operation: &str, body: Value) {
    let begun = send(gateway, operation, body).expect(200);
    let ended = eventually(operation, TIMEOUT, || {
        let request = json!({"OperationId": begun["OperationId"]});
        let details = send(gateway, "DescribeApplicationOperation", request).expect(200)["ApplicationOperationInfoDetails"].take();
        (details["OperationStatus"] != "IN_PROGRESS").then_some(details)
    });
    let ended = ended.unwrap();
    assert_eq!(ended["OperationStatus"], "SUCCESSFUL", "{ended}");
}

#[test]
fn an_application_is_started_updated_rolled_back_and_deleted() {
    let gateway = Gateway::secured_with(ServiceOptions {
        conf: QUICK
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .into(),
        ..ServiceOptions::default()
    });
    let gateway = &gateway.unwrap();
    let describe =
        || send(gateway, "DescribeApplication", json!({})).expect(200)["ApplicationDetail"].take();
    let assert_state = |status: &str, version: u64, rate: &str| {
        let detail = describe();
        let groups = &detail["ApplicationConfigurationDescription"]["EnvironmentPropertyDescriptions"]
            ["PropertyGroupDescriptions"];
        assert_eq!(
            json!([
                detail["ApplicationStatus"],
                detail["ApplicationVersionId"],
                groups
            ]),
            json!([status, version, properties(rate)["PropertyGroups"]])
        );
    };
    let creation = json!({
        "RuntimeEnvironment": "FLINK-2_3",
        "ServiceExecutionRole": "arn:aws:iam::123456789012:role/flink",
        "ApplicationConfiguration": {
            "ApplicationCodeConfiguration": {"CodeContentType": "PLAINTEXT", "CodeContent": {"TextContent": SCRIPT}},
            "EnvironmentProperties": properties("10"),
            "FlinkApplicationConfiguration": {"CheckpointConfiguration": {
                "ConfigurationType": "CUSTOM", "CheckpointingEnabled": true, "CheckpointInterval": 200, "MinPauseBetweenCheckpoints": 0,
            }},
        },
    });
    send(gateway, "CreateApplication", creation).expect(200);
    assert_state("READY", 1, "10");
    complete(gateway, "StartApplication", json!({}));
    assert_state("RUNNING", 1, "10");
    assert_eq!(
        send(gateway, "StartApplication", json!({})).expect(400)["__type"],
        "ResourceInUseException"
    );

    let snapshot = json!({"SnapshotName": "first"});
    send(gateway, "CreateApplicationSnapshot", snapshot.clone()).expect(200);
    let is_ready = || {
        let described = send(gateway, "DescribeApplicationSnapshot", snapshot.clone()).expect(200);
        (described["SnapshotDetails"]["SnapshotStatus"] == "READY").then_some(())
    };
    eventually("the snapshot is ready", TIMEOUT, is_ready).unwrap();

    let update = json!({"CurrentApplicationVersionId": 1, "ApplicationConfigurationUpdate": {"EnvironmentPropertyUpdates": properties("20")}});
    complete(gateway, "UpdateApplication", update);
    assert_state("RUNNING", 2, "20");
    complete(
        gateway,
        "RollbackApplication",
        json!({"CurrentApplicationVersionId": 2}),
    );
    complete(gateway, "StopApplication", json!({}));
    assert_state("READY", 3, "10");

    send(
        gateway,
        "DeleteApplication",
        json!({"CreateTimestamp": describe()["CreateTimestamp"]}),
    )
    .expect(200);
    let is_gone = || {
        (send(gateway, "DescribeApplication", json!({})).json()["__type"]
            == "ResourceNotFoundException")
            .then_some(())
    };
    eventually("the application is gone", TIMEOUT, is_gone).unwrap();
}
