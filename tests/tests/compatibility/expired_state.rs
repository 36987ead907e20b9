//! A savepoint whose state has outlived its TTL since. A job that did not read the stored times
//! would give that state a new TTL. The SQL fixtures in `ttl` cover state that is still alive.

use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use weir_tests::hosted::succeed;
use weir_tests::resume::parsed;

use crate::compatibility::release::{checkout, copy, fixtures, write, write_lines};
use crate::compatibility::site::{ALREADY_READ, OUTPUT, Site, parallel, resumed};

/// The recording's clock is this far behind, so that the state has expired on every machine.
const AGE_SECONDS: i64 = 20 * 365 * 86_400;

/// An aggregation and a deduplication use the expiry table. A join has the times in its entries.
fn script(source_options: &str) -> String {
    let table = |name: &str| {
        format!(
            "CREATE TABLE {name} (k INT, v STRING, ts AS PROCTIME()) WITH (
               'connector' = 'filesystem', 'path' = 'input/{name}', 'format' = 'csv'{source_options});"
        )
    };
    format!(
        "SET 'table.exec.state.ttl' = '1 d';
         {}{}
         CREATE TABLE results (result_row STRING)
         WITH ('connector' = 'filesystem', 'path' = '{OUTPUT}', 'format' = 'debezium-json');
         INSERT INTO results
         SELECT 'count ' || CAST(COUNT(*) AS STRING) FROM a GROUP BY k
         UNION ALL SELECT 'first ' || v
         FROM (SELECT v, ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts) AS n FROM a) WHERE n = 1
         UNION ALL SELECT 'join ' || a.v || ' ' || b.v FROM a JOIN b ON a.k = b.k;",
        table("a"),
        table("b")
    )
}

fn site_in_the_past() -> Site {
    let mut site = Site::new();
    let (library, offset) = (site.path("clock_offset.so"), site.path("clock_offset"));
    let source = checkout().join("tests/tests/availability/clock_offset.c");
    let mut compile = Command::new("cc");
    compile.args(["-std=c23", "-shared", "-fPIC", "-o"]);
    succeed(compile.arg(&library).arg(source));
    write(&offset, (-AGE_SECONDS).to_string());
    let variables = [("LD_PRELOAD", library), ("CLOCK_OFFSET_FILE", offset)];
    site.environment = variables
        .map(|(key, path)| (key.to_owned(), path.display().to_string()))
        .into();
    site
}

/// The rows that a new row in each table adds after the restore.
fn added_rows(site: &Site, fixture: &Path) -> Value {
    site.load(fixture);
    for table in ["a", "b"] {
        write(&site.path(&format!("input/{table}/1.csv")), ALREADY_READ);
        write_lines(&site.path(&format!("input/{table}/2.csv")), ["1,new"]);
    }
    site.sql(&resumed(3, &script(""))).fine();
    let changes = parsed(&site.output());
    let added = changes.iter().map(|change| &change["after"]["result_row"]);
    let mut rows: Vec<&str> = added.filter_map(Value::as_str).collect();
    rows.sort_unstable();
    json!(rows)
}

pub fn record(fixture: &Path) {
    let mut site = site_in_the_past();
    site.start("127.0.0.1", "");
    for table in ["a", "b"] {
        write_lines(&site.path(&format!("input/{table}/1.csv")), ["1,old"]);
    }
    let job = site.submit(&parallel(2, &script(", 'source.monitor-interval' = '1 h'")));
    for table in ["a", "b"] {
        site.wait_until_read(&job, table, 1);
    }
    copy(&site.stop(&job), &fixture.join("savepoint"));
    // Shows that the savepoint has state that can expire.
    assert_eq!(
        added_rows(&site_in_the_past(), fixture),
        json!(["count 2", "join new new", "join new old", "join old new"])
    );
}

pub fn resume(fixture: &Path) {
    assert_eq!(
        added_rows(&Site::new(), fixture),
        json!(["count 1", "first new", "join new new"])
    );
}

#[test]
fn has_no_effect_after_a_restore() {
    for fixture in fixtures("expired_state") {
        resume(&fixture);
    }
}
