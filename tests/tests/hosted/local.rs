//! `weir job run --local` with a jar: flags, runtime properties, the job client and errors.

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use nix::sys::signal::Signal;
use prost::Message;
use sha2::{Digest, Sha256};
use weir_proto::v1;
use weir_tests::eventually::eventually;
use weir_tests::hosted::{LINES, finish, jar, local, succeed, weir};
use weir_tests::process::Process;
use weir_tests::said::{Said, weir_says};

const NEWEST: &str = "2.3";
const TIMEOUT: Duration = Duration::from_secs(120);

fn program(class: &str, line: &str) -> Command {
    let mut command = local(&jar("tests/programs/client", line), line);
    command.args(["--class", class]);
    command
}

fn mistake(arguments: &[&str]) -> Said {
    finish(program("Mistakes", NEWEST).arg("--").args(arguments))
}

/// The rest of the line that starts with `label`.
#[track_caller]
fn value<'a>(output: &'a str, label: &str) -> &'a str {
    let found = output.lines().find_map(|line| line.strip_prefix(label));
    found
        .unwrap_or_else(|| panic!("no '{label}' in:\n{output}"))
        .trim()
}

#[test]
#[ignore = "long: make test-full"]
fn a_program_gets_its_flags_and_properties_and_runs_several_jobs() {
    let dir = tempfile::tempdir().unwrap();
    let groups = r#"[{"PropertyGroupId": "Input", "PropertyMap": {"stream": "orders"}}]"#;
    fs::write(dir.path().join("properties.json"), groups).unwrap();
    fs::write(dir.path().join("side.txt"), "cached").unwrap();
    for line in LINES {
        let mut command = program("Launch", line);
        command
            .current_dir(&dir)
            .args(["--properties", "properties.json", "--parallelism", "3"]);
        command.args([
            "--set",
            "shop.region=north",
            "--",
            "side.txt",
            "--name",
            "a b",
        ]);
        let said = finish(&mut command);
        let expected = "arguments [side.txt, --name, a b]\nlocal environment false\nparallelism 3\n\
            interval 60000\nsetting north\nproperty orders\nresource from the jar\n\
            collected 30 [orders/cached/3]\naccumulator 5050\ncaught true number 7\nbatch [25, 30]\n";
        assert_eq!(said.fine(), expected, "{line}: {}", said.err);
        for warning in [
            "unaligned checkpoints are ignored",
            "(failing) failed, and the program has",
        ] {
            assert!(said.err.contains(warning), "{said:?}");
        }
        assert!(!said.err.contains("INFO"), "{said:?}");
    }
}

