//! A job that Flink has stopped with a savepoint continues on Weir.

use std::collections::HashMap;
use std::net::TcpListener;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use weir_common::config::S3Config;
use weir_snapshot::Store;
use weir_snapshot::flink::check_canonical;
use weir_tests::eventually::eventually;
use weir_tests::hosted::{self, LINES, succeed};
use weir_tests::kafka;
use weir_tests::process::{Process, isolate};
use weir_tests::said::Said;
use weir_tests::services::{Service, SharedKafka};

use super::{JOBS, job, rows, savepoint_in, sorted, total};
use crate::hosted::on_flink::{flink_run, stop_with_savepoint};

const NUMBERS: u64 = 20_000;
const WAIT: Duration = Duration::from_secs(240);

/// Runs `Ledger` on Flink until it stops with a savepoint in `directory`.
pub fn stop_ledger_on_flink(line: &str, format: &str, directory: &Path) -> PathBuf {
    let scratch = tempfile::tempdir().unwrap();
    let mut flink = flink_run(line, scratch.path());
    flink.args(["-Dpipeline.max-parallelism=200", "--class", "Ledger"]);
    flink.arg(hosted::jar(JOBS, line));
    let output = succeed(flink.arg("stop").arg(directory).arg(format));
    assert!((1..NUMBERS).contains(&total(&output, "count")), "{output}");
    savepoint_in(directory)
}

fn ledger_from(line: &str, savepoint: impl AsRef<Path>, parallelism: u32) -> Command {
    let mut command = job("Ledger", line);
    command.args(["--parallelism", &parallelism.to_string()]);
    command.arg("--from-savepoint").arg(savepoint.as_ref());
    command
}

#[track_caller]
pub fn assert_accounts_are_exact(output: &str) {
    let accounts = (0..50).map(|key| {
        let numbers = (key..NUMBERS).step_by(50);
        let sum: u64 = numbers.clone().sum();
        let remainders: u64 = numbers.map(|number| number % 7).sum();
        format!("k{key},{sum},{sum},{remainders},1")
    });
    assert_eq!(rows(output, "account"), sorted(accounts));
    assert_eq!(total(output, "count"), NUMBERS);
}

#[track_caller]
fn assert_exact(said: &Said) {
    assert_rows_are_exact(said.fine());
}

#[track_caller]
pub(super) fn assert_rows_are_exact(output: &str) {
    assert_accounts_are_exact(output);
    let mut sessions = HashMap::<_, u64>::new();
    for number in (0..NUMBERS).filter(|number| number % 1000 < 900) {
        *sessions.entry((number / 1000, number % 3)).or_default() += number;
    }
    let sessions = sorted(sessions.values().map(u64::to_string));
    assert_eq!(rows(output, "session"), sessions);
}

fn continues_at_another_parallelism(line: &str, parallelism: u32) {
    let directory = tempfile::tempdir().unwrap();
    let savepoint = stop_ledger_on_flink(line, "CANONICAL", directory.path());
    assert_exact(&hosted::finish(&mut ledger_from(
        line,
        savepoint,
        parallelism,
    )));
}

#[test]
#[ignore = "long: make test-full"]
fn every_kind_of_state_continues_from_flink_1_20() {
    continues_at_another_parallelism("1.20", 3);
}

#[test]
#[ignore = "long: make test-full"]
fn every_kind_of_state_continues_from_flink_2_3() {
    continues_at_another_parallelism("2.3", 1);
}

