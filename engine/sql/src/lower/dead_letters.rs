//! The dead-letter sink. It has no inputs in the plan, so that it affects the identity of no operator.

use weir_dataflow::agg::{SQUARED_DISTANCES, Variance};
use weir_expr::width::declared_if_wide;
use weir_proto::v1;
use weir_proto::v1::aggregate_call::UniqueKeys;
use weir_proto::v1::expression_node::{self, literal};
use weir_proto::v1::operator::Kind;
use weir_proto::v1::window_aggregate::Phase;

use super::identity::meaning;
use super::{Lowering, encode};
use crate::rel::operator::{Node, dead_letter_sink};

impl Lowering<'_> {
    /// Comes last, when all other operators are settled.
    pub(super) fn add_dead_letter_sink(&mut self, sink: v1::Sink) {
        self.mark_unique_keys();
        let name = format!("Sink: {}", sink.table);
        let meaning = meaning::table(&sink.table, &sink.connector);
        self.nodes.push(Node {
            single: true,
            ..Node::new(Kind::Sink(sink), name, meaning)
        });
    }

    /// Tells each aggregation of append-only input which of its calls the next operator turns into a JSON object.
    /// Duplicate keys are no error in a group that a filter removes, or whose pairs another operator reads.
    fn mark_unique_keys(&mut self) {
        let mut marks = Vec::new();
        for node in &self.nodes {
            let [input] = &node.inputs[..] else {
                continue;
            };
            let edges = self.nodes.iter().flat_map(|other| &other.inputs);
            let is_only_reader = edges.filter(|edge| edge.from == input.from).count() == 1;
            if matches!(&node.kind, Kind::Calc(calc) if calc.filter.is_none())
                && is_only_reader
                && !self.nodes[input.from].reads_updates(&self.nodes)
            {
                let exprs = node.kind.row_expressions();
                let objects = exprs
                    .filter(|expr| !has_branches(expr))
                    .flat_map(json_objects);
                marks.extend(objects.map(|object| (input.from, object)));
            }
        }
        for (id, (column, unique_keys)) in marks {
            let (keys, calls) = match &mut self.nodes[id].kind {
                Kind::GroupAggregate(spec) => (spec.key_columns.len(), &mut spec.aggregates),
                Kind::WindowAggregate(spec) => (spec.key_columns.len(), &mut spec.aggregates),
                _ => continue,
            };
            let call = column
                .checked_sub(keys)
                .and_then(|index| calls.get_mut(index));
            // Equal pairs are no duplicates for DISTINCT. If two objects share the pairs, the stricter one decides.
            if let Some(call) = call.filter(|call| !call.distinct)
                && call.unique_keys() != UniqueKeys::OfAllRows
            {
                call.set_unique_keys(unique_keys);
            }
        }
    }
}

/// Whether parts of the expression may stay unevaluated for a row.
fn has_branches(expr: &v1::Expr) -> bool {
    use expression_node::Kind::{Binary, Call, Case};
    let short_circuits = [expression_node::Binary::And, expression_node::Binary::Or].map(i32::from);
    let mut nodes = expr
        .expression
        .iter()
        .flat_map(|expression| &expression.nodes);
    nodes.any(|node| match &node.kind {
        Some(Case(_)) => true,
        Some(Binary(operator)) => short_circuits.contains(operator),
        Some(Call(call)) => ["IF", "IFNULL", "COALESCE"]
            .iter()
            .any(|name| call.function.eq_ignore_ascii_case(name)),
        _ => false,
    })
}

/// For each JSON_OBJECTAGG in an expression, the input column with its pairs.
fn json_objects(expr: &v1::Expr) -> impl Iterator<Item = (usize, UniqueKeys)> {
    use expression_node::Kind::{Call, Column, Literal};
    let nodes = expr.expression.iter();
    let triples = nodes.flat_map(|expression| expression.nodes.windows(3));
    triples.filter_map(|nodes| match [0, 1, 2].map(|index| &nodes[index].kind) {
        [
            Some(Column(pairs)),
            Some(Literal(on_null)),
            Some(Call(call)),
        ] if call.function == "__json_objectagg" => {
            let unique_keys = match &on_null.value {
                Some(literal::Value::Text(text)) if text == "ABSENT" => UniqueKeys::OfRowsWithValue,
                _ => UniqueKeys::OfAllRows,
            };
            Some((pairs.index as usize, unique_keys))
        }
        _ => None,
    })
}