#[test]
#[ignore = "long: make test-full"]
fn the_job_client_takes_a_savepoint_that_the_flag_restores() {
    let dir = tempfile::tempdir().unwrap();
    let mut command = program("Control", NEWEST);
    let first = finish(
        command
            .current_dir(&dir)
            .args(["--", "stop", "counter", "savepoints"]),
    );
    assert_eq!(value(first.fine(), "first"), "1");
    assert_eq!(value(&first.out, "status"), "RUNNING");
    assert_eq!(value(&first.out, "last status"), "FINISHED");
    assert_ne!(value(&first.out, "savepoint"), value(&first.out, "stopped"));
    assert_eq!(
        fs::read_dir(dir.path().join("savepoints")).unwrap().count(),
        2
    );

    let restore = |uid: &str| {
        let mut command = program("Control", NEWEST);
        command.args([
            "--from-savepoint",
            value(&first.out, "stopped"),
            "--format",
            "json",
        ]);
        finish(command.args(["--", "cancel", uid]))
    };
    let second = restore("counter");
    assert!(second.fine().starts_with(r#"{"job_id":""#), "{second:?}");
    assert!(
        value(&second.out, "first").parse::<u64>().unwrap() > 1,
        "{second:?}"
    );
    assert_eq!(value(&second.out, "result"), "JobCancellationException");
    assert_eq!(value(&second.out, "last status"), "CANCELED");
    restore("renamed").refuses(&["--allow-non-restored-state"]);
}

#[test]
#[ignore = "long: make test-full"]
fn ctrl_c_cancels_the_job_and_removes_temporary_files() {
    let (dir, temporary) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let mut command = program("Control", NEWEST);
    command
        .env("TMPDIR", temporary.path())
        .args(["--", "keep", "counter"]);
    let mut process = Process::start(&mut command, &dir.path().join("log")).unwrap();
    let has_returned = || {
        assert!(process.is_running(), "{}", process.log_text());
        process
            .log_text()
            .contains("last status RUNNING")
            .then_some(())
    };
    eventually("main() returns", TIMEOUT, has_returned).unwrap();
    process.signal(Signal::SIGINT);
    assert_eq!(
        eventually("the command ends", TIMEOUT, || process.exit_code()).unwrap(),
        1
    );
    let log = process.log_text();
    assert!(
        log.ends_with("interrupted; the job was cancelled\n"),
        "{log}"
    );
    assert_eq!(fs::read_dir(&temporary).unwrap().count(), 0);
}

#[test]
fn a_wrong_file_or_flag_is_refused_before_a_jvm_starts() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("text.jar"), "SELECT 1").unwrap();
    fs::write(dir.path().join("q.sql"), "SELECT 1").unwrap();
    fs::write(dir.path().join("p.json"), "stream=orders").unwrap();
    let run = |arguments: &[&str]| {
        finish(
            weir()
                .current_dir(&dir)
                .args(["job", "run", "--local"])
                .args(arguments),
        )
    };
    run(&["absent.jar"]).refuses(&["cannot read absent.jar"]);
    run(&["text.jar"]).refuses(&["text.jar"]);
    run(&["q.sql", "--class", "A"]).refuses(&["--class applies only to Flink programs"]);
    run(&["text.jar", "--properties", "p.json"]).refuses(&["p.json", "line 1", "PropertyGroupId"]);
    run(&["text.jar", "--jobmanager", "127.0.0.1:1"]).refuses(&["--local", "--jobmanager"]);
}

#[test]
#[ignore = "long: make test-full"]
fn a_wrong_main_class_is_explained() {
    let built = jar("tests/programs/client", NEWEST);
    finish(&mut local(&built, NEWEST)).refuses(&["program.jar has no main class", "--class"]);
    finish(&mut program("Absent", NEWEST)).refuses(&["program.jar has no class Absent"]);
    finish(&mut program("Launch$Refusal", NEWEST)).refuses(&["public static void main"]);

    let dir = tempfile::tempdir().unwrap();
    let java_55 = [0xca, 0xfe, 0xba, 0xbe, 0, 0, 0, 99, 0, 1];
    fs::write(dir.path().join("Future.class"), java_55).unwrap();
    succeed(Command::new("jar").current_dir(&dir).args([
        "cfe",
        "future.jar",
        "Future",
        "Future.class",
    ]));
    finish(&mut local(&dir.path().join("future.jar"), NEWEST)).refuses(&[
        "Future needs Java 55",
        "--release",
        "java.home",
    ]);
}

#[test]
#[ignore = "long: make test-full"]
fn a_missing_class_is_traced_to_its_likely_cause() {
    mistake(&[
        "load",
        "org.apache.flink.connector.kafka.source.KafkaSource",
    ])
    .refuses(&["KafkaSource is missing", "connector", "bundled"]);
    mistake(&["load", "com.example.Util"]).refuses(&["com.example.Util is missing", "Shade"]);
    let old = jar("tests/programs/client", "1.20");
    finish(local(&old, NEWEST).args(["--class", "Legacy"])).refuses(&["Flink 2.3", "--flink"]);
}

