//! `LATERAL (SELECT ... FROM UNNEST(outer.column) WHERE ...)`: an UNNEST with a condition and a projection, which needs no state.

use std::sync::Arc;

use datafusion_expr::Expr;
use sqlparser::ast::{self, GroupByExpr, Query, Select, SetExpr, TableAlias};
use weir_expr::coerce::case;

use super::{Unnested, apply, ordinality, unnest};
use crate::bind::expr::{Analyzer, coerce};
use crate::bind::lateral::rename;
use crate::bind::scope::Scope;
use crate::bind::select_list::{SelectValue, expand};
use crate::bind::subqueries_of_groups::is_aggregate;
use crate::bind::subquery::has_subquery;
use crate::context::PlanContext;
use crate::error::Result;
use crate::parse::syntax::{is_over, item_expr};
use crate::rel::expr::{column, conjuncts};
use crate::rel::inputs::{as_input_ref, input_ref, replace_inputs};
use crate::rel::{Column, Rel, RelRef, expr_schema};
use crate::visit;

/// The subquery, not yet joined. Its expressions are over the columns in front ++ those of an element.
pub(in crate::bind) struct SelectedElements {
    unnested: Unnested,
    conditions: Vec<Expr>,
    list: Vec<Expr>,
    columns: Vec<Column>,
}

/// Reads a LATERAL subquery behind the relations `front`. `None` if it has another form.
pub(in crate::bind) fn read(
    context: &PlanContext<'_>,
    (query, alias): (&Query, Option<&TableAlias>),
    front: &Scope,
) -> Result<Option<(SelectedElements, Scope)>> {
    let Some(select) = row_by_row(context, query) else {
        return Ok(None);
    };
    let factor = match select.from.as_slice() {
        [only] if only.joins.is_empty() => &only.relation,
        _ => return Ok(None),
    };
    // A collection that reads nothing in front is an ordinary table.
    if !matches!(unnest(context, factor, &Scope::default()), Some(Err(_))) {
        return Ok(None);
    }
    let Some((unnested, mut inner)) = unnest(context, factor, front).transpose()? else {
        return Ok(None);
    };
    inner.outer = Some(Arc::new(front.clone()));
    let (inside, outside) = (inner.columns.len(), front.columns.len());
    let moved = |expr: &Expr| {
        replace_inputs(expr, |index| {
            input_ref(index.checked_sub(inside).unwrap_or(outside + index))
        })
    };
    let mut conditions = Vec::new();
    if let Some(written) = &select.selection {
        let condition = Analyzer::new(context, &inner, "WHERE")?.condition(written)?;
        conditions = conjuncts(&moved(&condition));
    }
    let (mut list, mut columns) = (Vec::new(), Vec::new());
    for item in expand(&select.projection, &inner)? {
        let (expr, field) = match &item.expr {
            SelectValue::Column(at) => (input_ref(*at), inner.columns[*at].column.field.clone()),
            SelectValue::Written(written) => {
                Analyzer::new(context, &inner, "SELECT")?.typed(written)?
            }
        };
        list.push(moved(&expr));
        columns.push(column(&item.name, field));
    }
    rename(&mut columns, alias)?;
    let scope = Scope::of_relation(alias.map(|alias| alias.name.value.as_str()), &columns);
    let selected = SelectedElements {
        unnested,
        conditions,
        list,
        columns,
    };
    Ok(Some((selected, scope)))
}

/// The SELECT of a query that only filters and projects its rows.
fn row_by_row<'q>(context: &PlanContext<'_>, query: &'q Query) -> Option<&'q Select> {
    let SetExpr::Select(select) = query.body.as_ref() else {
        return None;
    };
    let has_other_clause = query.with.is_some()
        || query.order_by.is_some()
        || query.limit_clause.is_some()
        || query.fetch.is_some()
        || !matches!(select.distinct, None | Some(ast::Distinct::All))
        || select.group_by != GroupByExpr::Expressions(Vec::new(), Vec::new())
        || select.having.is_some()
        || select.qualify.is_some();
    let items = select.projection.iter().filter_map(item_expr);
    let mut reads_other_rows = false;
    for clause in items.chain(&select.selection) {
        reads_other_rows |= has_subquery(clause);
        visit::outside_queries(clause, |_, expr| {
            reads_other_rows |= is_aggregate(context, expr) || is_over(expr);
        });
    }
    (!has_other_clause && !reads_other_rows).then_some(select)
}

impl SelectedElements {
    /// The columns of `left`, then the SELECT list. `on` is over those.
    pub fn join(
        mut self,
        context: &PlanContext<'_>,
        left: RelRef,
        outer: bool,
        on: &[Expr],
    ) -> Result<RelRef> {
        let width = left.columns.len();
        let selected = |index: usize| match index.checked_sub(width) {
            Some(place) => self.list[place].clone(),
            None => input_ref(index),
        };
        let on = on.iter().map(|on| replace_inputs(on, selected));
        self.conditions.extend(on);
        // An outer join makes the columns of an element NULL, but not what is computed from them.
        let needs_guard = |expr: &Expr| outer && as_input_ref(expr).is_none_or(|at| at < width);
        if self.list.iter().any(needs_guard) && !self.unnested.with_ordinality {
            self.unnested.with_ordinality = true;
            self.unnested.columns.push(ordinality());
        }
        let mut columns = left.columns.clone();
        let rel = apply(left, self.unnested, outer, self.conditions)?;
        let schema = expr_schema(&rel.columns)?;
        let mut projection: Vec<Expr> = (0..width).map(input_ref).collect();
        for (mut expr, mut column) in self.list.into_iter().zip(self.columns) {
            if needs_guard(&expr) {
                let has_element = input_ref(rel.columns.len() - 1).is_not_null();
                (expr, _) = coerce(context, case(vec![(has_element, expr)], None), &schema)?;
            }
            column.field.nullable |= outer;
            projection.push(expr);
            columns.push(column);
        }
        Ok(Rel::calc(rel, None, projection, columns))
    }
}
