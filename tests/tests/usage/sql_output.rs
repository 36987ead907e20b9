//! `weir sql` in scripts and pipes: formats, init files, LIMIT and streaming.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::process::{Process, weir};
use weir_tests::rows::read_lines;
use weir_tests::said::{sql, weir_says};

const WAIT: Duration = Duration::from_secs(60);

const ENDLESS: &str = "CREATE TABLE endless (n INT) WITH ('connector' = 'datagen',
    'rows-per-second' = '200', 'fields.n.min' = '7', 'fields.n.max' = '7');";

fn output(flags: &[&str], statements: &str) -> String {
    let arguments = [&["sql", "--quiet"], flags, &["-e", statements]].concat();
    weir_says(&arguments).fine().to_owned()
}

#[test]
fn a_bounded_query_prints_the_released_table_whatever_its_width() {
    let (long, line) = ("x".repeat(200), "-".repeat(202));
    assert_eq!(
        output(&[], &format!("SELECT '{long}' AS a LIMIT 5;")),
        format!(
            "+{line}+\n| {:200} |\n+{}+\n| {long} |\n+{line}+\n1 row\n",
            "a",
            "=".repeat(202)
        )
    );
}

#[test]
fn the_first_rows_by_an_order_are_printed_in_that_order() {
    let script =
        "CREATE TABLE t (n INT) WITH ('connector' = 'datagen', 'fields.n.kind' = 'sequence',
          'fields.n.start' = '1', 'fields.n.end' = '5000');
        SELECT n FROM t ORDER BY n DESC LIMIT 3;
        SELECT n FROM t WHERE n < 13 ORDER BY MOD(n * 5, 13) DESC LIMIT 3;
        (SELECT MOD(n, 7) AS k FROM t GROUP BY MOD(n, 7) ORDER BY SUM(n * 10000) DESC LIMIT 3);";
    assert_eq!(
        output(&["--format", "csv"], script),
        "n\n5000\n4999\n4998\nn\n5\n10\n2\nk\n2\n1\n0\n"
    );
}

#[test]
#[ignore = "long: make test-full"]
fn rows_come_as_csv_or_vertical_records() {
    let query = r#"SELECT 1 AS id, 'a,"b"' AS text, CAST(NULL AS INT) AS nothing;"#;
    assert_eq!(
        output(&["--format", "csv"], query),
        "id,text,nothing\n1,\"a,\"\"b\"\"\",\n"
    );
    assert_eq!(
        output(&["--format", "vertical"], query),
        "-[ row 1 ]-\nid      | 1\ntext    | a,\"b\"\nnothing | NULL\n"
    );
    let csv = |statements: &str| output(&["--format", "csv"], statements);
    assert_eq!(
        csv("SELECT COUNT(*) AS c FROM (VALUES (1), (2)) AS t (x);"),
        "c\n2\n"
    );
    assert_eq!(
        csv("SELECT x FROM (VALUES (1)) AS t (x) WHERE x > 1;"),
        "x\n"
    );
    assert_eq!(
        csv(&format!("{ENDLESS} SHOW TABLES;")),
        "table name\nendless\n"
    );
    let changelog = ["--format", "csv", "--result", "changelog"];
    assert_eq!(output(&changelog, "SELECT 1 AS x;"), "op,x\n+I,1\n");
}

#[test]
fn an_init_file_runs_first_and_is_named_in_its_errors() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("init.sql").display().to_string();
    std::fs::write(&path, "CREATE VIEW v AS SELECT 5 AS five;").unwrap();
    assert_eq!(
        output(&["-i", &path, "--format", "json"], "SELECT * FROM v;"),
        "{\"five\":5}\n"
    );
    std::fs::write(&path, "\nDROP TABLE missing;").unwrap();
    let failed = weir_says(&["sql", "-i", &path, "-e", "SELECT 1;"]);
    failed.refuses(&[&path, "line 2", "missing"]);
    assert_eq!(failed.out, "");
}

#[test]
fn limit_ends_an_unbounded_append_only_query_and_cancels_its_job() {
    let rows = |query: &str| output(&["--parallelism", "2"], &format!("{ENDLESS} {query}"));
    assert_eq!(rows("SELECT n FROM endless LIMIT 3;"), "n\n7\n7\n7\n");
    assert_eq!(rows("SELECT n FROM endless LIMIT 0;"), "");
    assert_eq!(
        rows("SELECT n + 1 AS m FROM (SELECT n FROM endless LIMIT 2 OFFSET 5);"),
        "m\n8\n8\n"
    );
    let jobs = rows("SELECT n FROM endless LIMIT 1; SHOW JOBS;");
    assert!(
        jobs.contains("CANCELED") && !jobs.contains("RUNNING"),
        "{jobs}"
    );
}

#[test]
fn limit_ends_a_bounded_query_before_its_input_ends() {
    let table = ENDLESS.replace("'200'", "'200', 'number-of-rows' = '1000000'");
    for mode in ["streaming", "batch"] {
        let script = format!(
            "SET 'execution.runtime-mode' = '{mode}'; {table} SELECT n FROM endless LIMIT 3;"
        );
        assert_eq!(
            output(&["--format", "json"], &script),
            "{\"n\":7}\n".repeat(3),
            "{mode}"
        );
    }
}

fn file_sink(directory: &Path) -> String {
    format!(
        "CREATE TABLE o (n INT) WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv');",
        directory.display()
    )
}

