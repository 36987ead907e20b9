//! Which jobs need more of a deleted row than its key.
#![allow(clippy::unwrap_used, clippy::panic)]

use weir_connectors::CONNECTORS;
use weir_job::deletions::needed_columns;
use weir_sql::{Session, SessionDefaults, StatementResult, parse_script};

const TABLES: &str = "
    CREATE TABLE orders (id INT PRIMARY KEY NOT ENFORCED, qty INT) WITH ('connector' = 'filesystem', 'path' = '/orders', 'format' = 'debezium-json');
    CREATE TABLE keyless (id INT, qty INT) WITH ('connector' = 'filesystem', 'path' = '/keyless', 'format' = 'debezium-json');
    CREATE TABLE other (id INT) WITH ('connector' = 'datagen');
    CREATE TABLE copy (id INT PRIMARY KEY NOT ENFORCED, qty INT) WITH ('connector' = 'jdbc', 'url' = 'jdbc:postgresql://localhost/shop', 'table-name' = 'copy');";

/// For the changelog source of the last statement.
fn needed(script: &str) -> Vec<String> {
    let mut session = Session::new(SessionDefaults::new(CONNECTORS)).unwrap();
    let statements = parse_script(&format!("{TABLES}{script}")).unwrap();
    let results = Vec::from_iter(
        statements
            .iter()
            .map(|statement| session.execute(statement).unwrap()),
    );
    let graph = match results.last().unwrap() {
        StatementResult::Job(job) => &job.graph,
        StatementResult::Query(query) => &query.graph,
        _ => panic!("no job: {script}"),
    };
    let (name, _) = graph
        .sources()
        .find(|(_, source)| source.table != "other")
        .unwrap();
    let mut operators = graph.vertices.iter().flat_map(|vertex| &vertex.chain);
    let source = operators.find(|operator| operator.name == name).unwrap();
    needed_columns(graph, &source.uid)
}

#[test]
fn the_key_is_enough_where_rows_are_found_by_it() {
    for script in [
        "SET 'table.exec.source.cdc-events-duplicate' = 'true'; SELECT SUM(qty) FROM orders WHERE qty > 1",
        "SELECT COUNT(*) FROM keyless",
        "SELECT MAX(id) FROM orders",
        "INSERT INTO copy SELECT id, qty * 2 FROM orders WHERE id > 5",
        "SELECT qty FROM orders JOIN other USING (id)",
        "SELECT * FROM orders ORDER BY qty LIMIT 3",
    ] {
        assert!(needed(script).is_empty(), "{script}");
    }
}

#[test]
fn other_queries_need_the_whole_row() {
    for script in [
        "SELECT * FROM orders",
        "SELECT SUM(qty) FROM orders",
        "INSERT INTO copy SELECT * FROM keyless",
        "INSERT INTO copy SELECT * FROM orders WHERE qty > 5",
        "INSERT INTO copy SELECT qty, id FROM orders",
        "SELECT orders.id FROM orders JOIN other ON qty = other.id",
        "EXECUTE STATEMENT SET BEGIN INSERT INTO copy SELECT * FROM orders; INSERT INTO copy SELECT 0, SUM(qty) FROM orders; END",
    ] {
        assert!(!needed(script).is_empty(), "{script}");
    }
}

#[test]
fn an_operator_that_finds_rows_by_key_needs_only_its_partition() {
    let table =
        "CREATE TABLE notes (id INT PRIMARY KEY NOT ENFORCED, shop INT, qty INT, note STRING)
        WITH ('connector' = 'filesystem', 'path' = '/notes', 'format' = 'debezium-json');";
    for query in [
        "SELECT id, note, SUM(qty) OVER (PARTITION BY shop ORDER BY qty) FROM notes",
        "SELECT * FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY shop ORDER BY qty) AS n FROM notes) WHERE n <= 2",
    ] {
        assert_eq!(needed(&format!("{table}{query}")), ["shop"], "{query}");
    }
}
