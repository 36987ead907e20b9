//! SQL scripts that need Java.

mod connectors;

use std::fs;
use std::path::Path;
use std::process::Command;

use weir_tests::eventually::eventually;
use weir_tests::hosted::{environment, finish, jar, library, repository, weir};
use weir_tests::process::{isolate, weir_binary};
use weir_tests::rows::read_lines;
use weir_tests::said::Said;
use weir_tests::service::{Service, ServiceOptions, TIMEOUT};
use weir_tests::terminal::Terminal;

use crate::compatibility::python;
use crate::compatibility::release::checkout;

const EXAMPLE: &str = "examples/java-function";
const FUNCTION: &str = "CREATE FUNCTION mask AS 'example.MaskEmail' USING JAR 'functions.jar';\n";
const ON_FLINK: &str = "SET 'table.exec.planner' = 'flink'; ";

fn add_jar(directory: &Path, line: &str) {
    library(line);
    fs::copy(jar(EXAMPLE, line), directory.join("functions.jar")).unwrap();
}

/// Runs a script that is beside `functions.jar`.
fn run(script: &str, line: &str) -> Said {
    let directory = tempfile::tempdir().unwrap();
    add_jar(directory.path(), line);
    let file = directory.path().join("script.sql");
    fs::write(
        &file,
        script.replace("DIRECTORY", directory.path().to_str().unwrap()),
    )
    .unwrap();
    finish(
        weir()
            .arg("sql")
            .arg(file)
            .args(["--format=json", "--flink", line]),
    )
}

pub fn sorted(text: &str) -> Vec<&str> {
    let mut lines: Vec<_> = text.lines().collect();
    lines.sort_unstable();
    lines
}

/// The `text` block of an example's README.
pub fn documented_output(example: &str) -> String {
    let readme = fs::read_to_string(repository().join(example).join("README.md")).unwrap();
    let block = readme.split("```text\n").nth(1).unwrap();
    block.split("```").next().unwrap().to_owned()
}

pub fn service() -> Service {
    let options = ServiceOptions {
        environment: environment(),
        ..Default::default()
    };
    Service::with_options(options).unwrap()
}

#[test]
#[ignore = "long: make test-full"]
fn statements_run_in_order_until_a_mistake() {
    let script = "SET 'execution.runtime-mode' = 'batch'; SET table.local-time-zone = Asia/Tokyo;
CREATE TABLE t (e STRING) WITH ('connector' = 'filesystem', 'path' = 'DIRECTORY/t', 'format' = 'csv');
BEGIN STATEMENT SET; INSERT INTO t VALUES (mask('ann@a')); INSERT INTO t VALUES (mask('bob@b')); END;
SELECT e, CAST(TO_TIMESTAMP_LTZ(0, 3) AS STRING) AS zero FROM t ORDER BY e DESC;
SHOW USER FUNCTIONS;
EXPLAIN SELECT mask(e) FROM t;
SELECT e,
  absent FROM t;";
    let said = run(&format!("{ON_FLINK}{FUNCTION}{script}"), "1.20");
    let lines: Vec<_> = said.out.lines().collect();
    let expected = [
        r#"{"e":"b***@b","zero":"1970-01-01 09:00:00.000"}"#,
        r#"{"e":"a***@a","zero":"1970-01-01 09:00:00.000"}"#,
        r#"{"function name":"mask"}"#,
    ];
    assert_eq!(lines.get(..3), Some(&expected[..]), "{}", said.err);
    assert!(lines[3].contains("'table.exec.planner' is 'flink'"));
    assert!(lines[3].contains("== Optimized Execution Plan =="));
    assert_eq!(said.code, Some(1));
    assert!(said.err.contains("line 9, column 3: "), "{}", said.err);
    assert!(
        said.err.contains("Column 'absent' not found"),
        "{}",
        said.err
    );
}

