//! Runs SQL examples with the binary and compares their rows with the documented output.

use std::path::{Component, Path};
use std::time::Duration;

use weir_proto::v1::JobGraph;
use weir_proto::v1::operator::Kind;
use weir_tests::process::{run_with_input, weir};

const TIMEOUT: Duration = Duration::from_secs(60);

/// Connectors that use neither the network nor files.
const SELF_CONTAINED: [&str; 6] = [
    "blackhole",
    "collect",
    "datagen",
    "faker",
    "nexmark",
    "print",
];

/// Whether a job terminates and touches nothing outside its working directory.
pub fn is_runnable(graph: &JobGraph) -> bool {
    let mut operators = graph.vertices.iter().flat_map(|vertex| &vertex.chain);
    let tables_are_local = operators.all(|operator| match &operator.kind {
        Some(Kind::Source(source)) => is_local(&source.connector, source.options.get("path")),
        Some(Kind::Sink(sink)) => is_local(&sink.connector, sink.options.get("path")),
        Some(Kind::LookupJoin(join)) => {
            let table = join.table.as_ref();
            table.is_some_and(|table| is_local(&table.connector, table.options.get("path")))
        }
        _ => true,
    });
    let checkpoints = graph.checkpoint.as_ref();
    let default_checkpoint_directory = checkpoints.is_none_or(|config| config.directory.is_empty());
    graph.bounded && tables_are_local && default_checkpoint_directory
}

fn is_local(connector: &str, path: Option<&String>) -> bool {
    match (connector, path) {
        ("filesystem", Some(path)) => {
            let mut components = Path::new(path).components();
            !path.contains(':')
                && components.all(|part| matches!(part, Component::Normal(_) | Component::CurDir))
        }
        _ => SELF_CONTAINED.contains(&connector),
    }
}

/// Runs a script with `weir sql` in `directory` and compares its rows with `expected`.
pub fn check(script: &str, directory: &Path, expected: &str) -> Result<(), String> {
    let mut command = weir();
    command.args(["sql", "--quiet"]).current_dir(directory);
    let output = run_with_input(&mut command, script, TIMEOUT).map_err(|e| format!("{e:#}"))?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into_owned());
    }
    let actual = String::from_utf8_lossy(&output.stdout);
    if rows(&actual) != rows(expected) {
        return Err(format!("the output differs; `weir sql` prints:\n{actual}"));
    }
    Ok(())
}

/// The header and data rows, without borders, padding and row counts. They are sorted because
/// the order of a streaming result is not defined.
fn rows(output: &str) -> Vec<String> {
    let is_border = |line: &str| line.chars().all(|c| "+-=|".contains(c));
    let is_count = |line: &str| {
        let count = line.strip_suffix(" rows").or(line.strip_suffix(" row"));
        count.is_some_and(|count| count.parse::<u64>().is_ok())
    };
    let mut rows: Vec<String> = output
        .lines()
        .map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "))
        .filter(|line| !is_border(line) && !is_count(line))
        .collect();
    rows.sort();
    rows
}
