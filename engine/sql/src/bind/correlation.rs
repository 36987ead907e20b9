//! What the conditions of a subquery, and the SELECT list of LATERAL, say of the query around it.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion_expr::{Expr, Operator};
use weir_dataflow::types::LogicalField;

use super::expr::Analyzer;
use super::scope::Scope;
use super::select_list::SelectExpr;
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::rel::Column;
use crate::rel::expr::column;
use crate::rel::inputs::{as_input_ref, input_ref, references, replace_inputs};

/// What becomes of a subquery's SELECT list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum List {
    /// Nobody reads it: EXISTS.
    Unread,
    Values,
    /// Columns of the relation: its expressions can speak of those in front.
    Lateral,
}

/// Which conditions may relate a subquery's rows to the outer rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Correlation {
    Any,
    /// Only equalities, because the rows will be grouped or ranked by [`key_columns`].
    ByKey,
}

/// An expression of a SELECT list that reads columns of the query around: it can be computed behind the join only.
pub(super) struct Mixed {
    /// Its number in the list.
    pub place: usize,
    /// Over the same columns as the subquery's conditions.
    pub expr: Expr,
    pub column: Column,
}

/// Tells the caller that [`Mixed`] expressions cannot be computed after the join, so the subquery must be planned with [`List::Values`].
pub(super) fn needs_outer_rows() -> SqlError {
    SqlError::unsupported("grouping or sorting by an outer column in this LATERAL subquery")
}

/// Takes them out of a SELECT list over `inner`. They are over its columns ++ those of `outer`.
pub(super) fn take_out(
    context: &PlanContext<'_>,
    items: &mut Vec<SelectExpr>,
    inner: &Scope,
    outer: &Scope,
) -> Result<Vec<Mixed>> {
    let mut in_sight = inner.clone();
    in_sight.outer = Some(Arc::new(outer.clone()));
    let mut analyzer = Analyzer::new(context, &in_sight, "SELECT")?;
    let (mut taken, mut kept) = (Vec::new(), Vec::new());
    for (place, item) in std::mem::take(items).into_iter().enumerate() {
        // What can't be typed here, such as an aggregate, is not one, or is refused later.
        let found = item
            .written()
            .and_then(|written| analyzer.typed(written).ok());
        match found.filter(|(expr, _)| reads(expr, &|index| index >= inner.columns.len())) {
            Some((expr, field)) => taken.push(Mixed {
                place,
                expr,
                // An outer join in front may still make it NULL.
                column: column(&item.name, LogicalField::nullable(field.logical_type)),
            }),
            None => kept.push(item),
        }
    }
    *items = kept;
    Ok(taken)
}

/// The subquery's column that a condition sets equal to something of the query around. `is_inner`: whether a column is the subquery's.
pub(super) fn equated(condition: &Expr, is_inner: &dyn Fn(usize) -> bool) -> Option<usize> {
    let Expr::BinaryExpr(equal) = condition else {
        return None;
    };
    if !matches!(equal.op, Operator::Eq | Operator::IsNotDistinctFrom) {
        return None;
    }
    let sides = [(&equal.left, &equal.right), (&equal.right, &equal.left)];
    sides.into_iter().find_map(|(ours, theirs)| {
        let column = widened(ours).filter(|column| is_inner(*column))?;
        (!reads(theirs, is_inner)).then_some(column)
    })
}

/// Whether equalities are all that conditions say of the subquery's rows: those that agree in its columns then belong to the same rows around.
pub(super) fn is_by_equality(conditions: &[Expr], is_inner: &dyn Fn(usize) -> bool) -> bool {
    conditions
        .iter()
        .all(|condition| !reads(condition, is_inner) || equated(condition, is_inner).is_some())
}

/// A column, also if it is made a wider integer to be compared: different values stay different.
fn widened(expr: &Expr) -> Option<usize> {
    match expr {
        Expr::Cast(cast) if cast.field.data_type().is_integer() => as_input_ref(&cast.expr),
        other => as_input_ref(other),
    }
}

pub(super) fn reads(expr: &Expr, is_inner: &dyn Fn(usize) -> bool) -> bool {
    references(expr).any(is_inner)
}

/// The subquery's columns by which conditions over `outside` columns ++ its own decide for which rows around a row is. The subquery must have been
/// planned with [`Correlation::ByKey`].
pub(super) fn key_columns(conditions: &[Expr], outside: usize) -> Result<Vec<usize>> {
    let is_inner = |index: usize| index >= outside;
    if !is_by_equality(conditions, &is_inner) {
        return Err(SqlError::new(
            "internal error: the subquery is not correlated by equalities",
        ));
    }
    let keys = conditions.iter().filter_map(|it| equated(it, &is_inner));
    let keys: BTreeSet<usize> = keys.map(|column| column - outside).collect();
    Ok(keys.into_iter().collect())
}

/// The conditions over a relation that has only the key columns, in their order.
pub(super) fn move_conditions(conditions: &mut [Expr], outside: usize, keys: &[usize]) {
    for condition in conditions {
        *condition = replace_inputs(condition, |index| {
            let inner = index.checked_sub(outside);
            let place = inner.and_then(|inner| keys.iter().position(|key| *key == inner));
            input_ref(place.map_or(index, |place| outside + place))
        });
    }
}
