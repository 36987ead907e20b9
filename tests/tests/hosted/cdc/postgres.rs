//! What PostgreSQL needs, and what its stream of changes does not show.

use weir_tests::eventually::eventually;
use weir_tests::hosted::cache;
use weir_tests::service::TIMEOUT;

use super::Site;

const TABLE: &str =
    "CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 10), (2, 20);";
pub(super) const FULL: &str = "ALTER TABLE t REPLICA IDENTITY FULL;";
pub(super) const INCREMENTAL: &str = ", 'scan.incremental.snapshot.enabled' = 'true'";

pub(super) fn sum(site: &Site, options: &str) -> String {
    site.source("t", "n INT", options) + &site.sink("total", "SELECT CAST(SUM(n) AS STRING) FROM t")
}

#[test]
#[ignore = "long: make test-full"]
fn a_deployment_names_the_statement_that_corrects_the_database() {
    let site = Site::postgres(&format!(
        "{TABLE} ALTER TABLE t ADD twice INT GENERATED ALWAYS AS (2 * n) STORED;
         CREATE USER reader PASSWORD 'weirtest'; CREATE TABLE unrelated (n INT); INSERT INTO unrelated VALUES (1)"
    ));
    let script = sum(&site, "").replace("'username' = 'weir'", "'username' = 'reader'");
    for statement in [
        "ALTER ROLE reader REPLICATION",
        "GRANT SELECT ON public.t TO reader",
        "ALTER TABLE public.t REPLICA IDENTITY FULL",
        "CREATE PUBLICATION dbz_publication FOR TABLE public.t WITH (publish_via_partition_root = true)",
    ] {
        site.deploy(&script).refuses(&[&format!("`{statement}`")]);
        site.execute(statement);
    }
    for (column, reason) in [
        ("twice", "column 'twice' of public.t is generated"),
        ("N", "has no column 'N', only id, n, twice"),
    ] {
        let script = script
            .replace("n INT", &format!("{column} INT"))
            .replace("SUM(n)", &format!("SUM({column})"));
        site.deploy(&script).refuses(&[reason]);
    }
    site.deploy(&script.replace("'table-name' = 't'", "'table-name' = 'tt'"))
        .refuses(&["no table"]);
    site.deploy(&script.replace("'pgoutput'", "'decoderbufs'"))
        .refuses(&["reports no truncation"]);
    let accepting = "'decoderbufs', 'debezium.skipped.operations' = 't'";
    site.deploy(&script.replace("'pgoutput'", accepting))
        .refuses(&["the server lacks the plugin 'decoderbufs'"]);
    let script = script.replace(", 'decoding.plugin.name' = 'pgoutput'", "");
    site.execute("SELECT pg_create_logical_replication_slot('t', 'test_decoding')");
    site.deploy(&script)
        .refuses(&["'decoding.plugin.name' = 'test_decoding'"]);
    site.execute("SELECT pg_drop_replication_slot('t')");
    site.execute("ALTER PUBLICATION dbz_publication SET (publish = 'insert, update, truncate')");
    site.deploy(&script).refuses(&["leaves out every delete"]);
    site.execute(
        "ALTER PUBLICATION dbz_publication SET (publish = 'insert, update, delete, truncate')",
    );
    site.deploy(&script.replace("n INT", "n INT, unused INT"))
        .fine();
    site.wait_for("total", "30");
    site.execute("UPDATE unrelated SET n = 2; DELETE FROM t WHERE id = 1");
    site.wait_for("total", "20");
    site.execute("ALTER PUBLICATION dbz_publication SET (publish = 'insert, update, truncate')");
    site.wait_for_failure("leaves out every delete");
    site.service
        .app(&["start", "app"])
        .refuses(&["leaves out every delete"]);
}

