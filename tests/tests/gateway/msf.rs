//! The MSF API, through boto3, the AWS CLI and OpenTofu. The scenarios are in `tests/msf`.

mod plain_http;

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use serde_json::json;
use weir_tests::gateway::{Gateway, LIMITED, OPERATOR, VIEWER};
use weir_tests::hosted::{self, repository};
use weir_tests::process::{run, weir_binary};
use weir_tests::said::Said;
use weir_tests::service::ServiceOptions;
use weir_tests::services::Service;

const SCENARIO_TIMEOUT: Duration = Duration::from_secs(900);
const S3_KEY: [&str; 2] = ["weirtest", "weirtest123"];

/// Runs an installer of `tests/services`, which prints a directory.
fn install(name: &str) -> PathBuf {
    let script = repository().join(format!("tests/services/{name}.sh"));
    hosted::succeed(&mut Command::new(script)).trim().into()
}

fn scenario(script: &str, arguments: &[&str]) {
    scenario_in(hosted::environment(), script, arguments);
}

/// Runs a script against a secured service that has an S3 server and these variables.
fn scenario_in(environment: Vec<(String, String)>, script: &str, arguments: &[&str]) {
    let clients = install("aws-clients");
    let s3 = Service::versioned_s3("msf").unwrap();
    let conf = [
        ("s3.endpoint", s3.endpoint()),
        ("s3.region", "us-east-1".to_owned()),
        ("s3.access_key_id", S3_KEY[0].to_owned()),
        ("s3.secret_access_key", S3_KEY[1].to_owned()),
    ];
    let gateway = Gateway::secured_with(ServiceOptions {
        conf: conf.map(|(key, value)| (key.to_owned(), value)).into(),
        environment,
        ..ServiceOptions::default()
    });
    let gateway = gateway.unwrap();
    let setup = json!({
        "weir": weir_binary(),
        "grpc": gateway.grpc,
        "token": OPERATOR.token(),
        "keys": {
            "s3": S3_KEY,
            "viewer": [VIEWER.key_id(), VIEWER.secret_key()],
            "limited": [LIMITED.key_id(), LIMITED.secret_key()],
        },
    });
    let mut command = Command::new(clients.join("python"));
    command
        .arg(repository().join("tests/msf").join(script))
        .args(arguments);
    // Nothing of the developer's AWS configuration applies, and every endpoint is on loopback.
    command
        .env_clear()
        .current_dir(gateway.dir.path())
        .env("HOME", gateway.dir.path());
    command.envs([
        ("PATH", format!("{}:/usr/bin:/bin", clients.display())),
        ("SETUP", setup.to_string()),
        ("AWS_ACCESS_KEY_ID", OPERATOR.key_id()),
        ("AWS_SECRET_ACCESS_KEY", OPERATOR.secret_key()),
        ("AWS_DEFAULT_REGION", "eu-west-1".to_owned()),
        ("AWS_ENDPOINT_URL", gateway.url()),
        ("AWS_ENDPOINT_URL_S3", s3.endpoint()),
        ("AWS_EC2_METADATA_DISABLED", "true".to_owned()),
        ("AWS_EC2_METADATA_SERVICE_ENDPOINT", gateway.url()),
        ("CHECKPOINT_DISABLE", "1".to_owned()),
    ]);
    let said = Said::from(run(&mut command, SCENARIO_TIMEOUT).unwrap());
    assert_eq!(said.code, Some(0), "{}\n{}", said.out, said.err);
}

fn jar_life_cycle(client: &str, line: &str) {
    let jar = hosted::jar("tests/programs/application", line);
    scenario("life_cycle.py", &[client, jar.to_str().unwrap(), line]);
}

#[test]
#[ignore = "long: make test-full"]
fn boto3_takes_a_sql_application_through_its_life() {
    scenario("life_cycle.py", &["boto3"]);
}

#[test]
#[ignore = "long: make test-full"]
fn the_aws_cli_takes_a_sql_application_through_its_life() {
    scenario("life_cycle.py", &["cli"]);
}

#[test]
#[ignore = "long: make test-full"]
fn boto3_takes_a_jar_application_through_its_life() {
    jar_life_cycle("boto3", "1.20");
}

#[test]
#[ignore = "long: make test-full"]
fn the_aws_cli_takes_a_jar_application_through_its_life() {
    jar_life_cycle("cli", "2.3");
}

#[test]
#[ignore = "long: make test-full"]
fn the_example_jar_runs_from_inline_code() {
    let example = "examples/java-fraud-detector";
    let jar = hosted::jar(example, "1.20");
    let payments = repository().join(example).join("payments.csv");
    scenario(
        "inline_jar.py",
        &[jar.to_str().unwrap(), payments.to_str().unwrap()],
    );
}

#[test]
#[ignore = "long: make test-full"]
fn the_pyflink_example_runs_from_a_zip_in_s3() {
    crate::hosted::python::install("2.3");
    let main = repository().join("examples/pyflink/main.py");
    scenario("pyflink_zip.py", &[main.to_str().unwrap()]);
}

#[test]
#[ignore = "long: make test-full"]
fn a_pyflink_program_is_updated_and_rolled_back() {
    crate::hosted::python::install("2.3");
    let tally = repository().join("tests/programs/tally/tally.py");
    scenario("pyflink_versions.py", &[tally.to_str().unwrap()]);
}

#[test]
#[ignore = "long: make test-full"]
fn python_functions_in_s3_are_deployed_updated_and_rolled_back() {
    let environment = crate::compatibility::python::environment();
    scenario_in(environment, "python_functions.py", &[]);
}

#[test]
#[ignore = "long: make test-full"]
fn settings_are_returned_and_bad_requests_get_aws_errors() {
    scenario("configuration.py", &[]);
}

#[test]
#[ignore = "long: make test-full"]
fn errors_name_remedies_that_work_with_this_api() {
    scenario("remedies.py", &[]);
}

#[test]
#[ignore = "long: make test-full"]
fn enhanced_snapshots_outlive_their_application() {
    scenario("enhanced_snapshots.py", &[]);
}

#[test]
#[ignore = "long: make test-full"]
fn the_weir_cli_and_the_api_manage_the_same_applications() {
    scenario("both_clients.py", &[]);
}

#[test]
#[ignore = "long: make test-full"]
fn opentofu_converges_after_each_change() {
    scenario("opentofu.py", &[install("opentofu").to_str().unwrap()]);
}
