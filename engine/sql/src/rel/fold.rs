//! What does not depend on a row is computed once, when the query is planned.

use datafusion_common::{DFSchema, ScalarValue};
use datafusion_expr::execution_props::ExecutionProps;
use datafusion_expr::physical_planning_context::PhysicalPlanningContext;
use datafusion_expr::{Expr, Volatility};
use datafusion_physical_expr::create_physical_expr;
use weir_expr::ExprError;
use weir_expr::cast::is_cast;
use weir_expr::coerce::{KNOWN_AS, is_annotation};
use weir_expr::tree::{map_operands, nodes_within, operands};

use super::expr::{self, type_of};
use super::failure::is_arithmetic;
use crate::budget;

/// A larger constant is left to the task managers. Folding it would take the job manager's memory,
/// and store it in the job graph.
const FOLDED_BYTES: usize = 256 << 10;
/// Costs in steps of the planning budget.
const STEPS_PER_FAILURE: usize = 1000;
const BYTES_PER_STEP: usize = 16;

/// The expression with its constant parts as literals. What fails is left to fail on a row, if one ever gets there.
pub(crate) fn fold(expr: Expr, schema: &DFSchema) -> Expr {
    match fold_operands(expr, schema) {
        (constant, true) => fold_constant(constant, schema),
        (expr, false) => expr,
    }
}

/// Also returns whether the expression is constant. If so, it is left for its parent to fold whole.
fn fold_operands(expr: Expr, schema: &DFSchema) -> (Expr, bool) {
    let mut constants = Vec::new();
    let expr = map_operands(expr, |operand| {
        let (operand, is_constant) = fold_operands(operand, schema);
        constants.push(is_constant);
        operand
    });
    if !varies(&expr) && constants.iter().all(|is_constant| *is_constant) {
        return (expr, true);
    }
    let mut constants = constants.into_iter();
    let expr = map_operands(expr, |operand| match constants.next() {
        Some(true) => fold_constant(operand, schema),
        _ => operand,
    });
    (expr, false)
}

fn fold_constant(expr: Expr, schema: &DFSchema) -> Expr {
    if matches!(expr, Expr::Literal(..)) || budget::is_exhausted() {
        return expr;
    }
    let folded = match must_stay_a_call(&expr) {
        true => None,
        false => to_literal(&expr, schema),
    };
    folded.unwrap_or_else(|| map_operands(expr, |operand| fold_constant(operand, schema)))
}

fn to_literal(expr: &Expr, schema: &DFSchema) -> Option<Expr> {
    let logical_type = type_of(expr, schema).ok()?.logical_type;
    let Ok(value) = evaluate(expr) else {
        budget::charge(STEPS_PER_FAILURE);
        return None;
    };
    budget::charge(value.size() / BYTES_PER_STEP);
    (value.data_type() == logical_type.to_arrow()).then(|| expr::exact(value, logical_type))
}

/// Whether the node itself, apart from its operands, can differ between rows or over time.
pub(crate) fn varies(node: &Expr) -> bool {
    match node {
        Expr::Column(_) => true,
        Expr::ScalarFunction(call) => {
            call.func.signature().volatility != Volatility::Immutable
                || (call.name() == "UNIX_TIMESTAMP" && call.args.is_empty())
        }
        _ => false,
    }
}

/// Whether the call means something to the expression around it that a literal would not: another
/// JSON function embeds the result of JSON_OBJECT as JSON, but a literal as a string.
fn must_stay_a_call(node: &Expr) -> bool {
    matches!(node, Expr::ScalarFunction(call)
        if is_annotation(call.name()) || matches!(call.name(), "JSON_OBJECT" | "JSON_ARRAY"))
}

/// The error of constant arithmetic that overflows in a folded expression, unless a CASE or a constant condition can skip it, or
/// a comparison or a cast takes its wide result.
pub(crate) fn constant_overflow(expr: &Expr) -> Option<ExprError> {
    // The optimizer can have put constants in place of columns, and the arithmetic around them may bring a wide result back in range.
    first_overflow(expr).and_then(|_| first_overflow(&fold(expr.clone(), &DFSchema::empty())))
}

fn first_overflow(expr: &Expr) -> Option<ExprError> {
    let is_constant = |operand: &Expr| match operand {
        Expr::Cast(cast) => matches!(*cast.expr, Expr::Literal(..)),
        other => matches!(other, Expr::Literal(..)),
    };
    let can_skip = |node: &Expr| match node {
        Expr::BinaryExpr(binary) if binary.op.is_logic_operator() => {
            is_constant(&binary.left) || is_constant(&binary.right)
        }
        Expr::ScalarFunction(call) => call.name() == KNOWN_AS,
        other => matches!(other, Expr::Case(_)),
    };
    let is_cast_call =
        |node: &Expr| matches!(node, Expr::ScalarFunction(call) if is_cast(call.name()));
    let takes_wide_numbers = |node: &Expr| match node {
        Expr::BinaryExpr(binary) => binary.op.negate().is_some(),
        other => matches!(other, Expr::Cast(_) | Expr::InList(_)) || is_cast_call(other),
    };
    let casts = nodes_within(expr, |node| !can_skip(node)).filter(|node| is_cast_call(node));
    nodes_within(expr, |node| !can_skip(node) && !takes_wide_numbers(node))
        .chain(casts)
        .filter(|node| is_arithmetic(node) && operands(node).into_iter().all(is_constant))
        .find_map(|node| evaluate(node).err())
}

pub(crate) fn evaluate(expr: &Expr) -> weir_expr::Result<ScalarValue> {
    let physical = create_physical_expr(
        expr,
        &DFSchema::empty(),
        &ExecutionProps::new(),
        &PhysicalPlanningContext::default(),
    )?;
    weir_expr::eval::evaluate_constant(&physical, FOLDED_BYTES)
}
