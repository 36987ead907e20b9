//! A table reaches neither the storage nor the AWS secrets of the service.

use std::sync::mpsc;

use weir_tests::aws::scripted::{Reply, Scripted};
use weir_tests::process::weir;
use weir_tests::said::said;
use weir_tests::service::Service;
use weir_tests::services;

const IDLE: &str = "CREATE TABLE s (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '1');
    CREATE TABLE t (n INT) WITH ('connector' = 'blackhole'); INSERT INTO t SELECT n FROM s;";

fn script(path: &str, options: &str, statement: &str) -> String {
    format!(
        "SET 'execution.runtime-mode' = 'batch';
         CREATE TEMPORARY TABLE f (s STRING) WITH ('connector' = 'filesystem', 'path' = '{path}', 'format' = 'raw'{options}); {statement};"
    )
}

#[test]
fn tables_use_only_the_data_beside_the_applications_on_s3() {
    let s3 = services::Service::s3("protected-storage").unwrap();
    let service = Service::with_conf(&[
        ("applications.storage", "s3://weir/apps"),
        ("s3.endpoint", &s3.endpoint()),
        ("s3.access_key_id", "weirtest"),
        ("s3.secret_access_key", "weirtest123"),
    ])
    .unwrap();
    service.deploy("ledger", IDLE, "").fine();
    service.app(&["stop", "ledger"]).fine();
    let run = |path: &str, options: &str, statement: &str| {
        service.weir(&[
            "sql",
            "--quiet",
            "--format",
            "json",
            "-e",
            &script(path, options, statement),
        ])
    };
    run("s3://weir/apps/data", "", "INSERT INTO f VALUES ('mine')").fine();
    assert_eq!(
        run("s3://weir", "", "SELECT * FROM f").fine().trim(),
        r#"{"s":"mine"}"#
    );
    for path in [
        "s3://weir",
        "s3a://weir/apps/ledger-0123456789ab",
        "s3://weir/apps/_clusters",
    ] {
        run(path, "", "INSERT OVERWRITE f VALUES ('x')").refuses(&["the storage of applications"]);
    }
    let shifted = format!(", 'aws.endpoint' = '{}/weir'", s3.endpoint());
    run("s3://apps", &shifted, "SELECT * FROM f").refuses(&["'aws.endpoint'"]);
    service.app(&["start", "ledger"]).fine();
}

#[test]
fn a_table_starts_no_process_and_reads_no_token() {
    let s3 = Scripted::start(|_| Reply::status(403)).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let [profile, marker] =
        ["profile", "marker"].map(|name| directory.path().join(name).display().to_string());
    std::fs::write(
        &profile,
        format!("[default]\ncredential_process = touch {marker}\n"),
    )
    .unwrap();
    let options = format!(
        ", 'aws.endpoint' = '{}', 'aws.credentials.provider' = 'PROFILE', 'aws.credentials.profile.path' = '{profile}'",
        s3.endpoint
    );
    said(weir().args([
        "sql",
        "-e",
        &script("s3://lake/in", &options, "SELECT * FROM f"),
    ]))
    .refuses(&["'credential_process', which is not allowed"]);
    assert!(!std::fs::exists(marker).unwrap());
    let read = script(&profile, "", "SELECT * FROM f");
    said(
        weir()
            .env("AWS_WEB_IDENTITY_TOKEN_FILE", &profile)
            .args(["sql", "-e", &read]),
    )
    .refuses(&["AWS credentials"]);
}

#[test]
fn another_server_gets_only_the_encryption_key_of_the_table() {
    let (sender, received) = mpsc::channel();
    let s3 = Scripted::start(move |call| {
        sender
            .send(
                call.headers
                    .get("x-amz-server-side-encryption-customer-key")
                    .cloned(),
            )
            .unwrap();
        Reply::status(404)
    })
    .unwrap();
    let keys = |own: &str| {
        let options = format!(", 'aws.endpoint' = '{}'{own}", s3.endpoint);
        let cluster = [
            ("WEIR_S3__ENCRYPTION_ALGORITHM", "SSE-C"),
            ("WEIR_S3__ENCRYPTION_KEY", "AAAA"),
        ];
        said(weir().envs(cluster).args([
            "sql",
            "-e",
            &script("s3://lake/in", &options, "SELECT * FROM f"),
        ]))
        .refuses(&["s3://lake/in"]);
        let mut keys = Vec::from_iter(received.try_iter().flatten());
        keys.dedup();
        keys
    };
    assert!(keys("").is_empty());
    assert_eq!(
        keys(", 's3.encryption.algorithm' = 'SSE-C', 's3.encryption.key' = 'BBBB'"),
        ["BBBB"]
    );
}
