//! Each of Nexmark's queries as a job of its own, on the fixed events in the embedded cluster, gives Flink's rows. `nexmark_cluster` runs all of them
//! at every parallelism. `make test` runs every twelfth query.

use std::time::Duration;

use serde_json::Value;
use weir_tests::nexmark::{manifest, prelude, unpack_events};
use weir_tests::process::{run, weir};
use weir_tests::tier;

#[test]
fn each_query_alone_gives_flinks_rows() {
    let folder = tempfile::tempdir().unwrap();
    let events = unpack_events(folder.path()).unwrap();
    let mut failures = Vec::new();
    let queries = manifest().queries.iter().zip([1, 2, 4].iter().cycle());
    for ((name, query), parallelism) in tier::sample(queries, 12) {
        let script = format!(
            "{}{}SELECT * FROM answer;",
            prelude(&events),
            query.view("answer")
        );
        let mut command = weir();
        command.args([
            "sql",
            "--quiet",
            "--format",
            "json",
            "--parallelism",
            &parallelism.to_string(),
            "-e",
            &script,
        ]);
        let output = run(&mut command, Duration::from_secs(180)).unwrap();
        let error = String::from_utf8_lossy(&output.stderr).into_owned();
        if !output.status.success() {
            failures.push(format!("{name}: {error}"));
            continue;
        }
        let rows: Vec<Value> = String::from_utf8(output.stdout)
            .unwrap()
            .lines()
            .map(|line| serde_json::from_str(line).unwrap())
            .collect();
        if let Err(error) = query.check(&rows) {
            failures.push(format!("{name} at parallelism {parallelism}: {error}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
