//! A versioned table with a WHERE condition. If the join never saw a version that fails the condition, the version before it would stay valid,
//! so the condition becomes a part of the join's.

use datafusion_common::ScalarValue;
use datafusion_expr::Expr;
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_expr::coerce::case;

use crate::error::Result;
use crate::rel::expr::{column, conjunction, conjuncts, literal_expr};
use crate::rel::failure::can_fail;
use crate::rel::inputs::{all_inputs, input_ref};
use crate::rel::keys::{preserved_column, unique_key};
use crate::rel::{Projection, Rel, RelOp, RelRef};

/// Calls `by_version` with all versions of `right`. `conditions` are over the columns of both inputs.
pub(super) fn join(
    left: RelRef,
    right: RelRef,
    mut conditions: Vec<Expr>,
    by_version: impl FnOnce(RelRef, RelRef, Vec<Expr>) -> Result<RelRef>,
) -> Result<RelRef> {
    let Some(marked) = with_mark(&right) else {
        return by_version(left, right, conditions);
    };
    let width = left.columns.len() + right.columns.len();
    conditions.insert(0, input_ref(width));
    let joined = by_version(left, marked, conditions)?;
    Ok(Rel::select(joined, 0..width))
}

/// The relation without its filters, and with a last column that says whether a row passes them. `None` if it has none that can tell
/// the versions of a key apart.
fn with_mark(rel: &RelRef) -> Option<RelRef> {
    let RelOp::Calc(input, filter, projection) = &rel.op else {
        return None;
    };
    let marked_input = with_mark(input);
    let key = unique_key(input).unwrap_or_default();
    let is_on_key =
        |filter: &Expr| !filter.is_volatile() && all_inputs(filter, |at| key.contains(&at));
    if marked_input.is_none() && filter.as_ref().is_none_or(is_on_key) {
        return None;
    }
    let earlier_mark = marked_input
        .as_ref()
        .map(|_| input_ref(input.columns.len()));
    // Outside WHERE, a condition protects only those after it.
    let mut own = Vec::from_iter(filter.iter().flat_map(conjuncts));
    own.sort_by_key(|condition| can_fail(condition, &input.columns));
    let passes = conjunction(earlier_mark.into_iter().chain(own))?;
    let mut marked = Projection::default();
    for (expr, described) in projection.iter().zip(&rel.columns) {
        let mut described = described.clone();
        let mut expr = expr.clone();
        // The query computes nothing for the rows that it excludes.
        if preserved_column(&expr).is_none() && described.time.is_none() {
            expr = case(vec![(passes.clone(), expr)], None);
            described.field.nullable = true;
        }
        marked.push(expr, described);
    }
    let boolean = |value| literal_expr(ScalarValue::Boolean(Some(value)));
    let mark = case(vec![(passes, boolean(true))], Some(boolean(false)));
    let field = LogicalField::not_null(LogicalType::Boolean);
    marked.push(mark, column("$passes", field));
    Some(marked.over(marked_input.unwrap_or_else(|| input.clone())))
}