#[test]
fn scripts_that_need_no_jvm_do_not_start_one() {
    let without_java = |script: &str| {
        let mut command = weir();
        finish(command.env("WEIR_JAVA__HOME", "/nonexistent").args([
            "sql",
            "--format=json",
            "-e",
            script,
        ]))
    };
    let said = without_java("ADD JAR 'unused.jar'; SELECT 1 AS n");
    assert_eq!(said.fine(), "{\"n\":1}\n");
    assert!(
        said.err.contains("the jar 'unused.jar' is not loaded"),
        "{}",
        said.err
    );
    without_java("SELECT LENGHT('a')").refuses(&["line 1, column 8", "LENGHT"]);
    without_java(&format!("{FUNCTION}SELECT mask('a')"))
        .refuses(&["cannot load the jar 'functions.jar'"]);
    without_java(&format!("{ON_FLINK}{FUNCTION}")).refuses(&[
        "line 1: cannot load the jar 'functions.jar'",
        "does not exist",
    ]);
    let secret =
        format!("{ON_FLINK}{FUNCTION}CREATE TABLE t (a INT) WITH ('password' = '${{secret:db}}')");
    without_java(&secret).refuses(&["line 2, column 43: a secret reference is not supported"]);
}

#[test]
#[ignore = "long: make test-full"]
fn an_application_runs_all_inserts_as_one_job_with_its_properties() {
    let service = service();
    add_jar(service.dir.path(), "2.3");
    fs::create_dir(service.path("in")).unwrap();
    service.write("in/1.csv", "ann@a\n");
    let table = |name: &str, more: &str| {
        format!(
            "CREATE TABLE {name} (e STRING) WITH ('connector' = 'filesystem', 'format' = 'csv', \
             'path' = '${{paths.{name}}}', {more});\n"
        )
    };
    let roll = "'sink.rolling-policy.file-size' = '1'";
    let script = [
        ON_FLINK,
        FUNCTION,
        "SET 'execution.checkpointing.interval' = '200 ms';\n",
        &table("emails", "'source.monitor-interval' = '100 ms'"),
        &table("masked", roll),
        &table("plain", roll),
        "INSERT INTO masked SELECT mask(e) FROM emails;\nINSERT INTO plain SELECT e FROM emails;",
    ]
    .concat();
    let (masked, plain) = (service.path("it's"), service.path("plain"));
    let paths = serde_json::json!({"emails": service.path("in"), "masked": masked, "plain": plain});
    let said = service.deploy(
        "masking",
        &script,
        &format!("properties:\n  paths: {paths}"),
    );
    said.fine();
    assert!(said.err.contains("runs on Flink's planner"), "{}", said.err);
    for (directory, expected) in [(masked, "\"a***@a\""), (plain, "ann@a")] {
        let written = || read_lines(&directory).ok().filter(|it| !it.is_empty());
        assert_eq!(
            eventually("a row is committed", TIMEOUT, written).unwrap(),
            [expected]
        );
    }
}

#[test]
#[ignore = "long: make test-full"]
fn run_submits_a_script_to_a_cluster_and_refuses_a_query() {
    let service = service();
    add_jar(service.dir.path(), "2.3");
    let output = service.path("out");
    let script = format!(
        "{FUNCTION}CREATE TABLE t (e STRING) WITH ('connector' = 'filesystem', 'format' = 'csv', 'path' = '{}');
         INSERT INTO t VALUES (mask('ann@a'));\n",
        output.display()
    );
    let submit = |script: &str| {
        service.write("job.sql", script);
        finish(
            service
                .command(&["job", "run", "--wait", "job.sql"])
                .envs(environment()),
        )
    };
    for planner in ["", ON_FLINK] {
        submit(&format!("{planner}{script}SELECT 1"))
            .refuses(&["line 4, column 1: cannot submit a SELECT"]);
        let said = submit(&format!("{planner}{script}"));
        said.fine();
        assert_eq!(
            said.err.contains("Flink's planner"),
            planner == ON_FLINK,
            "{}",
            said.err
        );
    }
    let lines = read_lines(&output).unwrap();
    let rows = Vec::from_iter(lines.iter().map(|line| line.trim_matches('"')));
    assert_eq!(rows, ["a***@a"; 2]);
}

