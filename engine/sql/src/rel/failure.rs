//! Which expressions fail on some rows.

use datafusion_expr::execution_props::ExecutionProps;
use datafusion_expr::physical_planning_context::PhysicalPlanningContext;
use datafusion_expr::{BinaryExpr, Expr, Operator};
use datafusion_physical_expr::create_physical_expr;
use weir_expr::functions::rejects_rows;
use weir_expr::tree::nodes;
use weir_expr::{cast, codec};

use super::expr::spend_on_typing;
use super::inputs::{input_ref, read_by, replace_inputs};
use super::{Column, expr_schema, python};

/// The functions of [`rejects_values`], besides casts and divisions.
const REJECTING: [&str; 9] = [
    "ELEMENT",
    "LPAD",
    "MAP_FROM_ARRAYS",
    "PARSE_JSON",
    "RAND_INTEGER",
    "REPEAT",
    "RPAD",
    "__variant_element",
    "__variant_field",
];

/// Whether an expression over these columns can fail, as an operator judges it. It is false for one that calls a user-defined
/// function, whose errors no expression can catch.
pub(crate) fn can_fail(expr: &Expr, columns: &[Column]) -> bool {
    let computes = |node: &Expr| match node {
        Expr::BinaryExpr(binary) => binary.op.is_numerical_operators(),
        other => matches!(other, Expr::ScalarFunction(_) | Expr::Negative(_)),
    };
    nodes(expr).any(computes)
        && !python::is_called(expr)
        && decoded_can_fail(expr, columns).unwrap_or(true)
}

/// It types only the columns that the expression reads, because a relation may have thousands.
fn decoded_can_fail(expr: &Expr, columns: &[Column]) -> Option<bool> {
    let read = Vec::from_iter(read_by([expr]));
    let own = read.iter().map(|index| columns.get(*index).cloned());
    let schema = expr_schema(&own.collect::<Option<Vec<_>>>()?).ok()?;
    let place = |index: usize| input_ref(read.partition_point(|other| *other < index));
    let expr = replace_inputs(expr, place);
    spend_on_typing(&expr).ok()?;
    let physical = create_physical_expr(
        &expr,
        &schema,
        &ExecutionProps::new(),
        &PhysicalPlanningContext::default(),
    );
    let stored = codec::encode(&physical.ok()?, "").ok()?;
    let decoded = codec::decode(&stored, schema.as_arrow()).ok()?;
    Some(weir_expr::can_fail(&decoded))
}

/// Whether an expression parses text, divides, or calls a function that rejects ordinary values.
///
/// Frozen: it decides where operators stand, and savepoints identify state by that. [`can_fail`] decides which errors count.
pub(crate) fn rejects_values(expr: &Expr) -> bool {
    let varies = |divisor: &Expr| !matches!(divisor, Expr::Literal(..));
    nodes(expr).any(|node| match node {
        Expr::BinaryExpr(BinaryExpr { op, right, .. }) => {
            matches!(op, Operator::Divide | Operator::Modulo) && varies(right)
        }
        Expr::ScalarFunction(call) => match (call.func.name(), call.args.as_slice()) {
            ("__divide" | "MOD", [_, divisor, ..]) => varies(divisor),
            (name, [_, from, to, ..]) if cast::is_cast(name) => {
                names_text_type(from) && !names_text_type(to)
            }
            (name, _) => REJECTING.contains(&name) || python::as_call(node).is_some(),
        },
        _ => false,
    })
}

/// [`rejects_values`], and also narrowing casts and invalid patterns. It is frozen, too.
pub(crate) fn needs_guard(expr: &Expr) -> bool {
    let rejects = |node: &Expr| matches!(node, Expr::ScalarFunction(call) if rejects_rows(call));
    rejects_values(expr) || nodes(expr).any(|node| is_failing_cast(node) || rejects(node))
}

/// Whether the node itself fails by an overflow, and in no other way.
pub(super) fn is_arithmetic(node: &Expr) -> bool {
    match node {
        Expr::BinaryExpr(BinaryExpr { op, .. }) => {
            matches!(op, Operator::Plus | Operator::Minus | Operator::Multiply)
        }
        Expr::Negative(_) => true,
        Expr::ScalarFunction(call) => {
            ["__plus", "__minus", "__times", "ABS", "ROUND"].contains(&call.name())
                || (is_failing_cast(node) && !call.args.get(1).is_some_and(names_text_type))
        }
        _ => false,
    }
}

/// Whether the node is a cast that some value does not fit.
fn is_failing_cast(node: &Expr) -> bool {
    let Expr::ScalarFunction(call) = node else {
        return false;
    };
    let text = |index: usize| literal_text(call.args.get(index)?);
    cast::is_cast(call.name()) && cast::can_fail(call.name(), text(1), text(2))
}

fn names_text_type(argument: &Expr) -> bool {
    literal_text(argument).is_some_and(|name| name.contains("CHAR") || name.contains("STRING"))
}

fn literal_text(argument: &Expr) -> Option<&str> {
    argument.as_literal()?.try_as_str()?
}
