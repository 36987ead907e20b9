//! Finds what is wrong with a plan that an earlier release has stored.

use std::collections::BTreeMap;

use weir_connectors_api::ConnectorRegistry;
use weir_dataflow::precision::has_spare_digits;
use weir_dataflow::schema::decode_schema;
use weir_proto::v1::operator::Kind;
use weir_proto::v1::{Edge, Expr, JobGraph};

use crate::plan::old_rows;

/// Why the results of a stored plan can be wrong. `None` for every plan that this release makes.
pub fn known_fault(graph: &JobGraph, connectors: ConnectorRegistry) -> Option<String> {
    if weir_upgrade::lacks_corrections(graph) {
        let cause =
            "a release before 0.4.0 has made it, so it lacks the planner's later corrections";
        return Some(cause.to_owned());
    }
    if weir_upgrade::is_before_0_5(graph)
        && let Some(cause) = racing_sinks(graph)
            .or_else(|| erased_versions(graph))
            .or_else(|| faulty_call(graph))
    {
        return Some(cause);
    }
    let refusal = old_rows::check(graph, connectors).err();
    (refusal.map(|refusal| refusal.to_string())).or_else(|| uncut_times(graph))
}

/// Looks at the columns and filters of sources and Calc operators.
fn faulty_call(graph: &JobGraph) -> Option<String> {
    let fault = |expr: &Expr, input: &[u8]| {
        let input = decode_schema(input).ok()?;
        weir_expr::stored_fault(&weir_expr::codec::decode(expr, &input).ok()?, &input)
    };
    graph.vertices.iter().find_map(|vertex| {
        let is_input = |edge: &&Edge| edge.target_vertex == vertex.id;
        let first = graph
            .edges
            .iter()
            .find(is_input)
            .map(|edge| &edge.schema[..]);
        let later = vertex.chain.iter().map(|before| &before.output_schema[..]);
        let inputs = std::iter::once(first.unwrap_or_default()).chain(later);
        vertex
            .chain
            .iter()
            .zip(inputs)
            .find_map(|(operator, input)| match operator.kind.as_ref()? {
                Kind::Source(source) => {
                    let mut columns = source.projection.iter().flat_map(|column| &column.expr);
                    (columns.find_map(|expr| fault(expr, source.projection_input())))
                        .or_else(|| fault(source.filter.as_ref()?, &operator.output_schema))
                }
                kind @ Kind::Calc(_) => kind.row_expressions().find_map(|expr| fault(expr, input)),
                _ => None,
            })
    })
}

fn uncut_times(graph: &JobGraph) -> Option<String> {
    let tables = graph
        .operators()
        .filter_map(|operator| match &operator.kind {
            Some(Kind::Source(source)) => Some(source),
            Some(Kind::LookupJoin(join)) => join.table.as_ref(),
            _ => None,
        });
    tables
        .filter(|source| !source.cuts_times)
        .find_map(|source| {
            let read = decode_schema(&source.read_schema).ok()?;
            let field = read.fields().iter().find(|field| has_spare_digits(field))?;
            Some(format!(
                "column '{}' of table '{}' keeps fractional seconds that its type does not declare",
                field.name(),
                source.table
            ))
        })
}

fn racing_sinks(graph: &JobGraph) -> Option<String> {
    let mut deleting = BTreeMap::new();
    graph.operators().find_map(|operator| {
        let Some(Kind::Sink(sink)) = &operator.kind else {
            return None;
        };
        let deletes = old_rows::is_updating(operator) && !sink.primary_key.is_empty();
        let earlier = deleting.insert((&sink.table, &sink.options), deletes)?;
        (earlier || deletes).then(|| {
            format!(
                "each INSERT into '{}' has its own sink, so a row would be lost if it moved from one INSERT to another",
                sink.table
            )
        })
    })
}

fn erased_versions(graph: &JobGraph) -> Option<String> {
    let kinds = || {
        graph
            .operators()
            .filter_map(|operator| operator.kind.as_ref())
    };
    let has_versions = kinds().any(|kind| {
        matches!(kind, Kind::TemporalJoin(join) if !join.processing_time && !join.newest_only)
    });
    let has_deletions = graph.operators().any(|operator| {
        let is_timed =
            matches!(&operator.kind, Some(Kind::Source(source)) if source.watermark.is_some());
        is_timed && old_rows::is_updating(operator)
    });
    (has_versions && has_deletions).then(|| {
        "in its temporal join, a deletion erases a version from the time at which that began"
            .to_owned()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::CONNECTORS;
    use crate::{SessionDefaults, plan_script};

    const DECLARATION: &str = "debezium-json.whole-old-rows";

    fn sums() -> JobGraph {
        let script = format!(
            "CREATE TABLE t (id INT, amount INT, opens TIME) WITH ('connector' = 'filesystem', 'path' = '/t',
               'format' = 'debezium-json', '{DECLARATION}' = 'true');
             CREATE TABLE s (total INT) WITH ('connector' = 'print');
             INSERT INTO s SELECT SUM(amount) FROM t GROUP BY opens"
        );
        let graphs = plan_script(&script, SessionDefaults::new(CONNECTORS));
        graphs.unwrap().remove(0)
    }

    #[test]
    fn only_a_native_plan_before_0_4_0_lacks_corrections() {
        let mut graph = sums();
        assert_eq!(known_fault(&graph, CONNECTORS), None);
        graph.format_version = 4;
        let fault = known_fault(&graph, CONNECTORS).unwrap();
        assert!(fault.contains("before 0.4.0"), "{fault}");
        graph.hosted.get_or_insert_default();
        assert_eq!(known_fault(&graph, CONNECTORS), None);
    }

    #[test]
    fn a_plan_that_does_not_cut_its_times_has_a_fault() {
        let mut graph = sums();
        for operator in graph.operators_mut() {
            if let Some(Kind::Source(source)) = &mut operator.kind {
                source.cuts_times = false;
            }
        }
        let fault = known_fault(&graph, CONNECTORS).unwrap();
        assert!(fault.contains("column 'opens' of table 't'"), "{fault}");
    }

    #[test]
    fn a_plan_that_relies_on_undeclared_old_rows_has_a_fault() {
        let mut graph = sums();
        for operator in graph.operators_mut() {
            if let Some(Kind::Source(source)) = &mut operator.kind {
                source.options.remove(DECLARATION);
            }
        }
        let fault = known_fault(&graph, CONNECTORS).unwrap();
        assert!(fault.contains(DECLARATION), "{fault}");
    }
}
