//! When the deletion in a change event ends a version of a temporal table.

use weir_tests::said::weir_says;

/// The price of tea is set at 09:00 in Oslo. The database deletes it at 09:00 UTC, which is 11:00 there, and nothing else changes.
const EVENTS: [(&str, &str); 3] = [
    (
        "debezium-json",
        r#"{"op": "c", "after": ROW, "source": {"ts_ms": 1777878000000}}
{"op": "d", "before": {"sku": "tea"}, "source": {"ts_ms": 1777885200000}}"#,
    ),
    (
        "canal-json",
        r#"{"type": "INSERT", "data": [ROW], "es": 1777878000000}
{"type": "DELETE", "data": [ROW], "es": 1777885200000}"#,
    ),
    (
        "maxwell-json",
        r#"{"type": "insert", "data": ROW, "ts": 1777878000}
{"type": "delete", "data": ROW, "ts": 1777885200}"#,
    ),
];

#[test]
fn a_version_ends_at_the_time_in_the_event_of_its_deletion() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).display().to_string();
    let orders = ["09:30", "10:59", "11:00"].map(|time| format!("tea,2026-05-04 {time}:00\n"));
    std::fs::write(path("orders"), orders.concat()).unwrap();
    let mut script = format!(
        "SET 'table.local-time-zone' = 'Europe/Oslo';
         CREATE TABLE orders (sku STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts)
         WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv');",
        path("orders")
    );
    for (format, events) in EVENTS {
        let row = r#"{"sku": "tea", "price": 12, "changed": "2026-05-04 09:00:00"}"#;
        std::fs::write(path(format), events.replace("ROW", row)).unwrap();
        script += &format!(
            "CREATE TABLE `{format}` (sku STRING PRIMARY KEY NOT ENFORCED, price INT, changed STRING,
               ts AS TO_TIMESTAMP(changed), WATERMARK FOR ts AS ts - INTERVAL '1' DAY)
             WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = '{format}');
             SELECT COUNT(p.price) AS priced FROM orders o LEFT JOIN `{format}` FOR SYSTEM_TIME AS OF o.ts p ON o.sku = p.sku;",
            path(format)
        );
    }
    let said = weir_says(&["sql", "--quiet", "--format", "csv", "-e", &script]);
    assert_eq!(said.fine(), "priced\n2\n".repeat(EVENTS.len()));
}
