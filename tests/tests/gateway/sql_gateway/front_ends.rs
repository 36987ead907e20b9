//! The same statements give the same rows and error codes in every front end.

use std::process::Command;

use serde_json::{Value, json};
use weir_tests::eventually::eventually;
use weir_tests::gateway::{ADMIN, Gateway};
use weir_tests::process::{isolate, weir_binary};
use weir_tests::said::said;
use weir_tests::terminal::Terminal;
use weir_tests::tier;

use super::{TIMEOUT, rest, service};
use crate::compatibility::python;
use crate::compatibility::release::checkout;

/// The second one is unbounded.
const TABLES: &str = "
    CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen', 'scan.parallelism' = '1',
        'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '2');
    CREATE TABLE sevens (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '100',
        'fields.n.min' = '7', 'fields.n.max' = '7');";

/// Each statement with its rows, or with the code of its error.
fn cases() -> Vec<(&'static str, Value)> {
    vec![
        ("SELECT 6 * 7 AS a, 'x' AS b", json!([["42", "x"]])),
        ("SELECT n FROM numbers", json!([["1"], ["2"]])),
        ("SELECT n FROM sevens LIMIT 2", json!([["7"], ["7"]])),
        ("SELECT n FROM sevens LIMIT 0", json!([])),
        ("SHOW TABLES", json!([["numbers"], ["sevens"]])),
        ("SELECT 1 +", json!("sql-syntax")),
        ("SELECT m FROM numbers", json!("sql-unknown-name")),
        ("SELECT n, COUNT(*) FROM numbers", json!("sql-invalid")),
        (
            "SELECT BITMAP_BUILD_AGG(n) FROM numbers",
            json!("sql-unsupported"),
        ),
        ("SELECT n / (n - 1) FROM numbers", json!("job-failed")),
        ("STOP JOB 'missing'", json!("no-job")),
    ]
}

fn text(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}

/// From the output of `weir sql --format csv --json-errors`.
fn printed(output: &str) -> Value {
    if let Some(line) = output.lines().find(|line| line.starts_with("{\"error\"")) {
        return serde_json::from_str::<Value>(line).unwrap()["error"]["code"].take();
    }
    let rows = output.lines().skip(1);
    rows.map(|row| row.split(',').collect::<Value>()).collect()
}

const FLAGS: [&str; 5] = ["sql", "--quiet", "--format", "csv", "--json-errors"];

fn in_scripts(gateway: &Gateway, statements: &[&str]) -> Vec<Value> {
    let run = |statement: &&str| {
        let said = gateway.weir(&[&FLAGS[..], &["-e", statement]].concat());
        printed(&(said.out + &said.err))
    };
    statements.iter().map(run).collect()
}

fn at_the_prompt(gateway: &Gateway, statements: &[&str]) -> Vec<Value> {
    let (binary, flags) = (weir_binary(), FLAGS.join(" "));
    let command = format!("{} {flags} --jobmanager {}", binary.display(), gateway.grpc);
    let terminal = Terminal::start(&command, gateway.dir.path()).unwrap();
    terminal.wait_for_prompt(TIMEOUT);
    terminal.resize(1000, 100);
    let run = |statement: &&str| {
        let line = format!("{statement};");
        terminal.enter(&line, TIMEOUT);
        let output = |shown: &str| {
            let output = shown.rsplit_once(&line)?.1.strip_suffix("weir>")?;
            Some(printed(output.trim()))
        };
        output(&terminal.wait_until("the next prompt", TIMEOUT, |shown| output(shown).is_some()))
            .unwrap()
    };
    statements.iter().map(run).collect()
}

fn in_python(gateway: &Gateway, statements: &[&str]) -> Vec<Value> {
    let mut command = Command::new(python::interpreter());
    isolate(&mut command)
        .env("PYTHONPATH", python::package(&checkout()))
        .env("WEIR_BIN", weir_binary())
        .args(["-c", include_str!("front_ends.py"), &gateway.grpc])
        .args(statements);
    let said = said(&mut command);
    let lines = said.fine().lines();
    lines
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

/// With the calls that the editor's Run makes.
fn in_the_editor(gateway: &Gateway, statements: &[&str]) -> Vec<Value> {
    let mut session = service::Session::open(gateway, ADMIN, json!({}));
    session.preview = true;
    let run = |statement: &&str| {
        let cursor = session.run(statement);
        let error = cursor.operation().get("error");
        error.map_or_else(|| json!(cursor.rows), |error| error["code"].clone())
    };
    statements.iter().map(run).collect()
}

fn through_the_sql_gateway(gateway: &Gateway, statements: &[&str]) -> Vec<Value> {
    let session = rest::Session::open(gateway, "/v2", &json!({}));
    let run = |statement: &&str| {
        let operation = session.start(&json!({"statement": statement}));
        let (mut uri, mut rows) = (format!("{operation}/result/0"), Vec::new());
        let fetch = || {
            let reply = gateway.get(&uri).send();
            if let Some(code) = reply.header("weir-error-code") {
                return Some(json!(code));
            }
            let page = reply.expect(200);
            for row in page["results"]["data"].as_array().into_iter().flatten() {
                rows.push(Vec::from_iter(
                    row["fields"].as_array().unwrap().iter().map(text),
                ));
            }
            let Some(next) = page["nextResultUri"].as_str() else {
                return Some(json!(rows));
            };
            uri = next.to_owned();
            None
        };
        eventually("the end of the result", TIMEOUT, fetch).unwrap()
    };
    statements.iter().map(run).collect()
}

#[test]
fn every_front_end_gives_the_same_rows_and_error_codes() {
    type FrontEnd = fn(&Gateway, &[&str]) -> Vec<Value>;
    let gateway = Gateway::start().unwrap();
    gateway.weir(&["sql", "-e", TABLES]).fine();
    let (statements, expected): (Vec<_>, Vec<_>) = tier::sample(cases(), 4).into_iter().unzip();
    let front_ends: [(&str, FrontEnd); 5] = [
        ("a script", in_scripts),
        ("the prompt", at_the_prompt),
        ("Python", in_python),
        ("the editor", in_the_editor),
        ("the SQL Gateway", through_the_sql_gateway),
    ];
    for (name, run) in front_ends {
        assert_eq!(run(&gateway, &statements), expected, "{name}");
    }
}