/// What a node sends to the table.
pub(super) fn of(node: &Node, nodes: &[Node]) -> v1::DeadLetters {
    let is_table = matches!(node.kind, Kind::Sink(_)) && node.inputs.is_empty();
    if is_table || dead_letter_sink(nodes).is_none() {
        v1::DeadLetters::Unspecified
    } else if node.reads_updates(nodes) || is_missed_by_join(node, nodes) {
        v1::DeadLetters::Dropped
    } else {
        v1::DeadLetters::DroppedAndFailed
    }
}

/// Whether a join would take a group that is set aside for its overflowing result as a group without rows.
fn is_missed_by_join(node: &Node, nodes: &[Node]) -> bool {
    let can_overflow = |call: &v1::AggregateCall| {
        matches!(call.function.as_str(), "SUM" | "AVG" | SQUARED_DISTANCES)
            || Variance::of(&call.function).is_some()
    };
    let overflows = match &node.kind {
        Kind::GroupAggregate(spec) => spec.aggregates.iter().any(can_overflow),
        Kind::WindowAggregate(spec) if spec.phase() != Phase::Local => {
            spec.aggregates.iter().any(can_overflow)
        }
        // It narrows the results in place of their aggregation.
        Kind::Calc(_) => aggregation_of(node, nodes).is_some_and(has_wide_numbers),
        _ => false,
    };
    overflows && reaches_padding(node, nodes)
}

fn has_wide_numbers(node: &Node) -> bool {
    let schema = node.decoded_schema();
    schema.is_ok_and(|schema| (schema.fields().iter()).any(|it| declared_if_wide(it).is_some()))
}

/// The aggregation whose results the rows are. A join takes a missing one for a group without rows.
pub(super) fn aggregation_of<'a>(mut node: &'a Node, nodes: &'a [Node]) -> Option<&'a Node> {
    while let (Kind::Calc(_), [input]) = (&node.kind, &node.inputs[..]) {
        node = &nodes[input.from];
    }
    node.aggregation().map(|_| node)
}

/// Whether a join would show that a row of this node is missing.
pub(super) fn reaches_padding(node: &Node, nodes: &[Node]) -> bool {
    let mut is_reached = vec![false; nodes.len()];
    for (id, other) in nodes.iter().enumerate() {
        let mut reached = other
            .inputs
            .iter()
            .filter(|input| is_reached[input.from])
            .peekable();
        let reads_it = reached.peek().is_some();
        if reached.any(|input| shows_absence(&other.kind, input.target)) {
            return true;
        }
        is_reached[id] = reads_it || std::ptr::eq(other, node);
    }
    false
}

/// Whether an operator emits a row because one of its inputs lacks a partner for it.
fn shows_absence(kind: &Kind, input: u32) -> bool {
    let kind = match kind {
        Kind::Join(join) if !join.always_matches => join.kind(),
        Kind::WindowJoin(join) => join.kind(),
        Kind::IntervalJoin(v1::IntervalJoin {
            join: Some(join), ..
        })
        | Kind::TemporalJoin(v1::TemporalJoin {
            join: Some(join), ..
        }) => join.kind(),
        _ => return false,
    };
    match kind {
        v1::JoinKind::Left | v1::JoinKind::Anti => input == 1,
        v1::JoinKind::Right => input == 0,
        kind => kind == v1::JoinKind::Full,
    }
}

/// Connects every vertex to the last one, if that is the table's.
pub(super) fn add_edges(nodes: &[Node], vertices: &[v1::Vertex], edges: &mut Vec<v1::Edge>) {
    let (Some(sink), Some((target, sources))) = (dead_letter_sink(nodes), vertices.split_last())
    else {
        return;
    };
    for source in sources {
        edges.push(v1::Edge {
            id: encode::index(edges.len()),
            source_vertex: source.id,
            target_vertex: target.id,
            partitioning: v1::Partitioning::Global.into(),
            schema: sink.schema.clone(),
            append_only: true,
            dead_letters: true,
            ..Default::default()
        });
    }
}
