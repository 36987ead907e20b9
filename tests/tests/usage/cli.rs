//! What a person at the command line gets: exit codes, outputs, the prompt, the client commands.

use std::process::{Command, Stdio};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::{Value, json};
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::process::{Process, weir};
use weir_tests::said::{said, sql, weir_says, weir_says_to};

const WAIT: Duration = Duration::from_secs(60);

/// Numbers 1 to 10 in order.
const NUMBERS: &str =
    "CREATE TABLE numbers (n INT) WITH ('connector' = 'datagen', 'number-of-rows' = '10',
    'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '10');\n";

const ENDLESS: &str =
    "CREATE TABLE endless (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '50');\n";

fn rows(flags: &[&str], query: &str) -> Vec<String> {
    let script = format!("{NUMBERS}{query}");
    let arguments = [&["sql", "--quiet"], flags, &["-e", &script]].concat();
    let said = weir_says(&arguments);
    assert_eq!(said.err, "", "--quiet");
    said.fine().lines().map(str::to_owned).collect()
}

#[test]
fn the_exit_code_is_0_only_if_everything_succeeded() {
    assert_eq!(
        sql(&format!("{NUMBERS} SELECT n FROM numbers;")).code,
        Some(0)
    );
    assert_eq!(sql("").code, Some(0));
    assert_eq!(
        sql(&format!(
            "{NUMBERS} SELECT n FROM numbers; SELECT m FROM numbers;"
        ))
        .code,
        Some(1)
    );
    let division = format!("{NUMBERS} SELECT 1 / (n - n) FROM numbers;");
    assert_eq!(sql(&division).code, Some(1), "a job that fails");
    assert_eq!(weir_says(&["sql", "--no-such-flag"]).code, Some(2));
}

#[test]
fn several_inserts_run_one_after_the_other() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().display();
    let said = sql(&format!(
        "{NUMBERS}
         CREATE TABLE first (n INT) WITH ('connector' = 'filesystem', 'path' = '{path}/first', 'format' = 'csv');
         CREATE TABLE second (n INT) WITH ('connector' = 'filesystem', 'path' = '{path}/second', 'format' = 'csv');
         INSERT INTO first SELECT n FROM numbers;
         INSERT INTO second SELECT n * 10 FROM first;"
    ));
    said.fine();
    let lines = weir_tests::rows::read_lines(&folder.path().join("second")).unwrap();
    let mut numbers: Vec<u32> = lines.iter().map(|line| line.parse().unwrap()).collect();
    numbers.sort_unstable();
    assert_eq!(
        numbers,
        (1..=10).map(|n| n * 10).collect::<Vec<_>>(),
        "{said:?}"
    );
}

#[test]
fn compaction_leaves_one_file_a_partition() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().display();
    let said = sql(&format!(
        "SET 'parallelism.default' = '3';
         {NUMBERS}
         CREATE TABLE lake (n INT, k INT) PARTITIONED BY (k)
         WITH ('connector' = 'filesystem', 'path' = '{path}', 'format' = 'csv', 'auto-compaction' = 'true');
         INSERT INTO lake SELECT n, n / 6 FROM numbers;"
    ));
    said.fine();
    for partition in ["k=0", "k=1"] {
        let files = std::fs::read_dir(folder.path().join(partition)).unwrap();
        assert_eq!(files.count(), 1, "{partition}");
    }
    let lines = weir_tests::rows::read_lines(&folder.path().join("k=0")).unwrap();
    assert_eq!(lines.len(), 5);
}

#[test]
fn the_end_of_a_job_is_summed_up() {
    let said = sql(&format!("{NUMBERS} SELECT n FROM numbers WHERE n > 7;"));
    said.fine();
    let summary = said.err.lines().last().unwrap_or_default();
    assert!(summary.starts_with("10 records read in "), "{said:?}");
    assert!(summary.ends_with(" records/s"), "{said:?}");
}

