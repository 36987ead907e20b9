//! Postpones the failures of the arguments that a Calc computes for a MATCH_RECOGNIZE.
//!
//! The Calc computes them for every row, and savepoints store the results. Only the pattern knows
//! whether a row belongs to an argument's variable, so the Calc hands a failure on with the row.

use std::collections::BTreeMap;

use arrow::datatypes::{Field, Schema};
use weir_dataflow::postponed;
use weir_dataflow::schema::{decode_schema, encode_schema};
use weir_expr::codec::decode;
use weir_proto::v1::operator::Kind;

use super::Lowering;
use crate::rel::MatchValue;
use crate::rel::operator::{Node, NodeId};

impl Lowering<'_> {
    /// Sets `postponed` of each MATCH_RECOGNIZE and of the Calc before it.
    pub fn settle_match_arguments(&mut self) {
        for id in 0..self.nodes.len() {
            let Some((arguments, schema)) = postponing(&self.nodes, id) else {
                continue;
            };
            self.nodes[id].schema = encode_schema(&schema);
            for (other, node) in self.nodes.iter_mut().enumerate() {
                let is_consumer = reads(node, id);
                match &mut node.kind {
                    Kind::Calc(calc) if other == id => calc.postponed.clone_from(&arguments),
                    Kind::MatchRecognize(spec) if is_consumer => {
                        spec.postponed.clone_from(&arguments);
                    }
                    _ => {}
                }
            }
        }
    }
}

fn reads(node: &Node, from: NodeId) -> bool {
    node.inputs.iter().any(|input| input.from == from)
}

/// The arguments of a Calc that can fail, and its output with their failures.
fn postponing(nodes: &[Node], id: NodeId) -> Option<(BTreeMap<u32, String>, Schema)> {
    let Kind::Calc(calc) = &nodes[id].kind else {
        return None;
    };
    let is_pattern =
        |node: &Node| matches!(node.kind, Kind::MatchRecognize(_)) && node.inputs.len() == 1;
    if !nodes.iter().filter(|node| reads(node, id)).all(is_pattern) {
        return None;
    }
    let input = decode_schema(&nodes[nodes[id].inputs.first()?.from].schema).ok()?;
    let arguments = (0..).zip(&calc.projection).filter_map(|(index, column)| {
        let expr = column.expr.as_ref()?;
        let is_argument = column.name.starts_with(MatchValue::ARGUMENT);
        (is_argument && weir_expr::can_fail(&decode(expr, &input).ok()?))
            .then(|| (index, expr.text.clone()))
    });
    let arguments = BTreeMap::from_iter(arguments);
    let output = decode_schema(&nodes[id].schema).ok()?;
    let fields = (0..).zip(output.fields()).map(|(index, field)| {
        Field::clone(field).with_nullable(field.is_nullable() || arguments.contains_key(&index))
    });
    let schema = Schema::new(Vec::from_iter(fields.chain([postponed::field()])));
    (!arguments.is_empty()).then_some((arguments, schema))
}