#[test]
#[ignore = "long: make test-full"]
fn an_exception_in_main_or_in_a_job_is_shown_with_its_stack_trace() {
    let thrown = mistake(&["throw"]);
    thrown.refuses(&[
        "main() method of program.jar",
        "no topic",
        "Mistakes.java",
        "root cause",
        "--properties",
    ]);
    assert!(!thrown.err.contains("weir.host"), "{thrown:?}");
    let failed = mistake(&["fail"]);
    failed.refuses(&["(doomed) failed", "number 7"]);
    assert_eq!(failed.err.matches("Launch.java").count(), 1, "{failed:?}");

    let idle = mistake(&["nothing"]);
    assert_eq!(idle.fine(), "hook\n");
    assert!(idle.err.contains("without submitting a job"), "{idle:?}");
}

#[test]
#[ignore = "long: make test-full"]
fn system_exit_is_an_error_unless_the_jobs_have_ended() {
    mistake(&["exit"]).refuses(&[
        "System.exit() at Mistakes.main(",
        "before it submitted a job",
    ]);
    mistake(&["exit-in-job"]).refuses(&[
        "System.exit() at Mistakes.lambda",
        "while a job was running",
    ]);
    let after = mistake(&["exit-after-job"]);
    assert_eq!(
        (after.code, after.out.as_str()),
        (Some(3), "1\n"),
        "{after:?}"
    );
}

#[test]
#[ignore = "long: make test-full"]
fn a_program_cannot_start_or_reach_a_flink_cluster() {
    mistake(&["local"]).refuses(&[
        "its own local execution environment",
        "getExecutionEnvironment()",
    ]);
    mistake(&["construct"]).refuses(&["its own 'local' execution environment"]);
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port().to_string();
    mistake(&["remote", &port]).refuses(&["its own remote execution environment"]);
    listener.set_nonblocking(true).unwrap();
    assert!(listener.accept().is_err());
}

#[test]
#[ignore = "long: make test-full"]
fn a_restart_strategy_object_applies_and_the_dataset_api_is_refused() {
    let said = finish(&mut program("Legacy", "1.20"));
    said.refuses(&["the DataSet API is not supported"]);
    assert_eq!(said.out, "attempt\n".repeat(3));
}

#[test]
fn a_sql_script_runs_locally_too() {
    let dir = tempfile::tempdir().unwrap();
    let script = "CREATE TABLE t (n INT) WITH ('connector' = 'print'); INSERT INTO t VALUES (42)";
    let file = dir.path().join("job.sql");
    fs::write(&file, script).unwrap();
    let said = weir_says(&[
        "job",
        "run",
        "--local",
        Path::to_str(&file).unwrap(),
        "--name",
        "answer",
    ]);
    assert!(said.fine().contains("+I[42]"), "{said:?}");
}

#[test]
#[ignore = "long: make test-full"]
fn planning_an_application_takes_one_job_and_refuses_a_second() {
    let dir = tempfile::tempdir().unwrap();
    let content = fs::read(jar("tests/programs/client", NEWEST)).unwrap();
    let plan = |arguments: &[&str]| {
        let program = v1::Program {
            code: Some(v1::Artifact {
                name: "app.jar".to_owned(),
                sha256: hex::encode(Sha256::digest(&content)),
                size_bytes: content.len() as u64,
                content: content.clone(),
            }),
            kind: v1::program::Kind::Jar.into(),
            main_class: "Mistakes".to_owned(),
            arguments: arguments.iter().map(|&it| it.to_owned()).collect(),
            ..Default::default()
        };
        fs::write(dir.path().join("program.pb"), program.encode_to_vec()).unwrap();
        let mut command = weir();
        command.current_dir(&dir).args([
            "plan-program",
            "--program",
            "program.pb",
            "--output",
            ".",
        ]);
        finish(&mut command)
    };
    plan(&["submit"]).refuses(&["app.jar has ended without submitting a job"]);
    plan(&["submit", "orders", "refunds"]).refuses(&["second job ('refunds')", "StatementSet"]);
    assert!(!dir.path().join("graph.pb").exists());

    plan(&["submit", "orders"]).fine();
    let graph = fs::read(dir.path().join("graph.pb")).unwrap();
    assert_eq!(v1::JobGraph::decode(&*graph).unwrap().name, "orders");
    // execute() never returns, so System.exit(3) is not reached.
    assert_eq!(plan(&["exit-after-job"]).fine(), "");
}
