//! Java and Scala functions in native jobs.

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;

use weir_tests::dead_letters::Letters;
use weir_tests::eventually::eventually;
use weir_tests::hosted::{
    JVM_OPTIONS, LINES, class_path, finish, install_connectors, jar, maven_jar, repository,
    succeed, weir,
};
use weir_tests::said::Said;
use weir_tests::service::TIMEOUT;

use super::sql::{documented_output, service, sorted};

const PROGRAM: &str = "tests/programs/functions";
const EXAMPLE: &str = "examples/java-function";
const HOSTED: &str = "runs on Flink's planner";

const VALUES: &[&str] = &[
    "TRUE",
    "CAST(-128 AS TINYINT)",
    "CAST(32767 AS SMALLINT)",
    "2147483647",
    "-9223372036854775807",
    "CAST(1.5 AS FLOAT)",
    "-2.5E300",
    "CAST(-12.34 AS DECIMAL(5, 2))",
    "CAST('-12345678901234567890.123456789012345678' AS DECIMAL(38, 18))",
    "CAST('ab' AS CHAR(3))",
    "CAST('' AS VARCHAR(5))",
    "CAST('é€😀' AS STRING)",
    "X'00FF'",
    "CAST(X'80' AS BYTES)",
    "DATE '1969-12-31'",
    "TIME '23:59:59'",
    "TIME '23:59:59.123'",
    "TIMESTAMP '0001-01-01 00:00:00'",
    "TIMESTAMP '1969-12-31 23:59:59.999'",
    "TIMESTAMP '9999-12-31 23:59:59.999999'",
    "TIMESTAMP '1969-12-31 23:59:59.123456789'",
    "TO_TIMESTAMP_LTZ(-1, 3)",
    "INTERVAL '1-2' YEAR TO MONTH",
    "INTERVAL '1 02:03:04.005' DAY TO SECOND",
    "ARRAY[1, NULL]",
    "MAP['a', ARRAY[1.5]]",
    "ARRAY[ROW(1, ROW('a', DATE '2026-01-01'))]",
    "bag",
];

const CALLS: &str = "CREATE TEMPORARY VIEW t (n, s) AS VALUES (1, CAST('a bc' AS STRING)), (CAST(NULL AS INT), CAST(NULL AS STRING));
    SELECT overloaded(n) AS n, overloaded(overloaded(s)) AS s, word, letters, seen(n, -1.50, TIMESTAMP '1969-12-31 23:59:59.999', ARRAY[s]) AS seen
    FROM t LEFT JOIN LATERAL TABLE(words(s)) ON TRUE;";
const CALL_RESULTS: [&str; 3] = [
    r#"{"n":-1,"s":null,"word":null,"letters":null,"seen":"[null, -1.50, 1969-12-31T23:59:59.999, [null]]"}"#,
    r#"{"n":2,"s":"a bc!!","word":"a","letters":1,"seen":"[1, -1.50, 1969-12-31T23:59:59.999, [a bc]]"}"#,
    r#"{"n":2,"s":"a bc!!","word":"bc","letters":2,"seen":"[1, -1.50, 1969-12-31T23:59:59.999, [a bc]]"}"#,
];

fn run_with_jar(jar: &Path, script: &str, line: &str) -> Said {
    let script = format!(
        "SET 'parallelism.default' = '1'; SET 'restart-strategy.type' = 'none'; ADD JAR '{}'; {script}",
        jar.display()
    );
    finish(weir().args(["sql", "--format=json", "--flink", line, "-e", &script]))
}

/// With the planner `weir`, a script cannot fall back to Flink's.
fn run(planner: &str, script: &str, line: &str) -> Said {
    let declare = |class: &str| {
        format!(
            "CREATE TEMPORARY FUNCTION {} AS 'Functions${class}';",
            class.to_lowercase()
        )
    };
    let functions = [
        "Same",
        "Seen",
        "Overloaded",
        "Words",
        "Faulty",
        "Amount",
        "Amounts",
    ]
    .map(declare)
    .concat();
    let script = format!("SET 'table.exec.planner' = '{planner}'; {functions}\n{script}");
    run_with_jar(&jar(PROGRAM, line), &script, line)
}

