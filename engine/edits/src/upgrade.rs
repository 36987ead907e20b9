//! What the snapshots of earlier releases lack.

use weir_common::settings::RUNTIME_MODE;
use weir_dataflow::Result;
use weir_dataflow::schema::decode_schema;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use crate::stored::read_graph;

/// The graph that wrote the snapshot from which `new` starts. `None` if there is none, or if even that of the unchanged script would
/// differ from it: version 1 does not tell `MATCH_ROWTIME()` from the last time of a match.
pub(crate) fn comparable_graph(
    new: &v1::JobGraph,
    manifest: &v1::Manifest,
) -> Result<Option<v1::JobGraph>> {
    let bytes = if manifest.graph.is_empty() {
        &new.restored_graph
    } else {
        &manifest.graph
    };
    let is_comparable = |old: &v1::JobGraph| {
        let has_pattern = kinds(old).any(|kind| matches!(kind, Kind::MatchRecognize(_)));
        !manifest.descriptions.is_empty() && (old.format_version >= 2 || !has_pattern)
    };
    Ok(read_graph(bytes)?.filter(is_comparable))
}

/// During a rolling upgrade, a replay runs on the task managers that can run both of its plans.
pub(crate) fn version_of_replay(new: &v1::JobGraph, previous: &v1::JobGraph) -> u32 {
    new.format_version.max(previous.format_version)
}

/// Until release 0.3.0, the operators of a batch job updated their results, and its snapshots had no query time.
/// In a streaming job, EXISTS with time bounds was a regular join.
pub(crate) fn may_need_earlier_batch_plan(graph: &v1::JobGraph, manifest: &v1::Manifest) -> bool {
    if RUNTIME_MODE.get(&graph.options) == "batch" {
        return manifest.query_time_ms.is_none();
    }
    let was_regular =
        |old: v1::JobGraph| old.format_version < 5 || old.batch_plan().updates_results();
    graph.has_interval_subquery()
        && read_graph(&manifest.graph).is_ok_and(|old| old.is_none_or(was_regular))
}

/// Until release 0.4.0, a subquery inside an expression was joined with the count of its rows. Only that column's name shows it.
pub(crate) fn needs_counted_subqueries(graph: &v1::JobGraph, manifest: &v1::Manifest) -> bool {
    let counts = |operator: &v1::Operator| {
        matches!(operator.kind, Some(Kind::GroupAggregate(_)))
            && decode_schema(&operator.output_schema)
                .is_ok_and(|schema| schema.column_with_name("$count").is_some())
    };
    let was_counted =
        |old: v1::JobGraph| !old.has_uncounted_subquery && old.operators().any(counts);
    graph.has_uncounted_subquery
        && read_graph(&manifest.graph).is_ok_and(|old| old.is_none_or(was_counted))
}

/// Whether the job may have had an UNNEST, and none that is known to have emitted every NULL ROW.
pub(crate) fn may_lack_null_rows(old: Option<&v1::JobGraph>) -> bool {
    old.is_none_or(|old| {
        let flags = Vec::from_iter(kinds(old).filter_map(|kind| match kind {
            Kind::Unnest(spec) => Some(spec.retracts_null_rows),
            _ => None,
        }));
        !flags.is_empty() && !flags.contains(&true)
    })
}

fn kinds(graph: &v1::JobGraph) -> impl Iterator<Item = &Kind> {
    let operators = graph.operators();
    operators.flat_map(|operator| &operator.kind)
}
