//! Flink's own SQL client and JDBC driver.

use std::process::Command;

use weir_tests::gateway::{Gateway, OPERATOR};
use weir_tests::said::{Said, said};

/// Has more rows than one batch, so that an aggregation emits updates.
const ORDERS: &str = "CREATE TABLE orders (id INT, kind AS MOD(id, 2)) WITH ('connector' = 'datagen', \
    'fields.id.kind' = 'sequence', 'fields.id.start' = '1', 'fields.id.end' = '20000', 'rows-per-second' = '100000000')";
const BOUNDED: &str =
    "SELECT id * 11, DATE '2024-02-29', CAST(id AS DECIMAL(5, 2)) FROM orders WHERE id = 2";
const UPDATING: &str = "SELECT kind, SUM(id) FROM orders GROUP BY kind";

fn run(gateway: &Gateway, client: &str, arguments: &[&str]) -> Said {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/services/flink-sql-clients.sh");
    let header = format!("Authorization:Bearer {}", OPERATOR.token());
    let mut command = Command::new(script);
    command.args([client, &gateway.http]).args(arguments);
    command.env("FLINK_REST_CLIENT_HEADERS", header);
    said(command.current_dir(gateway.dir.path()))
}

#[test]
#[ignore = "long: make test-full"]
fn flinks_sql_client_runs_ddl_queries_and_statement_sets() {
    let gateway = Gateway::secured().unwrap();
    gateway.write(
        "init.sql",
        format!("SET 'sql-client.execution.result-mode' = 'tableau';\n{ORDERS};"),
    );
    let script = format!(
        "DESCRIBE orders;\n{BOUNDED};\n{UPDATING};\n\
         CREATE TABLE nowhere (id INT) WITH ('connector' = 'blackhole');\n\
         EXECUTE STATEMENT SET BEGIN\nINSERT INTO nowhere VALUES (1);\nINSERT INTO nowhere VALUES (2);\nEND;\n\
         SET 'execution.runtime-mode' = 'batch';\nSELECT id, -id FROM orders WHERE id < 4 ORDER BY id DESC;\n\
         SELECT idd FROM orders;\n"
    );
    gateway.write("script.sql", script);
    let said = run(&gateway, "client", &["-i", "init.sql", "-f", "script.sql"]);
    let mut rest = said.out.replace([' ', '\r'], "");
    for expected in [
        "|kind|INT|",
        "|+I|22|2024-02-29|2.00|",
        "|-U|1|",
        "|+U|1|100000000|",
        "JobID:",
        "|3|-3|\n|2|-2|\n|1|-1|",
        "column8:unknowncolumn'idd';didyoumean'id'?",
    ] {
        let at = rest.find(expected);
        rest = rest
            .split_off(at.unwrap_or_else(|| panic!("no {expected} in {}{}", said.out, said.err)));
    }
}

#[test]
#[ignore = "long: make test-full"]
fn flinks_jdbc_driver_runs_ddl_and_queries() {
    let gateway = Gateway::secured().unwrap();
    let said = run(
        &gateway,
        "jdbc",
        &[ORDERS, "SHOW TABLES", BOUNDED, UPDATING],
    );
    assert_eq!(said.code, Some(0), "{said:?}");
    let lines: Vec<_> = said.out.lines().collect();
    assert_eq!(lines[..2], ["orders", "22|2024-02-29|2.00"]);
    // The driver does not expose row kinds.
    assert!(
        lines.contains(&"0|100010000") && lines.contains(&"1|100000000"),
        "{lines:?}"
    );
    assert_eq!(lines.last(), Some(&"default_database|default_catalog"));
}