fn faulty_query(fault: &str) -> String {
    format!("SELECT faulty(s) AS s FROM (VALUES ('works'), ('{fault}')) t(s);")
}

fn check_types(line: &str) {
    let query = |function: &str| {
        let column =
            |(index, value)| format!("{function}(CASE WHEN n = 1 THEN {value} END) AS c{index}");
        let columns: Vec<_> = VALUES.iter().enumerate().map(column).collect();
        format!(
            "SELECT {} FROM (SELECT n, COLLECT(CAST(n AS STRING)) AS bag FROM (VALUES (1), (1), (2)) t(n) GROUP BY n)",
            columns.join(", ")
        )
    };
    let (plain, returned) = (
        run("weir", &query(""), line),
        run("weir", &query("same"), line),
    );
    assert_eq!(plain.fine().lines().count(), 2);
    assert_eq!(sorted(returned.fine()), sorted(plain.fine()));
}

#[test]
#[ignore = "long: make test-full"]
fn every_type_survives_a_function() {
    check_types("2.3");
}

#[test]
#[ignore = "long: make test-full"]
fn a_primitive_parameter_takes_the_result_of_a_function() {
    let script = "CREATE FUNCTION f AS 'Functions$Successor'; SELECT f(f(1)) AS n";
    assert_eq!(run("weir", script, "2.3").fine(), "{\"n\":3}\n");
}

#[test]
#[ignore = "long: make test-full"]
fn an_overload_that_depends_on_nullability_is_left_to_flink() {
    let script = |argument: &str| {
        format!(
            "CREATE FUNCTION f AS 'Functions$Successor'; CREATE FUNCTION pick AS 'Functions$Pick';
             SELECT pick({argument}) AS chosen"
        )
    };
    let uncertain = script("f(1) + 1");
    let hosted = run_with_jar(&jar(PROGRAM, "2.3"), &uncertain, "2.3");
    assert_eq!(hosted.fine(), "{\"chosen\":\"int\"}\n");
    assert!(
        hosted.err.contains(HOSTED) && hosted.err.contains("or eval(int)"),
        "{hosted:?}"
    );
    for (argument, chosen) in [("f(1)", "int"), ("CAST(f(1) AS BIGINT)", "Long")] {
        assert_eq!(
            run("weir", &script(argument), "2.3").fine(),
            format!("{{\"chosen\":\"{chosen}\"}}\n")
        );
    }
}

#[test]
#[ignore = "long: make test-full"]
fn a_result_type_that_depends_on_nullability_is_left_to_flink() {
    let script =
        "CREATE FUNCTION f AS 'Functions$Successor'; CREATE FUNCTION eighth AS 'Functions$Eighth';
        SELECT CAST(eighth(f(1) + 1) AS STRING) AS part";
    let hosted = run_with_jar(&jar(PROGRAM, "2.3"), script, "2.3");
    assert_eq!(hosted.fine(), "{\"part\":\"0.4\"}\n");
    assert!(
        hosted.err.contains(HOSTED) && hosted.err.contains("returning DECIMAL(5, 1)"),
        "{hosted:?}"
    );
}

#[test]
fn overloads_table_functions_and_nulls_work() {
    assert_eq!(sorted(run("weir", CALLS, "1.20").fine()), CALL_RESULTS);
}

#[test]
#[ignore = "long: make test-full"]
fn both_planners_and_flink_versions_give_the_same_rows() {
    check_types("1.20");
    assert_eq!(sorted(run("weir", CALLS, "2.3").fine()), CALL_RESULTS);
    for line in LINES {
        assert_eq!(
            sorted(run("flink", CALLS, line).fine()),
            CALL_RESULTS,
            "{line}"
        );
    }
}

