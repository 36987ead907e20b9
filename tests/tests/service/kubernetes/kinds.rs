//! Each kind of code is deployed from an S3 object that arrives late, updated, and reverted.
//!
//! All turn a line `STEP,KEY` into `STEP,KEY,COUNT,LABEL`.

use std::fs;

use serde_json::{Value, json};
use weir_common::config::{S3Config, Secret};
use weir_snapshot::Store;
use weir_tests::eventually::eventually;
use weir_tests::hosted;
use weir_tests::kube::Kubelet;
use weir_tests::rows::read_lines;
use weir_tests::service::TIMEOUT;
use weir_tests::services::Service;

use super::release::{Release, application};

const PROGRAM: &str = "tests/programs/tally";
const S3_KEY: [&str; 2] = ["weirtest", "weirtest123"];

/// `label` is a SQL expression.
fn script(label: &str) -> String {
    format!(
        "CREATE TABLE steps (step BIGINT, k BIGINT, ts AS PROCTIME()) WITH (
           'connector' = 'filesystem', 'path' = '${{job.input}}', 'format' = 'csv',
           'source.monitor-interval' = '100 ms');
         CREATE TABLE tallies (step BIGINT, k BIGINT, seen BIGINT, label STRING) WITH (
           'connector' = 'filesystem', 'path' = '${{job.output}}', 'format' = 'csv',
           'sink.rolling-policy.file-size' = '1');
         INSERT INTO tallies SELECT step, k, COUNT(*) OVER (PARTITION BY k ORDER BY ts
           ROWS BETWEEN UNBOUNDED PRECEDING AND CURRENT ROW), {label} FROM steps;"
    )
}

fn variables(pairs: &[(String, String)]) -> Value {
    pairs
        .iter()
        .map(|(name, value)| json!({"name": name, "value": value}))
        .collect()
}

fn upload(s3: &Service, key: &str, content: Vec<u8>) {
    let config = S3Config {
        endpoint: Some(s3.endpoint()),
        access_key_id: Some(S3_KEY[0].to_owned()),
        secret_access_key: Some(Secret(S3_KEY[1].to_owned())),
        region: Some("us-east-1".to_owned()),
        ..S3Config::default()
    };
    let put = async {
        Store::open("s3://weir", &config)?
            .put(key, content.into())
            .await
    };
    tokio::runtime::Runtime::new()
        .unwrap()
        .block_on(put)
        .unwrap();
}

/// `version` takes a label and the URL of `file`, and returns the spec and the file's content.
fn deploy_update_and_revert(
    environment: &[(String, String)],
    file: &str,
    version: impl Fn(&str, &str) -> (Value, Vec<u8>),
) {
    let s3 = Service::s3("operator").unwrap();
    let mut release = Release::prepare();
    release.values["s3"] = json!({"endpoint": s3.endpoint(), "region": "us-east-1"});
    release.values["jobmanager"]["extraEnv"] = json!([
        {"name": "WEIR_S3__ACCESS_KEY_ID", "value": S3_KEY[0]},
        {"name": "WEIR_S3__SECRET_ACCESS_KEY", "value": S3_KEY[1]},
    ]);
    release.values["taskmanager"]["extraEnv"] = variables(environment);
    release.install();
    release.restart_job_manager();
    let _kubelet = Kubelet::start(&release.kube).unwrap();
    let _operator = release.start_operator("operator");
    let [input, output, staged] = ["input", "output", "staged"].map(|name| release.kube.path(name));
    fs::create_dir(&input).unwrap();
    let (tally, mut expected) = (application("tally"), Vec::new());
    for (step, label, is_new) in [(1, "one", true), (2, "two", true), (3, "one", false)] {
        let key = format!("{label}/{file}");
        let (mut spec, content) = version(label, &format!("s3://weir/{key}"));
        spec["properties"] = json!({"job": {"label": label, "input": input, "output": output}});
        spec["checkpoints"] = json!({"interval": "500ms"});
        if spec.get("flink_version").is_some() {
            spec["arguments"] = json!([input, output]);
        }
        release.apply(tally, &spec).fine();
        if is_new {
            release.wait_for(tally, "Refused", &format!("{key} does not exist"));
            upload(&s3, &key, content);
        }
        release.wait_for(tally, "Running", "");
        fs::write(&staged, format!("{step},0\n")).unwrap();
        fs::rename(&staged, input.join(format!("{step}.csv"))).unwrap();
        expected.push(format!("{step},0,{step},{label}"));
        let written = || read_lines(&output).ok().filter(|rows| rows.len() >= step);
        let mut rows = eventually("the row is committed", TIMEOUT, written).unwrap();
        rows.sort();
        assert_eq!(rows, expected);
    }
}

#[test]
#[ignore = "long: make test-full"]
fn sql() {
    deploy_update_and_revert(&[], "tally.sql", |label, url| {
        (json!({"code": url}), script(&format!("'{label}'")).into())
    });
}

#[test]
#[ignore = "long: make test-full"]
fn sql_with_python_functions() {
    let environment = crate::compatibility::python::environment();
    let declaration = "CREATE TEMPORARY FUNCTION label AS 'labels.label' LANGUAGE PYTHON;";
    let sql = declaration.to_owned() + &script("label(step)");
    deploy_update_and_revert(&environment, "labels.py", |label, url| {
        let module = format!("import weir\n@weir.udf\ndef label(n: int) -> str: return '{label}'");
        (
            json!({"sql": sql, "settings": {"python.files": url}}),
            module.into(),
        )
    });
}

#[test]
#[ignore = "long: make test-full"]
fn a_jar() {
    let jar = hosted::jar(PROGRAM, "1.20");
    deploy_update_and_revert(&hosted::environment(), "tally.jar", |_, url| {
        let spec = json!({"code": url, "main_class": "Tally", "flink_version": "1.20"});
        (spec, fs::read(&jar).unwrap())
    });
}

#[test]
#[ignore = "long: make test-full"]
fn pyflink() {
    crate::hosted::python::install("2.3");
    let program = hosted::repository().join(PROGRAM).join("tally.py");
    deploy_update_and_revert(&hosted::environment(), "tally.py", |_, url| {
        (
            json!({"code": url, "flink_version": "2.3"}),
            fs::read(&program).unwrap(),
        )
    });
}
