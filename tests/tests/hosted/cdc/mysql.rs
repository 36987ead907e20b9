//! What MySQL needs, and what its binary log does not show.

use super::{MYSQL_8_0, MYSQL_8_4, Site};

const TABLE: &str =
    "CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 10), (2, 20);";

fn sum(site: &Site, options: &str) -> String {
    site.source("t", "n INT", options) + &site.sink("total", "SELECT CAST(SUM(n) AS STRING) FROM t")
}

#[test]
#[ignore = "long: make test-full"]
fn a_deployment_names_the_statement_that_corrects_the_server() {
    let setup = format!(
        "{TABLE} CREATE USER reader IDENTIFIED BY 'weirtest'; GRANT SELECT ON shop.* TO reader; SET GLOBAL binlog_row_image = MINIMAL"
    );
    let site = Site::mysql(MYSQL_8_4, &setup);
    let script = sum(
        &site,
        ", 'jdbc.properties.allowPublicKeyRetrieval' = 'true'",
    )
    .replace("'username' = 'weir'", "'username' = 'reader'");
    for statement in [
        "SET PERSIST binlog_row_image = 'FULL'",
        "GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO 'reader'@'%'",
    ] {
        site.deploy(&script).refuses(&[&format!("`{statement}`")]);
        site.execute(statement);
    }
    site.deploy(&script.replace("n INT", "m INT").replace("SUM(n)", "SUM(m)"))
        .refuses(&["shop.t has no column 'm', only id, n"]);
    site.execute(
        "CREATE TABLE p (id INT PRIMARY KEY);
         ALTER TABLE t ADD p INT, ADD CONSTRAINT owner FOREIGN KEY (p) REFERENCES p (id) ON DELETE CASCADE",
    );
    site.deploy(&script)
        .refuses(&["foreign key 'owner'", "debezium.weir.ignore-cascades"]);
    // The query does not read the column that this key changes.
    site.execute(
        "ALTER TABLE t DROP FOREIGN KEY owner;
         ALTER TABLE t ADD FOREIGN KEY (p) REFERENCES p (id) ON DELETE SET NULL",
    );
    site.deploy(&script).fine();
    site.wait_for("total", "30");
    site.execute("ALTER TABLE t RENAME COLUMN n TO m; UPDATE t SET m = 1");
    site.wait_for_failure("has no column 'n'");
}

#[test]
#[ignore = "long: make test-full"]
fn a_cascade_that_is_added_later_fails_the_job_and_its_restore() {
    let site = Site::mysql(MYSQL_8_4, TABLE);
    site.deploy(&sum(&site, "")).fine();
    site.wait_for("total", "30");
    site.execute(
        "CREATE TABLE p (id INT PRIMARY KEY);
         ALTER TABLE t ADD p INT, ADD CONSTRAINT owner FOREIGN KEY (p) REFERENCES p (id) ON DELETE CASCADE",
    );
    site.wait_for_failure("foreign key 'owner'");
    site.service
        .app(&["start", "app"])
        .refuses(&["foreign key 'owner'"]);
    site.execute("UPDATE t SET n = n + 1");
    site.deploy_changed(&sum(&site, ", 'debezium.weir.ignore-cascades' = 'true'"))
        .fine();
    site.wait_for("total", "32");
}

#[test]
#[ignore = "long: make test-full"]
fn a_truncation_and_a_compressed_transaction_fail_the_job() {
    let site = Site::mysql(MYSQL_8_0, &format!("{TABLE} CREATE TABLE other (n INT)"));
    site.deploy(&sum(&site, "")).fine();
    site.wait_for("total", "30");
    site.execute("TRUNCATE other; UPDATE t SET n = n + 1");
    site.wait_for("total", "32");
    site.execute("TRUNCATE TABLE `shop`.`t`; INSERT INTO t VALUES (3, 5)");
    site.wait_for_failure("shop.t was truncated");
    site.deploy_changed(&sum(&site, ", 'debezium.skipped.operations' = 't'"))
        .fine();
    site.wait_for("total", "37");
    site.execute("SET SESSION binlog_transaction_compression = ON; UPDATE t SET n = 6");
    site.wait_for_failure("binlog_transaction_compression");
}

#[test]
#[ignore = "long: make test-full"]
fn a_table_that_is_dropped_and_created_again_fails_the_job() {
    let site = Site::mysql(
        MYSQL_8_4,
        &format!("{TABLE} CREATE TABLE other (id INT PRIMARY KEY, j JSON)"),
    );
    let legacy = site.source("other", "j STRING", ", 'use.legacy.json.format' = 'true'")
        + &site.sink("copy", "SELECT j FROM other");
    let warned = site.service.deploy("legacy", &legacy, "");
    assert!(
        warned
            .err
            .contains("spell the JSON of column 'j' differently"),
        "{warned:?}"
    );
    site.service.app(&["delete", "legacy"]).fine();
    site.deploy(&sum(&site, "")).fine();
    site.wait_for("total", "30");
    site.execute(&format!("DROP TABLE IF EXISTS other, shop.t; {TABLE}"));
    site.wait_for_failure("shop.t was dropped");
}

#[test]
#[ignore = "long: make test-full"]
fn only_the_copy_of_an_online_schema_change_may_replace_a_table() {
    let site = Site::mysql(MYSQL_8_4, TABLE);
    site.deploy(&sum(&site, "")).fine();
    site.wait_for("total", "30");
    site.execute(
        "CREATE TABLE _t_gho LIKE t; INSERT INTO _t_gho SELECT * FROM t;
         rename /* gh-ost */ table `shop`.`t` to `shop`.`_t_del`, `shop`.`_t_gho` to `shop`.`t`;
         UPDATE t SET n = n + 1",
    );
    site.wait_for("total", "32");
    site.execute(
        "CREATE TABLE _t_new LIKE t; INSERT INTO _t_new SELECT * FROM t;
         RENAME TABLE t TO _t_old, _t_new TO t; UPDATE t SET n = n + 1",
    );
    site.wait_for_failure("debezium.weir.trust-table-copies");
    site.deploy(&sum(&site, ", 'debezium.weir.trust-table-copies' = 'true'"))
        .fine();
    site.wait_for("total", "34");
    site.execute("CREATE TABLE photo LIKE t; RENAME TABLE t TO old, photo TO t");
    site.wait_for_failure("shop.t was replaced with table photo");
}