#[test]
fn results_come_as_tables_and_changelogs_in_text_and_json() {
    let sum = "SELECT n / 9 AS k, COUNT(*) AS c FROM numbers GROUP BY n / 9;";
    let mut json = rows(&["--format", "json"], sum);
    json.sort_unstable();
    assert_eq!(json, ["{\"k\":0,\"c\":8}", "{\"k\":1,\"c\":2}"]);

    let table = rows(&[], sum).join("\n");
    for part in ["| k ", "| c ", "| 0 ", "| 8 ", "2 rows"] {
        assert!(table.contains(part), "no '{part}' in\n{table}");
    }

    let changes = rows(&["--result", "changelog", "--format", "json"], sum);
    let mut count = [0i64; 2];
    for line in &changes {
        let change: Value = serde_json::from_str(line).unwrap();
        let sign = match change["op"].as_str().unwrap() {
            "+I" | "+U" => 1,
            "-U" | "-D" => -1,
            other => panic!("no kind of row: {other}"),
        };
        let (k, c) = (
            change["row"]["k"].as_u64().unwrap(),
            change["row"]["c"].as_i64().unwrap(),
        );
        count[k as usize] += sign * c;
    }
    assert_eq!(count, [8, 2], "{changes:?}");

    let text = rows(
        &["--result", "changelog"],
        "SELECT n, CAST(NULL AS STRING) AS x FROM numbers WHERE n = 3;",
    );
    assert_eq!(text, ["op\tn\tx", "+I\t3\tNULL"]);
}

#[test]
fn instants_are_shown_in_the_time_zone_of_the_session() {
    let shown = rows(
        &["--result", "changelog"],
        "SET 'table.local-time-zone' = 'Asia/Shanghai';
         SELECT TO_TIMESTAMP_LTZ(0, 3), ARRAY[TO_TIMESTAMP_LTZ(4001, 3)];",
    );
    let instants = "+I\t1970-01-01 08:00:00.000\t[1970-01-01 08:00:04.001]";
    assert_eq!(shown[1..], [instants]);
}

#[test]
#[ignore = "long: make test-full"]
fn rows_may_be_written_in_the_statement() {
    let shown = |query: &str| rows(&["--result", "changelog"], query).split_off(1);
    assert_eq!(shown("SELECT 1 + 1, 'a' || 'b'"), ["+I\t2\tab"]);
    let mut values = shown(
        "SELECT x * 2, y FROM (VALUES (1, 'a'), (2, CAST(NULL AS STRING)), (3, 'c')) AS t (x, y) WHERE x > 1",
    );
    values.sort();
    assert_eq!(values, ["+I\t4\tNULL", "+I\t6\tc"]);
}

#[test]
fn a_script_may_come_on_the_standard_input() {
    let said = weir_says_to(
        &["sql", "--format", "json"],
        &format!("{NUMBERS} SELECT n FROM numbers WHERE n = 5;"),
    );
    assert_eq!(said.fine().trim(), "{\"n\":5}");
}

#[test]
fn statements_about_tables_and_settings_print_what_they_know() {
    let json = |statement: &str| -> Vec<Value> {
        let script = format!(
            "SET 'parallelism.default' = '2';
             CREATE VIEW big AS SELECT n FROM numbers WHERE n > 5; {statement}"
        );
        let lines = rows(&["--format", "json"], &script);
        lines
            .iter()
            .map(|line| serde_json::from_str(line).unwrap())
            .collect()
    };
    let tables = ["big", "numbers"].map(|name| json!({ "table name": name }));
    assert_eq!(json("SHOW TABLES;"), tables);

    let columns = json("DESCRIBE numbers;");
    assert_eq!(columns.len(), 1, "{columns:?}");
    assert_eq!(
        (&columns[0]["name"], &columns[0]["type"]),
        (&json!("n"), &json!("INT"))
    );

    let plan = json("EXPLAIN SELECT n, COUNT(*) FROM big GROUP BY n;");
    let plan = plan[0]["result"].as_str().unwrap();
    assert!(plan.contains("GroupAggregate(groupBy=[n]"), "{plan}");

    let settings = json("SET;");
    let parallelism = json!({ "key": "parallelism.default", "value": "2" });
    assert!(settings.contains(&parallelism), "{settings:?}");
}

