//! Finds which user-defined functions compute the values that an operator holds, and the retractions that reach it.
//!
//! A retraction must equal the row that it removes. After such a function has changed, it no longer
//! does. Likewise, a changed aggregate function may not understand its stored accumulators.

use std::collections::BTreeMap;

use weir_proto::v1;
use weir_proto::v1::expression_node::{self, literal};
use weir_proto::v1::operator::Kind;

use crate::fingerprint::{Fingerprints, differs, fingerprint};
use crate::flow::Flow;
use crate::meaning::{keeps_no_rows, used_columns};
use crate::stage::Stage;

/// The names of the functions whose code has changed.
pub(crate) fn changed<'a>(
    old: &'a Fingerprints,
    new: &'a Fingerprints,
) -> impl Iterator<Item = &'a String> {
    let all = old.iter();
    let changed = all.filter(|(name, was)| new.get(*name).is_some_and(|is| differs(was, is)));
    changed.map(|(name, _)| name)
}

/// Gives each function of `old` that `new` has under another name that name.
pub(crate) fn follow_renames(old: &mut v1::JobGraph, new: &v1::JobGraph) {
    let all = |graph: &v1::JobGraph| -> Fingerprints {
        let kinds = graph.operators().flat_map(|operator| &operator.kind);
        let code = |own: &v1::PythonFunction| {
            fingerprint(own).unwrap_or_else(|| (own.name.clone(), format!("{:?}", own.code)))
        };
        kinds.flat_map(Kind::python_functions).map(code).collect()
    };
    let (before, mut added) = (all(old), all(new));
    let mut removed = before.clone();
    removed.retain(|name, _| !added.contains_key(name));
    added.retain(|name, _| !before.contains_key(name));
    let mut names = BTreeMap::new();
    for (name, was) in removed {
        let same = added.iter().find(|(_, is)| !differs(&was, is));
        let same = same.map(|(new_name, _)| new_name.clone());
        let taken = same.and_then(|new_name| added.remove_entry(&new_name));
        names.extend(taken.map(|(new_name, _)| (name, new_name)));
    }
    let mut kinds = Vec::from_iter(old.operators_mut().flat_map(|operator| &mut operator.kind));
    // See `AggregateCall.python`.
    let mut labels = BTreeMap::new();
    let all = kinds
        .iter_mut()
        .flat_map(|kind| kind.python_functions_mut());
    for function in all {
        if let Some(name) = names.get(&function.name) {
            let [was, is] =
                [&function.name, name].map(|name| format!("{name} {}", function.result_type));
            labels.insert(was, is);
            function.name.clone_from(name);
        }
    }
    for kind in kinds {
        let Kind::Calc(calc) = kind else { continue };
        let projection = calc.projection.iter_mut().flat_map(|item| &mut item.expr);
        let expressions = projection.flat_map(|expr| &mut expr.expression);
        for node in expressions.flat_map(|expression| &mut expression.nodes) {
            if let Some(expression_node::Kind::Literal(constant)) = &mut node.kind
                && let Some(literal::Value::Text(text)) = &mut constant.value
                && let Some(label) = labels.get(text.as_str())
            {
                text.clone_from(label);
            }
        }
    }
}

/// The functions that have computed or selected what is in a stage's state, or in a sink that revises its rows.
pub(crate) fn held(stage: &Stage<'_>) -> Fingerprints {
    let holds_results = match &stage.kind {
        Kind::Source(_) => false,
        Kind::Sink(sink) => {
            !keeps_no_rows(sink) && (stage.has_updating_input() || !sink.primary_key.is_empty())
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

/// The functions that compute the retractions that reach a stage, or those that it emits.
pub(crate) fn retracting(stage: &Stage<'_>, flow: &Flow<'_>) -> Fingerprints {
    let updating = stage.feeds().filter(|(_, feed)| feed.is_updating);
    let paths =
        updating.flat_map(|(_, feed)| feed.other_operators.iter().chain(&feed.step_operators));
    let own = Some(&stage.index).filter(|index| flow.is_updating(**index));
    let operators = paths.chain(own).map(|index| flow.operator(*index));
    operators.flat_map(fingerprints).collect()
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
            ..Default::default()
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
                    graph: prost::Message::encode_to_vec(&job("old", &last)),
                    ..Default::default()
                };
                let edit = crate::judge(
                    &job(code, &last),
                    snapshot,
                    false,
                    weir_connectors_api::ConnectorRegistry::EMPTY,
                )
                .unwrap();
                edit.verdict.unwrap().summary
            };
            assert_eq!(summary("old"), "", "{last:?}");
            assert_eq!(summary("new"), expected, "{last:?}");
        }
    }
}
