//! Debezium deletions that have only the key give a correct result or an error.

use weir_tests::said::{Said, weir_says};

const KEY: &str = "PRIMARY KEY NOT ENFORCED";

/// Order 1 has the quantity 5, and is deleted with the old row `before`. Order 2 really has no quantity, and is deleted too.
fn run(key: &str, before: &str, statements: &str) -> Said {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("changes");
    let events = format!(
        r#"{{"op": "c", "after": {{"id": 1, "qty": 5}}}}
{{"op": "c", "after": {{"id": 2, "qty": null}}}}
{{"op": "c", "after": {{"id": 3, "qty": 7}}}}
{{"op": "d", "before": {{"id": 2, "qty": null}}}}
{{"op": "d", "before": {before}}}"#
    );
    std::fs::write(&path, events).unwrap();
    let script = format!(
        "CREATE TABLE orders (id INT {key}, qty INT) WITH ('connector' = 'filesystem', 'path' = '{}',
           'format' = 'debezium-json', 'debezium-json.ignore-parse-errors' = 'true');
         {statements}",
        path.display()
    );
    weir_says(&["sql", "--quiet", "--format", "json", "-e", &script])
}

#[test]
fn a_query_that_needs_the_old_row_fails_without_it() {
    let query = "SELECT SUM(qty) AS total FROM orders";
    for key in [KEY, ""] {
        run(key, r#"{"id": 1, "qty": null}"#, query).refuses(&["line 5", "REPLICA IDENTITY FULL"]);
        let whole = run(key, r#"{"id": 1, "qty": 5}"#, query);
        assert_eq!(whole.fine(), "{\"total\":7}\n");
    }
}

#[test]
fn a_query_that_finds_the_row_by_its_key_is_correct() {
    for statements in [
        "SET 'table.exec.source.cdc-events-duplicate' = 'true'; SELECT qty FROM orders",
        "SELECT qty FROM orders JOIN (VALUES (1), (2), (3)) AS v (id) USING (id)",
        "SELECT qty + id - 3 AS qty FROM (SELECT * FROM orders ORDER BY qty LIMIT 3)",
    ] {
        let result = run(KEY, r#"{"id": 1, "qty": 0}"#, statements);
        assert_eq!(result.fine(), "{\"qty\":7}\n", "{statements}");
    }
}