#[test]
fn the_version_names_the_commit() {
    let version = weir_says(&["--version"]);
    let prefix = format!("weir {} (", env!("CARGO_PKG_VERSION"));
    let commit = version.fine().strip_prefix(&prefix);
    let commit = commit.and_then(|rest| rest.strip_suffix(")\n")).unwrap();
    let commit = commit.trim_end_matches(", development build");
    let head = Command::new("git")
        .args(["rev-parse", "--short=12", "HEAD"])
        .output();
    let head = head.ok().filter(|output| output.status.success());
    let head = head.map(|output| String::from_utf8(output.stdout).unwrap());
    let given = std::env::var("WEIR_COMMIT").ok();
    let given = given.as_deref().filter(|commit| !commit.is_empty());
    assert_eq!(
        commit,
        given.or(head.as_deref()).unwrap_or("unknown").trim()
    );
}

#[test]
fn completions_cover_commands_and_flags() {
    for shell in ["bash", "zsh", "fish"] {
        let script = weir_says(&["completions", shell]);
        for word in ["rescale", "from-savepoint", "vertical"] {
            assert!(script.fine().contains(word), "no {word} for {shell}");
        }
    }
}

#[test]
fn ctrl_c_ends_everything_quickly_and_leaves_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let mut child = weir()
        // An exit that waited for the task manager to drain would never come.
        .args(["--conf", "taskmanager.drain_timeout_ms=3600000"])
        .args(["--log", "warn"])
        .args(["sql", "--result", "changelog", "-e"])
        .arg(format!("{ENDLESS} SELECT n FROM endless;"))
        .env("TMPDIR", folder.path())
        .stdout(std::fs::File::create(folder.path().join("out")).unwrap())
        .stderr(std::fs::File::create(folder.path().join("err")).unwrap())
        .stdin(Stdio::null())
        .spawn()
        .unwrap();
    let read = |name: &str| std::fs::read_to_string(folder.path().join(name)).unwrap();
    eventually("rows come", WAIT, || {
        (read("out").lines().count() > 3).then_some(())
    })
    .unwrap();
    kill(Pid::from_raw(child.id() as i32), Signal::SIGINT).unwrap();
    let status = eventually("it ends", WAIT, || child.try_wait().unwrap()).unwrap();
    assert_eq!(status.code(), Some(1), "{}", read("err"));
    let cancelled = "interrupted; the job was cancelled";
    assert!(read("err").contains(cancelled), "{}", read("err"));
    // A shutdown warns of background work that does not stop when it is told to.
    assert!(
        !read("err").contains("timed out waiting"),
        "{}",
        read("err")
    );
    assert!(!read("err").contains("panicked"), "{}", read("err"));
    let left: Vec<_> = std::fs::read_dir(folder.path())
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .filter(|name| name.starts_with("weir-"))
        .collect();
    assert!(left.is_empty(), "{left:?}");
}

#[test]
#[ignore = "long: make test-full"]
fn an_insert_without_an_end_does_not_hold_up_the_next_statement() {
    let folder = tempfile::tempdir().unwrap();
    let mut child = weir()
        .args(["sql", "--quiet", "--format", "json", "-e"])
        .arg(format!(
            "{ENDLESS} CREATE TABLE o (n INT) WITH ('connector' = 'blackhole');
             INSERT INTO o SELECT n FROM endless; SELECT 7 AS seven;"
        ))
        .stdout(std::fs::File::create(folder.path().join("out")).unwrap())
        .stderr(std::fs::File::create(folder.path().join("err")).unwrap())
        .stdin(Stdio::null())
        .spawn()
        .unwrap();
    let read = |name: &str| std::fs::read_to_string(folder.path().join(name)).unwrap();
    eventually("the query is answered", WAIT, || {
        read("out").contains("{\"seven\":7}").then_some(())
    })
    .unwrap();
    assert!(child.try_wait().unwrap().is_none(), "{}", read("err"));
    kill(Pid::from_raw(child.id() as i32), Signal::SIGINT).unwrap();
    let status = eventually("it ends", WAIT, || child.try_wait().unwrap()).unwrap();
    assert_eq!(status.code(), Some(1), "{}", read("err"));
    assert!(read("err").contains("interrupted"), "{}", read("err"));
}

