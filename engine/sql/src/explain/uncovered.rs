//! The expressions that can fail a job although it has a dead-letter table, because their input has updates and their rows are not held.

use std::sync::Arc;

use arrow::datatypes::{Fields, Schema, SchemaRef};
use weir_dataflow::agg::SQUARED_DISTANCES;
use weir_dataflow::schema::decode_schema;
use weir_expr::codec::decode;
use weir_expr::{Risk, RiskyCall, risky_calls};
use weir_proto::v1;
use weir_proto::v1::aggregate_call::UniqueKeys;
use weir_proto::v1::operator::Kind;

use crate::rel::operator::{Node, dead_letter_sink};

const JOIN_CONDITION: &str = "the join condition";
const SUBQUERY_VALUE: &str = "column '$value'";

/// One sentence for each expression.
pub(super) fn advice(nodes: &[Node]) -> Vec<String> {
    if dead_letter_sink(nodes).is_none() {
        return Vec::new();
    }
    let mut found = Vec::new();
    for node in nodes.iter().filter(|node| node.reads_updates(nodes)) {
        let mut warn = |what: &str, remedy: &str| {
            found.push(format!(
                "the dead-letter table does not cover {what}, because the input of '{}' has updates, so an error there fails the job; {remedy}",
                node.name
            ));
        };
        for (call, place) in calls(node, nodes) {
            let text = match call.risk {
                Risk::ObjectKeys => "JSON_OBJECTAGG",
                _ => &call.text,
            };
            if place == SUBQUERY_VALUE && text.starts_with("ELEMENT(") {
                let remedy = "let it return at most one row, for example with MAX";
                warn("a scalar subquery", remedy);
            } else if !is_safe(&call, node, nodes) {
                warn(&format!("{text} in {place}"), remedy(call.risk));
            }
        }
        for function in node.kind.python_functions() {
            let what = format!("the function '{}'", function.name);
            warn(&what, "catch exceptions in the function");
        }
    }
    found
}

fn remedy(risk: Risk) -> &'static str {
    match risk {
        Risk::Conversion => "convert the text with TRY_CAST",
        Risk::Division => "write the divisor as NULLIF(divisor, 0)",
        Risk::ErrorClause => "replace its ERROR clause with NULL or a default",
        Risk::ObjectKeys => {
            "make its keys unique and not NULL, for example by grouping by the key first"
        }
        Risk::Argument => "check its arguments with CASE or WHERE",
    }
}

/// The risky calls of a node, each with its place in words.
fn calls(node: &Node, nodes: &[Node]) -> Vec<(RiskyCall, String)> {
    let mut calls = Calls::default();
    let (input, output) = (input_schema(node, nodes), schema(&node.schema));
    match &node.kind {
        // Every change needs its event time, so only the watermark's errors are not held.
        Kind::Source(source) if node.holding.is_some() => {
            let watermark = source.watermark.as_ref();
            let time = watermark.and_then(|spec| source.projection.get(spec.time_column as usize));
            calls.add_columns(
                time.cloned().as_slice(),
                &schema(source.projection_input()),
                None,
            );
            let watermark = watermark.and_then(|spec| spec.expr.as_ref());
            calls.add(watermark, &output, None, "the watermark");
        }
        _ if node.holding.is_some() => {}
        Kind::Calc(calc) => {
            calls.add(calc.filter.as_ref(), &input, None, "a condition");
            // A WHERE may have moved into the source.
            let pushed = match node.inputs.first().map(|input| &nodes[input.from].kind) {
                Some(Kind::Source(source)) if node.inputs.len() == 1 => source.filter.as_ref(),
                _ => None,
            };
            calls.add_columns(&calc.projection, &input, calc.filter.as_ref().or(pushed));
        }
        Kind::Source(source) => {
            calls.add_columns(&source.projection, &schema(source.projection_input()), None);
            calls.add(source.filter.as_ref(), &output, None, "a condition");
            let watermark = source.watermark.as_ref();
            let watermark = watermark.and_then(|spec| spec.expr.as_ref());
            calls.add(watermark, &output, None, "the watermark");
        }
        Kind::LookupJoin(join) => {
            if let Some(table) = &join.table {
                let found = output.fields().iter().skip(input.fields().len());
                let found = Schema::new(found.cloned().collect::<Fields>());
                calls.add_columns(&table.projection, &schema(&table.read_schema), None);
                calls.add(table.filter.as_ref(), &found, None, JOIN_CONDITION);
            }
            calls.add(join.condition.as_ref(), &output, None, JOIN_CONDITION);
        }
        other => calls.add(join_condition(other), &input, None, JOIN_CONDITION),
    }
    calls.0
}

