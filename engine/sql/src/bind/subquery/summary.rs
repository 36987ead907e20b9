//! Reduces a subquery to the rows that decide a predicate, so that a change of its other rows reaches no outer row.

use std::collections::BTreeSet;

use datafusion_expr::Expr;
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_expr::coerce::case;
use weir_proto::v1::JoinKind;

use super::comparison::Test;
use super::domain::Domain;
use super::{Named, Sub, aggregated, boolean, joined, marker};
use crate::bind::correlation::{is_by_equality, key_columns, move_conditions};
use crate::bind::expr::coerce;
use crate::context::PlanContext;
use crate::error::Result;
use crate::rel::expr::column;
use crate::rel::inputs::input_ref;
use crate::rel::{Column, Rel, RelOp, RelRef, expr_schema, extended};

/// Joins with one row for each correlation key that has rows.
pub(super) fn exists(
    context: &PlanContext<'_>,
    outer: Named,
    mut sub: Sub,
    negated: bool,
) -> Result<(Named, Expr)> {
    let outside = outer.0.columns.len();
    let (named, found) = if is_by_equality(&sub.conditions, &|index| index >= outside) {
        let mut keys = key_columns(&sub.conditions, outside)?;
        move_conditions(&mut sub.conditions, outside, &keys);
        let found = outside + keys.len();
        keys.push(sub.rel.columns.len());
        sub.rel = aggregated(&extended(sub.rel, vec![marker("$found")]), &keys, &[])?;
        (joined(context, JoinKind::Left, outer, sub)?, found)
    } else {
        let domain = Domain::new(&outer.0, &sub.conditions, BTreeSet::new());
        domain.mark(context, outer, &sub.rel, &sub.conditions)?
    };
    let found = input_ref(found);
    let value = if negated {
        found.is_null()
    } else {
        found.is_not_null()
    };
    Ok((named, value))
}

/// Looks the value up, and then what would make a miss unknown: any row if the value is NULL, and otherwise a NULL. A value that is found
/// has no key in that second join, so a NULL that comes or goes reaches only the rows whose result it changes.
pub(super) fn uncorrelated_in(
    context: &PlanContext<'_>,
    outer: Named,
    sub: &Sub,
    test: &Test,
    negated: bool,
) -> Result<(Named, Expr)> {
    let found = input_ref(outer.0.columns.len());
    let mut distinct = Sub::uncorrelated(aggregated(&sub.rel, &[0], &[])?, false);
    let (tests, nullable) = test.typed(context, &outer, &distinct)?;
    distinct.conditions = tests;
    let mut named = joined(context, JoinKind::Left, outer, distinct)?;
    let mut branches = vec![(found.clone().is_not_null(), boolean(Some(!negated)))];
    if nullable {
        let cause = |filter: Option<Expr>, is_any_row: bool| {
            let projection = vec![boolean(Some(is_any_row))];
            Rel::calc(sub.rel.clone(), filter, projection, vec![flag("$found")])
        };
        let causes = vec![
            cause(None, true),
            cause(Some(input_ref(0).is_null()), false),
        ];
        let mut causes = Sub::uncorrelated(aggregated(&union(causes), &[0], &[])?, false);
        let wanted = vec![
            (test.values[0].clone().is_null(), boolean(Some(true))),
            (found.is_null(), boolean(Some(false))),
        ];
        let schema = expr_schema(&named.0.columns)?;
        let (wanted, _) = coerce(context, case(wanted, None), &schema)?;
        let unknown = input_ref(named.0.columns.len());
        causes.conditions = vec![wanted.eq(unknown.clone())];
        named = joined(context, JoinKind::Left, named, causes)?;
        branches.push((unknown.is_not_null(), boolean(None)));
    }
    Ok((named, case(branches, Some(boolean(Some(negated))))))
}

/// The subquery with only the [extremes](Test::extremes) of each correlation key, and a NULL if it has any.
pub(super) fn extremes(outer: &Named, mut sub: Sub, test: &Test) -> Result<Sub> {
    let outside = outer.0.columns.len();
    let keys = key_columns(&sub.conditions, outside)?;
    move_conditions(&mut sub.conditions, outside, &[&[0][..], &keys].concat());
    let groups = [&keys[..], &[sub.rel.columns.len()]].concat();
    let rows = extended(sub.rel, vec![(input_ref(0).is_null(), flag("$group"))]);
    let calls = Vec::from_iter(test.extremes().iter().map(|function| (*function, Some(0))));
    let extremes = aggregated(&rows, &groups, &calls)?;
    let select = |call: usize| {
        let columns = std::iter::once(groups.len() + call).chain(0..keys.len());
        Rel::select(extremes.clone(), columns)
    };
    sub.rel = union((0..calls.len()).map(select).collect());
    sub.single = false;
    Ok(sub)
}

fn flag(name: &str) -> Column {
    column(name, LogicalField::not_null(LogicalType::Boolean))
}

/// The UNION ALL of one or more relations with the same types.
fn union(mut inputs: Vec<RelRef>) -> RelRef {
    if inputs.len() == 1 {
        return inputs.remove(0);
    }
    let columns = inputs[0].columns.clone();
    Rel::new(RelOp::Union { inputs }, columns, None)
}
