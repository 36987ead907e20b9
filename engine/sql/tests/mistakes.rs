//! Common mistakes get a message that says what is wrong, where, and how to fix it.

#![allow(clippy::unwrap_used)]

use weir_connectors::CONNECTORS;
use weir_sql::{Session, SessionDefaults, parse_script};

const TABLE: &str = "CREATE TABLE t (a INT, b STRING, ts TIMESTAMP(3)) \
                     WITH ('connector' = 'datagen', 'number-of-rows' = '5');\n";

struct Planned(weir_sql::Result<()>);

impl Planned {
    #[track_caller]
    fn refuses(self, parts: &[&str]) {
        let error = self.0.unwrap_err().to_string();
        assert!(parts.iter().all(|part| error.contains(part)), "{error}");
    }
}

fn sql(script: &str) -> Planned {
    let mut session = Session::new(SessionDefaults::new(CONNECTORS)).unwrap();
    Planned(parse_script(script).and_then(|statements| {
        statements
            .iter()
            .try_for_each(|statement| session.execute(statement).map(drop))
    }))
}

fn on_table(statements: &str) -> Planned {
    sql(&format!("{TABLE}{statements}"))
}

#[test]
fn a_syntax_error_names_its_place() {
    on_table("SELECT a FROM t WHERE;").refuses(&["line 2, column 22", "syntax error", "';'"]);
    on_table("SELEC a FROM t;").refuses(&["line 2, column 1", "SELEC"]);
    on_table("SELECT 'a FROM t;").refuses(&["line 2"]);
}

#[test]
fn unknown_names_are_named() {
    on_table("SELECT nope FROM t;").refuses(&["line 2, column 8", "unknown column 'nope'"]);
    on_table("SELECT a FROM nowhere;").refuses(&["line 2, column 15", "unknown table 'nowhere'"]);
    on_table("SELECT NO_SUCH_FUNCTION(a) FROM t;").refuses(&["NO_SUCH_FUNCTION"]);
    on_table("INSERT INTO nowhere SELECT a FROM t;").refuses(&["nowhere"]);
}

#[test]
fn types_that_do_not_fit_are_named() {
    on_table("SELECT a + b FROM t;").refuses(&["line 2, column 8", "INT", "STRING"]);
    on_table("SELECT a FROM t WHERE b;").refuses(&["WHERE", "BOOLEAN", "STRING"]);
    let sink = "CREATE TABLE o (x TIMESTAMP(3)) WITH ('connector' = 'blackhole');";
    on_table(&format!("{sink} INSERT INTO o SELECT a FROM t;")).refuses(&["TIMESTAMP(3)", "INT"]);
    on_table(&format!("{sink} INSERT INTO o SELECT ts, a FROM t;")).refuses(&["o"]);
}

#[test]
fn unknown_options_are_refused_with_the_nearest() {
    let table = |options: &str| {
        sql(&format!(
            "CREATE TABLE t (a INT) WITH ({options}); SELECT a FROM t;"
        ))
    };
    table("'connector' = 'datagen', 'number-of-row' = '1'").refuses(&[
        "table 't'",
        "'number-of-row'",
        "did you mean 'number-of-rows'?",
    ]);
    table("'connector' = 'datagen', 'number-of-rows' = 'many'").refuses(&[
        "'number-of-rows'",
        "'many'",
        "whole number",
    ]);
    table("'connector' = 'kafkaa'").refuses(&["'kafkaa'", "did you mean 'kafka'?"]);
    table("'connector' = 'filesystem', 'format' = 'json'").refuses(&["'path'"]);
    table("'connector' = 'filesystem', 'path' = '/tmp', 'format' = 'jsn'")
        .refuses(&["'jsn'", "json"]);
}

#[test]
fn what_is_not_built_is_refused_by_name() {
    for (statement, name) in [
        (
            "SELECT * FROM t FOR SYSTEM_TIME AS OF PROCTIME();",
            "FOR SYSTEM_TIME AS OF",
        ),
        ("SELECT BITMAP_BUILD_AGG(1) FROM t;", "BITMAP_BUILD_AGG"),
    ] {
        on_table(statement).refuses(&[name, "not supported yet"]);
    }
}

#[test]
fn a_window_behind_a_regular_join_suggests_a_lookup() {
    sql(
        "CREATE TABLE sales (k INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH ('connector' = 'datagen');
         CREATE TABLE shops (id INT) WITH ('connector' = 'datagen');
         CREATE VIEW joined AS SELECT ts FROM sales JOIN shops ON k = id;
         SELECT * FROM TUMBLE(TABLE joined, DESCRIPTOR(ts), INTERVAL '1' MINUTE);",
    )
    .refuses(&["requires a time attribute", "FOR SYSTEM_TIME AS OF"]);
}

#[test]
fn updates_into_a_sink_that_only_appends_are_refused() {
    let said = on_table(
        "CREATE TABLE o (b STRING, n BIGINT) WITH ('connector' = 'filesystem', 'path' = '/tmp/never', 'format' = 'json');
         INSERT INTO o SELECT b, COUNT(*) FROM t GROUP BY b;",
    );
    said.refuses(&[
        "doesn't support consuming update changes",
        "GroupAggregate",
        "debezium-json",
    ]);
}
