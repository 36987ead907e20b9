//! Expressions and schemas as they stand in a job graph.

use std::sync::Arc;

use datafusion_common::DFSchema;
use datafusion_common::tree_node::{Transformed, TreeNode};
use datafusion_expr::Expr;
use datafusion_expr::execution_props::ExecutionProps;
use datafusion_expr::physical_planning_context::PhysicalPlanningContext;
use datafusion_physical_expr::expressions::Column as PhysicalColumn;
use datafusion_physical_expr::{PhysicalExpr, create_physical_expr};
use weir_dataflow::agg;
use weir_dataflow::schema::encode_schema;
use weir_expr::tree;
use weir_proto::v1;

use crate::budget;
use crate::error::{Result, SqlError};
use crate::rel::expr::spend_on_nodes;
use crate::rel::{Aggregate, Column, error, expr_schema, fold, python, row_schema, text};

/// The function that `||` is.
const CONCAT: &str = "__concat";
/// Costs in steps of the planning budget.
const STEPS_PER_ENCODED_NODE: usize = 10;
const STEPS_PER_ENCODED_COLUMN: usize = 20;

/// An expression over rows of these columns.
pub(super) fn expr(expr: &Expr, columns: &[Column]) -> Result<v1::Expr> {
    in_schema(expr, columns, &expr_schema(columns)?)
}

pub(super) fn optional(value: Option<&Expr>, columns: &[Column]) -> Result<Option<v1::Expr>> {
    value.map(|value| expr(value, columns)).transpose()
}

/// `schema` is that of `columns`.
fn in_schema(expr: &Expr, columns: &[Column], schema: &DFSchema) -> Result<v1::Expr> {
    spend_on_nodes(expr, STEPS_PER_ENCODED_NODE)?;
    python::refuse(expr, "this position")?;
    if let Some(error) = fold::constant_overflow(expr) {
        return Err(SqlError::of(error));
    }
    let text = text::expr(expr, columns);
    let failed = |error: &dyn std::fmt::Display| SqlError::new(format!("{text}: {error}"));
    // The optimizer may have put the constant of a view in the place of a column.
    weir_expr::functions::check_constants(expr, schema).map_err(|error| failed(&error))?;
    let physical = create_physical_expr(
        &flat(expr),
        schema,
        &ExecutionProps::new(),
        &PhysicalPlanningContext::default(),
    )
    .map_err(|error| failed(&error::translate(&error)))?;
    let physical = named(physical, columns).map_err(|error| failed(&error))?;
    weir_expr::codec::encode(&physical, text.as_str()).map_err(|error| failed(&error))
}

/// With each chain of `||` as one call. As calls in calls it would be as deep as it is long, and a message has a limit there.
fn flat(expr: &Expr) -> Expr {
    let is_concat = |node: &Expr| tree::is_call(node, CONCAT);
    tree::replace(expr.clone(), |node| match node {
        Expr::ScalarFunction(call) if is_concat(node) => {
            let parts = tree::nodes_within(node, is_concat).filter(|part| !is_concat(part));
            Some(call.func.call(parts.map(flat).collect()))
        }
        _ => None,
    })
}

/// With the names that errors show for the columns.
fn named(
    physical: Arc<dyn PhysicalExpr>,
    columns: &[Column],
) -> datafusion_common::Result<Arc<dyn PhysicalExpr>> {
    let renamed = physical.transform_up(|node| {
        let Some(column) = node.downcast_ref::<PhysicalColumn>() else {
            return Ok(Transformed::no(node));
        };
        let index = column.index();
        let name = columns.get(index).map(Column::shown).unwrap_or_default();
        Ok(Transformed::yes(
            Arc::new(PhysicalColumn::new(&name, index)) as _,
        ))
    });
    renamed.map(|renamed| renamed.data)
}

/// A projection over rows of `input`, giving rows of `output`.
pub(super) fn projection(
    exprs: &[Expr],
    input: &[Column],
    output: &[Column],
) -> Result<Vec<v1::NamedExpr>> {
    let schema = expr_schema(input)?;
    exprs
        .iter()
        .zip(output)
        .map(|(value, column)| {
            Ok(v1::NamedExpr {
                name: column.name.clone(),
                expr: Some(in_schema(value, input, &schema)?),
            })
        })
        .collect()
}

/// Rows of these columns.
pub(super) fn schema(columns: &[Column]) -> Vec<u8> {
    budget::charge(columns.len() * STEPS_PER_ENCODED_COLUMN);
    encode_schema(&row_schema(columns))
}

/// A position on the wire.
pub(super) fn index(index: usize) -> u32 {
    u32::try_from(index).unwrap_or(u32::MAX)
}

/// Positions on the wire.
pub(super) fn indexes(indexes: &[usize]) -> Vec<u32> {
    indexes.iter().map(|at| index(*at)).collect()
}

/// A call of an aggregate function whose result is `column`.
pub(super) fn call(call: &Aggregate, column: &Column) -> v1::AggregateCall {
    let python = call
        .python
        .as_ref()
        .filter(|_| call.function == agg::PYTHON);
    v1::AggregateCall {
        function: call.function.clone(),
        arguments: indexes(&call.arguments),
        distinct: call.distinct,
        filter: call.filter.map(index),
        name: column.name.clone(),
        python: python.map(|python| python.function.clone()),
        ..Default::default()
    }
}