fn join_condition(kind: &Kind) -> Option<&v1::Expr> {
    match kind {
        Kind::Join(join)
        | Kind::IntervalJoin(v1::IntervalJoin {
            join: Some(join), ..
        })
        | Kind::TemporalJoin(v1::TemporalJoin {
            join: Some(join), ..
        }) => join.condition.as_ref(),
        Kind::MultiJoin(join) => join.condition.as_ref(),
        Kind::WindowJoin(join) => join.condition.as_ref(),
        _ => None,
    }
}

#[derive(Default)]
struct Calls(Vec<(RiskyCall, String)>);

impl Calls {
    fn add(
        &mut self,
        expr: Option<&v1::Expr>,
        input: &Schema,
        filter: Option<&v1::Expr>,
        place: &str,
    ) {
        let [expr, filter] = [expr, filter].map(|expr| decode(expr?, input).ok());
        let calls = expr
            .iter()
            .flat_map(|expr| risky_calls(expr, filter.as_ref()));
        self.0.extend(calls.map(|call| (call, place.to_owned())));
    }

    fn add_columns(
        &mut self,
        columns: &[v1::NamedExpr],
        input: &Schema,
        filter: Option<&v1::Expr>,
    ) {
        for column in columns {
            let place = format!("column '{}'", column.name);
            self.add(column.expr.as_ref(), input, filter, &place);
        }
    }
}

/// Whether the aggregation before a Calc keeps a call from failing.
fn is_safe(call: &RiskyCall, node: &Node, nodes: &[Node]) -> bool {
    let (Kind::Calc(_), [input]) = (&node.kind, &node.inputs[..]) else {
        return false;
    };
    let Some((keys, aggregates)) = nodes[input.from].aggregation() else {
        return false;
    };
    let argument = |index: usize| aggregates.get((*call.columns.get(index)?)?.checked_sub(keys)?);
    match call.risk {
        Risk::ObjectKeys => {
            argument(0).is_some_and(|pairs| pairs.unique_keys() != UniqueKeys::Unspecified)
        }
        Risk::Division => {
            // A group has at least one row.
            let counts_all = |count: &v1::AggregateCall| {
                count.function == "COUNT" && count.arguments.is_empty() && count.filter.is_none()
            };
            argument(1).is_some_and(counts_all)
                || argument(0).is_some_and(|sum| sum.function == SQUARED_DISTANCES)
        }
        _ => false,
    }
}

/// The columns of all inputs. Those of a union appear once.
fn input_schema(node: &Node, nodes: &[Node]) -> Schema {
    let mut inputs = Vec::from_iter(&node.inputs);
    inputs.sort_by_key(|input| input.target);
    inputs.dedup_by_key(|input| input.target);
    let fields = inputs
        .iter()
        .flat_map(|input| schema(&nodes[input.from].schema).fields().to_vec());
    Schema::new(fields.collect::<Fields>())
}

/// Empty for a sink.
fn schema(encoded: &[u8]) -> SchemaRef {
    decode_schema(encoded).unwrap_or_else(|_| Arc::new(Schema::empty()))
}
