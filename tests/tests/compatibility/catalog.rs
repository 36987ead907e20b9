//! The shared catalog, with definitions in both the Raft snapshot and the log.

use std::path::Path;

use serde_json::json;

use crate::compatibility::release::{fixtures, json_values, read, write, write_lines};
use crate::compatibility::site::{RECORDING_HOST, Site};

/// The Raft log is compacted into a snapshot after 2000 entries.
const UPDATES: u64 = 2050;

const IN_THE_SNAPSHOT: &str = "
    CREATE CATALOG shop WITH ('type' = 'generic_in_memory');
    CREATE DATABASE shop.sales COMMENT 'What was sold' WITH ('owner' = 'data');
    CREATE TABLE shop.sales.orders (
      id BIGINT NOT NULL COMMENT 'The order''s number', `Unit price` DECIMAL(10, 2), quantity INT,
      tags ARRAY<STRING>, buyer ROW<name STRING, age INT>, ts TIMESTAMP(3),
      total AS `Unit price` * quantity, origin STRING METADATA FROM 'file.name' VIRTUAL,
      WATERMARK FOR ts AS ts - INTERVAL '5' SECOND, PRIMARY KEY (id) NOT ENFORCED)
    COMMENT 'Bestellungen über alle Läden'
    WITH ('connector' = 'filesystem', 'path' = 'orders', 'format' = 'json');
    CREATE TABLE shop.sales.days (id BIGINT, dt STRING) PARTITIONED BY (dt)
    WITH ('connector' = 'filesystem', 'path' = 'days', 'format' = 'csv');
    USE shop.sales;
    CREATE VIEW default_catalog.default_database.large (id, customer, amount, origin)
    COMMENT 'Resolves its table in another database'
    AS SELECT id, buyer.name, CAST(total AS INT), origin FROM orders WHERE total > 10;
    USE default_catalog.default_database;";

const CHANGED_LATER: &str = "
    CREATE TABLE numbers (n INT) WITH ('connector' = 'datagen');
    CREATE TABLE dropped (n INT) WITH ('connector' = 'datagen');
    CREATE TABLE old_name (n INT) WITH ('connector' = 'blackhole');";

const IN_THE_LOG: &str = "
    DROP TABLE dropped;
    ALTER TABLE old_name RENAME TO new_name;
    ALTER TABLE numbers ADD m AS n + 1;
    CREATE DATABASE reports;
    CREATE VIEW reports.customers AS SELECT UPPER(customer) AS customer, amount, origin FROM large;";

const SHOW: &str = "
    SHOW CATALOGS; SHOW DATABASES; SHOW TABLES; SHOW VIEWS; SHOW TABLES FROM shop.sales;
    SHOW CREATE TABLE shop.sales.orders; SHOW CREATE TABLE shop.sales.days;
    SHOW CREATE TABLE numbers; SHOW CREATE TABLE new_name; SHOW CREATE VIEW large;
    DESCRIBE shop.sales.orders; DESCRIBE reports.customers;";

/// What the release printed for [`SHOW`].
const SHOWN: &str = "shown.jsonl";

pub fn record(fixture: &Path) {
    let mut site = Site::new();
    site.start(RECORDING_HOST, "");
    site.sql(IN_THE_SNAPSHOT).fine();
    site.sql(CHANGED_LATER).fine();
    let update = |rows| format!("ALTER TABLE numbers SET ('number-of-rows' = '{rows}');\n");
    let updates: Vec<String> = (1..=UPDATES).map(update).collect();
    for script in updates.chunks(200) {
        site.sql(&script.concat()).fine();
    }
    // RocksDB compresses its write-ahead log into a table file when it opens.
    site.kill();
    site.start(RECORDING_HOST, "");
    site.sql(IN_THE_LOG).fine();
    write(&fixture.join(SHOWN), site.sql(SHOW).fine());
    site.kill_and_save(&[], fixture);
}

pub fn resume(fixture: &Path) {
    let mut site = Site::new();
    site.load(fixture);
    site.start("127.0.0.1", "");
    let rows = |script: &str| json_values(site.sql(script).fine());
    assert_eq!(rows(SHOW), json_values(&read(&fixture.join(SHOWN))));

    let orders = [(1, "ann", 2), (2, "bob", 5)].map(|(id, name, quantity)| {
        json!({"id": id, "Unit price": 4, "quantity": quantity, "buyer": {"name": name},
            "ts": "2026-01-01 00:00:00"})
    });
    write_lines(&site.path("orders/1.json"), orders);
    assert_eq!(
        rows("SELECT * FROM reports.customers;"),
        [json!({"customer": "BOB", "amount": 20, "origin": "1.json"})]
    );

    // A definition that differs from the stored one would cause a warning.
    let repeated = site.sql(IN_THE_SNAPSHOT);
    assert_eq!((repeated.code, repeated.err.as_str()), (Some(0), ""));

    rows("ALTER TABLE numbers RENAME TO renamed;");
    assert_eq!(rows("SELECT m FROM renamed;").len() as u64, UPDATES);
}

#[test]
fn definitions_can_be_shown_queried_and_changed() {
    for fixture in fixtures("catalog") {
        resume(&fixture);
    }
}