#[test]
#[ignore = "long: make test-full"]
fn an_exception_fails_the_job_unless_it_has_a_dead_letter_table() {
    let query = faulty_query("throws");
    run("weir", &query, "2.3").refuses(&["'faulty'", "no such customer", "Functions.java"]);

    let letters = Letters::create();
    let script = format!(
        "{} CREATE TABLE results (s STRING) WITH ('connector' = 'print'); INSERT INTO results {query}",
        letters.statements()
    );
    let said = run("weir", &script, "2.3");
    assert!(
        said.fine().contains("+I[works]") && !said.out.contains("throws"),
        "{said:?}"
    );
    let letters = letters.read();
    assert_eq!(letters.len(), 1, "{letters:?}");
    assert!(
        letters[0].reason.contains("no such customer") && letters[0].record.contains("throws"),
        "{letters:?}"
    );
}

#[test]
#[ignore = "long: make test-full"]
fn a_decimal_result_that_is_too_large_fails_its_row() {
    let (letters, texts) = (Letters::create(), "(VALUES ('1.005'), ('1000')) t(s)");
    let script = format!(
        "{} CREATE TABLE results (d DECIMAL(5, 2)) WITH ('connector' = 'print');
         INSERT INTO results SELECT amount(s) FROM {texts}
         UNION ALL SELECT a[1] FROM {texts}, LATERAL TABLE(amounts(s)) u(a);",
        letters.statements()
    );
    let said = run("weir", &script, "2.3");
    assert!(
        said.fine().matches("+I[1.01]").count() == 2 && !said.out.contains("+I[null]"),
        "{said:?}"
    );
    let is_overflow = letters
        .read()
        .into_iter()
        .map(|letter| letter.reason.contains("range of DECIMAL(5, 2)"));
    assert_eq!(Vec::from_iter(is_overflow), [true, true]);
}

#[test]
#[ignore = "long: make test-full"]
fn the_end_of_a_worker_is_explained() {
    for (fault, setting, expected) in [
        (
            "hangs",
            "SET 'java.worker.timeout' = '3 s';",
            ["java.worker.timeout", "Faulty.eval"],
        ),
        (
            "grows",
            "SET 'java.worker.heap-size' = '64 mb';",
            ["OutOfMemoryError", "'java.worker.heap-size' (64 MiB)"],
        ),
        (
            "halts",
            "",
            ["the worker for faulty ended unexpectedly", "exit status: 7"],
        ),
        (
            "works",
            "SET 'execution.jvm-options' = '-XX:+Absent';",
            ["execution.jvm-options", "Absent"],
        ),
    ] {
        run("weir", &format!("{setting}{}", faulty_query(fault)), "2.3").refuses(&expected);
    }
}

#[test]
#[ignore = "long: make test-full"]
fn the_example_runs_natively_and_passes_its_test() {
    let directory = tempfile::tempdir().unwrap();
    fs::copy(jar(EXAMPLE, "2.3"), directory.path().join("functions.jar")).unwrap();
    for name in ["orders.csv", "orders.sql", "orders.test.yaml"] {
        fs::copy(
            repository().join(EXAMPLE).join(name),
            directory.path().join(name),
        )
        .unwrap();
    }
    let run = |arguments: &[&str]| finish(weir().current_dir(directory.path()).args(arguments));
    let said = run(&["sql", "orders.sql", "--format=json"]);
    assert_eq!(sorted(said.fine()), sorted(&documented_output(EXAMPLE)));
    assert!(!said.err.contains(HOSTED), "{}", said.err);
    run(&["test", "orders.test.yaml"]).fine();
}

