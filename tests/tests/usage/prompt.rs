//! The interactive prompt: editing, completion, history and background jobs.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;

use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::process::weir_binary;
use weir_tests::rows::read_lines;
use weir_tests::terminal::Terminal;

const WAIT: Duration = Duration::from_secs(60);

const TABLES: &str = "
    CREATE TABLE clicks (visitor INT) WITH ('connector' = 'datagen', 'rows-per-second' = '50');
    CREATE TABLE nowhere (n INT) WITH ('connector' = 'blackhole');
    CREATE TABLE files (n INT) WITH ('connector' = 'filesystem', 'path' = 'out', 'format' = 'csv');";

fn start(home: &Path, flags: &str) -> Terminal {
    std::fs::write(home.join("init.sql"), TABLES).unwrap();
    let command = format!("{} sql -i init.sql {flags}", weir_binary().display());
    let terminal = Terminal::start(&command, home).unwrap();
    terminal.wait_for_prompt(WAIT);
    terminal
}

fn quit(mut terminal: Terminal) -> String {
    terminal.enter("quit", WAIT);
    assert_eq!(terminal.ends(WAIT), Some(0), "{}", terminal.transcript());
    terminal.transcript()
}

/// Submits an INSERT and returns the ID that the prompt prints.
fn insert(terminal: &Terminal, statement: &str) -> String {
    let before = terminal.transcript().matches("Job ID: ").count();
    terminal.enter(statement, WAIT);
    let text = terminal.wait_until("a job ID and a prompt", WAIT, |text| {
        text.matches("Job ID: ").count() > before && text.ends_with("weir>")
    });
    text.rsplit_once("Job ID: ").unwrap().1[..32].to_owned()
}

#[test]
fn the_prompt_takes_statements_of_several_lines() {
    let home = tempfile::tempdir().unwrap();
    let terminal = start(home.path(), "");
    terminal.enter("SELECT nope\rFROM missing;", WAIT);
    terminal.shows("error: line 2, column 6: unknown table 'missing'", WAIT);
    terminal.enter("SELECT 1000 + 43\rAS m;", WAIT);
    terminal.shows("| 1043 |", WAIT);
    terminal.enter("FORMAT csv", WAIT);
    terminal.enter("SELECT 1 AS a, 2 AS b;", WAIT);
    terminal.shows("a,b\n1,2\n", WAIT);
    terminal.enter("HELP", WAIT);
    terminal.shows("STOP JOB 'id or name'", WAIT);
    quit(terminal);
}

#[test]
fn tab_completes_keywords_tables_columns_functions_and_settings() {
    let home = tempfile::tempdir().unwrap();
    let terminal = start(home.path(), "");
    terminal.enter(
        "CREATE VIEW recent AS SELECT visitor AS person FROM clicks;",
        WAIT,
    );
    terminal.wait_for_prompt(WAIT);
    for (keys, completed) in [
        ("SEL", "> SELECT"),
        (" COALE", "SELECT COALESCE"),
        ("(pers", "COALESCE(person"),
        (", 0) FROM rec", "FROM recent"),
        (" LIMIT 2; SET 'pipeline.na", "SET 'pipeline.name'"),
    ] {
        terminal.types(&format!("{keys}\t"));
        terminal.wait_until(completed, WAIT, |text| text.ends_with(completed));
    }
    terminal.types(" = 'x';\r");
    terminal.shows("\n2 rows", WAIT);
    assert!(!quit(terminal).contains("error"));
}

#[test]
fn a_local_session_mentions_the_service_that_the_environment_names() {
    for address in ["127.0.0.1:1", ""] {
        let home = tempfile::tempdir().unwrap();
        let command = format!(
            "env WEIR_JOBMANAGER_ADDRESS={address} {} sql -e 'SHOW TABLES'",
            weir_binary().display()
        );
        let mut terminal = Terminal::start(&command, home.path()).unwrap();
        assert_eq!(terminal.ends(WAIT), Some(0), "{}", terminal.transcript());
        let text = terminal.transcript();
        assert_eq!(text.contains("runs locally"), !address.is_empty(), "{text}");
    }
}