#[test]
#[ignore = "long: make test-full"]
fn a_script_with_hosted_state_stays_hosted() {
    const REASON: &str = "state that only Flink's operators can read";
    let service = service();
    add_jar(service.dir.path(), "2.3");
    let without_jar = "SET 'execution.checkpointing.interval' = '200 ms';
        CREATE TABLE s (a INT) WITH ('connector' = 'datagen', 'rows-per-second' = '10');
        CREATE TABLE t (a INT, n BIGINT) WITH ('connector' = 'blackhole');
        INSERT INTO t SELECT a, COUNT(*) FROM s GROUP BY a;";
    let script = format!("ADD JAR 'functions.jar'; {without_jar}");
    let forced = format!("{ON_FLINK}{script}");
    service.deploy("counts", &forced, "").fine();
    let updated = service.deploy("counts", &script, "");
    updated.fine();
    assert!(updated.err.contains(REASON), "{}", updated.err);
    let native = service.deploy("counts", without_jar, "");
    native.refuses(&["'table.exec.planner' = 'flink'", "--no-state"]);
    service.app(&["stop", "counts"]).fine();

    let submit = |script: &str, flags: &[&str]| {
        service.write("job.sql", script);
        let mut command = service.command(&["job", "run", "job.sql"]);
        finish(command.args(flags).envs(environment()))
    };
    let job = submit(&forced, &[]).fine().trim().to_owned();
    let stop = || {
        let said = service.weir(&["job", "stop", &job, "--savepoint", "savepoints"]);
        (said.code == Some(0)).then_some(said.out)
    };
    let savepoint = eventually("the job runs and can stop", TIMEOUT, stop).unwrap();
    let restored = submit(&script, &["--from-savepoint", savepoint.trim()]);
    restored.fine();
    assert!(restored.err.contains(REASON), "{}", restored.err);
}

#[test]
#[ignore = "long: make test-full"]
fn the_prompt_calls_a_java_function() {
    let home = tempfile::tempdir().unwrap();
    add_jar(home.path(), "2.3");
    let variables = environment().into_iter();
    let variables = Vec::from_iter(variables.map(|(name, value)| format!("{name}='{value}'")));
    let command = format!(
        "env {} {} sql",
        variables.join(" "),
        weir_binary().display()
    );
    let terminal = Terminal::start(&command, home.path()).unwrap();
    terminal.enter(FUNCTION.trim(), TIMEOUT);
    terminal.enter("SELECT mask('ann@a');", TIMEOUT);
    terminal.shows("a***@a", TIMEOUT);
    terminal.wait_for_prompt(TIMEOUT);
    fs::write(home.path().join("functions.jar"), "a broken build").unwrap();
    terminal.enter("SELECT mask('ann@a');", TIMEOUT);
    terminal.shows("it is not a jar file", TIMEOUT);
}

#[test]
#[ignore = "long: make test-full"]
fn a_python_session_and_a_deployed_notebook_need_no_local_java() {
    let service = service();
    add_jar(service.dir.path(), "2.3");
    let output = service.path("out");
    let insert = format!(
        "CREATE TABLE t (e STRING) WITH ('connector' = 'filesystem', 'format' = 'json', 'path' = '{}');
         INSERT INTO t VALUES (mask('bob@b'))",
        output.display()
    );
    let cells = [FUNCTION, insert.as_str()].map(|sql| serde_json::json!({"cell_type": "code", "metadata": {}, "source": format!("%%sql\n{sql}")}));
    let notebook =
        serde_json::json!({"cells": cells, "metadata": {}, "nbformat": 4, "nbformat_minor": 4});
    service.write("masking.ipynb", notebook.to_string());
    let program = "import sys, weir
with weir.connect(sys.argv[1]) as session:
    session.sql(sys.argv[2])
    print(session.sql(\"SELECT mask('ann@a') AS e\").to_arrow()['e'][0])
    session.applications.deploy('masking.ipynb')";
    let said = finish(
        isolate(&mut Command::new(python::interpreter()))
            .current_dir(service.dir.path())
            .env("PYTHONPATH", python::package(&checkout()))
            .env("WEIR_BIN", weir_binary())
            .env("WEIR_JAVA__HOME", "/nonexistent")
            .args(["-c", program, &service.grpc, FUNCTION]),
    );
    assert_eq!(said.fine(), "a***@a\n");
    assert!(!said.err.contains("Flink's planner"), "{}", said.err);
    let written = || read_lines(&output).ok().filter(|lines| !lines.is_empty());
    assert_eq!(
        eventually("a row is committed", TIMEOUT, written).unwrap(),
        [r#"{"e":"b***@b"}"#]
    );
}
