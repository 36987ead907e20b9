//! Decides when an aggregation without GROUP BY, or with an empty grouping set, emits its result for no rows.
//!
//! Emitted too early, that result could fail a job whose input is not empty at all. So a bounded input must have ended, a sink
//! waits for the first row, and a count that the query divides by is never 0 before the end.

use std::collections::BTreeSet;

use datafusion_expr::Expr;
use weir_dataflow::agg::SQUARED_DISTANCES;
use weir_expr::tree;
use weir_proto::v1::JoinKind;
use weir_proto::v1::group_aggregate::EmptyResult;
use weir_proto::v1::operator::Kind;
use weir_proto::v1::window_aggregate::Phase;

use super::Lowering;
use super::provisional::divisor;
use crate::error::Result;
use crate::rel::inputs::{as_input_ref, references};
use crate::rel::sink::SinkPlan;
use crate::rel::walk::{self, ByAddress};
use crate::rel::{RelOp, RelRef};

impl Lowering<'_> {
    /// For sinks that are lowered.
    pub(super) fn settle_empty_results(&mut self, sinks: &[SinkPlan]) -> Result<()> {
        if self.settings.batch {
            self.hold_empty_results();
            return Ok(());
        }
        let mut divisors = BTreeSet::new();
        for total in sinks.iter().flat_map(|sink| divided_by(&sink.rel)) {
            divisors.extend(self.lower(&total)?);
        }
        let mut is_joined = vec![false; self.nodes.len()];
        for (id, node) in self.nodes.iter_mut().enumerate().rev() {
            let joins = is_joined[id] || matches!(node.kind, Kind::Join(_) | Kind::MultiJoin(_));
            for input in &node.inputs {
                is_joined[input.from] |= joins;
            }
            if let Kind::GroupAggregate(spec) = &mut node.kind
                && (spec.key_columns.is_empty() || !spec.empty_sets.is_empty())
                && spec.phase() != Phase::Local
                && !node.bounded
                && !divisors.contains(&id)
            {
                if joins {
                    spec.set_empty_result(EmptyResult::FromStart);
                } else if spec.input_retracts {
                    spec.set_empty_result(EmptyResult::WhenEmptied);
                }
            }
        }
        Ok(())
    }

    /// Snapshots also have the left join of one row with an aggregation without keys, so that join stays, and pads nothing.
    fn hold_empty_results(&mut self) {
        let is_held_total = |kind: &Kind| matches!(kind, Kind::GroupAggregate(spec) if spec.holds_output && spec.key_columns.is_empty());
        let mut joined = BTreeSet::new();
        for id in (0..self.nodes.len()).rev() {
            let right = self.nodes[id]
                .inputs
                .iter()
                .filter(|input| input.target == 1);
            let total = match Vec::from_iter(right)[..] {
                [input] if is_held_total(&self.nodes[input.from].kind) => Some(input.from),
                _ => None,
            };
            match &mut self.nodes[id].kind {
                Kind::Join(spec)
                    if spec.kind() == JoinKind::Left
                        && spec.left_keys.is_empty()
                        && spec.condition.is_none() =>
                {
                    spec.always_matches = total.is_some();
                    joined.extend(total);
                }
                Kind::GroupAggregate(spec)
                    if spec.holds_output
                        && (joined.contains(&id) || !spec.empty_sets.is_empty()) =>
                {
                    spec.set_empty_result(EmptyResult::FromStart);
                }
                _ => {}
            }
        }
    }
}

/// The aggregations with a result for no rows on whose results a divisor depends.
fn divided_by(query: &RelRef) -> Vec<RelRef> {
    let mut pending = Vec::new();
    for rel in walk::distinct(query) {
        let (expressions, source): (Vec<&Expr>, _) = match &rel.op {
            RelOp::Calc(input, filter, projection) => {
                (projection.iter().chain(filter).collect(), input)
            }
            RelOp::Join(join) => (join.condition.iter().collect(), rel),
            _ => continue,
        };
        let mut columns = BTreeSet::new();
        for expr in expressions {
            collect_divisors(expr, source, &mut columns);
        }
        pending.extend(columns.into_iter().map(|column| (source, column)));
    }
    let (mut seen, mut totals) = (std::collections::HashSet::new(), Vec::new());
    while let Some((rel, column)) = pending.pop() {
        if !seen.insert((ByAddress(rel.clone()), column)) {
            continue;
        }
        match &rel.op {
            RelOp::GroupAggregate(group) => {
                if group.keys.is_empty() || !group.empty_sets.is_empty() {
                    totals.push(rel.clone());
                }
                pending.extend(group.keys.get(column).map(|key| (&group.input, *key)));
            }
            RelOp::Calc(input, _, projection) => {
                pending.extend(unguarded(&projection[column]).map(|column| (input, column)));
            }
            RelOp::Join(join) => pending.push(match column.checked_sub(join.left.columns.len()) {
                Some(column) => (&join.right, column),
                None => (&join.left, column),
            }),
            // The other operators that accept updates begin with the columns of their inputs.
            _ => {
                let inputs = rel.inputs().into_iter();
                let inputs = inputs.filter(|input| column < input.columns.len());
                pending.extend(inputs.map(|input| (input, column)));
            }
        }
    }
    totals
}

/// Adds the columns that an expression divides by, unless it also tests their values.
fn collect_divisors(expr: &Expr, source: &RelRef, columns: &mut BTreeSet<usize>) {
    let (mut divisors, mut tested) = (BTreeSet::new(), BTreeSet::new());
    for node in tree::nodes(expr) {
        if let Some(divisor) = divisor(node).filter(|_| !is_variance(node, source)) {
            divisors.extend(unguarded(divisor));
        }
        match node {
            Expr::ScalarFunction(call) => {
                if let ("IF", [condition, ..]) = (call.name(), call.args.as_slice()) {
                    tested.extend(references(condition));
                }
            }
            Expr::Case(case) => {
                let conditions = case.when_then_expr.iter().map(|(condition, _)| condition);
                for test in case.expr.iter().chain(conditions) {
                    // COALESCE is such a CASE.
                    if !matches!(**test, Expr::IsNull(_) | Expr::IsNotNull(_)) {
                        tested.extend(references(test));
                    }
                }
            }
            _ => {}
        }
    }
    columns.extend(divisors.difference(&tested));
}

/// Whether a division is that of a variance, which is NULL for no rows.
fn is_variance(division: &Expr, source: &RelRef) -> bool {
    let RelOp::GroupAggregate(group) = &source.op else {
        return false;
    };
    let dividend = match division {
        Expr::BinaryExpr(binary) => Some(&*binary.left),
        Expr::ScalarFunction(call) => call.args.first(),
        _ => None,
    };
    let column = dividend.and_then(as_input_ref);
    let call =
        column.and_then(|column| group.aggregates.get(column.checked_sub(group.keys.len())?));
    call.is_some_and(|call| call.function == SQUARED_DISTANCES)
}

/// Skips the expressions with which a query handles a count of 0 itself.
fn unguarded(expr: &Expr) -> impl Iterator<Item = usize> {
    let is_guard = |node: &Expr| match node {
        Expr::ScalarFunction(call) => matches!(call.name(), "IF" | "NULLIF" | "GREATEST"),
        other => matches!(other, Expr::Case(_)),
    };
    tree::nodes_within(expr, move |node| !is_guard(node)).filter_map(as_input_ref)
}
