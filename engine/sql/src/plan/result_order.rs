//! The order of a result with ORDER BY and LIMIT. Its job emits updates to the first rows as they arrive, so a client has to sort them.

use arrow::compute::SortOptions;
use sqlparser::ast::{Query, SetExpr};
use weir_dataflow::types::LogicalType;

use crate::context::PlanContext;
use crate::error::Result;
use crate::rel::expr::coerce_built_in;
use crate::rel::{Projection, RelOp, RelRef, expr_schema};

/// How a client sorts the rows that remain of a changelog.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ResultOrder {
    /// Columns of the result. Empty if the order of arrival is the result's.
    pub keys: Vec<(usize, SortOptions)>,
    /// The last columns are sort keys that the query does not select.
    pub hidden_columns: usize,
}

/// If the session asks for it, the relation of `query` with all its sort keys as columns, and their order.
pub(super) fn expose(
    context: &PlanContext<'_>,
    rel: RelRef,
    query: &Query,
) -> Result<(RelRef, ResultOrder)> {
    let sorted = match &rel.op {
        // ORDER BY adds this projection only to remove sort keys.
        RelOp::Calc(input, ..) => input,
        _ => &rel,
    };
    let RelOp::Rank(rank) = &sorted.op else {
        return Ok((rel, ResultOrder::default()));
    };
    if !context.options.exposes_result_order || !has_order(query) {
        return Ok((rel, ResultOrder::default()));
    }
    let keys = rank.order.iter().map(|key| {
        let options = SortOptions::new(key.descending, key.nulls_first);
        (key.column, options)
    });
    let order = ResultOrder {
        keys: keys.collect(),
        hidden_columns: sorted.columns.len().saturating_sub(rel.columns.len()),
    };
    Ok((with_wide_keys(context, sorted, rel.columns.len())?, order))
}

/// A sort key that is not shown need not fit its type, but a column of the result must.
fn with_wide_keys(context: &PlanContext<'_>, sorted: &RelRef, shown: usize) -> Result<RelRef> {
    if sorted.columns.len() <= shown {
        return Ok(sorted.clone());
    }
    let schema = expr_schema(&sorted.columns)?;
    let mut projection = Projection::of(sorted);
    let columns = projection.exprs.iter_mut().zip(&mut projection.columns);
    for (expr, column) in columns.skip(shown) {
        column.field.logical_type = match column.field.logical_type {
            LogicalType::TinyInt | LogicalType::SmallInt | LogicalType::Int => LogicalType::BigInt,
            LogicalType::Decimal(..38, scale) => LogicalType::Decimal(38, scale),
            _ => continue,
        };
        let cast = weir_expr::coerce::implicit(expr.clone(), &column.field);
        *expr = coerce_built_in(context, cast, &schema)?.0;
    }
    Ok(projection.over(sorted.clone()))
}

fn has_order(query: &Query) -> bool {
    query.order_by.is_some() || matches!(&*query.body, SetExpr::Query(inner) if has_order(inner))
}
