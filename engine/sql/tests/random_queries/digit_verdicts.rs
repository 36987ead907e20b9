//! The verdicts for the state of a plan that does not cut times to their precision, or reads them from strings in an earlier way.

use weir_connectors::CONNECTORS;
use weir_edits::{adopt, judge};
use weir_proto::v1::edit_verdict::Kind as Verdict;
use weir_proto::v1::operator::Kind;
use weir_proto::v1::{JobGraph, Source, expression_node};

use super::restore::manifest;
use super::verdicts::{TABLES, plan};

const TIMED: &str = "
CREATE TABLE appended (id INT, ts TIMESTAMP(0), fine TIMESTAMP(3), note STRING) WITH ('connector' = 'filesystem', 'path' = '/appended', 'format' = 'json');
CREATE TABLE changes (id INT, ts TIMESTAMP(0), fine TIMESTAMP(3), note STRING)
WITH ('connector' = 'filesystem', 'path' = '/changes', 'format' = 'debezium-json', 'debezium-json.whole-old-rows' = 'true');
CREATE TABLE normalized (id INT PRIMARY KEY NOT ENFORCED, ts TIMESTAMP(0))
WITH ('connector' = 'filesystem', 'path' = '/normalized', 'format' = 'debezium-json');
";

const PERMISSION: &str = "SET 'execution.state-recovery.allow-changed-expressions' = 'true';";

fn counts(settings: &str, table: &str, column: &str) -> JobGraph {
    plan(&format!(
        "{TABLES}{TIMED}{settings}INSERT INTO keyed SELECT id, COUNT(DISTINCT {column}) FROM {table} GROUP BY id;"
    ))
}

fn source(graph: &mut JobGraph) -> &mut Source {
    let source = graph
        .operators_mut()
        .find_map(|operator| match &mut operator.kind {
            Some(Kind::Source(source)) => Some(source),
            _ => None,
        });
    source.unwrap()
}

fn uncut(mut graph: JobGraph) -> JobGraph {
    source(&mut graph).cuts_times = false;
    graph
}

fn verdict(old: &JobGraph, new: &JobGraph) -> String {
    match judge(new, manifest(old), false, CONNECTORS).map(|edit| edit.verdict.unwrap()) {
        Ok(verdict) if verdict.kind() == Verdict::Exact => "exact".to_owned(),
        Ok(verdict) => format!("from now on: {}", verdict.summary),
        Err(refusal) => format!("refused: {}", refusal.message),
    }
}

#[test]
fn cutting_times_needs_a_permission_only_if_a_retraction_could_miss_its_row() {
    for (settings, table, expected) in [
        ("", "appended", "from now on"),
        ("", "normalized", "from now on"),
        ("", "changes", "refused"),
        (PERMISSION, "changes", "from now on"),
    ] {
        let new = counts(settings, table, "ts");
        let old = uncut(counts("", table, "ts"));
        let found = verdict(&old, &new);
        assert!(found.starts_with(expected), "{table}: {found}");
        assert!(found.contains("ts kept fractional seconds"), "{found}");
        assert_eq!(verdict(&new, &new), "exact");
    }
}

#[test]
fn a_return_to_uncut_times_is_judged_too() {
    let cutting = counts("", "changes", "ts");
    let found = verdict(&cutting, &uncut(cutting.clone()));
    assert!(found.starts_with("refused"), "{found}");
    assert!(found.contains("allow-changed-expressions"), "{found}");
}

#[test]
fn a_plan_that_reads_only_milliseconds_is_as_before() {
    assert!(!source(&mut counts("", "changes", "fine")).cuts_times);
}

#[test]
fn the_retractions_of_a_snapshot_without_a_graph_stay_uncut() {
    for (table, is_cut) in [("appended", true), ("changes", false)] {
        let mut graph = counts("", table, "ts");
        let mut snapshot = manifest(&uncut(graph.clone()));
        snapshot.graph.clear();
        adopt(&mut graph, &snapshot);
        assert_eq!(source(&mut graph).cuts_times, is_cut, "{table}");
    }
}

#[test]
fn reading_more_strings_as_times_is_a_change_unless_they_have_failed_the_job() {
    for (table, value, expected) in [
        ("appended", "TO_DATE(note)", "from now on"),
        ("changes", "TO_DATE(note)", "refused"),
        ("changes", "TRY_CAST(note AS DATE)", "refused"),
        ("changes", "CAST(note AS DATE)", "exact"),
        ("changes", "TO_TIMESTAMP_LTZ(id, 3)", "exact"),
    ] {
        let new = counts("", table, value);
        let mut old = new.clone();
        for operator in old.operators_mut() {
            let columns = match &mut operator.kind {
                Some(Kind::Source(source)) => &mut source.projection,
                Some(Kind::Calc(calc)) => &mut calc.projection,
                _ => continue,
            };
            let exprs = columns.iter_mut().flat_map(|column| &mut column.expr);
            let wholes = exprs.flat_map(|expr| &mut expr.expression);
            for node in wholes.flat_map(|whole| &mut whole.nodes) {
                if let Some(expression_node::Kind::Call(call)) = &mut node.kind {
                    call.reads_iso = false;
                }
            }
        }
        let found = verdict(&old, &new);
        assert!(found.starts_with(expected), "{value}: {found}");
    }
}
