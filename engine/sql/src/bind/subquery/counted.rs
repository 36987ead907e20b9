//! Computes a predicate from the counts of a subquery's rows.
//!
//! Each change of a count emits all its outer rows again, so this is only for a subquery with one row, for a comparison of a computed value
//! with ANY or ALL inside an expression, and for the snapshots of the releases up to 0.4.0.

use datafusion_common::ScalarValue;
use datafusion_expr::Expr;
use weir_expr::coerce::case;
use weir_proto::v1::JoinKind;

use super::comparison::Test;
use super::{Named, Sub, aggregated, boolean, joined};
use crate::bind::correlation::{key_columns, move_conditions};
use crate::context::PlanContext;
use crate::error::Result;
use crate::rel::expr::literal_expr;
use crate::rel::inputs::input_ref;

/// Whether a count is 0, or its group is missing.
fn is_none(count: usize) -> Expr {
    let zero = literal_expr(ScalarValue::Int64(Some(0)));
    input_ref(count).eq(zero).or(input_ref(count).is_null())
}

/// Joins with aggregates for each correlation key, and returns the index of the first aggregate.
fn join_aggregates(
    context: &PlanContext<'_>,
    outer: Named,
    mut sub: Sub,
    calls: &[(&str, Option<usize>)],
) -> Result<(Named, usize)> {
    let outside = outer.0.columns.len();
    let keys = key_columns(&sub.conditions, outside)?;
    sub.rel = aggregated(&sub.rel, &keys, calls)?;
    move_conditions(&mut sub.conditions, outside, &keys);
    let named = joined(context, JoinKind::Left, outer, sub)?;
    Ok((named, outside + keys.len()))
}

pub(super) fn exists(
    context: &PlanContext<'_>,
    outer: Named,
    sub: Sub,
    negated: bool,
) -> Result<(Named, Expr)> {
    let (named, rows) = join_aggregates(context, outer, sub, &[("COUNT", None)])?;
    let none = is_none(rows);
    Ok((named, if negated { none } else { !none }))
}

/// Looks the value up, and counts the rows and NULLs of the subquery.
pub(super) fn uncorrelated_in(
    context: &PlanContext<'_>,
    outer: Named,
    sub: Sub,
    test: &Test,
    negated: bool,
) -> Result<(Named, Expr)> {
    // An aggregate without GROUP BY is unknown, not empty, until it has emitted its row.
    let if_empty = sub.no_rows.is_none().then_some(negated);
    let mut distinct = Sub::uncorrelated(aggregated(&sub.rel, &[0], &[])?, false);
    let (outer, rows) =
        join_aggregates(context, outer, sub, &[("COUNT", None), ("COUNT", Some(0))])?;
    let found = outer.0.columns.len();
    distinct.conditions = test.typed(context, &outer, &distinct)?.0;
    let named = joined(context, JoinKind::Left, outer, distinct)?;
    let branches = vec![
        (is_none(rows), boolean(if_empty)),
        (test.values[0].clone().is_null(), boolean(None)),
        (input_ref(found).is_not_null(), boolean(Some(!negated))),
        (input_ref(rows + 1).lt(input_ref(rows)), boolean(None)),
    ];
    Ok((named, case(branches, Some(boolean(Some(negated))))))
}

/// Tests only the smallest or largest value, so that an outer row is not compared with every row.
pub(super) fn by_extremes(
    context: &PlanContext<'_>,
    outer: Named,
    sub: Sub,
    test: &Test,
) -> Result<(Named, Expr)> {
    let mut calls = vec![("COUNT", None), ("COUNT", Some(0))];
    calls.extend(test.extremes().iter().map(|function| (*function, Some(0))));
    let (named, rows) = join_aggregates(context, outer, sub, &calls)?;
    let passes = (2..calls.len()).flat_map(|call| test.parts([input_ref(rows + call)]));
    let has_nulls = input_ref(rows + 1).lt(input_ref(rows));
    let unknown = has_nulls.and(boolean(None));
    let found = passes.fold(unknown, Expr::or);
    let none = (is_none(rows), boolean(Some(false)));
    Ok((named, case(vec![none], Some(found))))
}