#[test]
#[ignore = "long: make test-full"]
fn limit_finishes_an_insert_and_commits_its_rows() {
    let directory = tempfile::tempdir().unwrap();
    let checkpoints = format!(
        "SET 'execution.checkpointing.dir' = '{}';",
        directory.path().join("checkpoints").display()
    );
    let letters = format!(
        "{checkpoints} CREATE TABLE letters (reason STRING) WITH ('connector' = 'blackhole');
         SET 'table.exec.dead-letter-table' = 'letters';"
    );
    let batch = "SET 'execution.runtime-mode' = 'batch'; ALTER TABLE endless SET ('number-of-rows' = '1000000');";
    let runs = [
        ("", 3),
        ("", 0),
        (&checkpoints, 3),
        (&letters, 3),
        (batch, 3),
    ];
    for (number, (settings, limit)) in runs.into_iter().enumerate() {
        let path = directory.path().join(number.to_string());
        std::fs::create_dir(&path).unwrap();
        let insert = format!("INSERT INTO o SELECT n FROM endless LIMIT {limit};");
        let script = format!("{ENDLESS} {} {settings} {insert}", file_sink(&path));
        output(&["--parallelism", "2"], &script);
        assert_eq!(read_lines(&path).unwrap(), vec!["7"; limit], "{settings}");
    }
}

#[test]
fn limit_finishes_an_insert_whose_sources_run_on_other_task_managers() {
    let cluster = Cluster::start(ClusterOptions {
        job_managers: 1,
        task_managers: 2,
        slots: 1,
        ..ClusterOptions::default()
    })
    .unwrap();
    let path = cluster.dir.path().join("out");
    let endless = ENDLESS.replace("'200'", "'1000000'");
    let script = format!(
        "{endless} {} INSERT INTO o SELECT n FROM endless LIMIT 5000;",
        file_sink(&path)
    );
    let job = cluster.submit(&script, &["--parallelism", "2"]).unwrap();
    cluster.wait_for_state(&job, "FINISHED", WAIT).unwrap();
    assert_eq!(read_lines(&path).unwrap().len(), 5000);
}

#[test]
fn static_partition_values_are_converted() {
    let directory = tempfile::tempdir().unwrap();
    let script = format!(
        "CREATE TABLE o (n INT, d DATE, h INT, s STRING) PARTITIONED BY (d, h, s)
         WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv');
         INSERT INTO o PARTITION (d = '2026-01-01', h = '07', s = 8) VALUES (1);",
        directory.path().display()
    );
    output(&[], &script);
    let partition = directory.path().join("d=2026-01-01/h=7/s=8");
    assert_eq!(read_lines(&partition).unwrap(), ["1"]);
}

#[test]
fn limit_does_not_end_an_updating_query() {
    let directory = tempfile::tempdir().unwrap();
    let mut command = weir();
    command.args(["sql", "--result", "changelog", "-e"]);
    command.arg(format!(
        "{ENDLESS} SELECT n, COUNT(*) FROM endless GROUP BY n LIMIT 1;"
    ));
    let mut query = Process::start(&mut command, &directory.path().join("log")).unwrap();
    eventually("the row is updated repeatedly", WAIT, || {
        (query.log_text().matches("\t7\t").count() > 10).then_some(())
    })
    .unwrap();
    assert!(query.is_running());
    query.signal(nix::sys::signal::Signal::SIGINT);
    eventually("it ends", WAIT, || (!query.is_running()).then_some(())).unwrap();
}

#[test]
fn rows_stream_to_a_pipe_and_closing_it_ends_the_query_quietly() {
    // After its first row the second query never writes again.
    let quiet_stream = "SELECT n FROM (SELECT n, ROW_NUMBER() OVER (PARTITION BY n ORDER BY p) AS r
        FROM (SELECT n, PROCTIME() AS p FROM endless)) WHERE r = 1;";
    for query in ["SELECT n FROM endless;", quiet_stream] {
        let mut child = weir()
            .args(["sql", "--set", "table.exec.state.ttl=1 h", "-e"])
            .arg(format!("{ENDLESS} {query}"))
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let pipe = BufReader::new(child.stdout.take().unwrap());
        let head = std::thread::spawn(|| pipe.lines().take(2).collect::<Result<Vec<_>, _>>());
        let ended = eventually("it ends", WAIT, || child.try_wait().unwrap());
        child.kill().ok();
        let stderr = child.wait_with_output().unwrap().stderr;
        assert_eq!(head.join().unwrap().unwrap(), ["n", "7"]);
        assert_eq!(ended.unwrap().code(), Some(141));
        assert_eq!(String::from_utf8_lossy(&stderr), "");
    }
}

#[test]
#[ignore = "long: make test-full"]
fn only_the_script_can_turn_dml_sync_off_and_embedded_jobs_still_finish() {
    let directory = tempfile::tempdir().unwrap();
    let script = |name: &str| {
        format!(
            "{ENDLESS} CREATE TABLE o (n INT) WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv');
             INSERT INTO o SELECT n FROM endless /*+ OPTIONS('number-of-rows' = '100') */;",
            directory.path().join(name).display()
        )
    };
    let configured = ["--conf", "job_defaults.table.dml-sync=false"];
    assert_eq!(output(&configured, &script("a")), "");
    let detached = sql(&format!("SET 'table.dml-sync' = 'false'; {}", script("b")));
    assert!(detached.fine().starts_with("Job ID: "), "{detached:?}");
    for name in ["a", "b"] {
        assert_eq!(read_lines(&directory.path().join(name)).unwrap().len(), 100);
    }
}