#[test]
fn only_the_owner_can_read_the_history() {
    for existing in [false, true] {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join(".weir_history");
        if existing {
            std::fs::write(&path, "SHOW TABLES;\n").unwrap();
            std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o644)).unwrap();
        }
        let terminal = start(home.path(), "");
        let mode = || std::fs::metadata(&path).unwrap().permissions().mode() & 0o777;
        assert_eq!(mode(), 0o600);
        quit(terminal);
        assert_eq!(mode(), 0o600);
        let expected = if existing {
            "SHOW TABLES;\nquit\n"
        } else {
            "quit\n"
        };
        assert_eq!(std::fs::read_to_string(&path).unwrap(), expected);
    }
}

#[test]
#[ignore = "long: make test-full"]
fn a_streaming_insert_returns_and_its_output_is_committed_on_exit() {
    let home = tempfile::tempdir().unwrap();
    let terminal = start(home.path(), "");
    let job = insert(&terminal, "INSERT INTO files SELECT visitor FROM clicks;");
    terminal.types("\x03");
    terminal.shows("weir>\nweir>", WAIT);
    terminal.enter("SELECT visitor FROM clicks LIMIT 60;", WAIT);
    terminal.shows("\n60 rows", WAIT);
    terminal.enter("FORMAT vertical", WAIT);
    terminal.enter(&format!("DESCRIBE JOB '{job}';"), WAIT);
    terminal.shows("status     | RUNNING", WAIT);
    let out = home.path().join("out");
    assert!(read_lines(&out).unwrap_or_default().is_empty());
    let text = quit(terminal);
    assert!(text.contains(&format!("Stopping job {job}")), "{text}");
    assert!(!read_lines(&out).unwrap().is_empty());
}

#[test]
fn the_failure_of_a_background_job_is_reported() {
    let home = tempfile::tempdir().unwrap();
    let terminal = start(home.path(), "");
    let job = insert(
        &terminal,
        "INSERT INTO nowhere SELECT 1 / (visitor - visitor) FROM clicks;",
    );
    let failure = format!("error: job {job}");
    eventually("the failure is reported before a prompt", WAIT, || {
        terminal.enter("", WAIT);
        terminal.transcript().contains(&failure).then_some(())
    })
    .unwrap();
    assert!(quit(terminal).replace('\n', "").contains("zero"));
}

#[test]
#[ignore = "long: make test-full"]
fn a_bounded_background_job_finishes_before_exit() {
    let home = tempfile::tempdir().unwrap();
    let terminal = start(home.path(), "--set table.dml-sync=false");
    insert(
        &terminal,
        "INSERT INTO files SELECT * FROM clicks /*+ OPTIONS('number-of-rows' = '100') */;",
    );
    quit(terminal);
    assert_eq!(read_lines(&home.path().join("out")).unwrap().len(), 100);
}

#[test]
fn jobs_on_a_cluster_outlive_the_prompt_and_dml_sync_waits() {
    let options = ClusterOptions {
        job_managers: 1,
        task_managers: 1,
        slots: 2,
        ..ClusterOptions::default()
    };
    let cluster = Cluster::start(options).unwrap();
    let home = tempfile::tempdir().unwrap();
    let terminal = start(
        home.path(),
        &format!("--jobmanager {}", cluster.addresses[0]),
    );
    let statement = "INSERT INTO nowhere SELECT visitor FROM clicks;";
    let job = insert(&terminal, statement);
    terminal.enter("SET 'table.dml-sync' = 'true';", WAIT);
    terminal.enter(statement, WAIT);
    terminal.shows("/s in", WAIT);
    terminal.types("\x03");
    terminal.shows("the job was cancelled", WAIT);
    let text = quit(terminal);
    assert_eq!(text.matches("Job ID: ").count(), 1, "{text}");
    assert!(
        text.replace('\n', "").contains("running on the cluster"),
        "{text}"
    );
    cluster.wait_for_state(&job, "RUNNING", WAIT).unwrap();
}
