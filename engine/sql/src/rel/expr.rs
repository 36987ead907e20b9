//! Builds and types the expressions of relations.

use datafusion_common::metadata::FieldMetadata;
use datafusion_common::{DFSchema, ScalarValue};
use datafusion_expr::{BinaryExpr, Expr, Operator};
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_expr::cast::SIZED;
use weir_expr::coerce::field_of;
use weir_expr::functions::attempt::POSTPONED;
use weir_expr::functions::check_constants;
use weir_expr::tree;

use super::fold::fold;
use super::inputs::as_input_ref;
use super::{Column, error};
use crate::budget;
use crate::context::PlanContext;
use crate::error::{Result, SqlError};

/// The cost of creating or typing one node, in steps of the planning budget.
pub(crate) const STEPS_PER_NODE: usize = 4;
/// The function behind `row.field`.
pub(crate) const FIELD_ACCESS: &str = "__field";

/// A call of a built-in function. Its arguments are checked when the expression is coerced.
pub(crate) fn scalar(name: &str, arguments: Vec<Expr>) -> Result<Expr> {
    let function = weir_expr::functions::lookup(name);
    let function = function.ok_or_else(|| SqlError::new(format!("unknown function '{name}'")))?;
    Ok(function.call(arguments))
}

/// TRUE, folded where possible.
pub(crate) fn is_true(expr: &Expr) -> bool {
    *expr == literal_expr(ScalarValue::Boolean(Some(true)))
}

pub(crate) fn binary(left: Expr, op: Operator, right: Expr) -> Expr {
    Expr::BinaryExpr(BinaryExpr::new(Box::new(left), op, Box::new(right)))
}

pub(crate) fn literal_expr(value: ScalarValue) -> Expr {
    Expr::Literal(value, None)
}

/// A text literal.
pub(crate) fn text(value: &str) -> Expr {
    literal_expr(ScalarValue::Utf8(Some(value.to_owned())))
}

/// DataFusion prints each node and finds each column by a linear search.
pub(crate) fn spend_on_typing(expr: &Expr) -> Result<()> {
    spend_on_nodes(expr, STEPS_PER_NODE)
}

/// Spends `steps` on each node, and more on finding each column in the schema.
pub(crate) fn spend_on_nodes(expr: &Expr, steps: usize) -> Result<()> {
    for node in tree::nodes(expr) {
        budget::charge(steps);
        budget::charge_search(as_input_ref(node).unwrap_or(0));
    }
    budget::check()
}

/// The type of a coerced expression.
pub(crate) fn type_of(expr: &Expr, schema: &DFSchema) -> Result<LogicalField> {
    spend_on_typing(expr)?;
    let field = field_of(expr, schema).map_err(|error| error::translate(&error))?;
    LogicalField::from_field(&field).ok_or_else(|| {
        SqlError::new(format!(
            "an expression has the unsupported type {}",
            field.data_type()
        ))
    })
}

/// Columns of a projection: names and types.
pub(crate) fn column(name: &str, field: LogicalField) -> Column {
    Column {
        name: name.to_owned(),
        field,
        time: None,
        label: super::Label::default(),
        own_scale: super::column::OwnScale::default(),
        exceeds: super::exceeding::Exceeds::default(),
    }
}

/// Writes Flink's implicit casts into an expression, folds its constants and finds its type.
pub(crate) fn coerce_built_in(
    context: &PlanContext<'_>,
    expr: Expr,
    schema: &DFSchema,
) -> Result<(Expr, LogicalField)> {
    spend_on_typing(&expr)?;
    coerce_unmetered(context, expr, schema)
}

/// [`coerce_built_in`] for a caller that has paid with [`spend_on_typing`].
pub(crate) fn coerce_unmetered(
    context: &PlanContext<'_>,
    expr: Expr,
    schema: &DFSchema,
) -> Result<(Expr, LogicalField)> {
    let coerced = context.coercer.expr(expr, schema).map_err(SqlError::of)?;
    let field = type_of(&coerced, schema)?;
    let folded = fold(coerced, schema);
    check_constants(&folded, schema).map_err(SqlError::of)?;
    Ok((folded, field))
}

/// A value whose type is exactly this one. Arrow's type alone does not tell CHAR from STRING, nor TIMESTAMP(0) from TIMESTAMP(3).
pub(crate) fn exact(value: ScalarValue, logical_type: LogicalType) -> Expr {
    let field = LogicalField::nullable(logical_type).to_field("");
    let metadata = FieldMetadata::new_from_field(&field);
    Expr::Literal(
        value,
        Some(metadata).filter(|metadata| !metadata.is_empty()),
    )
}

/// A column, a literal or a field of a ROW.
pub(crate) fn is_cheap(expr: &Expr) -> bool {
    match without_sizing(unchecked(expr)) {
        Expr::Column(_) | Expr::Literal(..) => true,
        Expr::ScalarFunction(call) => {
            call.func.name() == FIELD_ACCESS && call.args.iter().all(is_cheap)
        }
        _ => false,
    }
}

/// The expression as it is for values that have their declared length. Keys and identities follow this form.
pub(crate) fn without_sizing(expr: &Expr) -> &Expr {
    match expr {
        Expr::ScalarFunction(call) if call.name() == SIZED => {
            call.args.first().map_or(expr, without_sizing)
        }
        _ => expr,
    }
}

/// The result of a subquery without the check for its postponed failure.
pub(crate) fn unchecked(expr: &Expr) -> &Expr {
    match expr {
        Expr::ScalarFunction(call) if call.name() == POSTPONED => call.args.first().unwrap_or(expr),
        _ => expr,
    }
}

/// The conjuncts of a condition.
pub(crate) fn conjuncts(expr: &Expr) -> Vec<Expr> {
    datafusion_expr::utils::split_conjunction(expr)
        .into_iter()
        .cloned()
        .collect()
}

/// All of them; `None` if there are none.
pub(crate) fn conjunction(conditions: impl IntoIterator<Item = Expr>) -> Option<Expr> {
    conditions.into_iter().reduce(Expr::and)
}

/// The value of a literal of an integer type.
pub(crate) fn integer(expr: &Expr) -> Option<i64> {
    match *expr.as_literal()? {
        ScalarValue::Int8(value) => value.map(i64::from),
        ScalarValue::Int16(value) => value.map(i64::from),
        ScalarValue::Int32(value) => value.map(i64::from),
        ScalarValue::Int64(value) => value,
        _ => None,
    }
}