#[test]
#[ignore = "long: make test-full"]
fn a_savepoint_is_read_from_s3() {
    let directory = tempfile::tempdir().unwrap();
    let savepoint = stop_ledger_on_flink("1.20", "CANONICAL", directory.path());
    let s3 = Service::s3("flink-savepoint").unwrap();
    for file in std::fs::read_dir(savepoint).unwrap() {
        let mut curl = Command::new("curl");
        isolate(&mut curl).args(["--silent", "--fail", "--user", "weirtest:weirtest123"]);
        curl.args(["--aws-sigv4", "aws:amz:us-east-1:s3"]);
        curl.args(["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]);
        curl.arg("--upload-file").arg(file.unwrap().path());
        succeed(curl.arg(format!("{}/weir/moved/", s3.endpoint())));
    }
    let mut command = ledger_from("1.20", "s3://weir/moved", 2);
    command.env("WEIR_S3__ENDPOINT", s3.endpoint());
    command.env("WEIR_S3__ACCESS_KEY_ID", "weirtest");
    command.env("WEIR_S3__SECRET_ACCESS_KEY", "weirtest123");
    assert_exact(&hosted::finish(&mut command));
}

#[test]
#[ignore = "long: make test-full"]
fn a_savepoint_that_does_not_fit_is_refused() {
    let line = "2.3";
    let (native, canonical) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let savepoint = stop_ledger_on_flink(line, "NATIVE", native.path());
    let is_importable = |savepoint: &Path| {
        let directory = Store::open(savepoint.to_str().unwrap(), &S3Config::default()).unwrap();
        let runtime = tokio::runtime::Runtime::new().unwrap();
        runtime.block_on(check_canonical(&directory)).is_ok()
    };
    assert!(!is_importable(&savepoint));
    let said = hosted::finish(&mut ledger_from(line, savepoint, 1));
    said.refuses(&["native format", "--type canonical"]);

    let savepoint = stop_ledger_on_flink(line, "CANONICAL", canonical.path());
    assert!(is_importable(&savepoint));
    let run = |arguments: &[&str]| hosted::finish(ledger_from(line, &savepoint, 1).args(arguments));
    run(&["--set", "pipeline.max-parallelism=64"]).refuses(&["maximum parallelism of 200"]);
    run(&["--", "without-sessions"]).refuses(&["uid sessions", "--allow-non-restored-state"]);
    let said = run(&["--allow-non-restored-state", "--", "without-sessions"]);
    assert_accounts_are_exact(said.fine());

    let metadata = std::fs::read(savepoint.join("_metadata")).unwrap();
    std::fs::write(savepoint.join("_metadata"), &metadata[..metadata.len() / 2]).unwrap();
    run(&[]).refuses(&["truncated"]);
}

/// `KafkaTotals` with its topics. An account stays in one of the two partitions.
pub(super) struct Totals {
    brokers: String,
    input: String,
    output: String,
}

impl Totals {
    const ACCOUNTS: u64 = 20;

    pub fn create(brokers: String, line: &str) -> Self {
        let topic = |kind| format!("migration-{kind}-{line}-{}", std::process::id());
        let (input, output) = (topic("input"), topic("output"));
        for topic in [&input, &output] {
            kafka::create_topic(&brokers, topic, 2).unwrap();
        }
        Self {
            brokers,
            input,
            output,
        }
    }

    pub fn arguments(&self) -> [&str; 3] {
        [&self.brokers, &self.input, &self.output]
    }

    pub fn pay(&self, amounts: Range<u64>) {
        let records = amounts.map(|amount| format!("a{},{amount}", amount % Self::ACCOUNTS));
        kafka::produce(&self.brokers, &self.input, 2, records).unwrap();
    }

    /// Pays the amounts below 4000, and stops Flink with a savepoint in `directory`.
    pub fn run_on_flink_and_stop(&self, line: &str, jar: &Path, directory: &Path) {
        let scratch = tempfile::tempdir().unwrap();
        let free = TcpListener::bind("127.0.0.1:0").unwrap().local_addr();
        let port = free.unwrap().port();
        self.pay(0..2000);
        let mut command = flink_run(line, scratch.path());
        command.arg(format!("-Drest.bind-port={port}"));
        command.arg(jar).args(self.arguments());
        let mut flink = Process::start(&mut command, &scratch.path().join("flink.log")).unwrap();
        self.assert_exact(2000, &mut flink);
        self.pay(2000..4000);
        stop_with_savepoint(&mut flink, port, directory, false);
    }

    pub fn assert_exact(&self, payments: u64, job: &mut Process) {
        self.wait_until_exact(payments, || assert!(job.is_running(), "{}", job.log_text()));
    }

    /// Waits for the totals of the amounts below `payments`, and checks that there are no others.
    pub fn wait_until_exact(&self, payments: u64, mut check_job: impl FnMut()) {
        let committed = eventually("the totals are committed", WAIT, || {
            check_job();
            let read =
                kafka::read_committed(&self.brokers, &self.output, 2, Duration::from_secs(5));
            read.ok().filter(|rows| rows.len() as u64 >= payments)
        });
        let expected = (0..payments).map(|amount| {
            let account = amount % Self::ACCOUNTS;
            let total: u64 = (account..=amount).step_by(Self::ACCOUNTS as usize).sum();
            format!("a{account},{},{total}", amount / Self::ACCOUNTS + 1)
        });
        assert_eq!(sorted(committed.unwrap().into_iter()), sorted(expected));
    }
}

fn kafka_job_continues(line: &str) {
    let kafka = SharedKafka::connect().unwrap();
    let totals = Totals::create(kafka.address(), line);
    let jar = hosted::jar("tests/programs/kafka-totals", line);
    let (scratch, savepoints) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    totals.run_on_flink_and_stop(line, &jar, savepoints.path());

    totals.pay(4000..6000);
    let mut command = hosted::local(&jar, line);
    command.args(["--parallelism", "3", "--from-savepoint"]);
    command.arg(savepoint_in(savepoints.path()));
    command.arg("--").args(totals.arguments());
    let mut weir = Process::start(&mut command, &scratch.path().join("weir.log")).unwrap();
    totals.assert_exact(6000, &mut weir);
    totals.pay(6000..8000);
    totals.assert_exact(8000, &mut weir);
}

#[test]
#[ignore = "long: make test-full"]
fn a_kafka_job_continues_exactly() {
    for line in LINES {
        kafka_job_continues(line);
    }
}

/// Restores on Flink 2.3 what `Boxes` has stored on 1.20, either on Flink or on Weir.
fn upgrade_boxes(kryo_in: &str, from_flink: bool) -> Said {
    let (scratch, directory) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    if from_flink {
        let mut flink = flink_run("1.20", scratch.path());
        flink.args(["--class", "Boxes"]);
        flink.arg(hosted::jar(JOBS, "1.20"));
        succeed(flink.arg(kryo_in).arg(directory.path()));
    } else {
        let mut weir = job("Boxes", "1.20");
        hosted::finish(weir.args(["--", kryo_in]).arg(directory.path())).fine();
    }
    let mut command = job("Boxes", "2.3");
    command.arg("--from-savepoint");
    command.arg(savepoint_in(directory.path()));
    hosted::finish(command.args(["--", kryo_in]))
}

const KRYO_REFUSAL: [&str; 2] = ["'boxes", "Flink 1 serialized with Kryo"];

#[test]
#[ignore = "long: make test-full"]
fn flink_2_refuses_keyed_kryo_state_of_flink_1() {
    upgrade_boxes("keyed", false).refuses(&KRYO_REFUSAL);
}

#[test]
#[ignore = "long: make test-full"]
fn only_state_without_kryo_moves_from_flink_1_to_2() {
    for (kryo_in, from_flink) in [("operator", false), ("keyed", true), ("operator", true)] {
        upgrade_boxes(kryo_in, from_flink).refuses(&KRYO_REFUSAL);
    }
    for from_flink in [false, true] {
        let said = upgrade_boxes("none", from_flink);
        assert_eq!(rows(said.fine(), "restored"), ["kept"]);
    }
}
