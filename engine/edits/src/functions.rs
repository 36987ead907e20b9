//! Records which user-defined functions compute the values that an operator holds, and the retractions that reach it.
//!
//! A retraction must equal the row that it removes. After such a function has changed, it no longer
//! does. Likewise, a changed aggregate function may not understand its stored accumulators.

use std::collections::{BTreeMap, HashMap};

use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use crate::fingerprint::{Fingerprints, differs, fingerprint};
use crate::meaning::{keeps_no_rows, used_columns};
use crate::stage::Stage;

/// The entries of `OperatorDescription.definitions` that [`limitations`] compares.
pub(crate) fn entries(stage: &Stage<'_>) -> BTreeMap<String, String> {
    let functions = held(stage).into_iter();
    functions.map(|(name, code)| (key(&name), code)).collect()
}

/// One clause for each function that has changed since it computed what `old` holds.
pub(crate) fn limitations(stage: &Stage<'_>, old: &v1::OperatorDescription) -> Vec<String> {
    let changed = held(stage).into_iter().filter(|(name, is)| {
        // Earlier releases recorded only the functions that compute retractions.
        let was = old.definitions.get(&key(name));
        was.or_else(|| old.python_functions.get(name))
            .is_some_and(|was| differs(was, is))
    });
    changed
        .map(|(name, _)| format!("the new code of function '{name}' applies only to new changes"))
        .collect()
}

fn key(function: &str) -> String {
    format!("code of {function}")
}

/// The functions that have computed or selected what is in a stage's state, or in a sink that revises its rows.
pub(crate) fn held(stage: &Stage<'_>) -> Fingerprints {
    let holds_results = match &stage.kind {
        Kind::Source(_) => false,
        Kind::Sink(sink) => {
            let is_updating = stage.feeds().any(|(_, feed)| feed.is_updating);
            !keeps_no_rows(sink) && (is_updating || !sink.primary_key.is_empty())
        }
        _ => true,
    };
    if !holds_results {
        return Fingerprints::new();
    }
    let used = used_columns(&stage.kind);
    let mut functions: Fingerprints = fingerprints(stage.operator).collect();
    for input in &stage.inputs {
        for (at, column) in (0_u32..).zip(input.whole_columns()) {
            let is_used = used.as_ref().is_none_or(|used| used.contains(&at));
            if is_used || matches!(stage.kind, Kind::Sink(_)) {
                functions.extend(column.functions);
            }
        }
    }
    for selector in stage.feeds().flat_map(|(_, feed)| feed.selectors()) {
        functions.extend(selector.functions.clone());
    }
    functions
}

/// Fills in `python_functions`.
pub(crate) fn record(graph: &v1::JobGraph, descriptions: &mut [v1::OperatorDescription]) {
    let mut by_vertex: HashMap<u32, Fingerprints> = HashMap::new();
    let mut by_operator: HashMap<&str, &v1::Vertex> = HashMap::new();
    for vertex in &graph.vertices {
        let inputs = graph.row_edges().filter(|it| it.target_vertex == vertex.id);
        let head = vertex.chain.first().filter(|head| {
            let properties = head.properties.as_ref();
            properties.is_some_and(v1::OperatorProperties::is_updating)
        });
        let mut functions: Fingerprints = head.into_iter().flat_map(fingerprints).collect();
        for edge in inputs {
            functions.extend(
                by_vertex
                    .get(&edge.source_vertex)
                    .cloned()
                    .unwrap_or_default(),
            );
            // A Python operator is always the first of its chain.
            let updated = vertex.chain.first().filter(|_| !edge.append_only);
            functions.extend(updated.into_iter().flat_map(fingerprints));
        }
        by_operator.extend(vertex.chain.iter().map(|it| (it.uid.as_str(), vertex)));
        by_vertex.insert(vertex.id, functions);
    }
    for description in descriptions {
        let vertex = by_operator.get(description.operator_uid.as_str());
        let functions = vertex.and_then(|it| by_vertex.get(&it.id));
        description.python_functions = functions.cloned().into_iter().flatten().collect();
    }
}

fn fingerprints(operator: &v1::Operator) -> impl Iterator<Item = (String, String)> {
    let functions = operator.kind.iter().flat_map(Kind::python_functions);
    functions.filter_map(fingerprint)
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::{DataType, Field, Schema};
    use weir_dataflow::schema::encode_schema;

    use super::*;

    fn schema(names: &[&str]) -> Vec<u8> {
        let field = |name: &&str| Field::new(*name, DataType::Int64, true);
        encode_schema(&Schema::new(Vec::from_iter(names.iter().map(field))))
    }

    /// `last` reads the columns `n` and `f(n)`.
    fn job(code: &str, last: &Kind) -> v1::JobGraph {
        let source = Kind::Source(v1::Source {
            table: "t".to_owned(),
            read_schema: schema(&["n"]),
            ..Default::default()
        });
        let calls = vec![v1::PythonCall {
            function: Some(v1::PythonFunction {
                name: "f".to_owned(),
                fingerprint: code.to_owned(),
                ..Default::default()
            }),
            arguments: vec![0],
            condition: None,
        }];
        let chain = [
            ("source", source, schema(&["n"])),
            (
                "call",
                Kind::PythonCalc(v1::PythonCalc { calls }),
                schema(&["n", "m"]),
            ),
            ("last", last.clone(), schema(&["n"])),
        ];
        let chain = chain.map(|(uid, kind, output_schema)| v1::Operator {
            uid: uid.to_owned(),
            kind: Some(kind),
            output_schema,
            ..Default::default()
        });
        let mut graph = v1::JobGraph {
            format_version: weir_proto::JOB_GRAPH_VERSION,
            vertices: vec![v1::Vertex {
                chain: chain.to_vec(),
                ..Default::default()
            }],
            ..Default::default()
        };
        weir_upgrade::graph(&mut graph);
        graph
    }

    #[test]
    fn a_changed_function_is_named_if_its_results_are_held() {
        let grouping = |column: u32| {
            Kind::GroupAggregate(v1::GroupAggregate {
                key_columns: vec![column],
                ..Default::default()
            })
        };
        let sink = |primary_key: Vec<u32>| {
            Kind::Sink(v1::Sink {
                primary_key,
                ..Default::default()
            })
        };
        let clause = "the new code of function 'f' applies only to new changes";
        for (last, expected) in [
            (grouping(1), clause),
            (grouping(0), ""),
            (sink(vec![0]), clause),
            (sink(Vec::new()), ""),
        ] {
            let summary = |code: &str| {
                let snapshot = v1::Manifest {
                    descriptions: crate::describe_state(&job("old", &last)).unwrap(),
                    ..Default::default()
                };
                let edit = crate::judge(
                    &job(code, &last),
                    snapshot,
                    false,
                    weir_connectors_api::ConnectorRegistry::EMPTY,
                )
                .unwrap();
                let summary = edit.verdict.unwrap().summary;
                assert_eq!(edit.changes_values, summary == clause);
                summary
            };
            assert_eq!(summary("old"), "", "{last:?}");
            assert_eq!(summary("new"), expected, "{last:?}");
        }
    }
}
