//! Rows that come or go with a partition of a PostgreSQL table, which the log does not show.

use super::Site;
use super::postgres::{FULL, INCREMENTAL, sum};

fn partition(name: &str, from: u32) -> String {
    format!(
        "CREATE TABLE {name} PARTITION OF t FOR VALUES FROM ({from}) TO ({from} + 10); ALTER TABLE {name} REPLICA IDENTITY FULL;"
    )
}

fn site() -> Site {
    Site::postgres(&format!(
        "CREATE TABLE t (id INT PRIMARY KEY, n INT) PARTITION BY RANGE (id); {FULL} {} {} {}
         INSERT INTO t VALUES (1, 10), (11, 20)",
        partition("low", 0),
        partition("high", 10),
        partition("unused", 20)
    ))
}

/// Starts without state, and returns once the results are those of the database.
fn start_anew(site: &Site, options: &str) {
    if site.service.path("total").exists() {
        site.service
            .app(&["delete", "app", "--drop-replication-slots"])
            .fine();
        std::fs::remove_dir_all(site.service.path("total")).unwrap();
    }
    site.deploy(&sum(site, options)).fine();
    site.wait_for("total", &site.execute("SELECT sum(n) FROM t"));
}

fn while_stopped(site: &Site, statements: &[&str]) {
    site.service.app(&["stop", "app"]).fine();
    for statement in statements {
        site.execute(statement);
    }
    let _ = site.service.app(&["start", "app"]);
}

#[test]
#[ignore = "long: make test-full"]
fn a_running_job_accepts_maintenance_and_fails_if_rows_come_or_go() {
    let site = site();
    start_anew(&site, INCREMENTAL);
    site.execute("VACUUM FULL t");
    site.execute("ALTER TABLE t ADD note TEXT");
    site.execute(&(partition("added", 30) + "INSERT INTO t VALUES (31, 1)"));
    site.wait_for("total", "31");
    while_stopped(
        &site,
        &[
            "CREATE TABLE attached (LIKE t); ALTER TABLE attached REPLICA IDENTITY FULL;
             ALTER TABLE t ATTACH PARTITION attached FOR VALUES FROM (40) TO (50)",
            "VACUUM FULL low",
            "DELETE FROM added",
            "TRUNCATE unused",
            "ALTER TABLE high RENAME TO upper",
        ],
    );
    site.wait_for("total", "30");
    site.execute("INSERT INTO t VALUES (21, 1), (41, 2)");
    site.wait_for("total", "33");
    while_stopped(&site, &["INSERT INTO t VALUES (22, 1)"]);
    site.wait_for("total", "34");

    site.execute("ALTER TABLE t DETACH PARTITION upper");
    site.wait_for_failure("was dropped or detached");
    start_anew(&site, INCREMENTAL);
    site.execute("ALTER TABLE t ATTACH PARTITION upper FOR VALUES FROM (10) TO (20)");
    site.wait_for_failure("partition public.upper was attached with rows");
}

#[test]
#[ignore = "long: make test-full"]
fn a_partition_that_is_dropped_during_a_stop_fails_each_start_until_it_is_accepted() {
    for options in ["", INCREMENTAL] {
        let site = site();
        start_anew(&site, options);
        while_stopped(&site, &["DROP TABLE high", "INSERT INTO t VALUES (2, 1)"]);
        site.wait_for_failure("partition public.high was dropped");
        let _ = site.service.app(&["start", "app"]);
        site.wait_for_failure("partition public.high was dropped");

        let accepting = format!("{options}, 'debezium.skipped.operations' = 't'");
        site.deploy_changed(&sum(&site, &accepting)).fine();
        site.wait_for("total", "31");
        site.deploy_changed(&sum(&site, options)).fine();
        site.execute("INSERT INTO t VALUES (3, 1)");
        site.wait_for("total", "32");
    }
}

