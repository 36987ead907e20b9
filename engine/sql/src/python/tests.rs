//! Statements and descriptions. The plans are tested in `plans`.

mod plans;

use std::sync::Arc;

use serde_json::json;
use weir_proto::v1::python_function::{Code, Kind};

use super::*;
use crate::script_needs::script_needs;
use crate::session_tests::{rows, run, session};
use crate::testing::CONNECTORS;
use crate::{Environment, Session, SessionDefaults, StatementResult, plan_script_in};

const TABLES: &str = "
CREATE TABLE t (x INT, y BIGINT, s STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH ('connector' = 'datagen');
CREATE TABLE u (id INT, z BIGINT) WITH ('connector' = 'datagen');
CREATE TABLE o (a BIGINT, b BIGINT) WITH ('connector' = 'blackhole');";

fn described(name: &str, description: serde_json::Value) -> v1::PythonFunction {
    v1::PythonFunction {
        name: name.to_owned(),
        code: Some(Code::Pickled(vec![1])),
        ..parse_description(&description).unwrap()
    }
}

fn unary(name: &str, result: &str) -> v1::PythonFunction {
    let description = json!({
        "kind": "scalar", "argument_types": ["BIGINT"], "min_arguments": 1, "max_arguments": 1, "result_type": result,
    });
    described(name, description)
}

fn bundle() -> v1::PythonBundle {
    let imported = |path: &str, result: &str| v1::PythonFunction {
        code: Some(Code::ImportPath(path.to_owned())),
        ..unary("", result)
    };
    let file = v1::Artifact {
        name: "m.py".to_owned(),
        sha256: "a".repeat(64),
        ..Default::default()
    };
    v1::PythonBundle {
        functions: ["a", "b", "c"]
            .map(|name| imported(&format!("m.{name}"), "BIGINT"))
            .into(),
        environment: Some(v1::PythonEnvironment {
            files: vec![file],
            ..Default::default()
        }),
        sources: None,
    }
}

fn with_functions() -> Session {
    let mut session = session();
    session.set_python_resolver(Arc::new(bundle()));
    for function in [
        unary("f", "BIGINT"),
        unary("g", "BIGINT"),
        unary("ok", "BOOLEAN"),
        described(
            "total",
            json!({"kind": "aggregate", "result_type": "BIGINT"}),
        ),
        described(
            "dice",
            json!({"kind": "async", "result_type": "BIGINT", "deterministic": false}),
        ),
        described(
            "words",
            json!({"kind": "table", "result_type": "ROW<word STRING, n INT>"}),
        ),
    ] {
        session.register_python_function(function).unwrap();
    }
    run(&mut session, TABLES).unwrap();
    session
}

fn graph(session: &mut Session, script: &str) -> v1::JobGraph {
    let graph = match run(session, script).unwrap_or_else(|error| panic!("{script}: {error}")) {
        StatementResult::Query(query) => query.graph,
        StatementResult::Job(job) => job.graph,
        other => panic!("{script} gives {other:?}"),
    };
    weir_job::Job::try_from(graph.clone()).unwrap();
    graph
}

fn error(script: &str) -> String {
    run(&mut with_functions(), script).unwrap_err().to_string()
}

fn called_paths(session: &mut Session, script: &str) -> Vec<String> {
    let path = |function: &v1::PythonFunction| match &function.code {
        Some(Code::ImportPath(path)) => path.clone(),
        other => panic!("{other:?}"),
    };
    functions_of(&graph(session, script)).map(path).collect()
}

#[test]
fn names_resolve_in_flinks_order() {
    let session = &mut with_functions();
    let define = |scope: &str, name: &str, path: &str| {
        format!(
            "CREATE {scope} FUNCTION {name} AS '{path}' LANGUAGE PYTHON; SELECT {name}(x) FROM t"
        )
    };
    assert_eq!(called_paths(session, &define("", "h", "m.a")), ["m.a"]);
    assert_eq!(
        called_paths(session, &define("TEMPORARY", "H", "m.b")),
        ["m.b"]
    );
    assert_eq!(
        called_paths(session, &define("TEMPORARY SYSTEM", "h", "m.c")),
        ["m.c"]
    );
    assert_eq!(
        called_paths(session, "SELECT default_database.h(x) FROM t"),
        ["m.b"]
    );
    let dropped =
        "DROP TEMPORARY SYSTEM FUNCTION h; DROP TEMPORARY FUNCTION h; SELECT `H`(x) FROM t";
    assert_eq!(called_paths(session, dropped), ["m.a"]);

    assert!(called_paths(session, &define("TEMPORARY", "abs", "m.a")).is_empty());
    assert!(session.take_warnings()[0].contains("built-in function ABS takes precedence"));
    assert_eq!(
        called_paths(session, "SELECT default_database.abs(x) FROM t"),
        ["m.a"]
    );
    assert_eq!(
        called_paths(session, &define("TEMPORARY SYSTEM", "abs", "m.b")),
        ["m.b"]
    );
}

#[test]
fn views_and_tables_use_the_functions_of_their_database() {
    let session = &mut with_functions();
    let script = "CREATE FUNCTION h AS 'm.a' LANGUAGE PYTHON;
        CREATE VIEW v AS SELECT h(x) AS r FROM t;
        CREATE TABLE c (x INT, r AS h(x)) WITH ('connector' = 'datagen');
        CREATE DATABASE d; USE d;
        CREATE FUNCTION h AS 'm.b' LANGUAGE PYTHON;
        SELECT r FROM default_database.v";
    assert_eq!(called_paths(session, script), ["m.a"]);
    assert_eq!(
        called_paths(session, "SELECT h(r) FROM default_database.c"),
        ["m.a", "m.b"]
    );
    assert_eq!(rows(session, "SHOW USER FUNCTIONS LIKE 'h%'"), ["h"]);
    assert_eq!(rows(session, "SHOW FUNCTIONS LIKE 'ok'"), ["ok"]);
    let occupied = run(session, "USE default_database; DROP DATABASE d").unwrap_err();
    assert!(occupied.message.contains("is not empty"));
    let again = "DROP DATABASE d CASCADE; CREATE DATABASE d; SHOW USER FUNCTIONS IN d LIKE 'h%'";
    assert!(rows(session, again).is_empty());
}

#[test]
fn mistakes_are_reported_with_their_position() {
    let matching =
        "SELECT * FROM t MATCH_RECOGNIZE (ORDER BY ts MEASURES A.x AS m PATTERN (A) DEFINE A AS";
    for (script, expected) in [
        (
            "SELECT f(x, y) FROM t",
            "column 8: Python function 'f' takes 1 argument, not 2",
        ),
        (
            "SELECT 1 + f(s) FROM t",
            "column 12: argument 1 of Python function 'f' must be BIGINT, not STRING",
        ),
        (
            "SELECT f(MAX(s)) FROM t",
            "column 8: argument 1 of Python function 'f' must be BIGINT",
        ),
        (
            "SELECT dise() FROM t",
            "unknown function 'dise'; did you mean 'dice'?",
        ),
        (
            "SELECT words(s) FROM t",
            "column 8: 'words' is a table function",
        ),
        (
            "SELECT f(x) OVER (ORDER BY ts) FROM t",
            "'f' is not an aggregate function",
        ),
        ("SELECT f(a => x) FROM t", "column 8: a named argument"),
        (
            "SELECT * FROM t, LATERAL TABLE(f(x))",
            "column 32: 'f' is not a table function",
        ),
        (
            "SELECT * FROM t, LATERAL TABLE(word(s))",
            "unknown table function 'word'; did you mean 'words'?",
        ),
        (
            "SELECT * FROM t, LATERAL TABLE(words(s)) AS w(a)",
            "has 1 names, but 'words' returns 2",
        ),
        (
            "SELECT * FROM t LEFT JOIN LATERAL TABLE(words(s)) ON n > 1",
            "use ON TRUE",
        ),
        (
            "SELECT x FROM t LEFT JOIN u ON x = id AND ok(y + z)",
            "column 43: Python function 'ok' in the condition of an outer join is not supported",
        ),
        (
            &format!("{matching} ok(A.x))"),
            "Python function 'ok' in MATCH_RECOGNIZE",
        ),
        (
            "CREATE TABLE w (x INT, ts TIMESTAMP_LTZ(3), WATERMARK FOR ts AS TO_TIMESTAMP_LTZ(f(x), 3)) WITH ('connector' = 'datagen')",
            "column 82: Python function 'f' in a WATERMARK expression",
        ),
        (
            "CREATE FUNCTION h AS 'a.B'; SELECT h(1)",
            "for a Python function, add LANGUAGE PYTHON",
        ),
        (
            "CREATE FUNCTION h AS 'm.py/h' LANGUAGE PYTHON",
            "column 22: 'm.py/h' is not a Python import path",
        ),
        (
            "CREATE TEMPORARY SYSTEM FUNCTION f AS 'm.a' LANGUAGE PYTHON",
            "'f' already exists",
        ),
        (
            "CREATE TEMPORARY SYSTEM FUNCTION d.f AS 'm.a' LANGUAGE PYTHON",
            "belongs to no database",
        ),
        ("DROP FUNCTION f", "use DROP TEMPORARY SYSTEM FUNCTION f"),
        (
            "CREATE FUNCTION h AS 'm.z' LANGUAGE PYTHON;\nSELECT h(x) FROM t",
            "line 2, column 8: cannot use Python function 'h' (m.z)",
        ),
    ] {
        let actual = error(script);
        assert!(actual.contains(expected), "{script}: {actual}");
    }
}

#[test]
fn descriptions_are_checked() {
    let parsed = parse_description(
        &json!({"kind": "pandas", "argument_types": [null, "INT"], "result_type": "INT"}),
    );
    let parsed = parsed.unwrap();
    assert_eq!((parsed.kind(), parsed.max_arguments), (Kind::Pandas, None));
    assert_eq!(parsed.argument_types, ["", "INT"]);
    for (description, expected) in [
        (json!({"kind": "window"}), "no valid 'kind'"),
        (json!({"kind": "scalar"}), "no valid 'result_type'"),
        (
            json!({"kind": "scalar", "result_type": "STRNG"}),
            "invalid result type 'STRNG'",
        ),
        (
            json!({"kind": "scalar", "result_type": "INT", "min_arguments": -1}),
            "'min_arguments'",
        ),
        (json!([]), "no valid 'kind'"),
    ] {
        let actual = parse_description(&description).unwrap_err().message;
        assert!(actual.contains(expected), "{description}: {actual}");
    }
}

#[test]
fn a_submitted_script_is_planned_from_its_bundle() {
    let script = format!(
        "{TABLES} CREATE FUNCTION h AS 'm.a' LANGUAGE PYTHON;
         SET 'python.files' = 'm.py, lib'; SET 'python.requirements' = 'r.txt#wheels'; SET 'python.executable' = 'py';
         INSERT INTO o SELECT h(x), f(x) FROM t; RESET;"
    );
    let needs = script_needs(&script, SessionDefaults::new(CONNECTORS), None).unwrap();
    assert_eq!(needs.import_paths, ["m.a"]);
    assert_eq!(needs.settings.files, ["m.py", "lib"]);
    assert_eq!(needs.settings.requirements.as_deref(), Some("r.txt"));
    assert_eq!(needs.settings.requirements_cache.as_deref(), Some("wheels"));
    let differing = format!("{script} INSERT INTO o SELECT 1, 2");
    assert!(script_needs(&differing, SessionDefaults::new(CONNECTORS), None).is_err());

    let mut environment = Environment {
        python: bundle(),
        ..Environment::default()
    };
    environment.python.functions.push(unary("F", "INT"));
    let mut graph = plan_script_in(&script, SessionDefaults::new(CONNECTORS), environment)
        .unwrap()
        .remove(0);
    let names: Vec<_> = functions_of(&graph).map(|it| it.name.as_str()).collect();
    assert_eq!(names, ["h", "f"]);
    weir_job::Job::try_from(graph.clone()).unwrap();
    let python = graph.python.as_mut().unwrap();
    assert_eq!((python.executable.as_str(), python.files.len()), ("py", 1));
    python.files[0].name = "../m.py".to_owned();
    assert!(
        weir_job::Job::try_from(graph.clone())
            .unwrap_err()
            .to_string()
            .contains("not a file name")
    );
    graph.python = None;
    assert!(
        weir_job::Job::try_from(graph.clone())
            .unwrap_err()
            .to_string()
            .contains("Python environment")
    );
}

#[test]
fn a_compiled_plan_keeps_its_functions_and_files() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("plan.json");
    let insert = "INSERT INTO o SELECT f(x), n FROM t, LATERAL TABLE(words(s))";
    let compiling = &mut with_functions();
    run(
        compiling,
        &format!("COMPILE PLAN '{}' FOR {insert}", file.display()),
    )
    .unwrap();
    let executed = graph(
        &mut session(),
        &format!("EXECUTE PLAN '{}'", file.display()),
    );
    let direct = graph(compiling, insert);
    assert_eq!(
        (executed.vertices, executed.python),
        (direct.vertices, direct.python)
    );
    assert_eq!(graph(compiling, "SELECT x FROM t").python, None);
}

#[test]
fn a_static_partition_cannot_call_a_user_defined_function() {
    let mut session = session();
    session
        .register_python_function(unary("f", "BIGINT"))
        .unwrap();
    let script =
        "CREATE TABLE p (a INT, b BIGINT) PARTITIONED BY (b) WITH ('connector' = 'blackhole');
        INSERT INTO p PARTITION (b = f(1)) VALUES (1)";
    let error = run(&mut session, script).unwrap_err().to_string();
    assert!(error.contains("unknown function 'f'"), "{error}");
}
