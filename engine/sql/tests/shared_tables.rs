//! Which INSERTs into one keyed table get one sink.
#![allow(clippy::unwrap_used)]

use weir_connectors::CONNECTORS;
use weir_proto::v1::JobGraph;
use weir_proto::v1::operator::Kind;
use weir_sql::{SessionDefaults, known_fault, plan_script};

const TABLES: &str = "
    CREATE TABLE events (k STRING) WITH ('connector' = 'datagen');
    CREATE VIEW counts AS SELECT k, COUNT(*) AS n FROM events GROUP BY k;
    CREATE TABLE t (k STRING PRIMARY KEY NOT ENFORCED, n BIGINT)
    WITH ('connector' = 'jdbc', 'url' = 'jdbc:postgresql://localhost/shop', 'table-name' = 't');
    CREATE TABLE same LIKE t;
    CREATE TABLE other WITH ('table-name' = 'other') LIKE t;";
const DELETING: &str = "t SELECT * FROM counts WHERE n = 1";
const SEPARATE: &str = "SET 'table.exec.sink.upsert-materialize' = 'NONE';";

fn plan(settings: &str, inserts: &[&str]) -> weir_sql::Result<JobGraph> {
    let inserts = inserts.join("; INSERT INTO ");
    let script =
        format!("{settings} {TABLES} EXECUTE STATEMENT SET BEGIN INSERT INTO {inserts}; END;");
    Ok(plan_script(&script, SessionDefaults::new(CONNECTORS))?.remove(0))
}

fn sinks(inserts: &[&str]) -> usize {
    let graph = plan("", inserts).unwrap();
    let operators = graph.operators();
    operators
        .filter(|operator| matches!(operator.kind, Some(Kind::Sink(_))))
        .count()
}

#[test]
fn an_insert_that_deletes_shares_its_sink_with_those_that_can_have_its_keys() {
    for other in [
        "t SELECT * FROM counts WHERE n = 2",
        "t SELECT * FROM counts",
        "t SELECT k, 1 FROM events",
        "t SELECT 'all', COUNT(*) FROM events",
        "t SELECT k, UNIX_TIMESTAMP() FROM counts WHERE n = 2",
        "t SELECT CAST(n AS STRING), n FROM counts",
        "same SELECT * FROM counts",
    ] {
        assert_eq!(sinks(&[DELETING, other]), 1, "{other}");
        assert_eq!(
            sinks(&[other, "other SELECT * FROM counts", other, DELETING]),
            2,
            "{other}"
        );
    }
}

#[test]
fn inserts_that_cannot_delete_each_others_rows_keep_their_sinks() {
    for inserts in [
        ["t SELECT * FROM counts", "t SELECT k, 1 FROM events"],
        [
            "t SELECT * FROM counts",
            "t SELECT k, MAX(5) FROM events GROUP BY k",
        ],
        [
            "t SELECT 'one', n FROM counts WHERE n = 1",
            "t SELECT 'two', n FROM counts WHERE n = 2",
        ],
        [DELETING, "other SELECT * FROM counts WHERE n = 2"],
    ] {
        assert_eq!(sinks(&inserts), 2, "{inserts:?}");
    }
}

#[test]
fn racing_inserts_with_different_options_are_refused() {
    let hinted = "t /*+ OPTIONS('sink.max-retries' = '9') */ SELECT * FROM counts";
    let error = plan("", &[DELETING, hinted]).unwrap_err().to_string();
    assert!(
        error.contains("different values of 'sink.max-retries'"),
        "{error}"
    );
    plan(SEPARATE, &[DELETING, hinted]).unwrap();
}

#[test]
fn a_stored_plan_with_racing_sinks_has_a_known_fault() {
    let mut graph = plan(SEPARATE, &[DELETING, "t SELECT * FROM counts"]).unwrap();
    assert_eq!(known_fault(&graph, CONNECTORS), None);
    graph.format_version = 5;
    let fault = known_fault(&graph, CONNECTORS).unwrap();
    assert!(fault.contains("each INSERT into 't'"), "{fault}");
}