#[test]
#[ignore = "long: make test-full"]
fn a_restore_notices_what_leaves_little_trace_in_the_catalog() {
    let site = site();
    let brief = partition("brief", 30) + "INSERT INTO t VALUES (31, 1)";
    let cases: [(&[&str], &str); 11] = [
        (
            &["TRUNCATE low; ALTER TABLE low ALTER n SET DEFAULT 1; INSERT INTO t VALUES (2, 1)"],
            "public.low was truncated",
        ),
        (
            &["SELECT pg_stat_reset()", "BEGIN; DELETE FROM low; ROLLBACK", "TRUNCATE low", "ANALYZE t"],
            "public.low was truncated",
        ),
        (
            &["ALTER TABLE t ADD draw FLOAT DEFAULT random()"],
            "was truncated or rewritten",
        ),
        (
            &["CREATE TABLE nested (LIKE t); ALTER TABLE nested REPLICA IDENTITY FULL;
               DO $$ BEGIN INSERT INTO nested VALUES (51, 1); EXCEPTION WHEN division_by_zero THEN END $$;
               ALTER TABLE t ATTACH PARTITION nested FOR VALUES FROM (50) TO (60)"],
            "public.nested was attached with rows",
        ),
        (
            &["INSERT INTO t VALUES (21, 1); TRUNCATE unused", "ANALYZE t"],
            "public.unused was truncated",
        ),
        (
            &["CREATE TABLE staging (LIKE t, extra INT); ALTER TABLE staging REPLICA IDENTITY FULL",
              "INSERT INTO staging VALUES (61, 1)",
              "ALTER TABLE staging DROP extra; ALTER TABLE staging RENAME TO swapped;
               ALTER TABLE t ATTACH PARTITION swapped FOR VALUES FROM (60) TO (70)"],
            "public.swapped was attached with rows",
        ),
        (
            &["CREATE TABLE emptied (LIKE t); ALTER TABLE emptied REPLICA IDENTITY FULL; INSERT INTO emptied VALUES (71, 1)",
              "ALTER TABLE t ATTACH PARTITION emptied FOR VALUES FROM (70) TO (80)",
              "DELETE FROM emptied", "VACUUM emptied"],
            "public.emptied was",
        ),
        (
            &["CREATE TABLE updated (LIKE t); ALTER TABLE updated REPLICA IDENTITY FULL; INSERT INTO updated VALUES (81, 1);
               ALTER TABLE t ATTACH PARTITION updated FOR VALUES FROM (80) TO (90)",
              "UPDATE updated SET n = 2"],
            "public.updated was attached with rows",
        ),
        (&[&brief, "DROP TABLE brief"], "public.brief was dropped"),
        (
            &["CREATE TABLE loaded (LIKE t); ALTER TABLE loaded REPLICA IDENTITY FULL; INSERT INTO loaded VALUES (41, 1);
               ALTER TABLE t ATTACH PARTITION loaded FOR VALUES FROM (40) TO (50)"],
            "public.loaded was attached with rows",
        ),
        (
            &["ALTER TABLE t DETACH PARTITION high; DELETE FROM high;
               ALTER TABLE t ATTACH PARTITION high FOR VALUES FROM (10) TO (20)"],
            "public.high was detached and attached again",
        ),
    ];
    for (statements, cause) in cases {
        start_anew(&site, INCREMENTAL);
        while_stopped(&site, statements);
        site.wait_for_failure(cause);
    }
}

#[test]
#[ignore = "long: make test-full"]
fn rows_that_a_newer_transaction_loads_before_the_attachment_fail_the_job() {
    let site = site();
    site.execute("CREATE TABLE late (LIKE t); ALTER TABLE late REPLICA IDENTITY FULL");
    start_anew(&site, INCREMENTAL);
    let database = &site.database;
    let after = |condition: &str, statement: &str| {
        let wait = format!(
            "DO $$ BEGIN WHILE NOT EXISTS ({condition}) LOOP PERFORM pg_sleep(0.05); END LOOP; END $$"
        );
        format!("SET statement_timeout = '60s'; {wait}; {statement}")
    };
    let attach = after(
        "SELECT FROM late",
        "ALTER TABLE t ATTACH PARTITION late FOR VALUES FROM (30) TO (40)",
    );
    let load = after(
        "SELECT FROM pg_locks WHERE locktype = 'advisory' AND objid = 7",
        "INSERT INTO late VALUES (31, 1)",
    );
    std::thread::scope(|scope| {
        scope.spawn(|| database.psql(&load).unwrap());
        site.execute(&format!(
            "SELECT txid_current(); SELECT pg_advisory_xact_lock(7); {attach}"
        ));
    });
    site.wait_for_failure("public.late was attached with rows");
}

/// A job that starts with truncations ignored stores no list of partitions, like earlier releases.
#[test]
#[ignore = "long: make test-full"]
fn a_snapshot_without_a_list_of_partitions_is_checked_from_the_position_of_the_slot() {
    let site = site();
    let unchecked = format!("{INCREMENTAL}, 'debezium.skipped.operations' = 't'");
    let resume_checked = |statement: &str| {
        start_anew(&site, &unchecked);
        site.service.app(&["stop", "app"]).fine();
        site.execute(statement);
        let _ = site.deploy_changed(&sum(&site, INCREMENTAL));
        let _ = site.service.app(&["start", "app"]);
    };
    resume_checked(&(partition("added", 30) + "INSERT INTO t VALUES (31, 1)"));
    site.wait_for("total", "31");
    resume_checked("TRUNCATE low");
    site.wait_for_failure("public.low was truncated");
}