#[test]
fn a_reader_that_goes_away_ends_the_query() {
    let mut child = weir()
        .args(["sql", "--result", "changelog", "-e"])
        .arg(format!("{ENDLESS} SELECT n FROM endless;"))
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    drop(child.stdout.take());
    eventually("it ends", WAIT, || child.try_wait().unwrap()).unwrap();
    let output = child.wait_with_output().unwrap();
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(!text.contains("panicked"), "{text}");
}

#[test]
fn clusters_are_worked_by_the_client_commands() {
    let options = ClusterOptions {
        job_managers: 1,
        task_managers: 1,
        slots: 4,
        ..ClusterOptions::default()
    };
    let cluster = Cluster::start(options).unwrap();
    let call = |name: &str, arguments: &[&str]| said(cluster.command(name).args(arguments));
    let script = |name: &str, text: &str| {
        let path = cluster.dir.path().join(name);
        std::fs::write(&path, text).unwrap();
        path.display().to_string()
    };
    let sink = "CREATE TABLE o (n INT) WITH ('connector' = 'blackhole');\n";
    let bounded = script(
        "bounded.sql",
        &format!("{NUMBERS}{sink} INSERT INTO o SELECT n FROM numbers;"),
    );
    let failing = script(
        "failing.sql",
        &format!("{NUMBERS}{sink} INSERT INTO o SELECT 1 / (n - n) FROM numbers;"),
    );
    let endless = script(
        "endless.sql",
        &format!("{ENDLESS}{sink} INSERT INTO o SELECT n FROM endless;"),
    );

    let finished = call("run", &[&bounded, "--wait"]).fine().trim().to_owned();
    let status = cluster.status(&finished).unwrap();
    assert_eq!(status["state"], "FINISHED");
    let read: u64 = status["subtasks"]
        .as_array()
        .unwrap()
        .iter()
        .map(|s| s["records_in"].as_u64().unwrap())
        .sum();
    assert!(read >= 10, "a finished job keeps its figures: {status}");
    call("run", &[&failing, "--wait"]).refuses(&["FAILED", "zero"]);

    let answer = call(
        "run",
        &[&endless, "--name", "on and on", "--format", "json"],
    );
    let job: Value = serde_json::from_str(answer.fine()).unwrap();
    let job = job["job_id"].as_str().unwrap();
    cluster.wait_for_state(job, "RUNNING", WAIT).unwrap();
    let listed = call("list", &["--format", "json"]);
    let jobs: Vec<Value> = listed
        .fine()
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let mut states: Vec<_> = jobs
        .iter()
        .map(|job| job["state"].as_str().unwrap())
        .collect();
    states.sort_unstable();
    assert_eq!(states, ["FAILED", "FINISHED", "RUNNING"]);
    let table = call("list", &[]);
    for part in ["JOB", "STATE", job, "RUNNING", "on and on"] {
        assert!(table.fine().contains(part), "no '{part}' in {table:?}");
    }
    let text = call("status", &[job]);
    for part in ["on and on", "RUNNING", "SUBTASK", "RECORDS IN"] {
        assert!(text.fine().contains(part), "no '{part}' in {text:?}");
    }
    call("cancel", &[job]).fine();
    assert_eq!(cluster.status(job).unwrap()["state"], "CANCELED");
    // A request that is repeated after a lost answer is no failure.
    call("cancel", &[job]).fine();

    let query = said(
        weir()
            .args([
                "sql",
                "--quiet",
                "--format",
                "json",
                "--jobmanager",
                &cluster.addresses[0],
                "-e",
            ])
            .arg(format!("{NUMBERS} SELECT n FROM numbers WHERE n = 2;")),
    );
    assert_eq!(query.fine().trim(), "{\"n\":2}");
}

