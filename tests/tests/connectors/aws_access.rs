//! A table's endpoints and roles take precedence over the environment, and Flink's Kinesis options carry over.

use std::process::Command;
use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::json;
use weir_tests::aws::access;
use weir_tests::aws::scripted::{Reply, Scripted};
use weir_tests::process::weir;
use weir_tests::said::{said, sql};

use super::pipeline::{Pipeline, forward, kinesis, put};

const KINESIS: &str = "'connector' = 'kinesis', 'stream' = 's', 'format' = 'json'";
const ARN: &str = "arn:aws:kinesis:us-east-1:000000000000:stream/in";

type Requests = Arc<Mutex<Vec<String>>>;

/// A service that accepts every write and grants every role, and the requests that it has received.
fn service() -> (Scripted, Requests) {
    let requests = Requests::default();
    let seen = Arc::clone(&requests);
    let service = Scripted::start(move |call| {
        seen.lock().push(call.body.clone());
        let action = call.body.strip_prefix("Action=");
        match action.and_then(|rest| rest.split('&').next()) {
            Some(action) => Reply::xml(format!(
                "<{action}Response><{action}Result><Credentials><AccessKeyId>test</AccessKeyId>
                 <SecretAccessKey>test</SecretAccessKey><SessionToken>test</SessionToken>
                 <Expiration>2100-01-01T00:00:00Z</Expiration></Credentials></{action}Result></{action}Response>"
            )),
            None if call.operation.starts_with("Describe") => {
                Reply::error(400, "AccessDeniedException", "no")
            }
            None => Reply::accepted(&call),
        }
    });
    (service.unwrap(), requests)
}

fn insert(command: &mut Command, options: &str) {
    let script = format!("CREATE TABLE t (n INT) WITH ({options}); INSERT INTO t VALUES (1);");
    said(command.args(["sql", "-e", &script])).fine();
}

#[test]
#[ignore = "long: make test-full"]
fn table_endpoint_overrides_the_environment() {
    let ((own, _), (other, strays)) = (service(), service());
    for (options, operation, variable) in [
        (KINESIS, "PutRecords", "AWS_ENDPOINT_URL"),
        (
            "'connector' = 'firehose', 'delivery-stream' = 's', 'format' = 'json'",
            "PutRecordBatch",
            "AWS_ENDPOINT_URL",
        ),
        (
            "'connector' = 'lambda', 'function-name' = 'f', 'format' = 'json'",
            "RequestResponse",
            "AWS_ENDPOINT_URL",
        ),
        (
            "'connector' = 'dynamodb', 'table-name' = 't'",
            "BatchWriteItem",
            "AWS_ENDPOINT_URL_DYNAMODB",
        ),
    ] {
        let options = format!("{options}, {}", access(&own.endpoint));
        insert(weir().env(variable, &other.endpoint), &options);
        assert_eq!(own.calls(operation), 1, "{operation}");
    }
    assert_eq!(*strays.lock(), [""; 0]);

    let options = format!("{KINESIS}, 'aws.region' = 'us-east-1'");
    insert(weir().env("AWS_ENDPOINT_URL", &other.endpoint), &options);
    assert_eq!(other.calls("PutRecords"), 1);
}

#[test]
#[ignore = "long: make test-full"]
fn sts_endpoint_overrides_the_environment() {
    let ((sts, requests), (other, _)) = (service(), service());
    let options = format!(
        "{KINESIS}, 'aws.region' = 'us-east-1', 'aws.credentials.provider' = 'ASSUME_ROLE',
         'aws.credentials.role.arn' = 'arn:aws:iam::1:role/table', 'aws.credentials.role.stsEndpoint' = '{}'",
        sts.endpoint
    );
    insert(weir().env("AWS_ENDPOINT_URL", &other.endpoint), &options);
    assert!(requests.lock().concat().contains("role%2Ftable"));
    assert_eq!((other.calls(""), other.calls("PutRecords")), (0, 1));
}

#[test]
#[ignore = "long: make test-full"]
fn the_role_of_a_profile_keeps_its_session_name() {
    let folder = tempfile::tempdir().unwrap();
    let config = folder.path().join("config");
    let role = "role_arn = arn:aws:iam::1:role/r\nsource_profile = keys";
    let profiles = format!(
        "[profile keys]\naws_access_key_id = test\naws_secret_access_key = test\n\
         [profile plain]\n{role}\n[profile named]\n{role}\nrole_session_name = own"
    );
    std::fs::write(&config, profiles).unwrap();
    for (profile, session) in [("plain", "weir"), ("named", "own")] {
        let (service, requests) = service();
        let mut command = weir();
        command
            .env("AWS_ENDPOINT_URL", &service.endpoint)
            .env("AWS_CONFIG_FILE", &config)
            .env("AWS_PROFILE", profile);
        let options = format!(
            "{KINESIS}, 'aws.region' = 'us-east-1', 'aws.credentials.provider' = 'PROFILE'"
        );
        insert(&mut command, &options);
        let request = requests.lock()[0].clone();
        let expected = format!("RoleSessionName={session}");
        assert!(request.split('&').any(|pair| pair == expected), "{request}");
    }
}

