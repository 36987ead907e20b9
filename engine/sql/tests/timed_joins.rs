//! The plans of processing-time temporal joins, and of EXISTS with time bounds.

#![allow(clippy::unwrap_used, clippy::panic)]

use crate::plans::{explain, run, session};

const TABLES: &str = "
SET 'table.exec.state.ttl' = '1 d';
CREATE TABLE orders (id INT, shop INT, ts TIMESTAMP(3), pt AS PROCTIME(), WATERMARK FOR ts AS ts)
WITH ('connector' = 'datagen');
CREATE TABLE shops (id INT, name STRING, open BOOLEAN, PRIMARY KEY (id) NOT ENFORCED) WITH ('connector' = 'upsert-kafka',
  'topic' = 's', 'properties.bootstrap.servers' = 'localhost:1', 'key.format' = 'json', 'value.format' = 'json');
CREATE TABLE files (id INT, name STRING, PRIMARY KEY (id) NOT ENFORCED) WITH ('connector' = 'filesystem', 'path' = '/f', 'format' = 'csv');
CREATE TABLE changes WITH ('format' = 'debezium-json') LIKE files (OVERWRITING OPTIONS);
CREATE VIEW open_shops AS SELECT id, name FROM shops WHERE open;
CREATE VIEW last_orders AS SELECT shop AS id, id AS name FROM orders QUALIFY ROW_NUMBER() OVER (PARTITION BY shop ORDER BY pt DESC) = 1;
CREATE VIEW counts AS SELECT shop AS id, COUNT(*) AS name FROM orders GROUP BY shop;";

fn enriched(table: &str) -> String {
    let query = format!(
        "SELECT o.id, s.name FROM orders o LEFT JOIN {table} FOR SYSTEM_TIME AS OF o.pt AS s ON s.id = o.shop"
    );
    explain(&mut session(TABLES), &query)
}

fn line<'a>(plan: &'a str, operator: &str) -> &'a str {
    let found = plan.lines().find(|line| line.contains(operator));
    found.unwrap_or_else(|| panic!("no {operator} in\n{plan}"))
}

#[test]
fn a_keyed_table_or_view_is_stored_once_and_the_result_only_inserts() {
    for table in ["shops", "changes", "open_shops", "last_orders", "counts"] {
        let plan = enriched(table);
        let join = line(&plan, "TemporalJoin");
        assert!(join.contains("asOf=[PROCTIME]"), "{plan}");
        assert!(join.contains("changelogMode=[I]"), "{plan}");
        assert!(!plan.contains("Deduplicate"), "{plan}");
        assert_eq!(plan.contains("ChangelogNormalize"), table == "open_shops");
    }
}

#[test]
fn a_connector_with_lookups_keeps_its_lookup_join() {
    assert!(!line(&enriched("files"), "LookupJoin").is_empty());
}

fn with_snapshot(call: &str) -> String {
    format!("SELECT o.id, s.name FROM orders o LEFT JOIN LATERAL {call} AS s ON s.id = o.shop")
}

#[test]
fn a_snapshot_is_the_same_join_and_reads_its_table() {
    let plan = |call: &str| explain(&mut session(TABLES), &with_snapshot(call));
    for table in ["shops", "changes", "open_shops", "last_orders", "counts"] {
        assert_eq!(
            plan(&format!("SNAPSHOT(input => TABLE {table})")),
            enriched(table)
        );
    }
    assert_eq!(plan("TABLE(snapshot(TABLE shops))"), enriched("shops"));
    let read = plan("SNAPSHOT(TABLE files)");
    assert!(line(&read, "TemporalJoin").contains("asOf=[PROCTIME]"));
}