#[test]
#[ignore = "long: make test-full"]
fn rows_come_through_any_job_manager_and_nobody_has_to_reach_the_client() {
    let options = ClusterOptions {
        job_managers: 3,
        task_managers: 2,
        slots: 1,
        ..ClusterOptions::default()
    };
    let cluster = Cluster::start(options).unwrap();
    let many =
        "CREATE TABLE many (n INT) WITH ('connector' = 'datagen', 'number-of-rows' = '200000',
        'rows-per-second' = '1000000', 'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '200000');
        SELECT n FROM many;";
    for address in &cluster.addresses {
        let arguments = ["--quiet", "--format", "json", "--parallelism", "2"];
        let mut query = weir();
        query.arg("sql").args(arguments);
        let answer = said(query.args(["--jobmanager", address, "-e", many]));
        assert_eq!(answer.fine().lines().count(), 200_000, "{}", answer.err);
    }

    let mut query = cluster.command("sql");
    query.args(["--result", "changelog", "-e"]);
    query.arg(format!("{ENDLESS} SELECT n FROM endless;"));
    let mut client = Process::start(&mut query, &cluster.dir.path().join("client")).unwrap();
    eventually("rows come", WAIT, || {
        client.log_text().contains("+I\t").then_some(())
    })
    .unwrap();
    assert!(cluster.job_managers[0].as_ref().unwrap().listens());
    assert!(!client.listens());
    client.signal(Signal::SIGINT);
    eventually("it ends", WAIT, || (!client.is_running()).then_some(())).unwrap();
    let jobs = cluster.call("list", &["--format", "json"]).unwrap();
    assert!(jobs.contains("CANCELED"), "{jobs}");
}

#[test]
#[ignore = "long: make test-full"]
fn a_session_shows_and_stops_the_jobs_of_its_cluster() {
    let options = ClusterOptions {
        job_managers: 1,
        task_managers: 1,
        slots: 2,
        ..ClusterOptions::default()
    };
    let cluster = Cluster::start(options).unwrap();
    let ask = |statements: &str| {
        let arguments = ["--quiet", "--format", "json", "-e", statements];
        said(cluster.command("sql").args(arguments))
    };
    let rows = |statements: &str| -> Vec<Value> {
        let said = ask(statements);
        let lines = said.fine().lines();
        lines
            .map(|line| serde_json::from_str(line).unwrap())
            .collect()
    };
    assert!(rows("SHOW JOBS").is_empty());
    let endless = format!(
        "{ENDLESS} SET 'pipeline.name' = 'on and on'; CREATE TABLE o (n INT, c BIGINT) WITH ('connector' = 'blackhole');
         INSERT INTO o SELECT n, COUNT(*) FROM endless GROUP BY n;"
    );
    let path = cluster.dir.path().join("endless.sql");
    std::fs::write(&path, &endless).unwrap();
    let submitted = said(cluster.command("run").arg(&path));
    assert!(
        submitted
            .err
            .contains("warning: GroupAggregate(groupBy=[n]"),
        "{submitted:?}"
    );
    let job = submitted.fine().trim().to_owned();
    cluster.wait_for_state(&job, "RUNNING", WAIT).unwrap();
    let shown = rows("SHOW JOBS");
    assert_eq!(shown, rows(&format!("DESCRIBE JOB '{job}'")));
    assert_eq!(shown.len(), 1);
    assert_eq!(
        (
            &shown[0]["job id"],
            &shown[0]["job name"],
            &shown[0]["status"]
        ),
        (&job.as_str().into(), &"on and on".into(), &"RUNNING".into())
    );
    let savepoints = cluster.dir.path().join("kept").display().to_string();
    let stopped = rows(&format!(
        "SET 'execution.checkpointing.savepoint-dir' = '{savepoints}'; STOP JOB '{job}' WITH SAVEPOINT"
    ));
    let path = stopped[0]["savepoint path"].as_str().unwrap();
    let path = path.trim_start_matches("file://");
    assert!(path.starts_with(&savepoints), "{path}");
    assert!(std::path::Path::new(path).join("_metadata").exists());
    assert_eq!(cluster.status(&job).unwrap()["state"], "FINISHED");
    let again = cluster.submit(&endless, &[]).unwrap();
    cluster.wait_for_state(&again, "RUNNING", WAIT).unwrap();
    assert_eq!(rows(&format!("STOP JOB '{again}'"))[0]["result"], "OK");
    assert_eq!(cluster.status(&again).unwrap()["state"], "CANCELED");
    ask("DESCRIBE JOB 'no-such'").refuses(&["no-such"]);
    let path = cluster.dir.path().join("stop.sql");
    std::fs::write(&path, "STOP JOB 'x';").unwrap();
    said(cluster.command("run").arg(&path)).refuses(&["line 1, column 1", "weir sql --jobmanager"]);
}