#[test]
fn web_identity_takes_each_setting_from_the_table_or_else_the_environment() {
    let folder = tempfile::tempdir().unwrap();
    for token in ["pod", "table"] {
        std::fs::write(folder.path().join(token), token).unwrap();
    }
    let table_token = folder.path().join("table").display().to_string();
    for (key, value, [role, token, session]) in [
        (
            "role.arn",
            "arn:aws:iam::2:role/table",
            ["table", "pod", "pod"],
        ),
        (
            "webIdentityToken.file",
            &table_token,
            ["pod", "table", "pod"],
        ),
        ("role.sessionName", "table", ["pod", "pod", "table"]),
    ] {
        let (service, requests) = service();
        let mut command = weir();
        command
            .env("AWS_ENDPOINT_URL", &service.endpoint)
            .env("AWS_ROLE_ARN", "arn:aws:iam::1:role/pod")
            .env("AWS_ROLE_SESSION_NAME", "pod")
            .env("AWS_WEB_IDENTITY_TOKEN_FILE", folder.path().join("pod"));
        let options = format!(
            "{KINESIS}, 'aws.region' = 'us-east-1', 'aws.credentials.provider' = 'WEB_IDENTITY_TOKEN',
             'aws.credentials.{key}' = '{value}'"
        );
        insert(&mut command, &options);
        let request = requests.lock()[0].clone();
        let expected = format!("role%2F{role}&RoleSessionName={session}&WebIdentityToken={token}");
        assert!(request.contains(&expected), "{request}");
    }
}

#[test]
#[ignore = "long: make test-full"]
fn get_records_names_the_stream_of_a_table_with_flinks_options() {
    let kinesis = kinesis(&[("in", 2)]);
    put(&kinesis, "in", 0..10);
    let service = Scripted::start(move |call| match call.operation.as_str() {
        "GetRecords" if call.request["StreamARN"] != ARN => {
            Reply::error(400, "AccessDeniedException", "not in your account")
        }
        _ => forward(&kinesis, &call),
    })
    .unwrap();
    let pipeline = Pipeline::start();
    let source = format!(
        "'connector' = 'kinesis', 'stream.arn' = '{ARN}', {}, // the table's access
         'source.init.position' = 'AT_TIMESTAMP', 'source.init.timestamp' = '01/02/2020 03:04',
         'source.init.timestamp.format' = 'dd/MM/yyyy HH:mm', 'source.shard-assigner' = 'uniform',
         'aws.http.protocol.version' = 'HTTP1_1', 'aws.http-client.max-concurrency' = '1',
         'aws.http-client.read-timeout' = '10000', 'scan.watermark.sync.queue.capacity' = '100',
         'scan.shard.idle.interval' = '1000', 'scan.watermark.sync.interval' = '1000',
         'scan.watermark.lookahead.millis' = '60000', 'sink.producer.fail-on-error' = 'true'",
        access(&service.endpoint)
    );
    let settings = pipeline.checkpoints("200 ms") + "SET 'restart-strategy.type' = 'none';";
    let job = pipeline.copy(&settings, &source);
    pipeline.expect(&job, 0..10);
}

#[test]
#[ignore = "long: make test-full"]
fn fan_out_uses_the_consumer_that_the_table_names_by_arn() {
    let kinesis = kinesis(&[("in", 1)]);
    put(&kinesis, "in", 0..10);
    let request = json!({"StreamARN": ARN, "ConsumerName": "app"});
    let registered = kinesis.call("RegisterStreamConsumer", &request).unwrap();
    let pipeline = Pipeline::start();
    let source = format!(
        "'connector' = 'kinesis-legacy', 'stream' = 'in', {}, 'scan.stream.initpos' = 'TRIM_HORIZON',
         'scan.stream.recordpublisher' = 'EFO', 'scan.stream.efo.registration' = 'NONE',
         'scan.stream.efo.consumerarn.in' = '{}'",
        access(&kinesis.endpoint),
        registered["Consumer"]["ConsumerARN"].as_str().unwrap()
    );
    let job = pipeline.copy(&pipeline.checkpoints("200 ms"), &source);
    pipeline.expect(&job, 0..10);
}

#[test]
#[ignore = "long: make test-full"]
fn legacy_fail_on_error_turns_retries_off() {
    let service = Scripted::start(|call| match (call.operation.as_str(), call.number) {
        ("PutRecords", 0) => Reply::error(500, "InternalFailure", "only once"),
        _ => Reply::accepted(&call),
    })
    .unwrap();
    sql(&format!(
        "SET 'restart-strategy.type' = 'none';
         CREATE TABLE t (n INT) WITH ({KINESIS}, 'sink.producer.fail-on-error' = 'true', {});
         INSERT INTO t VALUES (1);",
        access(&service.endpoint)
    ))
    .refuses(&["only once"]);
}
