//! Flink continues from the canonical export of an application's snapshot.

use std::path::PathBuf;

use serde_json::Value;
use weir_tests::eventually::eventually;
use weir_tests::hosted::{self, LINES, succeed};
use weir_tests::process::Process;
use weir_tests::service::{Service, TIMEOUT};
use weir_tests::services::SharedKafka;

use super::flink_savepoints::{Totals, assert_rows_are_exact};
use super::{JOBS, savepoint_in};
use crate::hosted::applications::{app, parsed, serve};
use crate::hosted::on_flink::flink_run;

/// Stops the application, and exports the snapshot of the stop.
fn export(service: &Service, name: &str) -> PathBuf {
    let stopped = parsed(&app(service, &["stop", name], &[]));
    let snapshot = stopped["operation"]["snapshot"].as_str().unwrap();
    let destination = service.path("exports").display().to_string();
    let command = [
        "export-snapshot",
        name,
        snapshot,
        &destination,
        "--type",
        "canonical",
    ];
    let exported: Value = parsed(&app(service, &command, &[]));
    exported["path"].as_str().unwrap().into()
}

fn ledger_continues_on_flink(line: &str, key_groups: u32, backend: &str) {
    let (service, jar) = (serve(line, &[]), hosted::jar(JOBS, line));
    let (code, directory) = (
        jar.display().to_string(),
        service.dir.path().display().to_string(),
    );
    let groups = format!("pipeline.max-parallelism={key_groups}");
    let deploy = [
        "deploy", &code, "--name", "ledger", "--class", "Ledger", "--flink", line,
    ];
    let flags = ["--parallelism", "2", "--set", &groups];
    app(
        &service,
        &[&deploy[..], &flags].concat(),
        &["slow", &directory],
    )
    .fine();
    let has_state = || service.path("started").exists().then_some(());
    eventually("the accounts have state", TIMEOUT, has_state).unwrap();
    // The bounded source of the rules is closed after a snapshot.
    service.app(&["snapshot", "ledger", "closing"]).fine();
    let savepoint = export(&service, "ledger");
    service.app(&["delete", "ledger"]).fine();

    let scratch = tempfile::tempdir().unwrap();
    let mut flink = flink_run(line, scratch.path());
    flink.args([
        "-Dparallelism.default=3",
        &format!("-Dstate.backend.type={backend}"),
    ]);
    flink.args(["--class", "Ledger", "--fromSavepoint"]);
    let output = succeed(flink.arg(savepoint).arg(jar));
    assert!(output.contains("resumed,"), "{output}");
    assert_rows_are_exact(&output);
}

#[test]
#[ignore = "long: make test-full"]
fn every_kind_of_state_continues_on_flink_1_20() {
    ledger_continues_on_flink("1.20", 128, "rocksdb");
}

#[test]
#[ignore = "long: make test-full"]
fn every_kind_of_state_continues_on_flink_2_3() {
    ledger_continues_on_flink("2.3", 200, "hashmap");
}

#[test]
#[ignore = "long: make test-full"]
fn a_kafka_job_goes_from_flink_to_weir_and_back() {
    let kafka = SharedKafka::connect().unwrap();
    for line in LINES {
        let totals = Totals::create(kafka.address(), &format!("back-{line}"));
        let jar = hosted::jar("tests/programs/kafka-totals", line);
        let savepoints = tempfile::tempdir().unwrap();
        totals.run_on_flink_and_stop(line, &jar, savepoints.path());

        totals.pay(4000..6000);
        let service = serve(line, &[]);
        let (code, savepoint) = (jar.display().to_string(), savepoint_in(savepoints.path()));
        let deploy = [
            "deploy",
            &code,
            "--name",
            "totals",
            "--flink",
            line,
            "--parallelism",
            "3",
        ];
        let restore = ["--from-savepoint", savepoint.to_str().unwrap()];
        app(
            &service,
            &[&deploy[..], &restore].concat(),
            &totals.arguments(),
        )
        .fine();
        totals.pay(6000..8000);
        totals.wait_until_exact(8000, || {});
        totals.pay(8000..10_000);
        let savepoint = export(&service, "totals");

        totals.pay(10_000..12_000);
        let scratch = tempfile::tempdir().unwrap();
        let mut command = flink_run(line, scratch.path());
        command.args([
            "-Dparallelism.default=1",
            "-Drest.bind-port=0",
            "--fromSavepoint",
        ]);
        command.arg(savepoint).arg(&jar).args(totals.arguments());
        let mut flink = Process::start(&mut command, &scratch.path().join("flink.log")).unwrap();
        totals.assert_exact(12_000, &mut flink);
        totals.pay(12_000..14_000);
        totals.assert_exact(14_000, &mut flink);
    }
}
