//! The queries that are edited: the cases of `tests/sql`, and those of the differential tester.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use rand::RngExt;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use serde_json::Value as Json;
use sqlparser::ast::Ident;

use super::script::{CHANGES, EVENTS, Script, Sink, table_options};
use super::syntax::mentions;

/// Longer queries are slow to plan, and most of their text repeats.
const LONGEST_QUERY: usize = 600;

/// The values that a case's rows have, as JSON, by the name of their column or field.
pub type Samples = BTreeMap<String, Vec<String>>;

static TESTS: LazyLock<PathBuf> =
    LazyLock::new(|| Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests"));

/// By directory, so that each kind of operator is as likely.
static CASE_FILES: LazyLock<Vec<Vec<PathBuf>>> = LazyLock::new(|| {
    let directories = entries(&TESTS.join("sql"))
        .into_iter()
        .filter(|path| path.is_dir());
    directories
        .map(|directory| case_files(&directory))
        .collect()
});

fn entries(directory: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory).unwrap();
    let mut paths = Vec::from_iter(entries.map(|entry| entry.unwrap().path()));
    paths.sort();
    paths
}

fn case_files(path: &Path) -> Vec<PathBuf> {
    if path.is_dir() {
        return entries(path)
            .iter()
            .flat_map(|path| case_files(path))
            .collect();
    }
    let is_case = path.extension().is_some_and(|ending| ending == "test");
    Vec::from_iter(is_case.then(|| path.to_owned()))
}

fn generated_case(seed: u32) -> String {
    let output = Command::new("python3")
        .arg(TESTS.join("differential/print_case.py"))
        .arg(seed.to_string())
        .output()
        .expect("python3 runs the differential tester's generator");
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8(output.stdout).unwrap()
}

fn add_samples(name: &str, value: &Json, samples: &mut Samples) {
    match value {
        Json::Null => {}
        Json::Array(items) => items
            .iter()
            .for_each(|item| add_samples(name, item, samples)),
        Json::Object(fields) => fields
            .iter()
            .for_each(|(name, value)| add_samples(name, value, samples)),
        _ => {
            let (known, text) = (
                samples.entry(name.to_owned()).or_default(),
                value.to_string(),
            );
            if !known.contains(&text) {
                known.push(text);
            }
        }
    }
}

/// A script without sink columns. `None` if the case expects an error or needs other statements.
pub fn random_case(random: &mut SmallRng) -> Option<(Script, Samples)> {
    let text = if random.random_bool(0.25) {
        generated_case(random.random())
    } else {
        std::fs::read_to_string(CASE_FILES.choose(random)?.choose(random)?).unwrap()
    };
    let (mut statements, mut query) = (String::new(), "");
    let (mut samples, mut formats) = (Samples::new(), BTreeMap::new());
    for section in text.split("\n== ").skip(1) {
        let (title, body) = section.split_once('\n')?;
        match Vec::from_iter(title.split_whitespace()).as_slice() {
            ["error"] => return None,
            ["sql"] => query = body,
            ["statements"] => statements += body,
            ["set"] => {
                for (key, value) in body.lines().filter_map(|line| line.split_once(" = ")) {
                    statements += &format!("SET '{key}' = '{value}';\n");
                }
            }
            ["table", name] | ["side", "table", name] => {
                statements +=
                    &format!("\nCREATE TABLE {name} ({body}\n) WITH ('connector' = '');\n");
            }
            ["rows", name] => {
                let has_changes = body.contains("\n-D ") || body.contains("\n+U ");
                formats.insert(
                    name.replace('`', ""),
                    if has_changes { CHANGES } else { EVENTS },
                );
                let rows = body
                    .lines()
                    .filter_map(|line| serde_json::from_str(line.get(3..)?).ok());
                rows.for_each(|row: Json| add_samples("", &row, &mut samples));
            }
            _ => {}
        }
    }
    let mut script = Script::parse(&format!("{statements}\n{query}"), Sink::default())?;
    script.settings.remove("execution.runtime-mode");
    let queries = script.queries();
    let name = |table: &weir_sql::statement::CreateTable| table.name.to_string().replace('`', "");
    script
        .tables
        .retain(|table| mentions(&queries, &name(table)));
    let share_of_changes = *[0.0, 0.5, 1.0, 1.0].choose(random)?;
    for table in &mut script.tables {
        let format = match table.watermark {
            Some(_) => *formats.get(&name(table))?,
            None if random.random_bool(share_of_changes) => CHANGES,
            None => EVENTS,
        };
        // Wide tables are slow to plan. A script that needs another column is left out.
        let mut places = 0..;
        let is_needed = |name: &str| {
            mentions(&queries, name)
                || table
                    .watermark
                    .as_ref()
                    .is_some_and(|time| time.column.value == name)
        };
        table
            .columns
            .retain(|column| places.next() < Some(5) || is_needed(&column.name.value));
        table.options = table_options(&name(table), format);
        if format == CHANGES && table.primary_key.is_empty() && random.random_bool(0.2) {
            table.primary_key = vec![Ident::clone(&table.columns.first()?.name)];
        }
    }
    (queries.len() <= LONGEST_QUERY && !script.tables.is_empty()).then_some((script, samples))
}