#[test]
#[ignore = "long: make test-full"]
fn only_captured_tables_are_published_and_their_slots_can_be_dropped() {
    let names = ["a", "b", "c"];
    let create = |name| {
        format!(
            "CREATE TABLE {name} (id INT PRIMARY KEY, n INT); ALTER TABLE {name} REPLICA IDENTITY FULL; INSERT INTO {name} VALUES (1, 1);"
        )
    };
    let site = Site::postgres(
        &(names.map(create).concat()
            + "CREATE TABLE unrelated (n INT); INSERT INTO unrelated VALUES (1)"),
    );
    let query = "SELECT CAST(SUM(n) AS STRING) FROM (SELECT n FROM a UNION ALL SELECT n FROM b UNION ALL SELECT n FROM c)";
    let script = names
        .map(|name| site.source(name, "n INT", INCREMENTAL))
        .concat()
        + &site.sink("total", query);
    site.deploy(&script).fine();
    site.wait_for("total", "3");
    site.execute("UPDATE unrelated SET n = 2");
    assert_eq!(
        site.execute(
            "SELECT string_agg(tablename, '' ORDER BY tablename) FROM pg_publication_tables"
        ),
        "abc"
    );
    let is_measured = || site.replication_slots()[2]["retained_bytes"].as_u64();
    eventually("the status has the retained log", TIMEOUT, is_measured).unwrap();
    assert_eq!(site.service.status("app")["job"]["restarts"], 0);

    site.service.app(&["stop", "app"]).fine();
    assert!(
        site.service
            .app(&["status", "app"])
            .fine()
            .contains("replication slot: a of table a")
    );
    let twin = site
        .service
        .app(&["deploy", "app.yaml", "--name", "twin", "--no-start"]);
    assert!(
        twin.err.contains("also uses replication slot 'a'"),
        "{twin:?}"
    );
    site.service
        .app(&["delete", "twin", "--drop-replication-slots"])
        .refuses(&["also uses replication slot 'a'"]);
    site.service.app(&["delete", "twin"]).fine();
    let deleted = site.service.app(&["delete", "app"]);
    assert!(
        deleted
            .err
            .contains("SELECT pg_drop_replication_slot('b');"),
        "{deleted:?}"
    );
    assert_eq!(
        site.execute("SELECT count(*) FROM pg_replication_slots"),
        "3"
    );
    site.deploy(&script).fine();
    site.service
        .app(&["delete", "app", "--drop-replication-slots"])
        .fine();
    assert_eq!(
        site.execute("SELECT count(*) FROM pg_replication_slots"),
        "0"
    );
}

#[test]
#[ignore = "long: make test-full"]
fn a_truncation_a_renamed_column_and_a_replaced_table_fail_the_job() {
    let site = Site::postgres(&format!("{TABLE} {FULL}"));
    site.deploy(&sum(&site, INCREMENTAL)).fine();
    site.wait_for("total", "30");
    site.execute("TRUNCATE t; INSERT INTO t VALUES (3, 5)");
    site.wait_for_failure("public.t was truncated");
    site.deploy_changed(&sum(
        &site,
        &format!("{INCREMENTAL}, 'debezium.skipped.operations' = 't'"),
    ))
    .fine();
    site.wait_for("total", "35");

    site.execute("ALTER TABLE t RENAME n TO m; UPDATE t SET m = 6");
    site.wait_for_failure("has no column 'n'");
    site.service
        .app(&["delete", "app", "--drop-replication-slots"])
        .fine();
    site.execute("ALTER TABLE t RENAME m TO n");
    std::fs::remove_dir_all(site.service.path("total")).unwrap();
    site.deploy(&sum(&site, "")).fine();
    site.wait_for("total", "6");
    site.execute(&format!("DROP TABLE t; {TABLE} {FULL}"));
    site.wait_for_failure("publication 'dbz_publication' lacks public.t");
}