#[test]
fn a_snapshot_refuses_what_it_cannot_honor() {
    let error = |query: &str| run(&mut session(TABLES), query).unwrap_err();
    for (arguments, expected) in [
        (
            "TABLE shops, state_ttl => INTERVAL '1' DAY",
            "argument 'state_ttl'",
        ),
        (
            "TABLE shops, load_completed_time => CURRENT_TIMESTAMP",
            "argument 'load_completed_time'",
        ),
        (
            "TABLE shops, load_completed_idle_timeout => INTERVAL '1' MINUTE",
            "argument 'load_completed_idle_timeout'",
        ),
        ("TABLE shops, uid => 'a'", "no parameter 'uid'"),
        ("TABLE shops PARTITION BY id", "PARTITION BY"),
        (
            "TABLE shops, DESCRIPTOR(name)",
            "not an event-time attribute",
        ),
        ("TABLE shops, DESCRIPTOR(ts)", "no column 'ts'"),
        ("on_time => DESCRIPTOR(ts)", "required argument 'input'"),
        ("TABLE orders, DESCRIPTOR(ts)", "requires a primary key"),
    ] {
        let error = error(&with_snapshot(&format!("SNAPSHOT({arguments})")));
        assert!(error.contains(expected), "{error}");
    }
    for (from, expected) in [
        ("SNAPSHOT(TABLE shops)", "only after LATERAL"),
        (
            "orders JOIN TABLE(SNAPSHOT(TABLE shops)) ON TRUE",
            "only after LATERAL",
        ),
        (
            "orders FULL JOIN LATERAL SNAPSHOT(TABLE shops) ON TRUE",
            "only INNER JOIN and LEFT JOIN",
        ),
        (
            "orders, LATERAL SNAPSHOT(TABLE shops)",
            "no equality condition on 'id'",
        ),
    ] {
        let error = error(&format!("SELECT 1 FROM {from}"));
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn the_condition_needs_the_whole_key() {
    let query = "SELECT 1 FROM orders o JOIN shops FOR SYSTEM_TIME AS OF o.pt AS s ON s.name = 'a'";
    let error = run(&mut session(TABLES), query).unwrap_err();
    assert!(error.contains("no equality condition on 'id'"), "{error}");
}

#[test]
fn the_matches_of_an_updating_input_are_stored_for_its_retractions() {
    let query = "SELECT s.name, SUM(c.name) FROM counts c
                 JOIN shops FOR SYSTEM_TIME AS OF PROCTIME() AS s ON s.id = c.id GROUP BY s.name";
    let plan = explain(&mut session(TABLES), query);
    let stored = plan.find("ChangelogNormalize").unwrap();
    assert!(stored < plan.find("TemporalJoin").unwrap(), "{plan}");
}

#[test]
fn a_subquery_with_both_time_bounds_is_an_interval_join() {
    let subquery = |predicate: &str, bounds: &str| {
        let query = format!(
            "SELECT id FROM orders a WHERE {predicate} (SELECT b.shop FROM orders b WHERE b.id <> a.id AND {bounds})"
        );
        explain(&mut session(TABLES), &query)
    };
    for predicate in ["EXISTS", "NOT EXISTS", "shop IN", "shop NOT IN"] {
        for time in ["ts", "pt"] {
            let bounds = format!("b.{time} BETWEEN a.{time} AND a.{time} + INTERVAL '1' HOUR");
            let plan = subquery(predicate, &bounds);
            assert!(line(&plan, "IntervalJoin").contains("changelogMode=[I]"));
        }
        assert!(!subquery(predicate, "b.ts >= a.ts").contains("IntervalJoin"));
    }
}

#[test]
fn a_table_whose_default_start_skips_records_needs_a_start_position() {
    let kafka = "'connector' = 'kafka', 'topic' = 's', 'properties.bootstrap.servers' = 'localhost:1', 'properties.group.id' = 'g'";
    let kinesis =
        "'connector' = 'kinesis', 'stream.arn' = 'arn:aws:kinesis:us-east-1:000000000000:stream/s'";
    for (source, start) in [
        (kafka, "'scan.startup.mode' = 'earliest-offset'"),
        (kinesis, "'source.init.position' = 'TRIM_HORIZON'"),
    ] {
        let plan = |options: &str| {
            let tables = format!(
                "{TABLES} CREATE TABLE log (id INT) WITH ({options}, 'format' = 'json');
                 CREATE VIEW ids AS SELECT DISTINCT id FROM log;"
            );
            let query = "EXPLAIN SELECT 1 FROM orders o JOIN ids FOR SYSTEM_TIME AS OF o.pt AS s ON s.id = o.shop";
            run(&mut session(&tables), query).map(drop)
        };
        let error = plan(source).unwrap_err();
        assert!(error.contains(&format!("set {start}")), "{error}");
        plan(&format!("{source}, {start}")).unwrap();
    }
}

#[test]
fn no_event_time_window_follows_a_subquery_with_processing_time_bounds() {
    let windowed = |time: &str| {
        let query = format!(
            "EXPLAIN SELECT COUNT(*) FROM orders a WHERE NOT EXISTS (SELECT 1 FROM orders b WHERE b.shop = a.id
             AND b.{time} BETWEEN a.{time} AND a.{time} + INTERVAL '1' HOUR) GROUP BY TUMBLE(ts, INTERVAL '1' MINUTE)"
        );
        run(&mut session(TABLES), &query).map(drop)
    };
    windowed("ts").unwrap();
    let error = windowed("pt").unwrap_err();
    assert!(error.contains("time attribute"), "{error}");
}

#[test]
fn a_subquery_with_unusable_time_bounds_says_how_to_write_them() {
    let insert = |bounds: &str| {
        let query = format!(
            "EXPLAIN INSERT INTO log SELECT id FROM orders a WHERE NOT EXISTS (SELECT 1 FROM orders b WHERE b.shop = a.id AND {bounds})"
        );
        let log = "CREATE TABLE log (id INT) WITH ('connector' = 'filesystem', 'path' = '/l', 'format' = 'csv');";
        run(&mut session(&format!("{TABLES} {log}")), &query).map(drop)
    };
    insert("b.ts BETWEEN a.ts AND a.ts").unwrap();
    let error = insert("b.ts >= a.ts").unwrap_err();
    assert!(error.contains("in both directions"), "{error}");
    let error = insert("b.ts BETWEEN a.ts + INTERVAL '1' HOUR AND a.ts").unwrap_err();
    assert!(error.contains("put the earlier bound first"), "{error}");
}

#[test]
fn a_view_whose_rows_are_missing_while_they_change_is_refused() {
    let view =
        "CREATE VIEW paired AS SELECT a.id, b.name FROM shops a JOIN changes b ON a.id = b.id;";
    let query = "EXPLAIN SELECT s.name FROM orders o JOIN paired FOR SYSTEM_TIME AS OF o.pt AS s ON s.id = o.shop";
    let error = run(&mut session(&format!("{TABLES}{view}")), query).unwrap_err();
    assert!(error.contains("join each of its tables"), "{error}");
}
