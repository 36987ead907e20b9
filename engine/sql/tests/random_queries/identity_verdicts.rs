//! State is restored only where it still means the same, unless a setting allows the change.

use super::job::Snapshot;
use super::restore::hand_over;
use super::verdicts::plan;

const DROP: &str = "execution.state-recovery.ignore-unclaimed-state";
const FILTERS: &str = "execution.state-recovery.allow-changed-filters";
const SOURCES: &str = "execution.state-recovery.allow-changed-sources";
const EXPRESSIONS: &str = "execution.state-recovery.allow-changed-expressions";

const TABLES: &str = "
CREATE TABLE src (id INT, pt AS PROCTIME(), bucket AS id / 2) WITH ('connector' = 'filesystem', 'path' = '/input', 'format' = 'json');
CREATE TABLE dst (id BIGINT) WITH ('connector' = 'filesystem', 'path' = '/output', 'format' = 'debezium-json');
";

/// Why the edited statements cannot start from the state of the original ones. `allowed` is set to true.
fn refusal(statements: &str, edits: &[(&str, &str)], allowed: Option<&str>) -> Option<String> {
    let script = format!("{TABLES}{statements};");
    let mut edited =
        String::from_iter(allowed.map(|key| format!("SET '{key}' = 'true';"))) + &script;
    for (from, to) in edits {
        assert!(edited.contains(from), "{from}");
        edited = edited.replace(from, to);
    }
    let handed = hand_over(&plan(&script), &Snapshot::new(), &plan(&edited));
    handed.err().map(|problem| problem.message)
}

#[track_caller]
fn assert_names(refusal: Option<String>, parts: &[&str]) {
    let refusal = refusal.unwrap();
    for part in parts {
        assert!(refusal.contains(part), "{part}: {refusal}");
    }
}

#[test]
fn redefinitions_are_found_through_views_computed_columns_and_other_operators() {
    let job = "SET 'table.exec.mini-batch.enabled' = 'true';
        CREATE VIEW priced AS SELECT bucket, id * 2 AS price FROM src;
        CREATE VIEW totals AS SELECT bucket, SUM(price) AS total FROM priced GROUP BY bucket;
        CREATE VIEW labels AS SELECT bucket, total + 1 AS label FROM totals WHERE total > 1;
        INSERT INTO dst SELECT MAX(label) FROM labels JOIN (SELECT id + 0 AS other FROM src) ON bucket = other";
    for (edit, column) in [
        (("id / 2", "id / 3"), "column 'bucket'"),
        (("id * 2", "id * 3"), "column 'price'"),
        (("total + 1", "total + 2"), "column 'label' of input 1"),
        (("id + 0", "id + 1"), "column 'other' of input 2"),
    ] {
        assert_names(refusal(job, &[edit], None), &[column]);
    }
    for harmless in [
        (
            "id * 2 AS price FROM src",
            "x * 2 AS price FROM (SELECT bucket, id AS x FROM src)",
        ),
        ("enabled' = 'true'", "enabled' = 'false'"),
    ] {
        assert_eq!(refusal(job, &[harmless], None), None);
    }
    let last_column = [("MAX(label)", "MAX(label) + 1")];
    assert_names(refusal(job, &last_column, None), &["without a PRIMARY KEY"]);
    assert_eq!(refusal(job, &last_column, Some(EXPRESSIONS)), None);
    // A changed filter on updates would retract rows that it never emitted.
    let wider = refusal(job, &[("total > 1", "total > 0")], Some(FILTERS));
    assert_names(wider, &["--allow-non-restored-state"]);
}

#[test]
fn accumulators_are_renamed_only_if_the_calls_keep_their_positions() {
    let calls = "SUM(id) + SUM(bucket) + COUNT(DISTINCT id)";
    let job = format!("INSERT INTO dst SELECT {calls} FROM src");
    let edit = |edited: &str| refusal(&job, &[(calls, edited)], Some(EXPRESSIONS));
    assert_eq!(
        edit("SUM(id) + SUM(bucket + 1) + COUNT(DISTINCT id + 1)"),
        None
    );
    let swapped = edit("SUM(bucket) + SUM(id + 1) + COUNT(DISTINCT id)");
    assert_names(swapped, &["is new", DROP]);
    let retyped = edit("CAST(SUM(id * 0.5) AS INT) + SUM(bucket) + COUNT(DISTINCT id)");
    assert_names(retyped, &["cannot be migrated", DROP]);
}

#[test]
fn all_obstacles_are_reported_at_once() {
    let job = "INSERT INTO dst SELECT id FROM (
        SELECT id, ROW_NUMBER() OVER (PARTITION BY k ORDER BY pt) AS n
        FROM (SELECT id, MOD(id, 10) AS k, pt FROM src WHERE id < 100)) WHERE n = 1";
    let edits = [
        ("/input'", "/other'"),
        ("MOD(id, 10)", "MOD(id, 7)"),
        ("id < 100", "id < 200"),
    ];
    assert_names(refusal(job, &edits, None), &[SOURCES, EXPRESSIONS, FILTERS]);
}
