//! What the job graph records about each operator.

use datafusion_common::ScalarValue;
use datafusion_expr::{Expr, Operator};
use weir_expr::tree;
use weir_proto::v1;
use weir_proto::v1::expression_node::Kind as NodeKind;
use weir_proto::v1::operator::Kind;

use super::encode;
use crate::rel::operator::Node;
use crate::rel::{RankEnd, Rel, RelOp, ScanWatermark, inputs, keys};

pub(super) fn of(node: &Node) -> v1::OperatorProperties {
    let key = match &node.kind {
        Kind::Sink(sink) => Some(sink.primary_key.clone()).filter(|key| !key.is_empty()),
        _ => node.key.clone(),
    };
    let is_attribute = |expr: &&v1::Expr| {
        let root = expr
            .expression
            .as_ref()
            .and_then(|expression| expression.nodes.last());
        root.and_then(function) == Some("PROCTIME")
    };
    let (attributes, others): (Vec<_>, Vec<_>) =
        node.kind.row_expressions().partition(is_attribute);
    let mut calls = others.into_iter().flat_map(calls);
    v1::OperatorProperties {
        changelog_mode: v1::ChangelogMode::of(node.updating).into(),
        key: key.map(|columns| v1::RowKey { columns }),
        watermark_delay_ms: node.watermark_delay_ms,
        has_processing_time: !attributes.is_empty(),
        reads_clock: calls
            .any(|(name, operands)| weir_expr::functions::reads_clock(name, operands)),
    }
}

/// The name and the number of operands of each function call.
pub(super) fn calls(expr: &v1::Expr) -> impl Iterator<Item = (&str, u32)> {
    let nodes = expr
        .expression
        .iter()
        .flat_map(|expression| &expression.nodes);
    nodes.filter_map(|node| Some((function(node)?, node.operands)))
}

fn function(node: &v1::ExpressionNode) -> Option<&str> {
    match node.kind.as_ref()? {
        NodeKind::Call(call) => Some(&call.function),
        _ => None,
    }
}

/// The key by which a relation updates its rows, unless it takes that from its input.
pub(super) fn own_key(rel: &Rel) -> Option<Vec<u32>> {
    let has_own = match &rel.op {
        RelOp::Scan(_)
        | RelOp::GroupAggregate(_)
        | RelOp::WindowAggregate(_)
        | RelOp::ChangelogNormalize(..) => true,
        RelOp::Rank(rank) => rank.with_rank || rank.end == RankEnd::Constant(rank.start),
        _ => false,
    };
    let key = (has_own && rel.updating).then(|| keys::upsert_key(rel))??;
    Some(encode::indexes(&key))
}

/// The key by which the changes of a relation replace each other.
pub(super) fn input_key(input: &Rel) -> Option<Vec<u32>> {
    let key = input.updating.then(|| keys::upsert_key(input))??;
    Some(encode::indexes(&key))
}

/// The constant that a watermark expression subtracts from the event time.
pub(super) fn watermark_delay_ms(watermark: &Expr) -> Option<u64> {
    subtracted(watermark).map(|(_, delay_ms)| delay_ms)
}

/// `None` unless the watermark is the time column itself, or that column minus a constant.
pub(super) fn delay_of_column_ms(watermark: &ScanWatermark) -> Option<u64> {
    let (time, delay_ms) = subtracted(&watermark.expr).unwrap_or((&watermark.expr, 0));
    (inputs::as_input_ref(time) == Some(watermark.column)).then_some(delay_ms)
}

fn subtracted(watermark: &Expr) -> Option<(&Expr, u64)> {
    let (time, delay) = match watermark {
        Expr::BinaryExpr(binary) if binary.op == Operator::Minus => (&*binary.left, &*binary.right),
        Expr::ScalarFunction(call) if call.name() == "__minus" => {
            (call.args.first()?, call.args.get(1)?)
        }
        _ => return None,
    };
    let is_interval = |expr: &Expr| {
        matches!(
            expr.as_literal(),
            Some(ScalarValue::DurationMillisecond(_) | ScalarValue::IntervalYearMonth(_))
        )
    };
    match delay {
        Expr::Literal(ScalarValue::DurationMillisecond(Some(millis)), _)
            if !tree::nodes(time).any(is_interval) =>
        {
            Some((time, u64::try_from(*millis).ok()?))
        }
        _ => None,
    }
}
