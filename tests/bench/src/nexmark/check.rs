//! Checks that the engines do the same work: Flink generates Weir's events, and DuckDB's queries give Weir's results.

use std::path::Path;

use anyhow::Context;
use serde_json::Value;

use super::duckdb::{self, DuckDb};
use super::flink::Flink;
use super::script::{Input, Run, Script, Tables};
use super::side::SideTable;
use super::{Engine, Options, weir};

/// At this rate no two events have the same time, so each query has only one correct result.
const RATE_WITHOUT_TIES: u64 = 1000;

/// Compares the selected engines with Weir, and fails at the first difference.
pub(crate) fn compare(options: &Options, side: &SideTable, events: u64) -> anyhow::Result<()> {
    let selected = |engine| options.engines.contains(&engine);
    if selected(Engine::Duckdb) {
        compare_results(options, side, events)?;
    }
    // Without DuckDB, the generators are all there is to compare.
    if selected(Engine::Flink) || selected(Engine::FlinkHeap) || !selected(Engine::Duckdb) {
        compare_events(options, events)?;
    }
    Ok(())
}

fn compare_results(options: &Options, side: &SideTable, events: u64) -> anyhow::Result<()> {
    let input = Input::Generator {
        events,
        rate: RATE_WITHOUT_TIES,
    };
    let duckdb = DuckDb::new(options, &input, side.path())?;
    let tables = Tables {
        input: &input,
        side: &side.options(Engine::Weir),
        output: None,
    };
    for query in &options.queries {
        let mut statements = Script::read(&options.root, query)?.statements(&tables);
        if duckdb::query_file(&options.root, query).is_none() {
            println!("{query} has no batch equivalent");
            continue;
        }
        if let Some(insert) = statements.last_mut() {
            *insert = insert.replacen("INSERT INTO results", "", 1);
        }
        let rows = weir::execute(options, &statements)
            .and_then(|csv| duckdb.compare(query, &csv))
            .with_context(|| query.clone())?;
        println!("{query} has the same {rows} rows in Weir and in DuckDB");
    }
    Ok(())
}

fn compare_events(options: &Options, events: u64) -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let export = |engine: &str| {
        let sink = format!(
            "'connector' = 'filesystem', 'path' = 'file://{}', 'format' = 'json'",
            folder.path().join(engine).display()
        );
        anyhow::Ok(Run {
            warm_up: None,
            timed: Script::export(&options.root, &Input::generator(events), &sink)?,
            parallelism: options.parallelism,
            timeout: options.timeout(),
        })
    };
    weir::measure(&options.weir, &export("weir")?).context("Weir")?;
    Flink::new(&options.root).measure(Engine::Flink, &export("flink")?)?;
    let (ours, theirs) = (
        rows(&folder.path().join("weir"))?,
        rows(&folder.path().join("flink"))?,
    );
    anyhow::ensure!(
        ours.len() == theirs.len() && ours.len() as u64 == events,
        "Weir made {} events, Flink {}",
        ours.len(),
        theirs.len()
    );
    if let Some((ours, theirs)) = ours.iter().zip(&theirs).find(|(a, b)| a != b) {
        anyhow::bail!("an event differs:\n  Weir  {ours}\n  Flink {theirs}");
    }
    println!("{events} events are the same in Weir and in Flink");
    Ok(())
}

/// The rows of all part files, sorted. Flink's unfinished parts begin with a dot.
fn rows(folder: &Path) -> anyhow::Result<Vec<String>> {
    let mut rows = Vec::new();
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().starts_with(['.', '_']) {
            continue;
        }
        for line in std::fs::read_to_string(entry.path())?.lines() {
            let value: Value = serde_json::from_str(line)?;
            rows.push(without_nulls(value).to_string());
        }
    }
    rows.sort();
    Ok(rows)
}

/// A missing column and a NULL are the same.
fn without_nulls(value: Value) -> Value {
    match value {
        Value::Object(fields) => fields
            .into_iter()
            .filter(|(_, value)| !value.is_null())
            .map(|(key, value)| (key, without_nulls(value)))
            .collect(),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_column_equals_null() {
        let value = serde_json::json!({"a": {"b": null, "c": 1}, "d": null});
        assert_eq!(without_nulls(value).to_string(), r#"{"a":{"c":1}}"#);
    }
}
