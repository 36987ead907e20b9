//! Checks that each of Flink's functions works or is rejected by name, and that
//! docs/reference/functions.md matches functions.txt. `WEIR_BLESS=1` regenerates the page's tables.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use std::path::Path;

use weir_connectors::CONNECTORS;
use weir_sql::{Session, SessionDefaults, StatementResult, parse_script};

const TABLE: &str = include_str!("functions.txt");

fn plan(sql: &str) -> Result<StatementResult, String> {
    let statements = parse_script(sql).map_err(|error| error.to_string())?;
    let mut session = Session::new(SessionDefaults::new(CONNECTORS)).unwrap();
    let table =
        "CREATE TABLE t (ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH ('connector' = 'datagen')";
    session.execute(&parse_script(table).unwrap()[0]).unwrap();
    let (last, settings) = statements.split_last().unwrap();
    for setting in settings {
        session.execute(setting).unwrap();
    }
    session.execute(last).map_err(|error| error.to_string())
}

struct Function {
    name: &'static str,
    /// An expression that uses the function; `None` if the function is rejected.
    example: Option<&'static str>,
    /// Signature and description.
    documentation: Option<(&'static str, &'static str)>,
}

/// The sections of functions.txt with their functions.
fn groups() -> Vec<(&'static str, Vec<Function>)> {
    let mut groups: Vec<(&str, Vec<Function>)> = Vec::new();
    for line in TABLE.lines() {
        if let Some(group) = line.strip_prefix("## ") {
            groups.push((group, Vec::new()));
        } else if let Some(documentation) = line.strip_prefix("  ") {
            let function = groups.last_mut().unwrap().1.last_mut().unwrap();
            function.documentation = documentation.split_once(" => ");
        } else if !line.starts_with('#') {
            let (name, example) = match line.split_once(": ") {
                Some((name, example)) => (name, Some(example)),
                None => (line, None),
            };
            groups.last_mut().unwrap().1.push(Function {
                name,
                example,
                documentation: None,
            });
        }
    }
    groups
}

fn functions() -> impl Iterator<Item = Function> {
    groups().into_iter().flat_map(|(_, functions)| functions)
}

#[test]
fn every_function_of_flink_works_or_is_refused_by_name() {
    let mut wrong = Vec::new();
    for Function { name, example, .. } in functions() {
        match example {
            Some(example) => {
                let batch = "SET 'execution.runtime-mode' = 'batch';";
                let mode = if name == "APPROX_COUNT_DISTINCT" {
                    batch
                } else {
                    ""
                };
                if let Err(error) = plan(&format!("{mode}SELECT {example}")) {
                    wrong.push(format!("{name}: {error}"));
                }
            }
            None => {
                let error = plan(&format!("SELECT {name}('a')")).unwrap_err();
                if !error.contains(&format!("{name} is not supported yet")) {
                    wrong.push(format!("{name} is refused as: {error}"));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn show_functions_lists_what_works() {
    let Ok(StatementResult::Rows { rows, .. }) = plan("SHOW FUNCTIONS") else {
        panic!("SHOW FUNCTIONS gives rows");
    };
    let shown: Vec<String> = rows.into_iter().flatten().flatten().collect();
    for Function { name, example, .. } in functions() {
        let called = example.is_some_and(|example| example.contains(&format!("{name}(")));
        let lower = name.to_lowercase();
        assert!(
            !called || name == "JSON" || shown.contains(&lower),
            "{name} is missing"
        );
        assert!(
            example.is_some() || !shown.contains(&lower),
            "{name} is shown"
        );
    }
}

/// The generated part of the reference page.
fn reference() -> String {
    let mut text = String::new();
    for (group, functions) in groups() {
        let mut rows = String::new();
        for function in functions.iter().filter(|entry| entry.example.is_some()) {
            let Some((signature, description)) = function.documentation else {
                panic!("{} has no `signature => description` line", function.name);
            };
            let signature = signature.replace('|', "\\|");
            rows.push_str(&format!("| `{signature}` | {description} |\n"));
        }
        if !rows.is_empty() {
            let header = "| Signature | Description |\n| --- | --- |";
            text.push_str(&format!("## {group}\n\n{header}\n{rows}\n"));
        }
    }
    let rejected: Vec<String> = functions()
        .filter(|function| function.example.is_none())
        .map(|function| format!("`{}`", function.name))
        .collect();
    let lines: Vec<String> = rejected.chunks(3).map(|names| names.join(", ")).collect();
    format!("{text}## Unsupported functions\n\n{}.\n", lines.join(",\n"))
}

#[test]
fn the_docs_list_the_same_functions() {
    let list = reference();
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/functions.md");
    let docs = std::fs::read_to_string(&path).unwrap();
    let start = docs.find("<!-- functions -->\n").unwrap() + "<!-- functions -->\n".len();
    let end = docs.find("<!-- /functions -->").unwrap();
    if std::env::var_os("WEIR_BLESS").is_some() {
        let written = format!("{}{list}{}", &docs[..start], &docs[end..]);
        std::fs::write(&path, written).unwrap();
        return;
    }
    assert_eq!(
        &docs[start..end],
        list,
        "run with WEIR_BLESS=1 to update the page"
    );
}
