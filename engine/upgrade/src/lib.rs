//! Converts the job graphs and compiled plans of earlier releases where they are read, so that other code knows one format.
//!
//! Must not depend on: I/O, connectors, operators, or the SQL planner.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod expression;
mod properties;

use weir_common::settings::RUNTIME_MODE;
use weir_proto::JOB_GRAPH_VERSION;
use weir_proto::v1::{self, BatchPlan};

pub use expression::JOB_GRAPH;

/// The plans to try, in this order, while a snapshot has state that the job's operators do not take.
pub const EARLIER_BATCH_PLANS: [BatchPlan; 3] = [
    BatchPlan::CountedSubqueries,
    BatchPlan::Updating,
    BatchPlan::StreamingOver,
];

/// Versions 2 to 4 have this setting in place of [`BatchPlan::StreamingOver`].
const STREAMING_OVER_SETTING: &str = "table.exec.legacy-batch-over";

/// Brings a graph into the current form. Doing it again changes nothing.
///
/// This is the rule for rolling upgrades: **the graph keeps its `format_version`, and gets nothing that the previous release needs
/// to understand.** A job therefore runs on the managers of both releases, whereas a new plan has the newest version and waits until
/// the cluster is upgraded.
pub fn graph(graph: &mut v1::JobGraph) {
    if graph.format_version <= 1 {
        expression::convert_all(graph);
    }
    if graph.hosted.is_some() {
        return;
    }
    properties::add_missing(graph);
    if is_before_0_4(graph) && RUNTIME_MODE.get(&graph.options) == "batch" {
        graph.set_batch_plan(BatchPlan::Updating);
    }
    graph.options.remove(STREAMING_OVER_SETTING);
}

/// Whether a release before 0.4.0 has planned it.
pub fn is_before_0_4(graph: &v1::JobGraph) -> bool {
    graph.format_version < 5
}

/// Whether a release before 0.5.0 has planned it.
pub fn is_before_0_5(graph: &v1::JobGraph) -> bool {
    graph.format_version < 6
}

/// Whether it is a native plan of a release before 0.4.0. Those planners have faults that change results and leave no trace in the
/// graph, such as a constant that has wrapped around.
pub fn lacks_corrections(graph: &v1::JobGraph) -> bool {
    graph.hosted.is_none() && is_before_0_4(graph)
}

/// Whether two graphs run the same job. Either may have been upgraded.
pub fn is_same_plan(left: &v1::JobGraph, right: &v1::JobGraph) -> bool {
    let [left, right] = [left, right].map(|graph| {
        let mut graph = v1::JobGraph {
            format_version: JOB_GRAPH_VERSION,
            batch_plan: BatchPlan::Final.into(),
            ..graph.clone()
        };
        // They follow from the rest, but derived ones need not equal those that the planner records.
        for operator in graph.operators_mut() {
            operator.properties = None;
            // Only releases before 0.4.0 have planned these.
            if !matches!(operator.kind, Some(v1::operator::Kind::Hosted(_))) {
                (operator.lineage, operator.unfiltered_lineage) = Default::default();
            }
        }
        graph
    });
    left == right
}

/// Whether its snapshots record the time of the query. Those without it may need one of [`EARLIER_BATCH_PLANS`].
pub fn records_query_time(graph: &v1::JobGraph) -> bool {
    RUNTIME_MODE.get(&graph.options) == "batch" && !graph.batch_plan().updates_results()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch_job(format_version: u32, filter: v1::Expr) -> v1::JobGraph {
        let calc = v1::Calc {
            filter: Some(filter),
            ..Default::default()
        };
        let operator = v1::Operator {
            kind: Some(v1::operator::Kind::Calc(calc)),
            ..Default::default()
        };
        v1::JobGraph {
            format_version,
            vertices: vec![v1::Vertex {
                chain: vec![operator],
                ..Default::default()
            }],
            options: [(RUNTIME_MODE.to_string(), "batch".to_owned())].into(),
            ..Default::default()
        }
    }

    fn upgraded(mut stored: v1::JobGraph) -> v1::JobGraph {
        graph(&mut stored);
        stored
    }

    fn of_version_1(bytes: &'static [u8]) -> v1::JobGraph {
        let filter = v1::Expr {
            physical: bytes.into(),
            text: "a".to_owned(),
            expression: None,
        };
        batch_job(1, filter)
    }

    #[test]
    fn an_upgraded_graph_keeps_its_version_and_is_the_plan_of_today() {
        // Column { name: "a", index: 2 }
        let old = upgraded(of_version_1(b"\x0a\x05\x0a\x01a\x10\x02"));
        let new = batch_job(JOB_GRAPH_VERSION, weir_expr::codec::edit::column(2, "a"));
        assert_eq!(old.format_version, 1);
        assert!(old.vertices[0].chain[0].properties.is_some());
        assert_eq!(upgraded(old.clone()), old);
        assert!(is_same_plan(&old, &new));
        let other = batch_job(JOB_GRAPH_VERSION, weir_expr::codec::edit::column(1, "a"));
        assert!(!is_same_plan(&old, &other));
    }

    #[test]
    fn only_the_batch_jobs_before_release_0_4_update_their_results() {
        for (version, is_final) in [(4, false), (5, true), (JOB_GRAPH_VERSION, true)] {
            let job = upgraded(batch_job(version, v1::Expr::default()));
            assert_eq!(records_query_time(&job), is_final);
        }
    }

    #[test]
    fn a_malformed_expression_is_refused_when_it_is_used() {
        for bytes in [&[][..], &[255, 1, 2]] {
            let job = upgraded(of_version_1(bytes));
            let kind = job.vertices[0].chain[0].kind.as_ref().unwrap();
            let filter = kind.row_expressions().next().unwrap();
            let error = weir_expr::codec::decode(filter, &arrow::datatypes::Schema::empty());
            assert!(matches!(error, Err(weir_expr::error::ExprError::Decode(_))));
        }
    }
}