#[test]
#[ignore = "long: make test-full"]
fn an_application_keeps_its_state_with_a_new_jar() {
    let service = service();
    let input = service.path("in");
    fs::create_dir(&input).unwrap();
    let script = format!(
        "SET 'execution.checkpointing.interval' = '200 ms';
         CREATE FUNCTION mask AS 'example.MaskEmail' USING JAR 'functions.jar';
         CREATE TABLE emails (e STRING) WITH ('connector' = 'filesystem', 'format' = 'csv', 'path' = '{}', 'source.monitor-interval' = '100 ms');
         CREATE TABLE counts (e STRING, n BIGINT) WITH ('connector' = 'print');
         INSERT INTO counts SELECT MAX(mask(e)), COUNT(*) FROM emails GROUP BY e;",
        input.display()
    );
    for (code, file, expected) in [
        (EXAMPLE, "1.csv", "[a***@a, 1]"),
        (PROGRAM, "2.csv", "[hidden, 2]"),
    ] {
        fs::copy(jar(code, "2.3"), service.path("functions.jar")).unwrap();
        let said = service.deploy("counts", &script, "");
        said.fine();
        assert!(!said.err.contains(HOSTED), "{}", said.err);
        fs::rename(service.write(file, "ann@a\n"), input.join(file)).unwrap();
        let printed = || {
            service
                .app(&["logs", "counts"])
                .out
                .contains(expected)
                .then_some(())
        };
        eventually(expected, TIMEOUT, printed).unwrap();
        // Only the state can now count this row.
        fs::remove_file(input.join(file)).unwrap();
    }
}

#[test]
#[ignore = "long: make test-full"]
fn a_scala_function_uses_the_scala_of_flink() {
    let directory = tempfile::tempdir().unwrap();
    let output = directory.path().join("twice.jar");
    let mut jars = class_path("1.20");
    jars.push(maven_jar("org.scala-lang:scala-compiler:2.12.21"));
    let mut compiler = Command::new("java");
    compiler
        .args(JVM_OPTIONS.split(' '))
        .arg("-cp")
        .arg(std::env::join_paths(jars).unwrap());
    compiler
        .args(["scala.tools.nsc.Main", "-usejavacp", "-d"])
        .arg(&output);
    succeed(compiler.arg(repository().join(PROGRAM).join("Twice.scala")));
    let script = "SET 'table.exec.planner' = 'weir'; CREATE FUNCTION twice AS 'Twice' LANGUAGE SCALA; SELECT twice('a') AS s";
    assert_eq!(
        run_with_jar(&output, script, "1.20").fine(),
        "{\"s\":\"a-a\"}\n"
    );
}

#[test]
#[ignore = "long: make test-full"]
fn a_test_replaces_the_table_of_a_connector_jar() {
    install_connectors(&["postgres-cdc"]);
    let (directory, unused) = (
        tempfile::tempdir().unwrap(),
        TcpListener::bind("127.0.0.1:0").unwrap(),
    );
    let script = format!(
        "CREATE FUNCTION mask AS 'example.MaskEmail' USING JAR '{}';
         CREATE TABLE users (e STRING) WITH ('connector' = 'postgres-cdc', 'hostname' = '127.0.0.1', 'port' = '{}', 'username' = 'reader',
           'password' = 'unused', 'database-name' = 'shop', 'schema-name' = 'public', 'table-name' = 'users', 'slot.name' = 'users');
         SELECT mask(e) AS e FROM users;",
        jar(EXAMPLE, "1.20").display(),
        unused.local_addr().unwrap().port()
    );
    let case = "{name: masks, given: {users: [{e: 'ann@a'}]}, expect: {result: [{e: 'a***@a'}]}}";
    fs::write(directory.path().join("users.sql"), script).unwrap();
    fs::write(
        directory.path().join("test.yaml"),
        format!("application: users.sql\ncases: [{case}]"),
    )
    .unwrap();
    finish(
        weir()
            .current_dir(directory.path())
            .args(["test", "test.yaml"]),
    )
    .fine();
}
