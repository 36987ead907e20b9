//! PostgreSQL and MySQL CDC. The sinks are files, because a sink's writes to the same server would hide lost changes.

mod mysql;
mod partitions;
mod postgres;
mod random;
mod tls;

use serde_json::Value;
use weir_tests::eventually::eventually;
use weir_tests::hosted::install_connectors;
use weir_tests::rows::{fold_debezium, read_lines};
use weir_tests::said::Said;
use weir_tests::service::{Service, TIMEOUT};
use weir_tests::services;

const MYSQL_8_0: &str = "8.0.33";
const MYSQL_8_4: &str = "8.4.2";

/// A database, and a service whose application `app` reads it.
struct Site {
    service: Service,
    database: services::Service,
    is_postgres: bool,
}

impl Site {
    fn postgres(setup: &str) -> Self {
        install_connectors(&["postgres-cdc"]);
        Self::start(services::Service::postgres("cdc").unwrap(), true, setup)
    }

    fn mysql(version: &str, setup: &str) -> Self {
        install_connectors(&["mysql-cdc"]);
        Self::start(
            services::Service::mysql("cdc", version).unwrap(),
            false,
            setup,
        )
    }

    fn start(database: services::Service, is_postgres: bool, setup: &str) -> Self {
        let site = Self {
            service: super::sql::service(),
            database,
            is_postgres,
        };
        site.execute(setup);
        site
    }

    #[track_caller]
    fn execute(&self, statements: &str) -> String {
        let rows = if self.is_postgres {
            self.database.psql(statements)
        } else {
            self.database.mysql_client(statements)
        };
        rows.unwrap().trim().replace('\t', "|")
    }

    /// Declares a table of the database, whose key is `id`.
    fn source(&self, table: &str, columns: &str, options: &str) -> String {
        let own = if self.is_postgres {
            format!(
                "'postgres-cdc', 'database-name' = 'postgres', 'schema-name' = 'public', 'slot.name' = '{table}', 'decoding.plugin.name' = 'pgoutput'"
            )
        } else {
            "'mysql-cdc', 'database-name' = 'shop', 'server-time-zone' = 'UTC'".to_owned()
        };
        format!(
            "CREATE TABLE {table} (id INT, {columns}, PRIMARY KEY (id) NOT ENFORCED) WITH ('connector' = {own}, 'table-name' = '{table}',
               'hostname' = '127.0.0.1', 'port' = '{}', 'username' = 'weir', 'password' = 'weirtest'{options});",
            self.database.port
        )
    }

    /// Writes a query of one text column to a directory.
    fn sink(&self, name: &str, query: &str) -> String {
        format!(
            "CREATE TABLE {name} (line STRING) WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'debezium-json',
               'sink.rolling-policy.file-size' = '1');
             INSERT INTO {name} {query};",
            self.service.path(name).display()
        )
    }

    fn deploy(&self, script: &str) -> Said {
        self.service
            .deploy("app", script, "checkpoints: {interval: 500ms}")
    }

    /// Deploys a script in which an option of the source has changed.
    fn deploy_changed(&self, script: &str) -> Said {
        let fields = "checkpoints: {interval: 500ms}\nsettings: {execution.state-recovery.allow-changed-expressions: true}";
        self.service.deploy("app", script, fields)
    }

    fn replication_slots(&self) -> Value {
        self.service.app_json(&["status", "app"])["replication_slots"].take()
    }

    /// Waits until the changes in a sink's directory add up to these lines.
    #[track_caller]
    fn wait_for(&self, sink: &str, expected: &str) {
        let mut expected = Vec::from_iter(expected.lines());
        expected.sort_unstable();
        let mut found = Ok(Vec::new());
        let is_equal = eventually("the sink has the rows", 2 * TIMEOUT, || {
            found = fold_debezium(&read_lines(&self.service.path(sink)).unwrap_or_default()).map(
                |rows| {
                    let mut lines = Vec::from_iter(
                        rows.iter()
                            .map(|row| row["line"].as_str().unwrap_or("NULL").to_owned()),
                    );
                    lines.sort_unstable();
                    lines
                },
            );
            let has_failed = self.health()["condition"] == "FAILED";
            (has_failed || found.as_ref().is_ok_and(|lines| *lines == expected)).then_some(())
        });
        assert_eq!(
            found.unwrap(),
            expected,
            "{sink}: {is_equal:?} {}",
            self.health()
        );
    }

    fn health(&self) -> Value {
        self.service.status("app")["health"].take()
    }

    #[track_caller]
    fn wait_for_failure(&self, cause: &str) {
        let has_failed = || Some(self.health()).filter(is_broken);
        let health = eventually("the job fails", 2 * TIMEOUT, has_failed).unwrap();
        assert!(
            health["condition"] == "FAILED" && health["cause"].as_str().unwrap().contains(cause),
            "{health}"
        );
    }
}

fn is_broken(health: &Value) -> bool {
    health["condition"] == "FAILED" || health["condition"] == "RESTART_LOOP"
}

#[test]
#[ignore = "long: make test-full"]
fn a_checkpoint_reports_a_failing_row_from_a_jar() {
    let site = Site::postgres(
        "CREATE TABLE t (id INT PRIMARY KEY, n INT); ALTER TABLE t REPLICA IDENTITY FULL; INSERT INTO t VALUES (1, 4)",
    );
    let sink = site.sink("quotients", "SELECT CAST(12 / n AS STRING) FROM t");
    site.deploy(&(site.source("t", "n INT", "") + &sink)).fine();
    site.wait_for("quotients", "3");
    site.execute("UPDATE t SET n = 0");
    site.wait_for_failure("division by zero");
}