#[test]
#[ignore = "long: make test-full"]
fn a_restore_loses_no_change() {
    for options in ["", INCREMENTAL] {
        let site = Site::postgres(&format!("{TABLE} {FULL}"));
        let options = format!(
            "{options}, 'heartbeat.interval.ms' = '200ms', 'debezium.heartbeat.interval.ms' = '200', 'debezium.max.batch.size' = '100'"
        );
        site.deploy(&sum(&site, &options)).fine();
        site.wait_for("total", "30");
        site.execute("INSERT INTO t VALUES (3, 1)");
        site.wait_for("total", "31");
        // A heartbeat moves the position to the end of the commit, where the next change starts.
        let is_confirmed = || {
            let status = site.service.status("app");
            let completed =
                status["job"]["checkpoints"].as_array()?.last()?["checkpoint_id"].as_u64();
            completed.filter(|id| *id > 0)
        };
        let first = eventually("a checkpoint", TIMEOUT, is_confirmed).unwrap();
        eventually("a quiet period", TIMEOUT, || {
            is_confirmed().filter(|id| *id > first + 4)
        })
        .unwrap();
        site.service.app(&["stop", "app"]).fine();
        site.execute("INSERT INTO t VALUES (4, 1)");
        site.service.app(&["start", "app"]).fine();
        site.wait_for("total", "32");

        // COPY gives many rows one LSN.
        site.execute("COPY t FROM PROGRAM 'seq -f %.0f,1 10 50009' (FORMAT csv)");
        for _ in 0..2 {
            site.service.app(&["stop", "app"]).fine();
            site.service.app(&["start", "app"]).fine();
        }
        site.wait_for("total", "50032");
    }
}

#[test]
#[ignore = "long: make test-full"]
fn a_restore_needs_the_slot_also_without_incremental_snapshots() {
    let site = Site::postgres(&format!("{TABLE} {FULL}"));
    site.deploy(&sum(&site, "")).fine();
    site.wait_for("total", "30");
    site.execute("INSERT INTO t VALUES (3, 1)");
    site.wait_for("total", "31");
    site.service.app(&["stop", "app"]).fine();
    site.execute("INSERT INTO t VALUES (4, 1)");
    site.execute("SELECT pg_drop_replication_slot('t')");
    let _ = site.service.app(&["start", "app"]);
    site.wait_for_failure("no longer has the changes");
}

#[test]
#[ignore = "long: make test-full"]
fn a_hosted_script_is_checked_too() {
    let site = Site::postgres(TABLE);
    let jar = cache().join("flink/connectors/lib/flink-sql-connector-postgres-cdc-3.5.0.jar");
    let script = format!(
        "SET 'table.exec.planner' = 'flink'; ADD JAR '{}'; {}",
        jar.display(),
        sum(&site, INCREMENTAL)
    );
    site.deploy(&script)
        .refuses(&["ALTER TABLE public.t REPLICA IDENTITY FULL"]);
    site.execute(FULL);
    site.deploy(&script).fine();
    site.wait_for("total", "30");
    site.service.app(&["stop", "app"]).fine();
    site.execute("SELECT pg_drop_replication_slot('t')");
    let _ = site.service.app(&["start", "app"]);
    site.wait_for_failure("its replication slot does not exist");
    let slot = site.replication_slots()[0].take();
    assert!(
        slot["name"] == "t" && slot["retained_bytes"].is_null(),
        "{slot}"
    );
    let status = site.service.app(&["status", "app"]);
    assert!(status.fine().contains("if it exists"), "{status:?}");
}

#[test]
#[ignore = "long: make test-full"]
fn a_job_with_state_needs_the_previous_row_only_at_the_first_deletion() {
    let site = Site::postgres(&format!("{TABLE} {FULL}"));
    site.deploy(&sum(&site, INCREMENTAL)).fine();
    site.wait_for("total", "30");
    site.service.app(&["stop", "app"]).fine();
    site.execute("ALTER TABLE t REPLICA IDENTITY DEFAULT; INSERT INTO t VALUES (3, 1)");
    site.service.app(&["start", "app"]).fine();
    site.wait_for("total", "31");
    // The catalog never shows the wrong identity together with the deletion.
    site.execute(&format!("DELETE FROM t WHERE id = 1; {FULL}"));
    site.wait_for_failure("A change of public.t lacks the previous row");
}

#[test]
#[ignore = "long: make test-full"]
fn a_stop_right_after_a_start_does_not_fail() {
    let site = Site::postgres(&format!("{TABLE} {FULL}"));
    site.deploy(&sum(&site, "")).fine();
    site.wait_for("total", "30");
    for _ in 0..3 {
        site.service.app(&["stop", "app"]).fine();
        site.execute("UPDATE t SET n = n + 1 WHERE id = 1");
        site.service.app(&["start", "app"]).fine();
    }
    site.wait_for("total", "33");
}
