//! The wait that EXPLAIN shows for each source.

#![allow(clippy::unwrap_used)]

use crate::plans::{explain, session};

const TABLES: &str = "
    CREATE TABLE t (k INT, ts TIMESTAMP(3), arrived AS PROCTIME(), WATERMARK FOR ts AS ts) WITH (
      'connector' = 'kafka', 'topic' = 't', 'properties.bootstrap.servers' = 'localhost:1',
      'scan.startup.mode' = 'earliest-offset', 'format' = 'json');
    CREATE TABLE generated (k INT) WITH ('connector' = 'datagen');
    CREATE TABLE shown (k INT) WITH ('connector' = 'print');
    CREATE TABLE files (k INT) WITH ('connector' = 'filesystem', 'path' = '/out', 'format' = 'json');
    SET 'execution.checkpointing.dir' = 'file:///checkpoints';";
const COPY: &str = "INSERT INTO shown SELECT k FROM t";
const ARCHIVE: &str = "INSERT INTO files SELECT k FROM t";
const GROUP: &str = "INSERT INTO shown SELECT SUM(k) FROM t GROUP BY k";
const WINDOW: &str = "INSERT INTO shown SELECT SUM(k) FROM TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' MINUTE) \
    GROUP BY k, window_start, window_end";

#[track_caller]
fn assert_wait(settings: &str, statement: &str, millis: u64) {
    let plan = explain(&mut session(&format!("{TABLES} {settings}")), statement);
    assert!(plan.contains(&format!(" wait=[{millis} ms]")), "{plan}");
}

#[test]
fn by_default_a_source_waits_only_where_flink_would() {
    assert_wait("", COPY, 7);
    assert_wait("", GROUP, 100);
    assert_wait("", WINDOW, 200);
    assert_wait("", ARCHIVE, 500);
    assert_wait(
        "SET 'execution.checkpointing.interval' = '1 s';",
        ARCHIVE,
        50,
    );
    assert_wait("SET 'parallelism.default' = '1';", "SELECT k FROM t", 7);
    assert_wait("", &GROUP.replace("FROM t", "FROM generated"), 0);
}

#[test]
fn budget_is_spent_once_and_the_fastest_path_decides() {
    assert_wait(
        "",
        "SELECT n, COUNT(*) FROM (SELECT COUNT(*) AS n FROM t GROUP BY k) GROUP BY n",
        100,
    );
    assert_wait(
        "",
        &format!("STATEMENT SET BEGIN {WINDOW}; {GROUP}; END"),
        100,
    );
    assert_wait(
        "",
        &format!("STATEMENT SET BEGIN {ARCHIVE}; {COPY}; END"),
        7,
    );
}

#[test]
fn clocks_and_watermarks_are_not_delayed_more_than_in_flink() {
    assert_wait(
        "SET 'pipeline.auto-watermark-interval' = '10 ms';",
        WINDOW,
        10,
    );
    for condition in [
        "ts > CURRENT_WATERMARK(ts)",
        "ts < NOW()",
        "ts < LOCALTIMESTAMP",
        "k < UNIX_TIMESTAMP()",
    ] {
        assert_wait("", &format!("{ARCHIVE} WHERE {condition}"), 0);
    }
    assert_wait("", &WINDOW.replace("(ts)", "(arrived)"), 100);
    let first = "SELECT k FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY arrived) AS n FROM t) WHERE n = 1";
    assert_wait("", first, 100);
}

#[test]
fn setting_replaces_the_defaults_and_table_options_replace_the_setting() {
    for statement in [COPY, GROUP, WINDOW, ARCHIVE] {
        assert_wait("SET 'execution.buffer-timeout' = '0';", statement, 0);
        assert_wait(
            "SET 'execution.buffer-timeout.interval' = '1 s';",
            statement,
            1000,
        );
        assert_wait(
            "SET 'execution.buffer-timeout.enabled' = 'false';",
            statement,
            500,
        );
    }
    for (option, millis) in [
        ("'properties.fetch.min.bytes' = '1'", 0),
        ("'properties.fetch.min.bytes' = '9999'", 500),
        ("'properties.fetch.max.wait.ms' = '70'", 0),
        ("'properties.request.timeout.ms' = '1000'", 250),
        ("'scan.bounded.mode' = 'latest-offset'", 0),
    ] {
        assert_wait(
            &format!("SET 'execution.buffer-timeout' = '1 s'; ALTER TABLE t SET ({option});"),
            GROUP,
            millis,
        );
    }
}

#[test]
fn idle_timeout_limits_the_wait_to_a_part_of_the_watermark_delay() {
    for (watermark, millis) in [
        ("ts", 0),
        ("ts - INTERVAL '0.5' SECOND", 50),
        ("ts - INTERVAL '1' MINUTE", 200),
        ("ts + INTERVAL '9' SECOND - INTERVAL '10' SECOND", 0),
    ] {
        let settings = format!(
            "SET 'table.exec.source.idle-timeout' = '1 s'; ALTER TABLE t MODIFY WATERMARK FOR ts AS {watermark};"
        );
        assert_wait(&settings, WINDOW, millis);
        assert_wait(
            &format!("{settings} SET 'execution.buffer-timeout' = '200 ms';"),
            WINDOW,
            millis,
        );
        let own = "'properties.fetch.min.bytes' = '9000', 'properties.fetch.max.wait.ms' = '200'";
        assert_wait(
            &format!("{settings} ALTER TABLE t SET ({own});"),
            WINDOW,
            millis,
        );
    }
}

/// The budget recognizes clock functions by name, so a new one must be added to its list.
#[test]
fn every_clock_function_prevents_a_wait() {
    let names = weir_expr::functions::all()
        .iter()
        .map(|function| function.name());
    let clocks = names.filter(|name| {
        weir_expr::functions::is_volatile(name)
            && !["RAND", "RAND_INTEGER", "UUID", "UUID_V4", "UUID_V7"].contains(name)
    });
    for name in clocks {
        let call = match name {
            "CURRENT_WATERMARK" => format!("{name}(ts)"),
            "CURRENT_ROW_TIMESTAMP" | "PROCTIME" => format!("{name}()"),
            _ => name.to_owned(),
        };
        let statement = format!("{ARCHIVE} WHERE CAST({call} AS STRING) <> CAST(k AS STRING)");
        assert_wait("", &statement, 0);
    }
}
