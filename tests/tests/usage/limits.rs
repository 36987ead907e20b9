//! A job whose values pass a limit fails alone, with little memory, and names the expression.

use std::path::{Path, PathBuf};
use std::time::Duration;

use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::process::Process;
use weir_tests::rows::read_lines;
use weir_tests::said::sql;

const TIMEOUT: Duration = Duration::from_secs(120);
const MEMORY_CAP: u64 = 1500 << 20;

/// A cluster with one task manager, on which a healthy job is running.
struct Shared {
    cluster: Cluster,
    healthy: String,
}

impl Shared {
    fn start() -> Self {
        let options = ClusterOptions {
            job_managers: 1,
            task_managers: 1,
            slots: 2,
            ..ClusterOptions::default()
        };
        let cluster = Cluster::start(options).unwrap();
        let script = format!(
            "SET 'execution.checkpointing.interval' = '200 ms';
             SET 'execution.checkpointing.dir' = '{}';
             SET 'restart-strategy.type' = 'none';
             CREATE TABLE ticks (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '100');
             {} INSERT INTO sink SELECT n FROM ticks;",
            cluster.dir.path().join("checkpoints").display(),
            sink("n INT", &cluster.dir.path().join("healthy")),
        );
        let healthy = cluster.submit(&script, &["--parallelism", "1"]).unwrap();
        cluster
            .wait_for_state(&healthy, "RUNNING", TIMEOUT)
            .unwrap();
        Self { cluster, healthy }
    }

    /// Submits a query of the table `t (id INT, s STRING)`, whose rows all have the same text.
    fn submit(&self, text: &str, rows: usize, columns: &str, query: &str) -> (String, PathBuf) {
        let folder = self
            .cluster
            .dir
            .path()
            .join(rand::random::<u64>().to_string());
        let (input, output) = (folder.join("in.csv"), folder.join("out"));
        std::fs::create_dir(&folder).unwrap();
        let lines: String = (0..rows).map(|id| format!("{id},{text}\n")).collect();
        std::fs::write(&input, lines).unwrap();
        let script = format!(
            "CREATE TABLE t (id INT, s STRING)
               WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv');
             {} INSERT INTO sink {query};",
            input.display(),
            sink(columns, &output),
        );
        let job = self.cluster.submit(&script, &["--parallelism", "1"]);
        (job.unwrap(), output)
    }

    fn result(&self, text: &str, rows: usize, columns: &str, query: &str) -> Vec<String> {
        let (job, output) = self.submit(text, rows, columns, query);
        self.cluster
            .wait_for_state(&job, "FINISHED", TIMEOUT)
            .unwrap();
        read_lines(&output).unwrap()
    }

    /// The healthy job still commits rows, and no process has come near the cap.
    fn assert_unharmed(&self) {
        let output = self.cluster.dir.path().join("healthy");
        let committed = || read_lines(&output).map_or(0, |lines| lines.len());
        let before = committed();
        let grows = || (committed() > before).then_some(());
        eventually("the healthy job commits more rows", TIMEOUT, grows).unwrap();
        let status = self.cluster.status(&self.healthy).unwrap();
        assert_eq!(status["state"], "RUNNING");
        let processes = self.cluster.job_managers.iter();
        for process in processes.chain(&self.cluster.task_managers) {
            let peak = process.as_ref().and_then(Process::peak_bytes).unwrap();
            println!("{} MiB of memory", peak >> 20);
            assert!(peak < MEMORY_CAP, "{} MiB of memory", peak >> 20);
        }
    }
}

fn sink(columns: &str, path: &Path) -> String {
    format!(
        "CREATE TABLE sink ({columns}) WITH ('connector' = 'filesystem', 'path' = '{}',
           'format' = 'csv', 'sink.rolling-policy.rollover-interval' = '100 ms',
           'sink.rolling-policy.check-interval' = '100 ms');",
        path.display()
    )
}

#[test]
#[ignore = "long: make test-full"]
fn a_value_above_the_limit_fails_only_its_job() {
    let shared = Shared::start();
    let large = "REPEAT(s, 400000)";
    let many_columns: Vec<String> = (1..=9).map(|n| format!("REPEAT(s, 40000{n})")).collect();
    for (value, named) in [
        ("REPEAT(REPEAT('x', 1000), 2000000)".to_owned(), "REPEAT("),
        (
            "LPAD(s, 2000000000, 'x')".to_owned(),
            "LPAD(s, 2000000000, 'x')",
        ),
        (
            format!("REPLACE({large}, 'a', {large})"),
            "REPLACE(REPEAT(s",
        ),
        (format!("{large} || {large}"), "REPEAT(s, 400000) ||"),
        (format!("CONCAT({})", many_columns.join(", ")), "REPEAT(s"),
        (format!("ARRAY_JOIN(ARRAY[{large}, {large}], '')"), "ARRAY["),
    ] {
        let query = format!("SELECT CHAR_LENGTH({value}) FROM t");
        let (job, _) = shared.submit(&"a".repeat(100), 1000, "n INT", &query);
        let status = shared.cluster.wait_for_state(&job, "FAILED", TIMEOUT);
        let error = status.unwrap()["error"].to_string();
        let expected = format!("cannot evaluate {named}");
        assert!(error.contains(&expected), "{value}: {error}");
        assert!(error.contains("MiB, the limit for one"), "{value}: {error}");
    }
    shared.assert_unharmed();
}

#[test]
fn a_batch_of_large_values_is_processed_in_parts() {
    let shared = Shared::start();
    // 2 GB in one batch.
    let query = "SELECT id, ENDSWITH(REPEAT(s, 20000), s) FROM t";
    let mut found = shared.result(&"a".repeat(100), 1000, "id INT, found BOOLEAN", query);
    let mut expected: Vec<String> = (0..1000).map(|id| format!("{id},true")).collect();
    found.sort();
    expected.sort();
    assert_eq!(found, expected);
    shared.assert_unharmed();
}

#[test]
fn unnest_copies_a_large_row_in_parts() {
    let shared = Shared::start();
    // Each of 20,000 elements comes with the text of 100 KB.
    let text = "word ".repeat(19_999) + "last";
    let query = "SELECT IF(ENDSWITH(s, word), 1, 0)
                 FROM t CROSS JOIN UNNEST(SPLIT(s, ' ')) AS w (word)";
    let flags = shared.result(&text, 1, "flag INT", query);
    let matches = flags.iter().filter(|flag| *flag == "1").count();
    assert_eq!((flags.len(), matches), (20_000, 1));
    shared.assert_unharmed();
}

#[test]
fn deeply_nested_json_is_invalid() {
    let shared = Shared::start();
    let text = "[".repeat(20_000) + &"]".repeat(20_000);
    let query = "SELECT JSON_QUERY(s, '$[0]' EMPTY OBJECT ON ERROR), s IS JSON FROM t";
    let found = shared.result(&text, 1, "part STRING, valid BOOLEAN", query);
    assert_eq!(found, ["{},false"]);
    shared.assert_unharmed();
}

#[test]
fn an_unsupported_literal_pattern_is_refused_during_planning() {
    let query = |value: &str| {
        sql(&format!(
            "SELECT {value} FROM (VALUES ('a', 1)) AS t (s, n);"
        ))
    };
    query(r"REGEXP(s, '\Ga')").refuses(&["line 1, column 8", r"'\Ga' is not supported"]);
    query("FROM_UNIXTIME(n, 'zzzz')").refuses(&["line 1, column 8", "pattern 'zzzz'"]);
}
