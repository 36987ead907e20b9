//! Scripts with published connector jars.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use weir_tests::eventually::eventually;
use weir_tests::hosted::{finish, library, maven_jar, succeed, weir};
use weir_tests::process::Process;
use weir_tests::rows::{fold_debezium, read_lines};
use weir_tests::service::TIMEOUT;
use weir_tests::services::Service;

/// `weir sql` for a script that first adds these jars, which reveal the Flink line.
fn command(directory: &Path, jars: &[&str], statements: &str) -> Command {
    library("1.20");
    let add = |jar: &&str| format!("ADD JAR '{}';\n", maven_jar(jar).display());
    let script = directory.join("script.sql");
    fs::write(
        &script,
        jars.iter().map(add).collect::<String>() + statements,
    )
    .unwrap();
    let mut command = weir();
    command.arg("sql").arg(script).arg("--format=json");
    command
}

#[test]
#[ignore = "long: make test-full"]
fn a_script_writes_an_iceberg_table() {
    let directory = tempfile::tempdir().unwrap();
    let jars = [
        "org.apache.iceberg:iceberg-flink-runtime-1.20:1.9.1",
        "org.apache.hadoop:hadoop-client-api:3.3.6",
        "org.apache.hadoop:hadoop-client-runtime:3.3.6",
        "commons-logging:commons-logging:1.2",
    ];
    let warehouse = directory.path().join("warehouse");
    let statements = format!(
        "CREATE CATALOG lake WITH ('type' = 'iceberg', 'catalog-type' = 'hadoop', 'warehouse' = 'file://{}');
         CREATE DATABASE lake.shop;
         CREATE TABLE lake.shop.numbers (n BIGINT, parity BIGINT) PARTITIONED BY (parity);
         CREATE TEMPORARY TABLE generated (n BIGINT) WITH (
           'connector' = 'datagen', 'number-of-rows' = '1000',
           'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '1000');
         INSERT INTO lake.shop.numbers SELECT n, MOD(n, 2) FROM generated;
         SELECT COUNT(*) AS n, SUM(n) AS total FROM lake.shop.numbers;",
        warehouse.display()
    );
    let said = finish(command(directory.path(), &jars, &statements).arg("--parallelism=2"));
    assert_eq!(said.fine(), "{\"n\":1000,\"total\":500500}\n");

    let table = warehouse.join("shop/numbers");
    let version = fs::read_to_string(table.join("metadata/version-hint.text")).unwrap();
    let metadata = fs::read(table.join(format!("metadata/v{version}.metadata.json"))).unwrap();
    let metadata: Value = serde_json::from_slice(&metadata).unwrap();
    let latest = metadata["snapshots"].as_array().unwrap().last().unwrap();
    assert_eq!(latest["summary"]["total-records"], "1000");
    // Weir's own Parquet reader is independent of Iceberg's.
    let odd = format!(
        "CREATE TABLE odd (n BIGINT) WITH ('connector' = 'filesystem', 'format' = 'parquet', 'path' = '{}');
         SELECT SUM(n) AS total FROM odd",
        table.join("data/parity=1").display()
    );
    let said = finish(weir().args(["sql", "--format=json", "-e", &odd]));
    assert_eq!(said.fine(), "{\"total\":250000}\n");
}

#[test]
#[ignore = "long: make test-full"]
fn a_script_reads_the_changes_of_a_postgresql_table() {
    let directory = tempfile::tempdir().unwrap();
    let postgres = Service::postgres("cdc").unwrap();
    let url = format!("postgresql://weir:weirtest@{}/postgres", postgres.address());
    let execute =
        |sql: &str| succeed(Command::new("psql").args([&url, "-v", "ON_ERROR_STOP=1", "-c", sql]));
    execute(
        "CREATE TABLE stock (id INT PRIMARY KEY, amount INT); ALTER TABLE stock REPLICA IDENTITY FULL;
         INSERT INTO stock VALUES (1, 10), (2, 20), (3, 30)",
    );
    let output = directory.path().join("changes");
    let statements = format!(
        "SET 'table.exec.planner' = 'flink'; SET 'execution.checkpointing.interval' = '500 ms';
         CREATE TABLE stock (id INT, amount INT, PRIMARY KEY (id) NOT ENFORCED) WITH (
           'connector' = 'postgres-cdc', 'hostname' = '127.0.0.1', 'port' = '{}', 'username' = 'weir',
           'password' = 'weirtest', 'database-name' = 'postgres', 'schema-name' = 'public', 'table-name' = 'stock',
           'slot.name' = 'weir', 'decoding.plugin.name' = 'pgoutput', 'scan.incremental.snapshot.enabled' = 'true');
         CREATE TABLE changes (id INT, amount INT) WITH (
           'connector' = 'filesystem', 'path' = '{}', 'format' = 'debezium-json', 'sink.rolling-policy.file-size' = '1');
         INSERT INTO changes SELECT * FROM stock;",
        postgres.port,
        output.display()
    );
    let jars = ["org.apache.flink:flink-sql-connector-postgres-cdc:3.5.0"];
    let mut command = command(directory.path(), &jars, &statements);
    let mut job = Process::start(&mut command, &directory.path().join("log")).unwrap();
    let mut wait_for = |expected: &[(i32, i32)]| {
        let expected: Vec<_> = expected
            .iter()
            .map(|(id, amount)| json!({"id": id, "amount": amount}))
            .collect();
        let matches = || {
            assert!(job.is_running(), "{}", job.log_text());
            let mut rows = fold_debezium(&read_lines(&output).ok()?).ok()?;
            rows.sort_by_key(|row| row["id"].as_i64());
            (rows == expected).then_some(())
        };
        eventually("the changes add up to the table", 2 * TIMEOUT, matches)
            .unwrap_or_else(|error| panic!("{error}\n{}", job.log_text()));
    };
    wait_for(&[(1, 10), (2, 20), (3, 30)]);
    execute(
        "UPDATE stock SET amount = 11 WHERE id = 1; DELETE FROM stock WHERE id = 2; INSERT INTO stock VALUES (4, 40)",
    );
    wait_for(&[(1, 11), (3, 30), (4, 40)]);
}
