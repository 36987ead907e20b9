use weir_connectors_api::columns::partition_place;
use weir_dataflow::schema::decode_schema;
use weir_proto::v1::{self, operator::Kind};

use crate::catalog::redacted;
use crate::session_tests::{error, rows, run, session};
use crate::testing::CONNECTORS;
use crate::{
    Environment, Properties, SessionDefaults, SharedCatalog, plan_application, redact_script,
};

const LAKE: &str = "CREATE CATALOG lake WITH ('type' = 'iceberg', 'catalog-type' = 'rest', \
    'uri' = 'http://127.0.0.1:1', 'credential' = 'me:HIDDEN', 'property-version' = '1');";
const TABLE: &str = "CREATE TABLE IF NOT EXISTS lake.db.t (a INT, b STRING) PARTITIONED BY (b, a);";
const INSERT: &str = "INSERT INTO lake.db.t VALUES (1, 'x');";

fn sinks(script: &str, catalog: SharedCatalog) -> Vec<v1::Sink> {
    let environment = Environment {
        catalog,
        ..Environment::default()
    };
    let defaults = SessionDefaults::new(CONNECTORS);
    let graph = plan_application(script, defaults, &Properties::new(), environment).unwrap();
    let operators = graph.vertices.into_iter().flat_map(|vertex| vertex.chain);
    operators
        .filter_map(|operator| match operator.kind {
            Some(Kind::Sink(sink)) => Some(sink),
            _ => None,
        })
        .collect()
}

fn destinations(script: &str) -> Vec<String> {
    let keys = ["catalog-name", "catalog-database", "catalog-table"];
    let name = |sink: &v1::Sink| keys.map(|key| sink.options[key].as_str()).join(".");
    sinks(script, SharedCatalog::default())
        .iter()
        .map(name)
        .collect()
}

#[test]
fn tables_of_a_catalog_become_connector_tables() {
    for (script, expected) in [
        (format!("{TABLE} {INSERT}"), "lake.db.t"),
        (
            format!("USE CATALOG lake; CREATE DATABASE IF NOT EXISTS db; {TABLE} {INSERT}"),
            "lake.db.t",
        ),
        (
            "USE CATALOG lake; CREATE TABLE c AS SELECT 1 AS a".to_owned(),
            "lake.default.c",
        ),
        (
            format!(
                "{TABLE} USE lake.sales; CREATE TABLE u LIKE db.t; INSERT INTO u VALUES (1, 'x')"
            ),
            "lake.sales.u",
        ),
    ] {
        assert_eq!(destinations(&format!("{LAKE} {script}")), [expected]);
    }
    let letters = "CREATE TABLE lake.db.bad (reason STRING); SET 'table.exec.dead-letter-table' = 'lake.db.bad';";
    assert_eq!(
        destinations(&format!("{LAKE} {TABLE} {letters} {INSERT}")),
        ["lake.db.t", "lake.db.bad"]
    );
}

#[test]
fn a_connector_table_defaults_to_its_own_names() {
    for (options, expected) in [
        ("", "c.default_database.t"),
        (", 'catalog-database' = 'd', 'catalog-table' = 'u'", "c.d.u"),
    ] {
        let script = format!(
            "CREATE TABLE t WITH ('connector' = 'iceberg', 'catalog-name' = 'c', 'catalog-type' = 'rest', \
             'uri' = 'http://127.0.0.1:1'{options}) AS SELECT 1 AS a"
        );
        assert_eq!(destinations(&script), [expected]);
    }
}

#[test]
fn shared_declarations_reach_the_sink_and_show_no_secret() {
    let (mut session, mut shared) = (session(), SharedCatalog::default());
    let mut shown = vec![redact_script(LAKE, CONNECTORS)];
    for statement in [LAKE, TABLE] {
        session.use_shared_catalog(shared.clone());
        run(&mut session, statement).unwrap();
        let changes = session.take_catalog_changes();
        let entries = changes.iter().filter_map(|change| change.entry.as_ref());
        shown.extend(entries.flat_map(|entry| redacted(entry, CONNECTORS).options.into_values()));
        shared = shared.updated(&changes);
    }
    for statement in [
        "SHOW CREATE CATALOG lake",
        "DESCRIBE CATALOG EXTENDED lake",
        "SHOW CREATE TABLE lake.db.t",
        &format!("EXPLAIN {INSERT}"),
    ] {
        shown.extend(rows(&mut session, statement));
    }
    assert!(!shown.concat().contains("HIDDEN"), "{shown:?}");
    let sink = sinks(INSERT, shared).remove(0);
    assert_eq!(sink.options["credential"], "me:HIDDEN");
    let schema = decode_schema(&sink.schema).unwrap();
    assert_eq!(
        [0, 1].map(|column| partition_place(schema.field(column))),
        [Some(1), Some(0)]
    );
}

#[test]
fn what_needs_the_external_catalog_is_refused() {
    for (statement, expected) in [
        (
            "INSERT INTO sales.u VALUES (1)",
            "CREATE TABLE IF NOT EXISTS",
        ),
        ("DROP TABLE IF EXISTS u", "DROP TABLE in an Iceberg"),
        ("DROP DATABASE IF EXISTS d", "DROP DATABASE in an Iceberg"),
        ("ALTER DATABASE db SET ('a' = 'b')", "ALTER DATABASE in"),
        ("CREATE DATABASE d WITH ('location' = 'x')", "WITH in"),
        ("ALTER TABLE t RENAME TO u", "RENAME in"),
        (
            "CREATE OR REPLACE TABLE t AS SELECT 1 AS a",
            "REPLACE TABLE in",
        ),
        ("SHOW PARTITIONS t", "SHOW PARTITIONS in"),
        (
            "CREATE TABLE u (a INT) WITH ('connector' = 'print')",
            "TEMPORARY",
        ),
        (
            "CREATE TEMPORARY TABLE u (a INT); SELECT a FROM u",
            "option 'connector'",
        ),
        (
            "INSERT INTO t /*+ OPTIONS('uri' = 'x') */ VALUES (1, 'x')",
            "cannot override the option 'uri'",
        ),
        (
            "CREATE CATALOG h WITH ('type' = 'iceberg', 'catalog-type' = 'hive')",
            "catalog 'h': ",
        ),
    ] {
        let error = error(&format!("{LAKE} {TABLE} USE lake.db; {statement}"));
        assert!(error.contains(expected), "{statement}: {error}");
    }
}

#[test]
fn what_sees_only_declarations_says_so() {
    let mut session = session();
    run(
        &mut session,
        &format!("{LAKE} {TABLE} SHOW TABLES; USE lake.db"),
    )
    .unwrap();
    assert!(session.take_warnings().is_empty());
    for (statement, expected) in [
        ("SHOW TABLES", "was not read"),
        ("SHOW DATABASES", "was not read"),
        ("CREATE TABLE u (a INT)", "rows are appended"),
        ("ALTER TABLE t ADD c INT", "only Weir's declaration"),
        ("CREATE VIEW v AS SELECT 1", "only in Weir"),
    ] {
        run(&mut session, statement).unwrap();
        let warnings = session.take_warnings().concat();
        assert!(warnings.contains(expected), "{statement}: {warnings}");
    }
}
